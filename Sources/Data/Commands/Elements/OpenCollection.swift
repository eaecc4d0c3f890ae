import DecreeRows

/// A collection that a command is changing. Elements are written immediately; the key's row and any rank boundaries only by `writeHeader`.
struct OpenCollection {
    let key: [UInt8]
    var header: Collection
    /// No entry of the sorted set sorts below this. Searches start here, to skip the entries that this command has already removed.
    var entryLowerBound: [UInt8] = []
    /// Sorted set changes that `writeHeader` still has to apply to the rank boundaries.
    var deferredRankChanges: [RankIndex.Change] = []
    /// Whether any field TTL has changed. If so, the earliest expiry in the hash's `details` may be too early until `writeHeader`
    /// recomputes it.
    var hasChangedFieldTTLs: Bool = false
    private let isNew: Bool
    private var isChanged = false

    /// Opens an existing collection. Returns nil if the key does not exist. Throws `WrongKind` if it holds another type.
    init?(existing key: [UInt8], _ kind: Collection.Kind, in rows: borrowing some ReadableRows) throws {
        guard let header = try rows.collection(of: key, kind) else { return nil }
        self.key = key
        self.header = header
        isNew = false
    }

    /// Opens the collection, or starts a new one if the key does not exist.
    init(_ key: [UInt8], _ kind: Collection.Kind, in rows: borrowing some ReadableRows) throws {
        self.key = key
        let existing = try rows.collection(of: key, kind)
        header = if let existing { existing } else { Collection(kind: kind, id: rows.nextCollectionID) }
        isNew = existing == nil
    }

    /// Deletes the key's current value, and starts a new collection.
    init(replacing key: [UInt8], _ kind: Collection.Kind, in rows: inout some Rows) throws {
        _ = try rows.remove(key)
        self.key = key
        header = Collection(kind: kind, id: rows.nextCollectionID)
        isNew = true
    }

    /// Opens a draft: a collection that is built over several steps. Until `storeDraft`, the key keeps its old value, which may be an
    /// input.
    init(draft progress: WriteProgress, _ kind: Collection.Kind, for key: Key, in rows: inout some Rows) {
        self.key = key
        header = progress.draft ?? Collection(kind: kind, id: rows.reserveCollectionID())
        isNew = true
        isChanged = true
        hasChangedFieldTTLs = kind == .hash && !header.details.isEmpty
    }

    /// Stores the draft, replacing the key's value and TTL.
    func storeDraft(in rows: inout some Rows, expiry: Expiry = .never, slot: UInt64) throws {
        _ = try rows.remove(key)
        try writeHeader(in: &rows, expiry: expiry, slot: slot)
    }

    /// Writes an element. `old` is its current value, or nil if it is new.
    mutating func put(_ value: [UInt8], at subkey: [UInt8], insteadOf old: [UInt8]?, in rows: inout some Rows) throws {
        header.hash = header.hash &- (old.map { Element.checksum(subkey, $0) } ?? 0) &+ Element.checksum(subkey, value)
        isChanged = true
        try rows.putElement(value, at: subkey, of: header.id)
    }

    mutating func remove(_ element: Element, from rows: inout some Rows) throws { try remove(ElementRemoval(element), from: &rows) }

    mutating func remove(_ element: ElementRemoval, from rows: inout some Rows) throws {
        header.hash &-= element.checksum
        isChanged = true
        try rows.removeElement(at: element.subkey, of: header.id)
    }

    /// Makes `writeHeader` write the key's row even if no element has changed.
    mutating func markChanged() { isChanged = true }

    /// Writes the key's row. An empty collection is deleted, unless it is a stream.
    func writeHeader(in rows: inout some Rows, expiry: Expiry = .unchanged, slot: UInt64) throws {
        guard isChanged else { return }
        if header.count == 0, header.kind != .stream {
            if !isNew { _ = try rows.remove(key) }
        } else {
            var header = try deferredRankChanges.isEmpty ? header : applyRankChanges(in: &rows)
            if hasChangedFieldTTLs { header.details = try rows.earliestExpiry(of: header) }
            try rows.put(key, header, expiry: expiry, slot: slot)
        }
    }

    private func applyRankChanges(in rows: inout some Rows) throws -> Collection {
        var settled = self
        try RankIndex.applyDeferredChanges(&settled, &rows)
        return settled.header
    }
}

/// The data needed to remove an element. It omits the value, so that a command that removes many elements need not keep them in memory.
struct ElementRemoval {
    let subkey: Bytes
    let checksum: UInt64

    init(_ element: Element) {
        subkey = element.subkey
        checksum = Element.checksum(element.subkey, element.value)
    }
}

extension ReadableRows {
    /// Returns the key's collection, or nil if the key does not exist. Throws `WrongKind` if it holds another type.
    func collection(of key: [UInt8], _ kind: Collection.Kind) throws -> Collection? {
        guard let found = try collection(of: key) else { return nil }
        guard found.kind == kind else { throw WrongKind() }
        return found
    }

    func element(_ subkey: [UInt8], of collection: Collection) throws -> [UInt8]? { try element(at: subkey, of: collection.id) }

    /// Returns the value together with its subkey, as `remove` needs it.
    func elementWithSubkey(_ subkey: [UInt8], of collection: Collection) throws -> Element? {
        try element(subkey, of: collection).map { Element(subkey: subkey, value: $0) }
    }

    func elements(in range: ElementRange, of collection: Collection, limit: Int) throws -> [Element] {
        try elements(in: range, of: collection.id, limit: limit)
    }

    /// Calls `body` for each element, until it returns false. The caller expects to read at least `expected` elements.
    func forEachElement(
        in range: ElementRange, of collection: Collection, expected: Int = ElementPages.firstPageSize, _ body: (Element) throws -> Bool
    ) throws {
        var pages = ElementPages(range, of: collection, expected: expected)
        while case let page = try pages.next(from: self), !page.isEmpty {
            for element in page { if try !body(element) { return } }
        }
    }
}

/// Reads a range of elements in bounded pages of growing size. Elements that were already read may be changed between pages.
struct ElementPages {
    private let collection: UInt64
    private var remainingRange: ElementRange
    private var limit: Int
    private var isAtEnd = false

    static let firstPageSize = 32
    private static let pageSizeMax = 1024
    /// The approximate maximum size of a page in bytes. It is estimated from the size of the previous page's elements.
    private static let pageBytesMax: Int = 4 << 20

    init(_ range: ElementRange, of collection: Collection, expected: Int = firstPageSize) {
        limit = min(max(expected, 1), Self.pageSizeMax)
        self.collection = collection.id
        remainingRange = range
    }

    /// Returns the next page, or an empty array at the end.
    mutating func next(from rows: some ReadableRows) throws -> [Element] {
        guard !isAtEnd, !remainingRange.isEmpty else { return [] }
        let page = try rows.elements(in: remainingRange, of: collection, limit: limit)
        isAtEnd = page.count < limit
        guard !isAtEnd, let last = page.last else { return page }
        remainingRange = remainingRange.following(last.subkey)
        let largest = page.reduce(1) { max($0, $1.subkey.count + $1.value.count) }
        limit = min(2 * limit, Self.pageSizeMax, max(1, Self.pageBytesMax / largest))
        return page
    }
}
