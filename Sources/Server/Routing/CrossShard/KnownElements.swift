package import DecreeRows

/// Caches ranges of one collection's elements, which a coordinator has prefetched. Each cached range is complete, so an element that is
/// missing from it is known to be absent.
package struct KnownElements {
    private struct CachedRange {
        var lower: Bytes
        var upper: Bytes
        var elements: [Element]
    }

    /// The cached ranges, ascending. Ranges that touch are merged, so there is a gap between any two.
    private var cachedRanges: [CachedRange] = []

    package init() {}

    /// Returns the first `limit` elements of the range, or all of them if there are fewer. Returns nil if the cached ranges do not cover
    /// enough of it.
    package func elements(in range: ElementRange, limit: Int) -> [Element]? {
        guard !range.isEmpty, limit > 0 else { return [] }
        let start: Bytes = range.isReversed ? range.upper : range.lower
        guard let stretch = cachedRanges.first(where: { !$0.upper.precedes(start) }), !start.precedes(stretch.lower) else { return nil }
        let all: [Element] = stretch.elements
        let found: ArraySlice<Element> = all[Self.count(of: all, below: range.lower)..<Self.count(of: all, below: range.upper)]
        guard found.count >= limit || !range.lower.precedes(stretch.lower) && !stretch.upper.precedes(range.upper) else { return nil }
        return range.isReversed ? found.suffix(limit).reversed() : Array(found.prefix(limit))
    }

    /// Returns the nearest uncached range below and above `subkey`, an element's key within the collection. The lower range is reversed, so
    /// that a read of either starts with the elements nearest to `subkey`.
    package func gaps(around subkey: Bytes) -> [ElementRange] {
        let own: CachedRange? = cachedRanges.first { !$0.upper.precedes(subkey) && !subkey.precedes($0.lower) }
        let below: Bytes = cachedRanges.last { $0.upper.precedes(subkey) }?.upper ?? ElementRange.all.lower
        let above: Bytes = cachedRanges.first { subkey.precedes($0.lower) }?.lower ?? ElementRange.all.upper
        return [ElementRange(from: below, to: own?.lower ?? subkey, isReversed: true), ElementRange(from: own?.upper ?? subkey, to: above)]
            .filter { !$0.isEmpty }
    }

    /// Caches `page`, which holds the first elements of the uncached range `gap`, in that range's direction. `coversWholeGap` says that the
    /// range has no further elements.
    package mutating func add(_ page: [Element], of gap: ElementRange, isWhole: Bool) {
        guard let range = isWhole ? gap : page.last.map({ gap.through($0.subkey) }) else { return }
        let index: Int = cachedRanges.count { $0.lower.precedes(range.lower) }
        cachedRanges.insert(
            CachedRange(lower: range.lower, upper: range.upper, elements: gap.isReversed ? page.reversed() : page), at: index)
        for next in [index + 1, index]
        where next > 0 && next < cachedRanges.count && cachedRanges[next - 1].upper == cachedRanges[next].lower {
            let joined: CachedRange = cachedRanges.remove(at: next)
            cachedRanges[next - 1].upper = joined.upper
            cachedRanges[next - 1].elements += joined.elements
        }
    }

    private static func count(of elements: [Element], below subkey: Bytes) -> Int {
        var low: Int = 0
        var high: Int = elements.count
        while low < high {
            let middle: Int = (low + high) / 2
            if elements[middle].subkey.precedes(subkey) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
