/// The free bytes and inodes that a disk lacks to make or receive a snapshot.
package struct DiskShortage: Hashable, Sendable, CustomStringConvertible {
    package let bytes: UInt64
    package let inodes: UInt64

    package init(bytes: UInt64, inodes: UInt64 = 0) {
        self.bytes = bytes
        self.inodes = inodes
    }

    /// Says how much more free space is needed. Bytes are rounded up to whole MiB, so that freeing that amount is enough.
    package var description: String {
        let space: [String] = bytes > 0 ? ["\((bytes - 1) >> 20 + 1) MiB more room"] : []
        return (space + (inodes > 0 ? ["room for \(inodes) more \(inodes == 1 ? "file" : "files") (inodes)"] : [])).joined(
            separator: " and ")
    }
}
