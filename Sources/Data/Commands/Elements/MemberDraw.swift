import DecreeRandomness
import DecreeRows

/// Draws members, each equally likely, at a cost that does not grow with their number. The same seed draws the same ones on every replica.
///
/// This is rejection sampling. It chooses a random window over the hashes, wide enough for a few members, and a random position among more
/// than the window has members. An empty position means another try. So a member is as likely as any other, however close its neighbours are.
struct MemberDraw {
    private static let readPerBatchMax: UInt64 = 256
    private static let expected: UInt64 = 8
    private static let positions: Int = 32
    /// What `Outcome.byteCount` adds for each value.
    private static let itemBytes: Int = 8

    private let collection: Collection
    private let due: Set<Bytes>
    private let withValues: Bool
    private var random: SplitMix64
    /// All members, if there are few, or few that are not due, or few for the number of draws.
    private var few: [Element]?
    private var readsAll: Bool { collection.count <= Self.readPerBatchMax || due.count > Int(clamping: collection.count / 2) }

    /// `due` are the subkeys of fields that have expired. Without `withValues`, the drawn elements have empty values.
    init(_ collection: Collection, without due: Set<Bytes> = [], seed: UInt64, withValues: Bool) {
        self.withValues = withValues
        (self.collection, self.due, random) = (collection, due, SplitMix64(seed: seed))
    }

    mutating func next(from rows: some ReadableRows) throws -> Element? {
        if readsAll || few != nil {
            let all = try few ?? all(from: rows)
            few = all
            return all.isEmpty ? nil : all[random.number(below: all.count)]
        }
        let width = UInt64.max / collection.count * Self.expected
        // A collection whose count is wrong has no members to find.
        for _ in 0..<10_000 {
            let start = random.next()
            let position = random.number(below: Self.positions)
            let (end, isWrapped) = start.addingReportingOverflow(width)
            var range = ElementRange(from: MemberSubkey.from(start), to: isWrapped ? MemberSubkey.all.upper : MemberSubkey.from(end))
            var found = try rows.elements(in: range, of: collection, limit: Self.positions)
            if isWrapped, found.count < Self.positions {
                range = ElementRange(from: MemberSubkey.all.lower, to: MemberSubkey.from(end))
                found += try rows.elements(in: range, of: collection, limit: Self.positions - found.count)
            }
            if position < found.count, !due.contains(found[position].subkey) { return trimmed(found[position]) }
        }
        return nil
    }

    /// Nil if that is more than an answer may have.
    mutating func repeatedly(_ count: Int, from rows: some ReadableRows, in context: OperationContext) throws -> [Element]? {
        guard count <= Outcome.bytesMax / 16 else { return nil }
        var budget: AnswerBudget = context.budget
        // Each draw would read dozens of members.
        if context.rules >= .fifth, isMuch(count) { few = try all(from: rows, toDraw: count, budget) }
        var drawn: [Element] = []
        var byteCount: Int = 0
        while drawn.count < count, let element = try next(from: rows) {
            // This needs no feature level. Either the remaining draws read nothing, or any `WorkLimit` is used up by now.
            byteCount += BoundedAnswer.byteCount(of: Self.byteCount(of: element) - Self.itemBytes)
            guard byteCount <= Outcome.bytesMax else { return nil }
            try budget.spend(Self.byteCount(of: element))
            drawn.append(element)
        }
        return drawn
    }

    mutating func distinct(_ count: Int, from rows: some ReadableRows, in context: OperationContext) throws -> [Element]? {
        let count = min(max(count, 0), Int(clamping: collection.count) - due.count)
        guard count <= Outcome.bytesMax / 16 else { return nil }
        var budget: AnswerBudget = context.budget
        if readsAll || isMuch(count) {
            var all = try all(from: rows, toDraw: count, budget)
            if count >= all.count { return all }
            for index in 0..<count { all.swapAt(index, index + random.number(below: all.count - index)) }
            return Array(all.prefix(count))
        }
        var subkeys: Set<Bytes> = []
        var drawn: [Element] = []
        while drawn.count < count, let element = try next(from: rows) {
            guard subkeys.insert(element.subkey).inserted else { continue }
            try budget.spend(Self.byteCount(of: element))
            drawn.append(element)
        }
        return drawn
    }

    private func isMuch(_ count: Int) -> Bool { count > Int(clamping: collection.count / 4) }

    private func trimmed(_ element: Element) -> Element { withValues ? element : Element(subkey: element.subkey, value: []) }

    /// What an element takes of an answer at least.
    private static func byteCount(of element: Element) -> Int {
        itemBytes + MemberSubkey.memberLength(element.subkey) + element.value.count
    }

    /// Spends for each member what `count` draws take of it on average.
    private func all(from rows: some ReadableRows, toDraw count: Int = 0, _ budget: AnswerBudget = .unlimited) throws -> [Element] {
        var budget: AnswerBudget = budget
        var all: [Element] = []
        try rows.forEachElement(in: MemberSubkey.all, of: collection) {
            guard !due.contains($0.subkey) else { return true }
            let element: Element = trimmed($0)
            try budget.spend(Self.byteCount(of: element) * count / max(Int(clamping: collection.count), 1))
            all.append(element)
            return true
        }
        return all
    }
}
