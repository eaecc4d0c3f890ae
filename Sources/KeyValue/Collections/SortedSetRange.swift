/// Some members of a sorted set, in their order: by rank, by score or by name.
///
/// As operands of a command: numbers are 0 by rank, 1 by score or 2 by name; 1 reversed; 1 without the lower bound itself; 1 without the upper one;
/// the bounds (ranks, or the bits of scores); the offset; the count (-1: all). For names, the items are the bounds, and 2 instead of 1 means that
/// there is none.
package struct SortedSetRange: Hashable, Sendable {
    package enum Bounds: Hashable, Sendable {
        /// Counted from the end if reversed, and negative ranks from the other end.
        case ranks(Int64, Int64)
        case scores(Bound<Score>, Bound<Score>)
        case names(Bound<[UInt8]>, Bound<[UInt8]>)
    }

    package enum Bound<Value: Hashable & Sendable>: Hashable, Sendable {
        case none
        case with(Value)
        case without(Value)

        fileprivate var value: Value? {
            switch self {
            case .none: nil
            case .with(let value), .without(let value): value
            }
        }

        fileprivate var operand: Int64 {
            switch self {
            case .none: 2
            case .with: 0
            case .without: 1
            }
        }

        fileprivate init(_ operand: Int64, _ value: Value) {
            self = operand == 0 ? .with(value) : operand == 1 ? .without(value) : .none
        }
    }

    package let bounds: Bounds
    package let isReversed: Bool
    package let offset: Int64
    package let count: Int64

    package init(_ bounds: Bounds, isReversed: Bool = false, offset: Int64 = 0, count: Int64 = -1) {
        self.bounds = bounds
        self.isReversed = isReversed
        self.offset = offset
        self.count = count
    }

    package var numbers: [Int64] {
        let reversed: Int64 = isReversed ? 1 : 0
        return switch bounds {
        case .ranks(let first, let last): [0, reversed, 0, 0, first, last, offset, count]
        case .scores(let lower, let upper):
            [1, reversed, lower.operand, upper.operand, lower.value?.operand ?? 0, upper.value?.operand ?? 0, offset, count]
        case .names(let lower, let upper): [2, reversed, lower.operand, upper.operand, 0, 0, offset, count]
        }
    }

    package var items: [[UInt8]] {
        if case .names(let lower, let upper) = bounds { [lower.value ?? [], upper.value ?? []] } else { [] }
    }

    init(_ command: CollectionCommand) {
        let (lower, upper) = (command.number(2), command.number(3))
        let bounds: Bounds =
            switch command.number(0) {
            case 1: .scores(Bound(lower, Score(operand: command.number(4))), Bound(upper, Score(operand: command.number(5))))
            case 2: .names(Bound(lower, command.item(0)), Bound(upper, command.item(1)))
            default: .ranks(command.number(4), command.number(5))
            }
        self.init(bounds, isReversed: command.number(1) == 1, offset: command.number(6), count: command.number(7))
    }
}

extension SortedSetRange {
    /// Redis walks through a set of this size. So a range of names works there also where scores differ, but ascend with the names.
    private static let walkedMax = 128

    /// Where its members stand, without regard to offset and count. Nil if it is empty.
    func places(in collection: Collection, _ rows: some ReadableRows) throws -> ElementRange? {
        let range: ElementRange
        switch bounds {
        case .ranks(let first, let last):
            guard let (place, _) = try place(first, last, in: collection, rows) else { return nil }
            range = place
        case .scores(let lower, let upper):
            range = RankIndex.places(from: Self.lower(lower), to: Self.upper(upper), isReversed: isReversed)
        case .names(let lower, let upper) where collection.count <= Self.walkedMax:
            let all = try rows.elements(in: RankIndex.places(from: [], to: nil), of: collection, limit: Self.walkedMax)
            let run = all.map { [UInt8](RankIndex.entry(at: $0.place)) }
                .drop { lower.excludes($0.dropFirst(8), asUpper: false) }.prefix { !upper.excludes($0.dropFirst(8), asUpper: true) }
            guard let first = run.first, let last = run.last else { return nil }
            range = RankIndex.places(from: first, to: last + [0], isReversed: isReversed)
        case .names(let lower, let upper):
            // By name makes sense only where all scores are equal, so the first one is everybody's.
            guard let first = try rows.elements(in: RankIndex.places(from: [], to: nil), of: collection, limit: 1).first else { return nil }
            let score = [UInt8](RankIndex.entry(at: first.place).prefix(8))
            let start: [UInt8] =
                switch lower {
                case .none: score
                case .with(let name): score + name
                case .without(let name): score + name + [0]
                }
            let end: [UInt8]? =
                switch upper {
                case .none: nil
                case .with(let name): score + name + [0]
                case .without(let name): score + name
                }
            range = RankIndex.places(from: start, to: end, isReversed: isReversed)
        }
        return range.isEmpty ? nil : range
    }

    /// Of ranks: the range from the first member on, and how many members it has.
    func place(
        _ first: Int64, _ last: Int64, in collection: Collection, _ rows: some ReadableRows
    ) throws -> (range: ElementRange, count: Int)? {
        let size = Int64(clamping: collection.count)
        let start = max(first < 0 ? first + size : first, 0)
        let end = min(last < 0 ? last + size : last, size - 1)
        guard start <= end else { return nil }
        let count = Int(end - start + 1)
        let whole = RankIndex.places(from: [], to: nil, isReversed: isReversed)
        if start == 0 { return (whole, count) }
        guard let entry = try RankIndex.entry(at: UInt64(isReversed ? size - 1 - start : start), in: collection, rows) else { return nil }
        return (isReversed ? RankIndex.places(from: [], to: entry + [0], isReversed: true) : RankIndex.places(from: entry, to: nil), count)
    }

    private static func lower(_ bound: Bound<Score>) -> [UInt8] {
        switch bound {
        case .none: []
        case .with(let score): [UInt8](ordered: score.order)
        case .without(let score): [UInt8](ordered: score.order + 1)
        }
    }

    private static func upper(_ bound: Bound<Score>) -> [UInt8]? {
        switch bound {
        case .none: nil
        case .with(let score): [UInt8](ordered: score.order + 1)
        case .without(let score): [UInt8](ordered: score.order)
        }
    }
}

/// Reads members of a range in their order.
extension ReadableRows {
    func forEachMember(
        in range: SortedSetRange, of collection: Collection, _ body: (_ entry: [UInt8]) throws -> Bool
    ) throws {
        guard range.offset >= 0, range.count != 0 else { return }
        var rest = range.count < 0 ? Int64.max : range.count
        var skipped = range.offset
        var places: ElementRange
        if case .ranks(let first, let last) = range.bounds {
            guard let (range, count) = try range.place(first, last, in: collection, self) else { return }
            (places, rest) = (range, min(rest, Int64(count)))
        } else {
            guard let range = try range.places(in: collection, self) else { return }
            places = range
            if skipped > Self.skippedOneByOneMax {
                // The ranks say where to go on.
                let start = RankIndex.entry(at: places.isReversed ? places.upper : places.lower)
                let rank = Int64(clamping: try RankIndex.rank(of: start, in: collection, self))
                let (target, isBeyond) = places.isReversed ? (rank - 1 - skipped, false) : rank.addingReportingOverflow(skipped)
                guard target >= 0, !isBeyond, let entry = try RankIndex.entry(at: UInt64(target), in: collection, self) else { return }
                if places.isReversed {
                    places.upper = RankIndex.places(from: entry + [0], to: nil).lower
                } else {
                    places.lower = RankIndex.places(from: entry, to: nil).lower
                }
                skipped = 0
            }
        }
        let expected = min(rest, Int64(ElementPages.firstLimit)) + min(skipped, Self.skippedOneByOneMax)
        try forEachElement(in: places, of: collection, expected: Int(expected)) { element in
            guard skipped == 0 else {
                skipped -= 1
                return true
            }
            rest -= 1
            return try body(RankIndex.entry(at: element.place)) && rest > 0
        }
    }

    private static var skippedOneByOneMax: Int64 { 128 }
}

extension SortedSetRange.Bound where Value == [UInt8] {
    fileprivate func excludes(_ name: ArraySlice<UInt8>, asUpper: Bool) -> Bool {
        guard let value else { return false }
        if case .without = self, name.elementsEqual(value) { return true }
        return asUpper ? value.lexicographicallyPrecedes(name) : name.lexicographicallyPrecedes(value)
    }
}
