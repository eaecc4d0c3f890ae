import DecreeRESP
import DecreeRows

/// An end of a list. The raw values are part of the log format.
enum ListEnd: Int64, Sendable {
    case left = 0
    case right = 1

    /// `LEFT | RIGHT`
    init(_ request: CommandRequest, _ index: Int) throws(RequestError) {
        guard request.isWord(index, "LEFT") || request.isWord(index, "RIGHT") else { throw .syntax }
        self = request.isWord(index, "LEFT") ? .left : .right
    }

    var pushEvent: KeyEvent { .list(self == .left ? "lpush" : "rpush") }
    var popEvent: KeyEvent { .list(self == .left ? "lpop" : "rpop") }

    var word: CommandText { self == .left ? "LEFT" : "RIGHT" }
}

/// The positions of a list's elements. Pushed elements are `spacing` apart, so that `LINSERT` need not move other elements.
///
/// A list's `details` are the positions of its first and last element, and the number of elements inserted between pushed ones.
struct ListPositions {
    /// The position of a new list's first element. It is in the middle of the range, so that the list can grow in both directions.
    private static let initialPosition: UInt64 = 1 << 63
    static let spacing: UInt64 = 1 << 16
    static let all = ElementRange(under: [1])

    static func subkey(_ position: UInt64) -> Bytes { Bytes(tag: 1, ordered: position) }
    static func position(at subkey: Bytes) -> UInt64 { subkey.bigEndianNumber(at: 1) }
    static func position(of element: Element) -> UInt64 { position(at: element.subkey) }

    var first: UInt64
    var last: UInt64
    private var countWithinGaps: UInt64

    init(_ list: Collection) {
        let details = list.details.count == 3 ? list.details : [Self.initialPosition, Self.initialPosition, 0]
        first = details[0]
        last = details[1]
        countWithinGaps = details[2]
    }

    var details: [UInt64] { [first, last, countWithinGaps] }

    mutating func recordInsertion(_ position: UInt64) { if !position.isMultiple(of: Self.spacing) { countWithinGaps += 1 } }
    mutating func recordRemoval(_ position: UInt64) {
        if !position.isMultiple(of: Self.spacing) { countWithinGaps -= min(1, countWithinGaps) }
    }

    /// Whether the elements are evenly spaced, so that a position can be computed from an index.
    func areEvenlySpaced(_ count: UInt64) -> Bool { countWithinGaps == 0 && last &- first == (count &- 1) &* Self.spacing }

    /// Returns the subkey range of all elements, read from `end`. It excludes popped elements that are still in the file, so that a queue
    /// does not rescan them on each pop.
    func range(from end: ListEnd) -> ElementRange {
        ElementRange(from: Self.subkey(first), to: Self.subkey(last) + [0], isReversed: end == .right)
    }
}

extension Collection {
    /// The indexes from `first` to `last`, where negative ones count from the end. Nil if there are none.
    func indexes(_ first: Int64, _ last: Int64) -> ClosedRange<Int64>? {
        let count = Int64(clamping: count)
        let start = max(first < 0 ? first + count : first, 0)
        let end = min(last < 0 ? last + count : last, count - 1)
        return start <= end ? start...end : nil
    }
}

extension OpenCollection {
    mutating func push(_ value: Bytes, at end: ListEnd, in rows: inout some Rows) throws {
        var positions = ListPositions(header)
        if header.count > 0 {
            if end == .right { positions.last &+= ListPositions.spacing } else { positions.first &-= ListPositions.spacing }
        }
        try put(value, at: ListPositions.subkey(end == .right ? positions.last : positions.first), insteadOf: nil, in: &rows)
        header.count += 1
        header.details = positions.details
    }

    mutating func removeListElements(_ elements: [ElementRemoval], from rows: inout some Rows) throws {
        guard !elements.isEmpty else { return }
        var positions = ListPositions(header)
        // If only the ends of an evenly spaced list are removed, the new ends need no lookup.
        var areEndsKnown = positions.areEvenlySpaced(header.count)
        for element in elements {
            try remove(element, from: &rows)
            let position = ListPositions.position(at: element.subkey)
            positions.recordRemoval(position)
            switch position {
            case positions.first: positions.first &+= ListPositions.spacing
            case positions.last: positions.last &-= ListPositions.spacing
            default: areEndsKnown = false
            }
        }
        header.count -= UInt64(elements.count)
        guard header.count > 0 else { return }
        if !areEndsKnown {
            positions.first = try rows.listElement(at: .left, of: header).map(ListPositions.position) ?? 0
            positions.last = try rows.listElement(at: .right, of: header).map(ListPositions.position) ?? 0
        }
        header.details = positions.details
    }
}

extension ReadableRows {
    /// Calls `body` for each element, beginning at one end, until it returns false.
    func forEachListElement(from end: ListEnd, of list: Collection, _ body: (Element) throws -> Bool) throws {
        try forEachElement(in: ListPositions(list).range(from: end), of: list, body)
    }

    func listElement(at end: ListEnd, of list: Collection) throws -> Element? {
        let positions = ListPositions(list)
        // Try a point lookup first. It finds a recently pushed element in memory, while a range query always reads the file.
        return try elementWithSubkey(ListPositions.subkey(end == .left ? positions.first : positions.last), of: list)
            ?? elements(in: positions.range(from: end), of: list, limit: 1).first
    }

    /// Returns the element at `index`. It takes one lookup if the positions are evenly spaced. Otherwise it counts from the nearer end.
    func listElement(atIndex index: Int64, of list: Collection) throws -> Element? {
        let count = Int64(clamping: list.count)
        let index = index < 0 ? index + count : index
        guard index >= 0, index < count else { return nil }
        let positions = ListPositions(list)
        if positions.areEvenlySpaced(list.count) {
            let subkey = ListPositions.subkey(positions.first &+ UInt64(index) &* ListPositions.spacing)
            if let found = try elementWithSubkey(subkey, of: list) { return found }
        }
        let end: ListEnd = index > count / 2 ? .right : .left
        return try element(atIndex: UInt64(end == .right ? count - 1 - index : index), in: positions.range(from: end), of: list)
    }
}
