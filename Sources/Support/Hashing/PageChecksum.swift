/// The checksum of one page of an SQLite file. It is part of the disk format, so it must never change.
package enum PageChecksum {
    package static let pageBytes = 4096
    /// A placeholder for an unknown checksum. No page has this checksum.
    package static let unknown: UInt32 = 0

    /// `bytes` is the whole page, and pages count from 1. The checksum of page 1 ignores the fields that a change of the journal mode
    /// writes (<https://www.sqlite.org/fileformat2.html#the_database_header>), since that write bypasses the write-ahead log.
    package static func of(_ bytes: UnsafeRawBufferPointer, page: Int) -> UInt32 {
        precondition(bytes.count == pageBytes, "a sum covers a whole page")
        guard page == 1 else { return of(bytes) }
        var first = [UInt8](bytes)
        for offset in 18..<20 where first[offset] == 2 { first[offset] = 1 }
        for offset in [24..<28, 92..<100].joined() { first[offset] = 0 }
        return first.withUnsafeBytes(of)
    }

    /// Computes four independent chains, so that the CPU can overlap their multiplications.
    private static func of(_ bytes: UnsafeRawBufferPointer) -> UInt32 {
        func word(at offset: Int) -> UInt64 { UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)) }
        var chains: (UInt64, UInt64, UInt64, UInt64) = (1, 2, 3, 4)
        for step in 0..<pageBytes / 32 {
            let offset = step &* 32
            chains.0 = Checksum.combine(chains.0, word(at: offset))
            chains.1 = Checksum.combine(chains.1, word(at: offset &+ 8))
            chains.2 = Checksum.combine(chains.2, word(at: offset &+ 16))
            chains.3 = Checksum.combine(chains.3, word(at: offset &+ 24))
        }
        let half = Checksum.combine(Checksum.combine(0, chains.0), chains.1)
        let whole = Checksum.combine(Checksum.combine(half, chains.2), chains.3)
        return max(UInt32(truncatingIfNeeded: whole ^ whole >> 32), 1)
    }
}
