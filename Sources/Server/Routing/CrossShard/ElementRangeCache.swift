package import DecreeRows

/// Caches ranges of one collection's elements, which a coordinator has prefetched. Each cached range is complete, so an element that is
/// missing from it is known to be absent.
package struct ElementRangeCache {
    private struct CachedRange {
        var lowerSubkey: Bytes
        var upperSubkey: Bytes
        var elements: [Element]
    }

    /// The cached ranges, ascending. Ranges that touch are merged, so there is a gap between any two.
    private var cachedRanges: [CachedRange] = []

    package init() {}

    /// Returns the first `limit` elements of the range, or all of them if there are fewer. Returns nil if the cached ranges do not cover
    /// enough of it.
    package func elements(in range: ElementRange, limit: Int) -> [Element]? {
        guard !range.isEmpty, limit > 0 else { return [] }
        let start = range.isReversed ? range.upper : range.lower
        guard let stretch = cachedRanges.first(where: { !$0.upperSubkey.precedes(start) }), !start.precedes(stretch.lowerSubkey) else {
            return nil
        }
        let all = stretch.elements
        let found: ArraySlice<Element> = all[
            Self.countElements(of: all, below: range.lower)..<Self.countElements(of: all, below: range.upper)]
        guard found.count >= limit || !range.lower.precedes(stretch.lowerSubkey) && !stretch.upperSubkey.precedes(range.upper) else {
            return nil
        }
        return range.isReversed ? found.suffix(limit).reversed() : Array(found.prefix(limit))
    }

    /// Returns the nearest uncached range below and above `subkey`, an element's key within the collection. The lower range is reversed, so
    /// that a read of either starts with the elements nearest to `subkey`.
    package func uncachedRanges(around subkey: Bytes) -> [ElementRange] {
        let own = cachedRanges.first { !$0.upperSubkey.precedes(subkey) && !subkey.precedes($0.lowerSubkey) }
        let below = cachedRanges.last { $0.upperSubkey.precedes(subkey) }?.upperSubkey ?? ElementRange.all.lower
        let above = cachedRanges.first { subkey.precedes($0.lowerSubkey) }?.lowerSubkey ?? ElementRange.all.upper
        return [
            ElementRange(from: below, to: own?.lowerSubkey ?? subkey, isReversed: true),
            ElementRange(from: own?.upperSubkey ?? subkey, to: above),
        ]
        .filter { !$0.isEmpty }
    }

    /// Caches `page`, which holds the first elements of the uncached range `gap`, in that range's direction. `coversWholeGap` says that the
    /// range has no further elements.
    package mutating func addPage(_ page: [Element], of gap: ElementRange, coversWholeGap isWhole: Bool) {
        guard let range = isWhole ? gap : page.last.map({ gap.through($0.subkey) }) else { return }
        let index = cachedRanges.count { $0.lowerSubkey.precedes(range.lower) }
        cachedRanges.insert(
            CachedRange(lowerSubkey: range.lower, upperSubkey: range.upper, elements: gap.isReversed ? page.reversed() : page), at: index)
        for next in [index + 1, index]
        where next > 0 && next < cachedRanges.count && cachedRanges[next - 1].upperSubkey == cachedRanges[next].lowerSubkey {
            let joined = cachedRanges.remove(at: next)
            cachedRanges[next - 1].upperSubkey = joined.upperSubkey
            cachedRanges[next - 1].elements += joined.elements
        }
    }

    private static func countElements(of elements: [Element], below subkey: Bytes) -> Int {
        var low = 0
        var high = elements.count
        while low < high {
            let middle = (low + high) / 2
            if elements[middle].subkey.precedes(subkey) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
