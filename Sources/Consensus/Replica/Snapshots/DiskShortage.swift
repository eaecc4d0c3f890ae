/// The free bytes and inodes that a disk lacks to make or receive a snapshot.
package struct DiskShortage: Hashable, Sendable, CustomStringConvertible {
    package let missingBytes: UInt64
    package let missingInodes: UInt64

    package init(missingBytes: UInt64, missingInodes: UInt64 = 0) {
        self.missingBytes = missingBytes
        self.missingInodes = missingInodes
    }

    /// Says how much more free space is needed. Bytes are rounded up to whole MiB, so that freeing that amount is enough.
    package var description: String {
        let space = missingBytes > 0 ? ["\((missingBytes - 1) >> 20 + 1) MiB more room"] : []
        return (space + (missingInodes > 0 ? ["room for \(missingInodes) more \(missingInodes == 1 ? "file" : "files") (inodes)"] : []))
            .joined(
                separator: " and ")
    }
}
