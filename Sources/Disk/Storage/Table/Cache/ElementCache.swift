import DecreeRows

/// The ranges of elements that were read lately. The cache is write-through, so a cache hit needs no other look-up.
///
/// It evicts by the clock algorithm over collections, and takes a large collection apart in small steps.
final class ElementCache {
    private var byCollection: [UInt64: CachedElements] = [:]
    /// A command mostly uses one collection, and asks for it many times.
    private var recent: CachedElements?
    private var clock: [CachedElements] = []
    private var hand: Int = 0
    private(set) var byteCount: Int = 0
    private var bytesMax: Int
    private var misses = RecentMisses()
    /// One command may read several pages of a collection. They are one miss.
    private var lastMiss: (collection: UInt64, count: Int) = (0, 0)

    /// A longer page belongs to a long scan, whose pages grow.
    private static let pageCountMax: Int = 512
    /// How many elements are read ahead, and the size of those for which that is done.
    static let aheadCount: Int = 64
    private static let shortElementBytesMax: Int = 128

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    /// One page or one written value must not evict much.
    private var pageBytesMax: Int { min(bytesMax / 4, 1 << 20) }

    /// Nil for a cache miss, and `.some(nil)` if the element is known not to exist.
    func element(at subkey: Bytes, of collection: UInt64) -> Bytes?? {
        guard let cached = find(collection), let value = cached.element(at: subkey) else { return nil }
        cached.isUsed = true
        return .some(value)
    }

    /// Nil for a cache miss.
    func elements(in range: ElementRange, of collection: UInt64, limit: Int) -> [Element]? {
        guard let cached = find(collection), let found = cached.elements(in: range, limit: limit) else { return nil }
        cached.isUsed = true
        return found
    }

    /// `found` are the first elements of a range that is not empty, at most `limit`.
    func add(_ found: [Element], in range: ElementRange, of collection: UInt64, limit: Int) {
        guard found.count <= Self.pageCountMax, find(collection) != nil || admit(collection) else { return }
        let pageBytes = found.reduce(CachedElements.byteCount(range.lower, range.upper)) {
            $0 + CachedElements.byteCount($1.subkey, $1.value)
        }
        guard pageBytes <= pageBytesMax else { return }
        // More elements may follow a full page.
        let known = found.count < limit ? range : range.through(found[found.count - 1].subkey)
        change(find(collection) ?? insert(collection)) { $0.add(found, in: known) }
    }

    /// The subkeys after a range whose elements are `found`, if they are worth reading too. Short ranges at random places would need many cache
    /// misses to cover a collection. A cache that is nearly full would only evict for them.
    func rangeAhead(of range: ElementRange, _ found: [Element]) -> ElementRange? {
        guard byteCount < bytesMax / 4 * 3, let last = found.last, last.subkey.count + last.value.count <= Self.shortElementBytesMax,
            let tag = last.subkey.first, tag < .max
        else { return nil }
        let ahead =
            range.isReversed ? ElementRange(from: [tag], to: range.lower, isReversed: true) : ElementRange(from: range.upper, to: [tag + 1])
        return ahead.isEmpty ? nil : ahead
    }

    /// Follows a write. Nil removes the element.
    func put(_ value: Bytes?, at subkey: Bytes, of collection: UInt64) {
        guard let cached = find(collection) else { return }
        if let value, value.count > pageBytesMax, cached.element(at: subkey) != nil { return remove(cached) }
        change(cached) { $0.put(value, at: subkey) }
    }

    func remove(_ collection: UInt64) { if let cached = find(collection) { remove(cached) } }

    func removeAll() {
        byCollection = [:]
        recent = nil
        clock = []
        byteCount = 0
    }

    func fit(bytesMax: Int) {
        self.bytesMax = bytesMax
        // The dictionary itself never shrinks.
        if byteCount / 16 > bytesMax { removeAll() }
        while byteCount > bytesMax { moveHand() }
    }

    private func admit(_ collection: UInt64) -> Bool {
        lastMiss = (collection, lastMiss.collection == collection ? lastMiss.count + 1 : 0)
        guard lastMiss.count == 0 else { return lastMiss.count > 2 }
        return misses.noteMiss(of: UInt32(truncatingIfNeeded: collection), cacheBytes: byteCount, bytesMax: bytesMax)
    }

    private func find(_ collection: UInt64) -> CachedElements? {
        if recent?.collection != collection { recent = byCollection[collection] }
        return recent
    }

    private func change(_ cached: CachedElements, _ body: (CachedElements) -> Void) {
        measure(cached, body)
        // A collection with half of the cache makes its own room, so that a scan in short pages leaves the other half alone.
        while byteCount > bytesMax, !cached.isEmpty, cached.byteCount > bytesMax / 2 { measure(cached) { $0.evictSome() } }
        while byteCount > bytesMax { moveHand() }
    }

    private func measure(_ cached: CachedElements, _ body: (CachedElements) -> Void) {
        byteCount -= cached.byteCount
        body(cached)
        byteCount += cached.byteCount
        if cached.isEmpty { remove(cached) }
    }

    private func insert(_ collection: UInt64) -> CachedElements {
        let cached = CachedElements(of: collection, index: clock.count)
        byCollection[collection] = cached
        clock.append(cached)
        byteCount += cached.byteCount
        return cached
    }

    private func remove(_ cached: CachedElements) {
        clock[clock.count - 1].index = cached.index
        clock.swapAt(cached.index, clock.count - 1)
        clock.removeLast()
        byCollection[cached.collection] = nil
        recent = nil
        byteCount -= cached.byteCount
    }

    /// The hand stays at an unused collection until nothing of it is left.
    private func moveHand() {
        hand %= clock.count
        let cached = clock[hand]
        if !cached.isUsed { measure(cached) { $0.evictSome() } }
        if cached.isUsed || cached.isEmpty { hand += 1 }
        cached.isUsed = false
    }
}
