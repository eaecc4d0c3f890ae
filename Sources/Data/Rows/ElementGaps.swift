/// Ranges at the ends of collections in which reads have found no element. Without them, each pop of a script or a transaction would pass
/// all that the earlier ones have taken.
///
/// It makes no read of its own, which could cost a round trip. It is a class, since reads can't change their rows.
final class ElementGaps {
    /// By collection. Each has the start and the direction of the read that found it.
    private var gaps: [UInt64: [ElementRange]] = [:]

    /// Fewer removed elements are passed quickly.
    static let removalsMin: Int = 8

    func copy() -> ElementGaps {
        let copy = ElementGaps()
        copy.gaps = gaps
        return copy
    }

    /// The part of `range` that can hold elements.
    func narrowed(_ range: ElementRange, of collection: UInt64) -> ElementRange {
        var range: ElementRange = range
        for gap in gaps[collection] ?? [] {
            if !range.lower.precedes(gap.lower), range.lower.precedes(gap.upper) { range.lower = gap.upper }
            if gap.lower.precedes(range.upper), !gap.upper.precedes(range.upper) { range.upper = gap.lower }
        }
        return range
    }

    /// Only a read that starts at a bare tag counts, so a collection has few gaps.
    func found(first subkey: [UInt8], in range: ElementRange, of collection: UInt64) {
        guard Self.start(of: range).count == 1 else { return }
        gaps[collection]?.removeAll { $0.isReversed == range.isReversed && Self.start(of: $0) == Self.start(of: range) }
        gaps[collection, default: []].append(Self.part(of: range, before: subkey))
    }

    func put(_ subkey: [UInt8], of collection: UInt64) {
        gaps[collection] = gaps[collection]?.map { gap in
            !subkey.precedes(gap.lower) && subkey.precedes(gap.upper) ? Self.part(of: gap, before: subkey) : gap
        }
    }

    func forget(_ collection: UInt64) { gaps[collection] = nil }

    private static func start(of range: ElementRange) -> [UInt8] { range.isReversed ? range.upper : range.lower }

    private static func part(of range: ElementRange, before subkey: [UInt8]) -> ElementRange {
        range.isReversed ? ElementRange(from: subkey + [0], to: range.upper, isReversed: true) : ElementRange(from: range.lower, to: subkey)
    }
}
