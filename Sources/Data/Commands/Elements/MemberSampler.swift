import DecreeRandomness
import DecreeRows

/// Samples members uniformly, at a cost independent of the collection's size. The same seed draws the same members on every replica.
///
/// It uses rejection sampling: it picks a random window of hashes, wide enough for a few members, and a random position out of more
/// positions than the window has members. If the position is empty, it retries. So hash spacing does not bias the choice.
struct MemberSampler {
    private static let fullReadCountMax: UInt64 = 256
    private static let membersPerWindow: UInt64 = 8
    private static let positionsPerWindow: Int = 32
    /// What `Outcome.byteCount` adds for each value.
    private static let overheadBytesPerValue: Int = 8

    private let collection: Collection
    private let expiredSubkeys: Set<Bytes>
    private let withValues: Bool
    private var random: SplitMix64
    /// A cache of all members. It is filled only if reading them all is cheaper than sampling: few are unexpired, or there are many draws.
    private var cachedMembers: [Element]?
    private var readsAllMembers: Bool {
        collection.count <= Self.fullReadCountMax || expiredSubkeys.count > Int(clamping: collection.count / 2)
    }

    /// `expiredSubkeys` holds the subkeys of expired fields. If `withValues` is false, the drawn elements have empty values.
    init(_ collection: Collection, without expiredSubkeys: Set<Bytes> = [], seed: UInt64, withValues: Bool) {
        self.withValues = withValues
        (self.collection, self.expiredSubkeys, random) = (collection, expiredSubkeys, SplitMix64(seed: seed))
    }

    mutating func drawOne(from rows: some ReadableRows) throws -> Element? {
        if readsAllMembers || cachedMembers != nil {
            let all = try cachedMembers ?? readAllMembers(from: rows)
            cachedMembers = all
            return all.isEmpty ? nil : all[random.number(below: all.count)]
        }
        let width = UInt64.max / collection.count * Self.membersPerWindow
        // Limit the retries, since a collection whose stored count is wrong may have no members at all.
        for _ in 0..<10_000 {
            let start = random.next()
            let position = random.number(below: Self.positionsPerWindow)
            let (end, isWrapped) = start.addingReportingOverflow(width)
            var range = ElementRange(from: MemberSubkey.from(start), to: isWrapped ? MemberSubkey.all.upper : MemberSubkey.from(end))
            var found = try rows.elements(in: range, of: collection, limit: Self.positionsPerWindow)
            if isWrapped, found.count < Self.positionsPerWindow {
                range = ElementRange(from: MemberSubkey.all.lower, to: MemberSubkey.from(end))
                found += try rows.elements(in: range, of: collection, limit: Self.positionsPerWindow - found.count)
            }
            if position < found.count, !expiredSubkeys.contains(found[position].subkey) { return droppingUnwantedValue(found[position]) }
        }
        return nil
    }

    /// Draws `count` members with repetition. Returns nil if they exceed the answer limit.
    mutating func drawWithReplacement(_ count: Int, from rows: some ReadableRows, in context: OperationContext) throws -> [Element]? {
        guard count <= Outcome.bytesMax / 16 else { return nil }
        var budget = context.budget
        // With this many draws, read all members once. Otherwise each draw would read dozens of them.
        if context.rules >= .level5, isLargeFraction(count) { cachedMembers = try readAllMembers(from: rows, toDraw: count, budget) }
        var drawn: [Element] = []
        var byteCount = 0
        while drawn.count < count, let element = try drawOne(from: rows) {
            // Stop once the answer is too large. Older releases lack this check but get the same result: their remaining draws either read
            // nothing, or exhaust any `WorkLimit`.
            byteCount += BoundedAnswer.byteCount(of: Self.byteCount(of: element) - Self.overheadBytesPerValue)
            guard byteCount <= Outcome.bytesMax else { return nil }
            try budget.spend(Self.byteCount(of: element))
            drawn.append(element)
        }
        return drawn
    }

    mutating func drawDistinct(_ count: Int, from rows: some ReadableRows, in context: OperationContext) throws -> [Element]? {
        let count = min(max(count, 0), Int(clamping: collection.count) - expiredSubkeys.count)
        guard count <= Outcome.bytesMax / 16 else { return nil }
        var budget = context.budget
        if readsAllMembers || isLargeFraction(count) {
            var all = try readAllMembers(from: rows, toDraw: count, budget)
            if count >= all.count { return all }
            for index in 0..<count { all.swapAt(index, index + random.number(below: all.count - index)) }
            return Array(all.prefix(count))
        }
        var subkeys: Set<Bytes> = []
        var drawn: [Element] = []
        while drawn.count < count, let element = try drawOne(from: rows) {
            guard subkeys.insert(element.subkey).inserted else { continue }
            try budget.spend(Self.byteCount(of: element))
            drawn.append(element)
        }
        return drawn
    }

    private func isLargeFraction(_ count: Int) -> Bool { count > Int(clamping: collection.count / 4) }

    private func droppingUnwantedValue(_ element: Element) -> Element { withValues ? element : Element(subkey: element.subkey, value: []) }

    /// The minimum size of an element in an answer.
    private static func byteCount(of element: Element) -> Int {
        overheadBytesPerValue + MemberSubkey.memberLength(element.subkey) + element.value.count
    }

    /// Reads all unexpired members. It charges `budget` with the expected size of `count` draws, member by member.
    private func readAllMembers(from rows: some ReadableRows, toDraw count: Int = 0, _ budget: AnswerBudget = .unlimited) throws
        -> [Element]
    {
        var budget = budget
        var all: [Element] = []
        try rows.forEachElement(in: MemberSubkey.all, of: collection) {
            guard !expiredSubkeys.contains($0.subkey) else { return true }
            let element = droppingUnwantedValue($0)
            try budget.spend(Self.byteCount(of: element) * count / max(Int(clamping: collection.count), 1))
            all.append(element)
            return true
        }
        return all
    }
}
