/// Caches the ranges at the ends of collections in which reads found no element. Without it, each pop in a script or transaction would scan
/// past all the elements that earlier pops removed.
///
/// The cache only records what other reads found, since a read of its own could cost a round trip. It is a class because reads are
/// non-mutating.
final class EmptyRangeCache {
    /// The empty ranges (*gaps*), by collection id. Each starts where the read that found it started, and has that read's direction.
    private var gaps: [UInt64: [ElementRange]] = [:]

    /// Gaps are tracked only after this many removals. Fewer removed elements are cheap to skip.
    static let removalsMin: Int = 8

    func copy() -> EmptyRangeCache {
        let copy = EmptyRangeCache()
        copy.gaps = gaps
        return copy
    }

    /// Returns `range` without the parts at its ends that are known to be empty.
    func withoutGaps(_ range: ElementRange, of collection: UInt64) -> ElementRange {
        var range = range
        for gap in gaps[collection] ?? [] {
            if !range.lower.precedes(gap.lower), range.lower.precedes(gap.upper) { range.lower = gap.upper }
            if gap.lower.precedes(range.upper), !gap.upper.precedes(range.upper) { range.upper = gap.lower }
        }
        return range
    }

    /// Records that `range` has no element before `subkey`. To keep the cache small, it records only ranges that start at a one-byte tag.
    func recordGap(before subkey: [UInt8], in range: ElementRange, of collection: UInt64) {
        guard Self.start(of: range).count == 1 else { return }
        gaps[collection]?.removeAll { $0.isReversed == range.isReversed && Self.start(of: $0) == Self.start(of: range) }
        gaps[collection, default: []].append(Self.subrange(of: range, before: subkey))
    }

    func recordInsertion(_ subkey: [UInt8], of collection: UInt64) {
        gaps[collection] = gaps[collection]?.map { gap in
            !subkey.precedes(gap.lower) && subkey.precedes(gap.upper) ? Self.subrange(of: gap, before: subkey) : gap
        }
    }

    func removeGaps(_ collection: UInt64) { gaps[collection] = nil }

    private static func start(of range: ElementRange) -> [UInt8] { range.isReversed ? range.upper : range.lower }

    private static func subrange(of range: ElementRange, before subkey: [UInt8]) -> ElementRange {
        range.isReversed ? ElementRange(from: subkey + [0], to: range.upper, isReversed: true) : ElementRange(from: range.lower, to: subkey)
    }
}
