import DecreeCommands
import DecreeReplica
package import DecreeRows
package import DecreeShardState

/// Prefetches the neighbours of the collection elements that a command at the coordinator looks up, so that not every look-up costs a
/// round trip. The more cache misses the command has in a collection, the more neighbours are fetched.
package struct ElementReadAhead {
    /// Read-ahead in a collection begins only after this many cache misses. Most commands look up only a few elements, and should not pay
    /// for prefetching.
    private static let cacheMissesBeforeReadAhead: Int = 3
    /// The largest look-up, in elements, that triggers read-ahead. A command that asks for more is already reading in pages. The value is
    /// large enough for the look-ups with which commands such as `SPOP` pick a random element.
    private static let smallLookUpElementsMax: Int = 32
    private static let readAheadPageSizes: [Int] = [128, 1024, 4096]
    private static let cachedBytesMax: Int = 32 << 20
    /// The memory that a cached element takes in addition to its key and value.
    private static let elementOverheadBytes: Int = 80

    /// The cached elements of each collection, by the id that the `CrossShardRowView` has given the collection.
    private var cacheByCollection: [UInt64: ElementRangeCache] = [:]
    private var cacheMissesByCollection: [UInt64: Int] = [:]
    private var cachedByteCount: Int = 0

    package init() {}

    /// Returns the outcome of `Query.elements` from the cache, or nil if the shard has to be asked.
    func cachedElementsOutcome(in range: ElementRange, ofCollection number: UInt64, limit: Int) -> Outcome? {
        cacheByCollection[number]?.elements(in: range, limit: limit).map { .values($0.flatMap { [$0.subkey, $0.value] }) }
    }

    /// Counts a cache miss, and returns the pages of neighbouring elements to fetch together with `range`. `number` is the collection's id
    /// in the `CrossShardRowView`, and `id` is its id in its own shard.
    package mutating func pagesToPrefetch(around range: ElementRange, ofCollection number: UInt64, idInShard id: UInt64, limit: Int)
        -> [ElementPage]
    {
        guard limit <= Self.smallLookUpElementsMax, cachedByteCount < Self.cachedBytesMax else { return [] }
        cacheMissesByCollection[number, default: 0] += 1
        guard
            let count = Self.readAheadPageSizes.prefix(
                max(cacheMissesByCollection[number, default: 0] - Self.cacheMissesBeforeReadAhead, 0)
            ).last
        else {
            return []
        }
        return cacheByCollection[number, default: ElementRangeCache()].uncachedRanges(around: range.isReversed ? range.upper : range.lower)
            .map {
                ElementPage(collection: id, range: $0, countMax: count)
            }
    }

    mutating func cacheFetchedPages(_ outcomes: [Outcome], requested pages: [ElementPage], ofCollection number: UInt64) {
        for (page, outcome) in zip(pages, outcomes) {
            guard let (values, isWhole) = ElementPage.parts(of: outcome), let elements = [Element](values) else { continue }
            cacheByCollection[number, default: ElementRangeCache()].addPage(elements, of: page.range, coversWholeGap: isWhole)
            cachedByteCount += values.byteCount + elements.count * Self.elementOverheadBytes
        }
    }
}
