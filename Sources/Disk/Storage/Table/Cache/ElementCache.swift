import DecreeInvariants
import DecreeRows

/// Caches the ranges of collection elements that were read recently. Writes update it too, so a cache hit needs no other look-up.
///
/// It evicts collections by the CLOCK algorithm, and evicts a large collection in small steps.
final class ElementCache {
    private var elementsByCollection: [UInt64: CachedElements] = [:]
    /// The collection of the last look-up. It saves dictionary look-ups, since a command mostly asks for one collection many times.
    private var lastUsedCollection: CachedElements?
    private var evictionRing: [CachedElements] = []
    private var evictionHand: Int = 0
    private(set) var byteCount: Int = 0
    private var bytesMax: Int
    private var admissionPolicy = CacheAdmissionPolicy()
    /// The collection of the last cache miss, and the number of its further misses in a row. One command may read several ranges of a
    /// collection, and these must count as a single miss for the admission policy (`admissionPolicy`).
    private var consecutiveMisses: (collection: UInt64, count: Int) = (0, 0)

    /// The most elements that the result of a range read may have to be cached. A larger result belongs to a long scan, whose reads keep
    /// growing.
    private static let cacheableResultElementsMax: Int = 512
    static let readAheadElementCount: Int = 64
    /// Read-ahead happens only if the last element that was found is at most this large.
    private static let readAheadElementBytesMax: Int = 128

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    /// The largest read result or written value that is cached. The limit keeps one large item from evicting much of the cache.
    private var cacheableResultBytesMax: Int { min(bytesMax / 4, 1 << 20) }

    /// Returns the cached element: nil for a cache miss, and `.some(nil)` if the element is known not to exist.
    func element(at subkey: Bytes, of collection: UInt64) -> Bytes?? {
        guard let cached = cachedElements(collection), let value = cached.element(at: subkey) else { return nil }
        cached.isRecentlyUsed = true
        return .some(value)
    }

    /// Returns the first `limit` elements of the range, or nil for a cache miss.
    func elements(in range: ElementRange, of collection: UInt64, limit: Int) -> [Element]? {
        guard let cached = cachedElements(collection), let found = cached.elements(in: range, limit: limit) else { return nil }
        cached.isRecentlyUsed = true
        return found
    }

    /// Caches the result of a range read, unless it is too large or the admission policy (`CacheAdmissionPolicy`) refuses the collection.
    /// `found` holds the first elements of `range`, at most `limit`. The range must not be empty.
    func addReadResult(_ found: [Element], in range: ElementRange, of collection: UInt64, limit: Int) {
        guard found.count <= Self.cacheableResultElementsMax, cachedElements(collection) != nil || admitAfterMiss(collection) else {
            return
        }
        let pageBytes = found.reduce(CachedElements.byteCount(range.lower, range.upper)) {
            $0 + CachedElements.byteCount($1.subkey, $1.value)
        }
        guard pageBytes <= cacheableResultBytesMax else { return }
        // If the read stopped at `limit`, more elements may follow. The range is then known only up to the last element found.
        let known = found.count < limit ? range : range.through(found[found.count - 1].subkey)
        updateThenEvictToFit(cachedElements(collection) ?? addEmptyCollection(collection)) { $0.addCompleteRange(found, in: known) }
    }

    /// Returns the range to read ahead after `range`, whose elements are `found`, or nil if that is not worthwhile. Without read-ahead,
    /// short reads at random positions would miss many times before a collection is cached. A nearly full cache does not read ahead, since
    /// that would evict other elements.
    func readAheadRange(of range: ElementRange, _ found: [Element]) -> ElementRange? {
        guard byteCount < bytesMax / 4 * 3, let last = found.last, last.subkey.count + last.value.count <= Self.readAheadElementBytesMax,
            let tag = last.subkey.first, tag < .max
        else { return nil }
        let ahead =
            range.isReversed ? ElementRange(from: [tag], to: range.lower, isReversed: true) : ElementRange(from: range.upper, to: [tag + 1])
        return ahead.isEmpty ? nil : ahead
    }

    /// Applies a write to the cached elements of its collection, if there are any. A nil `value` removes the element.
    func updateIfCached(_ value: Bytes?, at subkey: Bytes, of collection: UInt64) {
        guard let cached = cachedElements(collection) else { return }
        if let value, value.count > cacheableResultBytesMax, cached.element(at: subkey) != nil { return remove(cached) }
        updateThenEvictToFit(cached) { $0.updateIfCached(value, at: subkey) }
    }

    func remove(_ collection: UInt64) { if let cached = cachedElements(collection) { remove(cached) } }

    func removeAll() {
        elementsByCollection = [:]
        lastUsedCollection = nil
        evictionRing = []
        byteCount = 0
    }

    func resize(bytesMax: Int) {
        self.bytesMax = bytesMax
        // If nearly everything has to go, empty the cache: evicting one by one would never shrink the dictionary's own storage.
        if byteCount / 16 > bytesMax { removeAll() }
        while byteCount > bytesMax { advanceEvictionHand() }
    }

    /// Records a miss, and returns whether the collection is to be cached.
    private func admitAfterMiss(_ collection: UInt64) -> Bool {
        consecutiveMisses = (collection, consecutiveMisses.collection == collection ? consecutiveMisses.count + 1 : 0)
        guard consecutiveMisses.count == 0 else { return consecutiveMisses.count > 2 }
        return admissionPolicy.admitAfterMiss(of: UInt32(truncatingIfNeeded: collection), cacheBytes: byteCount, bytesMax: bytesMax)
    }

    private func cachedElements(_ collection: UInt64) -> CachedElements? {
        if lastUsedCollection?.collectionID != collection { lastUsedCollection = elementsByCollection[collection] }
        return lastUsedCollection
    }

    private func updateThenEvictToFit(_ cached: CachedElements, _ body: (CachedElements) -> Void) {
        updateAndAdjustByteCount(cached, body)
        // A collection that fills more than half of the cache evicts its own elements first. So a scan of one large collection leaves the
        // other half of the cache alone.
        while byteCount > bytesMax, !cached.isEmpty, cached.byteCount > bytesMax / 2 {
            updateAndAdjustByteCount(cached) { $0.evictSomeElements() }
        }
        while byteCount > bytesMax { advanceEvictionHand() }
    }

    /// Runs `body`, updates `byteCount` by the collection's change in size, and removes the collection if it is empty then.
    private func updateAndAdjustByteCount(_ cached: CachedElements, _ body: (CachedElements) -> Void) {
        byteCount -= cached.byteCount
        body(cached)
        byteCount += cached.byteCount
        if cached.isEmpty { remove(cached) }
    }

    private func addEmptyCollection(_ collection: UInt64) -> CachedElements {
        let cached = CachedElements(of: collection, evictionRingIndex: evictionRing.count)
        elementsByCollection[collection] = cached
        evictionRing.append(cached)
        byteCount += cached.byteCount
        return cached
    }

    private func remove(_ cached: CachedElements) {
        evictionRing[evictionRing.count - 1].evictionRingIndex = cached.evictionRingIndex
        evictionRing.swapAt(cached.evictionRingIndex, evictionRing.count - 1)
        evictionRing.removeLast()
        elementsByCollection[cached.collectionID] = nil
        invariant(evictionRing.count == elementsByCollection.count, "each cached collection is in the clock once")
        lastUsedCollection = nil
        byteCount -= cached.byteCount
    }

    /// Performs one step of CLOCK eviction. The clock's hand stays at a collection that was not used recently until that is fully evicted.
    private func advanceEvictionHand() {
        evictionHand %= evictionRing.count
        let cached = evictionRing[evictionHand]
        if !cached.isRecentlyUsed { updateAndAdjustByteCount(cached) { $0.evictSomeElements() } }
        if cached.isRecentlyUsed || cached.isEmpty { evictionHand += 1 }
        cached.isRecentlyUsed = false
    }
}
