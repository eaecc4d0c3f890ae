import DecreeRows

/// The cached elements of one collection. They are cached in whole ranges of subkeys (an element's key within its collection), so an
/// element that is missing from a cached range does not exist.
final class CachedElements {
    let collectionID: UInt64
    /// The cached ranges, as a map from upper bound to lower bound. Ranges neither overlap nor touch.
    private var fullyCachedRanges = SortedMap()
    private var elements = SortedMap()
    /// Where eviction continues: at the first range that ends at this subkey or later.
    private var evictionCursor: Bytes = []
    private(set) var byteCount: Int = emptyCollectionOverheadBytes
    var isRecentlyUsed: Bool = false
    var evictionRingIndex: Int

    /// The estimated overhead of the maps and the allocator: for an empty collection, and for each element or range.
    private static let emptyCollectionOverheadBytes: Int = 768
    private static let entryOverheadBytes: Int = 128
    private static let elementsPerEvictionMax: Int = 64

    init(of collection: UInt64, evictionRingIndex: Int) {
        self.collectionID = collection
        self.evictionRingIndex = evictionRingIndex
    }

    static func byteCount(_ key: Bytes, _ value: Bytes) -> Int { entryOverheadBytes + key.count + value.count }

    var isEmpty: Bool { fullyCachedRanges.count == 0 }

    /// Returns the cached element: nil for a cache miss, and `.some(nil)` if the element is known not to exist.
    func element(at subkey: Bytes) -> Bytes?? { range(containing: subkey) == nil ? nil : .some(elements[subkey] ?? nil) }

    /// Returns the first `limit` elements of `wanted`, or nil for a cache miss. A range of which only the beginning is cached is still a
    /// hit if that beginning contains `limit` elements.
    func elements(in wanted: ElementRange, limit: Int) -> [Element]? {
        guard let known = wanted.isReversed ? range(reachingUpTo: wanted.upper) : range(containing: wanted.lower) else { return nil }
        let isWhole = wanted.isReversed ? !wanted.lower.precedes(known.lower) : !known.upper.precedes(wanted.upper)
        if isWhole { return elements.elements(in: wanted, limit: limit) }
        var part = wanted
        if wanted.isReversed { part.lower = known.lower } else { part.upper = known.upper }
        let found = elements.elements(in: part, limit: limit)
        return found.count == limit ? found : nil
    }

    /// Caches `range`, and merges it with the ranges that it overlaps or touches. `found` has to hold all of its elements.
    func addCompleteRange(_ found: [Element], in range: ElementRange) {
        var joined = range
        while let next = self.firstRange(endingAtOrAfter: range.lower), !range.upper.precedes(next.lower) {
            if next.lower.precedes(joined.lower) { joined.lower = next.lower }
            if joined.upper.precedes(next.upper) { joined.upper = next.upper }
            remove(next)
        }
        insert(joined)
        for element in found { storeElement(element.value, at: element.subkey) }
    }

    /// Applies a write if its subkey lies in a cached range. A nil `value` removes the element.
    func updateIfCached(_ value: Bytes?, at subkey: Bytes) {
        guard let known = range(containing: subkey) else { return }
        storeElement(value, at: subkey)
        // Drop a cached range that covered only the removed element. A list that is used as a queue would otherwise leave one such range
        // behind for each pop.
        if value == nil, known.lower == subkey, known.upper == subkey.appending(0) { remove(known) }
    }

    /// Evicts up to `elementsPerEvictionMax` elements from the start of the cached range at `evictionCursor`.
    func evictSomeElements() {
        guard let known = firstRange(endingAtOrAfter: evictionCursor) ?? firstRange(endingAtOrAfter: []) else { return }
        let evicted = elements.elements(in: known, limit: Self.elementsPerEvictionMax)
        for element in evicted { storeElement(nil, at: element.subkey) }
        remove(known)
        evictionCursor = known.upper
        guard evicted.count == Self.elementsPerEvictionMax, let last = evicted.last else { return }
        let rest = known.following(last.subkey)
        if !rest.isEmpty { insert(rest) }
    }

    /// The first range whose upper bound is not below `bound`.
    private func firstRange(endingAtOrAfter bound: Bytes) -> ElementRange? {
        fullyCachedRanges.entry(notBelow: bound).map { ElementRange(from: $0.value ?? [], to: $0.key) }
    }

    private func range(containing subkey: Bytes) -> ElementRange? {
        // If the subkey is this range's upper bound, no range contains it: ranges don't touch, so the next one begins later.
        guard let next = firstRange(endingAtOrAfter: subkey), subkey.precedes(next.upper) else { return nil }
        return subkey.precedes(next.lower) ? nil : next
    }

    /// Returns the cached range in which a backward read from the exclusive upper bound `bound` begins, or nil if there is none.
    private func range(reachingUpTo bound: Bytes) -> ElementRange? {
        firstRange(endingAtOrAfter: bound).flatMap { $0.lower.precedes(bound) ? $0 : nil }
    }

    private func insert(_ range: ElementRange) {
        fullyCachedRanges.update(range.lower, for: range.upper)
        byteCount += Self.byteCount(range.upper, range.lower)
    }

    private func remove(_ range: ElementRange) {
        fullyCachedRanges.removeValue(for: range.upper)
        byteCount -= Self.byteCount(range.upper, range.lower)
    }

    private func storeElement(_ value: Bytes?, at subkey: Bytes) {
        let earlier = value == nil ? elements.removeValue(for: subkey) : elements.update(value, for: subkey)
        if let earlier, let earlier { byteCount -= Self.byteCount(subkey, earlier) }
        if let value { byteCount += Self.byteCount(subkey, value) }
    }
}
