import DecreeSQLite

/// Determines which pages of a damaged file are free. A salvage has to skip them: their rows match their checksums, but have been deleted
/// or overwritten. SQLite records free pages twice, in the freelist and in the pointer map of `auto_vacuum`, and either may be damaged.
struct FreePages {
    enum Verdict { case used, free, disputed, unknown }

    private enum Entry: UInt8 { case root = 1, free, firstOverflow, laterOverflow, child }

    private let pages: RawPages
    /// The pages on SQLite's freelist. Nil if the freelist is damaged.
    private let list: PageNumbers?
    private var map: (number: Int, bytes: [UInt8]) = (0, [])

    private static let entryBytes = 5
    /// The number of the page at offset 1 GiB. SQLite places its file locks there, and never stores anything in it.
    private static let lockPage = (1 << 30) / RawPages.size + 1

    init(_ pages: RawPages) throws(StorageError) {
        self.pages = pages
        list = try Self.freelist(of: pages)
    }

    mutating func verdict(on number: Int) throws(StorageError) -> Verdict {
        let votes = [list?.contains(number), try entry(of: number).map { $0 == .free }].compactMap(\.self)
        if votes.isEmpty { return .unknown }
        return !votes.contains(true) ? .used : votes.contains(false) ? .disputed : .free
    }

    /// Whether the pointer map has the page as part of a b-tree.
    mutating func isInTree(_ number: Int) throws(StorageError) -> Bool { [.root, .child].contains(try entry(of: number)) }

    private mutating func entry(of number: Int) throws(StorageError) -> Entry? {
        let span = RawPages.size / Self.entryBytes + 1
        var mapPage = (number - 2) / span * span + 2
        if mapPage == Self.lockPage { mapPage += 1 }
        guard number > mapPage else { return nil }
        if map.number != mapPage { map = (mapPage, try pages.read(mapPage)) }
        let offset = (number - mapPage - 1) * Self.entryBytes
        let entry = Entry(rawValue: map.bytes[offset])
        let hasParent = map.bytes.number(at: offset + 1, width: 4) != 0
        return hasParent == [.root, .free].contains(entry) ? nil : entry
    }

    private static func freelist(of pages: RawPages) throws(StorageError) -> PageNumbers? {
        let header = try pages.read(1)
        guard header.starts(with: "SQLite format 3".utf8) else { return nil }
        var list = PageNumbers()
        var missingCount = header.number(at: 36, width: 4)
        var trunk = header.number(at: 32, width: 4)
        while trunk != 0 {
            let page = try pages.read(trunk)
            let count = page.number(at: 4, width: 4)
            guard pages.contains(trunk), !list.contains(trunk), count <= RawPages.size / 4 - 2 else { return nil }
            list.insert(trunk)
            for leaf in (0..<count).map({ page.number(at: 8 + 4 * $0, width: 4) }) where pages.contains(leaf) { list.insert(leaf) }
            missingCount -= count + 1
            trunk = page.number(at: 0, width: 4)
        }
        return missingCount == 0 ? list : nil
    }
}
