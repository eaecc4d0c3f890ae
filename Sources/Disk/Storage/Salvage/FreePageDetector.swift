import DecreeSQLite

/// Determines which pages of a damaged file are free. A salvage has to skip them: their rows match their checksums, but have been deleted
/// or overwritten. SQLite records free pages twice, in the freelist and in the pointer map of `auto_vacuum`, and either may be damaged.
struct FreePageDetector {
    enum PageStatus { case used, free, disputed, unknown }

    private enum PointerMapEntry: UInt8 { case root = 1, free, firstOverflow, laterOverflow, child }

    private let pages: RawPages
    /// The pages on SQLite's freelist. Nil if the freelist is damaged.
    private let freelistPages: PageNumberSet?
    private var cachedPointerMapPage: (number: Int, bytes: [UInt8]) = (0, [])

    private static let pointerMapEntryBytes = 5
    /// The number of the page at offset 1 GiB. SQLite places its file locks there, and never stores anything in it.
    private static let lockBytePageNumber = (1 << 30) / RawPages.pageBytes + 1

    init(_ pages: RawPages) throws(StorageError) {
        self.pages = pages
        freelistPages = try Self.readFreelist(of: pages)
    }

    mutating func status(of number: Int) throws(StorageError) -> PageStatus {
        let votes = [freelistPages?.contains(number), try pointerMapEntry(of: number).map { $0 == .free }].compactMap(\.self)
        if votes.isEmpty { return .unknown }
        return !votes.contains(true) ? .used : votes.contains(false) ? .disputed : .free
    }

    /// Whether SQLite's pointer map lists the page as part of a b-tree.
    mutating func isBTreePage(_ number: Int) throws(StorageError) -> Bool { [.root, .child].contains(try pointerMapEntry(of: number)) }

    private mutating func pointerMapEntry(of number: Int) throws(StorageError) -> PointerMapEntry? {
        let span = RawPages.pageBytes / Self.pointerMapEntryBytes + 1
        var mapPage = (number - 2) / span * span + 2
        if mapPage == Self.lockBytePageNumber { mapPage += 1 }
        guard number > mapPage else { return nil }
        if cachedPointerMapPage.number != mapPage { cachedPointerMapPage = (mapPage, try pages.read(mapPage)) }
        let offset = (number - mapPage - 1) * Self.pointerMapEntryBytes
        let entry = PointerMapEntry(rawValue: cachedPointerMapPage.bytes[offset])
        let hasParent = cachedPointerMapPage.bytes.bigEndianInteger(at: offset + 1, width: 4) != 0
        return hasParent == [.root, .free].contains(entry) ? nil : entry
    }

    private static func readFreelist(of pages: RawPages) throws(StorageError) -> PageNumberSet? {
        let header = try pages.read(1)
        guard header.starts(with: "SQLite format 3".utf8) else { return nil }
        var list = PageNumberSet()
        var missingCount = header.bigEndianInteger(at: 36, width: 4)
        var trunk = header.bigEndianInteger(at: 32, width: 4)
        while trunk != 0 {
            let page = try pages.read(trunk)
            let count = page.bigEndianInteger(at: 4, width: 4)
            guard pages.contains(trunk), !list.contains(trunk), count <= RawPages.pageBytes / 4 - 2 else { return nil }
            list.insert(trunk)
            for leaf in (0..<count).map({ page.bigEndianInteger(at: 8 + 4 * $0, width: 4) }) where pages.contains(leaf) {
                list.insert(leaf)
            }
            missingCount -= count + 1
            trunk = page.bigEndianInteger(at: 0, width: 4)
        }
        return missingCount == 0 ? list : nil
    }
}
