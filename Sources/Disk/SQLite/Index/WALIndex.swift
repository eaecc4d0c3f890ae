/// One connection's view of the `-shm`, in which SQLite looks up which frame of the write-ahead log has a page. Other threads and programs
/// write it concurrently. Format: <https://www.sqlite.org/walformat.html#the_wal_index_file_format>.
struct WALIndex {
    /// The header of the WAL index. It identifies the state of the write-ahead log that a transaction sees.
    struct Header: Equatable {
        /// Changes whenever the log is restarted.
        let salt: UInt64
        let frameCount: Int
    }

    // The numbers of the index's locks. Those from `firstReadLock` on are the readers'.
    static let writeLock: Int32 = 0
    static let checkpointLock: Int32 = 1
    static let firstReadLock: Int32 = 3
    static let regionBytes = 32_768

    private static let headerWords = 12
    /// The number of 32-bit words before the first page number: two copies of the header, and the checkpoint information.
    private static let wordsBeforePageNumbers = 34
    private static let pageWordsPerRegion = 4096
    /// The number of slots in each region's hash table, which follows the region's page numbers and maps a page to its frame.
    private static let hashSlotsPerRegion = 8192
    private static let hashMultiplier = 383

    private var regions: [UnsafeMutablePointer<UInt32>?] = []

    mutating func add(region number: Int, at address: UnsafeMutableRawPointer) {
        if number >= regions.count { regions += repeatElement(nil, count: number + 1 - regions.count) }
        regions[number] = address.assumingMemoryBound(to: UInt32.self)
    }

    /// The index's header. Nil unless SQLite would accept it, and its page size is ours.
    var header: Header? {
        guard let words = regions.first ?? nil else { return nil }
        let copy = UnsafeRawPointer(words).loadUnaligned(as: SIMD16<UInt32>.self)
        let checksums = withUnsafeBytes(of: copy) { WALLayout.checksum(of: $0, in: 0..<4 * (Self.headerWords - 2), after: (0, 0)) }
        guard copy[0] != 0, checksums == (copy[10], copy[11]) else { return nil }
        return withUnsafeBytes(of: copy) { bytes in
            let frameCount = Int(copy[4])
            guard frameCount == 0 || bytes.loadUnaligned(fromByteOffset: 14, as: UInt16.self) == WALLayout.pageBytes else { return nil }
            return Header(salt: bytes.loadUnaligned(fromByteOffset: 32, as: UInt64.self).bigEndian, frameCount: frameCount)
        }
    }

    /// Returns the page number that the index records for this frame, or nil if that region of the index is not mapped.
    func page(ofFrame frame: Int) -> UInt32? {
        let (number, word) = (Self.wordsBeforePageNumbers + frame).quotientAndRemainder(dividingBy: Self.pageWordsPerRegion)
        return number < regions.count ? regions[number]?[word] : nil
    }

    /// How many frames SQLite considers checkpointed. It reads their pages from the database file.
    var checkpointedFrameCount: Int { Int((regions.first ?? nil)?[2 * Self.headerWords] ?? 0) }

    static func region(ofFrame frame: Int) -> Int { (wordsBeforePageNumbers + frame) / pageWordsPerRegion }

    /// Whether the index leads to the newest frame of each page, for the frames from `first` on. `pages` lists each frame's actual page.
    func findsNewestFrames(of pages: [UInt32], from first: Int) -> Bool {
        var seen: Set<UInt32> = []
        return pages.indices.dropFirst(first).reversed().allSatisfy { frame in
            page(ofFrame: frame) == pages[frame]
                && (!seen.insert(pages[frame]).inserted || findFrame(pages[frame], inRegion: Self.region(ofFrame: frame), pages) == frame)
        }
    }

    /// Looks up a page's frame in a region's hash table. Like SQLite, it probes up to the first empty slot, and takes the last match.
    private func findFrame(_ page: UInt32, inRegion number: Int, _ pages: [UInt32]) -> Int? {
        guard let words = regions[number] else { return nil }
        let slots = UnsafeRawPointer(words + Self.pageWordsPerRegion)
        let firstFrame = max(number * Self.pageWordsPerRegion - Self.wordsBeforePageNumbers, 0)
        var found: Int?
        for probe in 0..<Self.hashSlotsPerRegion {
            let slot = (Int(page) * Self.hashMultiplier + probe) % Self.hashSlotsPerRegion
            let entry = Int(slots.load(fromByteOffset: 2 * slot, as: UInt16.self))
            guard entry > 0 else { return found }
            let frame = firstFrame + entry - 1
            if frame < pages.count, pages[frame] == page { found = frame }
        }
        return nil
    }

    /// Makes the next transaction of any program rebuild the index from the log. It clears only the header's checksum, because a changed
    /// frame count could make a concurrent writer overwrite committed frames.
    func invalidate() {
        guard let words = regions.first ?? nil else { return }
        (words + Self.headerWords - 2).update(repeating: 0, count: 2)
    }
}
