/// One connection's view of the `-shm`, in which SQLite looks up which frame of the write-ahead log has a page. Other threads and programs
/// write it meanwhile. Format: <https://www.sqlite.org/walformat.html#the_wal_index_file_format>.
struct LogIndex {
    /// A state of the log: what a transaction sees of it.
    struct Header {
        /// Changes whenever the log starts over.
        let salt: UInt64
        let frameCount: Int
    }

    private static let headerWords = 12
    /// Two copies of the header, and the state of checkpoints, precede the page numbers.
    private static let prefixWords = 34
    private static let pageWordsPerRegion = 4096

    private var regions: [UnsafeMutablePointer<UInt32>?] = []

    mutating func add(region number: Int, at address: UnsafeMutableRawPointer) {
        if number >= regions.count { regions += repeatElement(nil, count: number + 1 - regions.count) }
        regions[number] = address.assumingMemoryBound(to: UInt32.self)
    }

    /// Nil unless SQLite would accept it, and the pages have our size.
    var header: Header? {
        guard let words = regions.first ?? nil else { return nil }
        let copy = UnsafeRawPointer(words).loadUnaligned(as: SIMD16<UInt32>.self)
        var checksums: (UInt32, UInt32) = (0, 0)
        for index in stride(from: 0, to: Self.headerWords - 2, by: 2) {
            checksums.0 &+= copy[index] &+ checksums.1
            checksums.1 &+= copy[index + 1] &+ checksums.0
        }
        guard copy[0] != 0, checksums == (copy[10], copy[11]) else { return nil }
        return withUnsafeBytes(of: copy) { bytes in
            let frameCount = Int(copy[4])
            guard frameCount == 0 || bytes.loadUnaligned(fromByteOffset: 14, as: UInt16.self) == LogLayout.pageBytes else { return nil }
            return Header(salt: bytes.loadUnaligned(fromByteOffset: 32, as: UInt64.self).bigEndian, frameCount: frameCount)
        }
    }

    /// The page that SQLite expects in this frame. Nil if it has not mapped that part.
    func page(ofFrame frame: Int) -> UInt32? {
        let (number, word) = (Self.prefixWords + frame).quotientAndRemainder(dividingBy: Self.pageWordsPerRegion)
        return number < regions.count ? regions[number]?[word] : nil
    }

    /// Has the next transaction of any program make the index again, from the log. Only the header's checksum is cleared: a writer that
    /// found another number of frames there would overwrite committed ones.
    func invalidate() {
        guard let words = regions.first ?? nil else { return }
        (words + Self.headerWords - 2).update(repeating: 0, count: 2)
    }
}
