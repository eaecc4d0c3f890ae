/// A sorted map from subkeys to element values. Entries are stored in blocks, so that an insertion or removal moves only a few of them.
///
/// It is not generic: other modules call it for each element, and would call a generic one unspecialized.
package struct SortedMap: Sendable {
    /// An element's value. Nil is a tombstone, which marks a deleted element.
    package typealias Value = [UInt8]?
    package typealias Entry = (key: [UInt8], value: Value)

    /// An entry's position. It is valid until the map changes.
    package struct Position: Hashable {
        fileprivate var block: Int
        fileprivate var offset: Int
    }

    /// A sorted run of entries. `sortPrefixes` stores each key's `sortPrefix` contiguously. Most keys differ in it, so a search reads few
    /// full keys.
    fileprivate struct Block: Sendable {
        private(set) var entries: [Entry]
        private(set) var sortPrefixes: [UInt64]

        init(_ entries: [Entry], sortPrefixes: [UInt64]) {
            self.entries = entries
            self.sortPrefixes = sortPrefixes
        }

        /// Creates a block with one entry. It reserves little capacity, since most maps belong to one transaction and stay small.
        init(_ first: Entry) {
            self.init([], sortPrefixes: [])
            entries.reserveCapacity(2)
            sortPrefixes.reserveCapacity(2)
            entries.append(first)
            sortPrefixes.append(first.key.sortPrefix)
        }

        mutating func set(_ value: Value, at offset: Int) { entries[offset].value = value }

        mutating func insert(_ entry: Entry, at offset: Int) {
            entries.insert(entry, at: offset)
            sortPrefixes.insert(entry.key.sortPrefix, at: offset)
        }

        mutating func remove(at offset: Int) {
            entries.remove(at: offset)
            sortPrefixes.remove(at: offset)
        }

        /// Removes and returns the entries from `offset` on.
        mutating func removeSuffix(from offset: Int) -> Block {
            let restPrefixes = Array(sortPrefixes[offset...])
            sortPrefixes.removeLast(restPrefixes.count)
            // Move the entries instead of copying them. A copy would retain each key and value, and most of those are not in the CPU cache.
            var rest: [Entry] = []
            rest.reserveCapacity(restPrefixes.count)
            while entries.count > offset { rest.append(entries.removeLast()) }
            rest.reverse()
            return Block(rest, sortPrefixes: restPrefixes)
        }
    }

    private var blocks: [Block] = []
    /// The `sortPrefix` of each block's last key. The last block needs none, so a small map allocates nothing here.
    private var lastSortPrefixes: [UInt64] = []
    package private(set) var count = 0
    package private(set) var tombstoneCount: Int = 0
    /// The total size of all keys and values.
    package private(set) var byteCount: Int = 0

    private static var entriesPerBlockMax: Int { 128 }

    package init() {}

    package subscript(_ key: [UInt8]) -> Value? {
        guard let entry = entry(of: key, at: position(notBelow: key)) else { return nil }
        return entry.value
    }

    /// Returns the entry at `position` if it has this key. Comparing `sortPrefix` first usually avoids loading another key's bytes.
    private func entry(of key: [UInt8], at position: Position) -> Entry? {
        guard position.block < blocks.count, sortPrefix(at: position) == key.sortPrefix else { return nil }
        let entry = blocks[position.block].entries[position.offset]
        return entry.key.isSame(as: key) ? entry : nil
    }

    /// Inserts or replaces the key's value. Returns the previous value, if any.
    @discardableResult
    package mutating func update(_ value: Value, for key: [UInt8]) -> Value? {
        addToTotals(1, of: (key, value))
        guard !blocks.isEmpty else {
            blocks = [Block((key, value))]
            return nil
        }
        var position = position(notBelow: key)
        if let entry = entry(of: key, at: position) {
            blocks[position.block].set(value, at: position.offset)
            addToTotals(-1, of: entry)
            return entry.value
        }
        // A key between two blocks, or after the last one, goes to the end of the earlier block.
        if position.offset == 0, position.block > 0 {
            position = Position(block: position.block - 1, offset: blocks[position.block - 1].entries.count)
        }
        blocks[position.block].insert((key, value), at: position.offset)
        updateLastSortPrefix(of: position.block)
        if blocks[position.block].entries.count > Self.entriesPerBlockMax { split(position.block, at: position.offset) }
        return nil
    }

    @discardableResult
    package mutating func removeValue(for key: [UInt8]) -> Value? {
        let position = position(notBelow: key)
        guard let entry = entry(of: key, at: position) else { return nil }
        blocks[position.block].remove(at: position.offset)
        if blocks[position.block].entries.isEmpty {
            blocks.remove(at: position.block)
            if !lastSortPrefixes.isEmpty { lastSortPrefixes.remove(at: min(position.block, lastSortPrefixes.count - 1)) }
        } else {
            updateLastSortPrefix(of: position.block)
        }
        addToTotals(-1, of: entry)
        return entry.value
    }

    private mutating func addToTotals(_ sign: Int, of entry: Entry) {
        count += sign
        byteCount += sign * (entry.key.count + (entry.value?.count ?? 0))
        if entry.value == nil { tombstoneCount += sign }
    }

    /// Splits a full block in half. Keys often arrive in order, so if the new key is the last one, only it moves to the new block.
    private mutating func split(_ block: Int, at offset: Int) {
        let count = blocks[block].entries.count
        blocks.insert(blocks[block].removeSuffix(from: offset == count - 1 ? offset : count / 2), at: block + 1)
        lastSortPrefixes.insert(0, at: block)
        updateLastSortPrefix(of: block)
    }

    private mutating func updateLastSortPrefix(of block: Int) {
        if block < lastSortPrefixes.count { lastSortPrefixes[block] = blocks[block].sortPrefixes[blocks[block].sortPrefixes.count - 1] }
    }

    // MARK: Order

    /// The position of the first entry whose key is not below `key`. If there is none, the position after the last entry.
    package func position(notBelow key: [UInt8]) -> Position {
        let sortPrefix = key.sortPrefix
        let block = Self.firstIndex(in: lastSortPrefixes, notBelow: sortPrefix) {
            blocks[$0].entries[blocks[$0].entries.count - 1].key.precedes(key)
        }
        guard block < blocks.count else { return Position(block: block, offset: 0) }
        let offset = Self.firstIndex(in: blocks[block].sortPrefixes, notBelow: sortPrefix) { blocks[block].entries[$0].key.precedes(key) }
        return offset < blocks[block].sortPrefixes.count ? Position(block: block, offset: offset) : Position(block: block + 1, offset: 0)
    }

    /// Returns the first index whose number is not below `number`, by binary search. For an equal number, `isBelow` decides.
    private static func firstIndex(in numbers: [UInt64], notBelow number: UInt64, isBelow: (Int) -> Bool) -> Int {
        var low = 0
        var high = numbers.count
        while low < high {
            let middle = (low &+ high) >> 1
            if numbers[middle] < number || numbers[middle] == number && isBelow(middle) { low = middle &+ 1 } else { high = middle }
        }
        return low
    }

    /// The first entry whose key is not below `key`.
    package func entry(notBelow key: [UInt8]) -> Entry? { entry(at: position(notBelow: key)) }

    /// Returns the entry at `position`, or nil if the position is outside the map.
    package func entry(at position: Position) -> Entry? {
        guard position.block >= 0, position.block < blocks.count else { return nil }
        return blocks[position.block].entries[position.offset]
    }

    package func after(_ position: Position) -> Position {
        position.offset + 1 < blocks[position.block].entries.count
            ? Position(block: position.block, offset: position.offset + 1) : Position(block: position.block + 1, offset: 0)
    }

    package func before(_ position: Position) -> Position {
        if position.offset > 0 { return Position(block: position.block, offset: position.offset - 1) }
        return Position(block: position.block - 1, offset: position.block > 0 ? blocks[position.block - 1].entries.count - 1 : 0)
    }

    /// Iterates over the entries of a range, in the range's direction.
    struct Cursor {
        fileprivate(set) var position: Position
        /// The position of the final entry to visit.
        fileprivate let last: Position
        /// The `sortPrefix` of the current key.
        fileprivate(set) var sortPrefix: UInt64
    }

    /// Returns a cursor at the range's first entry, or nil if the range has none.
    func cursor(in range: ElementRange) -> Cursor? {
        let first = position(notBelow: range.lower)
        let last = before(position(notBelow: range.upper))
        guard (first.block, first.offset) <= (last.block, last.offset), last.block >= 0 else { return nil }
        let position = range.isReversed ? last : first
        return Cursor(position: position, last: range.isReversed ? first : last, sortPrefix: sortPrefix(at: position))
    }

    private func sortPrefix(at position: Position) -> UInt64 { blocks[position.block].sortPrefixes[position.offset] }

    func key(at cursor: Cursor) -> [UInt8] { blocks[cursor.position.block].entries[cursor.position.offset].key }
    func value(at cursor: Cursor) -> Value { blocks[cursor.position.block].entries[cursor.position.offset].value }

    /// Moves to the next entry. Returns false if there is none.
    func advance(_ cursor: inout Cursor, isReversed: Bool) -> Bool {
        guard cursor.position != cursor.last else { return false }
        cursor.position = isReversed ? before(cursor.position) : after(cursor.position)
        cursor.sortPrefix = sortPrefix(at: cursor.position)
        return true
    }

    /// Returns the first `limit` elements of the range, skipping tombstones.
    package func elements(in range: ElementRange, limit: Int) -> [Element] {
        guard limit > 0, var cursor = cursor(in: range) else { return [] }
        var found: [Element] = []
        found.reserveCapacity(min(limit, count, 32))
        repeat {
            if let value = value(at: cursor) { found.append(Element(subkey: key(at: cursor), value: value)) }
        } while found.count < limit && advance(&cursor, isReversed: range.isReversed)
        return found
    }

    package var entries: Entries { Entries(map: self) }

    package struct Entries: Sequence, IteratorProtocol {
        fileprivate let map: SortedMap
        fileprivate var position = Position(block: 0, offset: 0)

        package mutating func next() -> Entry? {
            guard let entry: Entry = map.entry(at: position) else { return nil }
            position = map.after(position)
            return entry
        }
    }
}

extension SortedMap: Equatable {
    package static func == (left: SortedMap, right: SortedMap) -> Bool {
        left.count == right.count && left.entries.elementsEqual(right.entries) { $0.key == $1.key && $0.value == $1.value }
    }
}
