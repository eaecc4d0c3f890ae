import DecreeRESP
import DecreeRows

/// A range of a sorted set's members by rank, score or name. The default is all members.
struct SortedSetRange: Equatable, Sendable {
    /// Whether a range is by rank, score or name. The raw values are part of the log format.
    enum Order: Int64 {
        case rank = 0
        case score = 1
        case name = 2
    }

    /// Whether a bound is inclusive, exclusive or absent. The raw values are part of the log format.
    enum BoundKind: Int64 {
        case inclusive = 0
        case exclusive = 1
        case unbounded = 2
    }

    struct Bound<Value: Equatable & Sendable>: Equatable, Sendable {
        var kind: BoundKind
        var value: Value
    }

    enum Bounds: Equatable, Sendable {
        /// A range of ranks, which count from the highest member if the range is reversed. Negative ranks count from the opposite end.
        case ranks(Int64, Int64)
        case scores(Bound<Score>, Bound<Score>)
        case names(Bound<Bytes>, Bound<Bytes>)
    }

    var bounds: Bounds = .ranks(0, -1)
    var isReversed: Bool = false
    var offset: Int64 = 0
    /// The maximum number of members. Negative means all.
    var count: Int64 = -1

    var order: Order {
        switch bounds {
        case .ranks: .rank
        case .scores: .score
        case .names: .name
        }
    }

    /// Always encodes eight numbers, with 0 for those that the kind of range does not use. A `BYLEX` range also has two strings.
    mutating func operands(_ coder: inout OperandCoder) {
        var order = order
        var kinds = (BoundKind.inclusive, BoundKind.inclusive)
        var numbers = (Int64(0), Int64(0))
        var names = (Bytes(), Bytes())
        switch bounds {
        case .ranks(let first, let last): numbers = (first, last)
        case .scores(let lower, let upper):
            kinds = (lower.kind, upper.kind)
            numbers = (lower.value.operand, upper.value.operand)
        case .names(let lower, let upper):
            kinds = (lower.kind, upper.kind)
            names = (lower.value, upper.value)
        }
        coder.rawRepresentable(&order)
        coder.flag(&isReversed)
        coder.rawRepresentable(&kinds.0)
        coder.rawRepresentable(&kinds.1)
        coder.number(&numbers.0)
        coder.number(&numbers.1)
        coder.number(&offset)
        coder.number(&count)
        switch order {
        case .rank: bounds = .ranks(numbers.0, numbers.1)
        case .score:
            bounds = .scores(Bound(kind: kinds.0, value: Score(operand: numbers.0)), Bound(kind: kinds.1, value: Score(operand: numbers.1)))
        case .name:
            coder.string(&names.0)
            coder.string(&names.1)
            bounds = .names(Bound(kind: kinds.0, value: names.0), Bound(kind: kinds.1, value: names.1))
        }
    }

    /// `start stop`
    var boundsText: CommandText {
        func word(_ kind: BoundKind, _ value: Bytes, inclusive: String, unbounded: String) -> Bytes {
            let prefix = kind == .exclusive ? "(" : inclusive
            return kind == .unbounded ? Bytes(unbounded.utf8) : Bytes(prefix.utf8) + value
        }
        let low: Bytes
        let high: Bytes
        switch bounds {
        case .ranks(let first, let last): return "\(first) \(last)"
        case .scores(let lower, let upper):
            low = word(lower.kind, lower.value.text, inclusive: "", unbounded: "-inf")
            high = word(upper.kind, upper.value.text, inclusive: "", unbounded: "inf")
        case .names(let lower, let upper):
            low = word(lower.kind, lower.value, inclusive: "[", unbounded: "-")
            high = word(upper.kind, upper.value, inclusive: "[", unbounded: "+")
        }
        return isReversed ? "\(high) \(low)" : "\(low) \(high)"
    }
}

// MARK: - Parsing

extension SortedSetRange {
    /// Parses `start stop` from the arguments at `index`.
    init(_ request: CommandRequest, at index: Int, by order: Order, isReversed: Bool = false) throws(RequestError) {
        self.isReversed = isReversed
        // In a reversed range the upper bound comes first.
        let (lower, upper) = isReversed ? (index + 1, index) : (index, index + 1)
        switch order {
        case .rank: bounds = .ranks(try request.integer(index), try request.integer(index + 1))
        case .score: bounds = .scores(try Bound(request.arguments.text(lower)), try Bound(request.arguments.text(upper)))
        case .name:
            bounds = .names(try Bound(request.bytes(lower)), try Bound(request.bytes(upper)))
            // A lower bound of `+` or an upper bound of `-` makes the range empty.
            if request.isWord(lower, "+") || request.isWord(upper, "-") { bounds = .ranks(1, 0) }
        }
    }
}

extension SortedSetRange.Bound<Score> {
    fileprivate init(_ text: String) throws(RequestError) {
        let isExclusive = text.hasPrefix("(")
        guard let score = Score(text: isExclusive ? String(text.dropFirst()) : text) else {
            throw RequestError("ERR min or max is not a float")
        }
        self.init(kind: isExclusive ? .exclusive : .inclusive, value: score)
    }
}

extension SortedSetRange.Bound<Bytes> {
    fileprivate init(_ text: Bytes) throws(RequestError) {
        switch (text.first, text.count) {
        case (UInt8(ascii: "-"), 1), (UInt8(ascii: "+"), 1): kind = .unbounded
        case (UInt8(ascii: "["), _): kind = .inclusive
        case (UInt8(ascii: "("), _): kind = .exclusive
        default: throw RequestError("ERR min or max not valid string range item")
        }
        value = Bytes(text.dropFirst())
    }

    fileprivate func excludes(_ name: ArraySlice<UInt8>, asUpper: Bool) -> Bool {
        guard kind != .unbounded else { return false }
        if kind == .exclusive, name.elementsEqual(value) { return true }
        return asUpper ? value.lexicographicallyPrecedes(name) : name.lexicographicallyPrecedes(value)
    }
}

// MARK: - Reading

extension SortedSetRange {
    /// The size of the largest set that Redis scans linearly. In such a set, `BYLEX` also works with unequal scores, if they ascend with
    /// the names.
    private static let linearScanMax: Int = 128
    fileprivate static let linearSkipMax: Int64 = 128

    /// Returns the range's subkeys, ignoring offset and count, or nil if it is empty. A range of ranks ends after `limit` members.
    func subkeys(in set: Collection, _ rows: some ReadableRows) throws -> (range: ElementRange, limit: Int64)? {
        var start = Bytes()
        var end = Bytes?.none
        var limit = Int64.max
        switch bounds {
        case .ranks(let first, let last):
            guard let ranks = set.indexes(first, last) else { return nil }
            let size = Int64(clamping: set.count)
            let first = ranks.lowerBound
            limit = Int64(ranks.count)
            guard first > 0 else { break }
            guard let entry = try RankIndex.entry(at: UInt64(isReversed ? size - 1 - first : first), in: set, rows) else { return nil }
            if isReversed { end = entry + [0] } else { start = entry }
        case .scores(let lower, let upper):
            if lower.kind != .unbounded { start = Bytes(ordered: lower.value.sortKey + (lower.kind == .exclusive ? 1 : 0)) }
            if upper.kind != .unbounded { end = Bytes(ordered: upper.value.sortKey + (upper.kind == .inclusive ? 1 : 0)) }
        case .names(let lower, let upper) where set.count <= Self.linearScanMax:
            let all = try rows.elements(in: RankIndex.subkeys(from: [], to: nil), of: set, limit: Self.linearScanMax)
            let run = all.map { RankIndex.entry(at: $0.subkey) }
                .drop { lower.excludes($0.dropFirst(8), asUpper: false) }.prefix { !upper.excludes($0.dropFirst(8), asUpper: true) }
            guard let first = run.first, let last = run.last else { return nil }
            start = first
            end = last + [0]
        case .names(let lower, let upper):
            // `BYLEX` assumes that all members have the same score, so use the first member's.
            guard let first = try rows.elements(in: RankIndex.subkeys(from: [], to: nil), of: set, limit: 1).first else { return nil }
            let score = Bytes(RankIndex.entry(at: first.subkey).prefix(8))
            start = lower.kind == .unbounded ? score : score + lower.value + (lower.kind == .exclusive ? [0] : [])
            if upper.kind != .unbounded { end = score + upper.value + (upper.kind == .inclusive ? [0] : []) }
        }
        let range = RankIndex.subkeys(from: start, to: end, isReversed: isReversed)
        return range.isEmpty ? nil : (range, limit)
    }
}

extension ReadableRows {
    /// Calls `body` with each member's entry in `RankIndex`, until it returns false.
    func forEachMember(in range: SortedSetRange, of set: Collection, _ body: (_ entry: Bytes) throws -> Bool) throws {
        try forEachElement(in: range, of: set) { try body(RankIndex.entry(at: $0.subkey)) }
    }

    /// Resolves a range to its subkeys, the number of elements to skip, and the number to take after those. Returns nil if it is empty.
    func resolve(_ range: SortedSetRange, in set: Collection) throws -> (subkeys: ElementRange, skipCount: Int64, count: Int64)? {
        guard range.offset >= 0, range.count != 0, var (subkeys, count) = try range.subkeys(in: set, self) else { return nil }
        if range.count > 0 { count = min(count, range.count) }
        guard range.offset > SortedSetRange.linearSkipMax, range.order != .rank else { return (subkeys, range.offset, count) }
        // The rank index finds the first member after the offset.
        let start = RankIndex.entry(at: subkeys.isReversed ? subkeys.upper : subkeys.lower)
        let rank = Int64(clamping: try RankIndex.rank(of: start, in: set, self))
        let (target, isBeyond) = subkeys.isReversed ? (rank - 1 - range.offset, false) : rank.addingReportingOverflow(range.offset)
        guard target >= 0, !isBeyond, let entry = try RankIndex.entry(at: UInt64(target), in: set, self) else { return nil }
        if subkeys.isReversed {
            subkeys.upper = RankIndex.subkeys(from: entry + [0], to: nil).lower
        } else {
            subkeys.lower = RankIndex.subkeys(from: entry, to: nil).lower
        }
        return (subkeys, 0, count)
    }

    /// The ranks of the range's members, for a range without offset and count.
    func ranks(of range: SortedSetRange, in set: Collection) throws -> Range<Int64> {
        guard let (subkeys, limit) = try range.subkeys(in: set, self) else { return 0..<0 }
        let lower = Int64(clamping: try RankIndex.rank(of: RankIndex.entry(at: subkeys.lower), in: set, self))
        let isOpen = subkeys.upper == RankIndex.subkeys(from: [], to: nil).upper
        let upper = Int64(clamping: isOpen ? set.count : try RankIndex.rank(of: RankIndex.entry(at: subkeys.upper), in: set, self))
        return lower..<lower + min(max(upper - lower, 0), limit)
    }

    /// Calls `body` with the element of each member's entry, until it returns false.
    func forEachElement(in range: SortedSetRange, of set: Collection, _ body: (Element) throws -> Bool) throws {
        guard var run = try resolve(range, in: set).map(MemberRangeCursor.init) else { return }
        try forEachElement(in: run.subkeys, of: set, expected: run.expectedCount) { element in try run.visitNext { try body(element) } }
    }

    /// Like `forEachElement`, but without copying the elements if the rows support that.
    func forEachElementInPlace(in range: SortedSetRange, of set: Collection, _ body: InPlaceElementVisitor) throws {
        guard var run = try resolve(range, in: set).map(MemberRangeCursor.init) else { return }
        if range.order == .rank { try checkReadFitsLimit(elementCount: UInt64(clamping: run.remainingCount)) }
        if try tryReadingInPlace(run.subkeys, of: set.id, { subkey, value in run.visitNext { body(subkey, value) } }) { return }
        try forEachElement(in: run.subkeys, of: set, expected: run.expectedCount) { element in
            run.visitNext { element.subkey.withUnsafeBytes { subkey in element.value.withUnsafeBytes { body(subkey, $0) } } }
        }
    }
}

/// Applies a range's offset and count while the elements of `subkeys` are visited.
private struct MemberRangeCursor {
    let subkeys: ElementRange
    private var skipCount: Int64
    private(set) var remainingCount: Int64

    init(_ run: (subkeys: ElementRange, skipCount: Int64, count: Int64)) { (subkeys, skipCount, remainingCount) = run }

    var expectedCount: Int { Int(min(remainingCount, Int64(ElementPages.firstPageSize)) + min(skipCount, SortedSetRange.linearSkipMax)) }

    /// Calls `body` if the next element belongs to the range. Returns whether to go on.
    @inline(__always) mutating func visitNext(_ body: () throws -> Bool) rethrows -> Bool {
        guard skipCount == 0 else {
            skipCount -= 1
            return true
        }
        remainingCount -= 1
        return try body() && remainingCount > 0
    }
}
