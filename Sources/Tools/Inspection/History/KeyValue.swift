import DecreeCommands
import DecreeRows

/// What a key holds after a change.
struct KeyValue {
    enum Content {
        case absent
        case string(Bytes)
        case collection(Collection.Kind, count: UInt64, ElementChanges)
    }

    var content = Content.absent
    /// When the key expires, in milliseconds since 1970.
    var expiresAt: UInt64?

    var isAbsent: Bool { if case .absent = content { true } else { false } }

    /// Combines this change with a later one.
    func followed(by later: KeyValue) -> KeyValue {
        guard case .collection(_, _, let first) = content, case .collection(let kind, let count, let second) = later.content,
            !second.isWhole
        else { return later }
        let both = ElementChanges(added: first.added + second.added, removed: first.removed + second.removed, isWhole: first.isWhole)
        return KeyValue(content: .collection(kind, count: count, both), expiresAt: later.expiresAt)
    }
}

/// How a collection's elements changed. An element whose value or score changed is both removed and added.
struct ElementChanges {
    var added: [DisplayedElement] = []
    var removed: [DisplayedElement] = []
    /// Whether the collection is new, so that `added` has all its elements.
    var isWhole = false

    /// These changes without the elements that were both removed and added, such as those that only shifted within a list.
    var netChanges: ElementChanges {
        guard !added.isEmpty, !removed.isEmpty else { return self }
        return ElementChanges(added: Self.subtract(removed, from: added), removed: Self.subtract(added, from: removed), isWhole: isWhole)
    }

    private static func subtract(_ others: [DisplayedElement], from all: [DisplayedElement]) -> [DisplayedElement] {
        var counts = Dictionary(others.map { ($0, 1) }, uniquingKeysWith: +)
        return all.filter { element in
            counts[element]? -= 1
            return counts[element] ?? -1 < 0
        }
    }
}

/// Reads a key after each of its changes. It keeps a copy of a collection's elements, since the table no longer has the removed ones.
struct ValueTracker {
    private static let elementsPerPage = 256

    private let key: Key
    private var collectionID: UInt64?
    /// The collection's element values as of the last read, by subkey.
    private var elements: [Bytes: Bytes] = [:]

    init(_ key: Key) { self.key = key }

    /// Reads the key's new value. If `changed` is nil, all elements are compared.
    mutating func read(from rows: any ReadableRows, changed: [ElementChange]?) throws -> KeyValue {
        let row = try rows.found(at: key, reading: .max)
        guard case .collection(let collection)? = row?.content else {
            self = ValueTracker(key)
            return try row.map { KeyValue(content: .string(try $0.string().bytes), expiresAt: $0.expiresAt) } ?? KeyValue()
        }
        var changes = ElementChanges(isWhole: exchange(&collectionID, with: collection.id) != collection.id)
        if changes.isWhole { elements = [:] }
        for (subkey, value) in try possiblyChangedElements(of: collection, changes.isWhole ? nil : changed, rows) {
            let former = exchange(&elements[subkey], with: value)
            guard former != value else { continue }
            if let former { changes.removed.append(DisplayedElement(Element(subkey: subkey, value: former), of: collection.kind)) }
            if let value { changes.added.append(DisplayedElement(Element(subkey: subkey, value: value), of: collection.kind)) }
        }
        return KeyValue(content: .collection(collection.kind, count: collection.count, changes), expiresAt: row?.expiresAt)
    }

    /// The elements that may have changed, with their present values.
    private func possiblyChangedElements(of collection: Collection, _ changed: [ElementChange]?, _ rows: any ReadableRows) throws -> [(
        Bytes, Bytes?
    )] {
        var range = DisplayedElement.range(of: collection.kind)
        if let changed {
            return try changed.filter {
                $0.collection == collection.id && !$0.subkey.precedes(range.lower) && $0.subkey.precedes(range.upper)
            }
            .map { ($0.subkey, try rows.element(at: $0.subkey, of: collection.id)) }
        }
        var all: [(Bytes, Bytes?)] = []
        while case let page = try rows.elements(in: range, of: collection.id, limit: Self.elementsPerPage), let last = page.last {
            all += page.map { ($0.subkey, $0.value) }
            range = range.following(last.subkey)
        }
        return all + Set(elements.keys).subtracting(all.lazy.map(\.0)).sorted { $0.precedes($1) }.map { ($0, nil) }
    }
}
