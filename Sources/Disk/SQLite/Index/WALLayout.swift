import DecreeHashing

/// The layout of a write-ahead log. Format: <https://www.sqlite.org/fileformat2.html#the_write_ahead_log>.
enum WALLayout {
    static let pageBytes = PageChecksum.pageBytes
    static let headerBytes = 32
    static let frameHeaderBytes = 24
    static let frameBytes = frameHeaderBytes + pageBytes

    struct FrameHeader {
        let page: UInt32
        /// For a commit frame, the size of the database in pages. Otherwise 0.
        let pageCount: Int
        let salt: UInt64

        init(_ bytes: UnsafeRawBufferPointer) {
            page = bytes.loadUnaligned(as: UInt32.self).bigEndian
            pageCount = Int(bytes.loadUnaligned(fromByteOffset: 4, as: UInt32.self).bigEndian)
            salt = bytes.loadUnaligned(fromByteOffset: 8, as: UInt64.self).bigEndian
        }
    }

    /// Converts a file offset to a frame, counted from 0, and the offset `start` within that frame.
    static func position(at offset: Int) -> (frame: Int, start: Int) {
        let (frame, start) = (offset - headerBytes).quotientAndRemainder(dividingBy: frameBytes)
        return (frame, start)
    }

    static func offset(ofFrame frame: Int) -> Int { headerBytes + frame * frameBytes }

    /// Whether `salt` is from a later restart of the log than `other`. SQLite increments the salt's first half on each restart, and
    /// otherwise picks it at random.
    static func isSalt(_ salt: UInt64, laterThan other: UInt64) -> Bool { (1...65_536).contains(UInt32(salt >> 32) &- UInt32(other >> 32)) }

    /// Continues SQLite's checksum over a range of `bytes`, in this machine's byte order.
    static func checksum(of bytes: UnsafeRawBufferPointer, in range: Range<Int>, after seed: (UInt32, UInt32)) -> (UInt32, UInt32) {
        var (first, second) = seed
        var offset = range.lowerBound
        while offset < range.upperBound {
            first &+= bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self) &+ second
            second &+= bytes.loadUnaligned(fromByteOffset: offset + 4, as: UInt32.self) &+ first
            offset += 8
        }
        return (first, second)
    }

    /// The salt in the log's header. Nil if its pages have another size, or the header is empty.
    static func salt(inHeader bytes: UnsafeRawBufferPointer) -> UInt64? {
        guard bytes.count >= headerBytes, bytes.loadUnaligned(fromByteOffset: 8, as: UInt32.self).bigEndian == pageBytes else { return nil }
        return bytes.loadUnaligned(fromByteOffset: 16, as: UInt64.self).bigEndian
    }
}
