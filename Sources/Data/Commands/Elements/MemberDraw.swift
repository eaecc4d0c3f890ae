import Randomness
import Rows

/// Draws members, each equally likely, at a cost that does not grow with their number. The same seed draws the same ones on every replica.
///
/// This is rejection sampling. It chooses a random window over the hashes, wide enough for a few members, and a random position among more
/// than the window has members. An empty position means another try. So a member is as likely as any other, however close its neighbours are.
struct MemberDraw {
    private static let readAtOnceMax: UInt64 = 256
    private static let expected: UInt64 = 8
    private static let positions: Int = 32

    private let collection: Collection
    private let due: Set<Bytes>
    private var random: SplitMix64
    /// All members, if there are few, or few that are not due.
    private var few: [Element]?
    private var readsAll: Bool { collection.count <= Self.readAtOnceMax || due.count > Int(clamping: collection.count / 2) }

    /// `due` are the subkeys of fields that have expired.
    init(_ collection: Collection, without due: Set<Bytes> = [], seed: UInt64) {
        (self.collection, self.due, random) = (collection, due, SplitMix64(seed: seed))
    }

    mutating func next(from rows: some ReadableRows) throws -> Element? {
        if readsAll {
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
            if position < found.count, !due.contains(found[position].subkey) { return found[position] }
        }
        return nil
    }

    /// Nil if that is more than an answer may have.
    mutating func repeatedly(_ count: Int, from rows: some ReadableRows) throws -> [Element]? {
        guard count <= Outcome.bytesMax / 16 else { return nil }
        var drawn: [Element] = []
        var reads = SharedReads<Bytes, Element>()
        while drawn.count < count, let element = try next(from: rows) {
            drawn.append(reads.value(of: element.subkey, byteCount: { $0.subkey.count + $0.value.count }, read: { element }) ?? element)
        }
        return drawn
    }

    mutating func distinct(_ count: Int, from rows: some ReadableRows) throws -> [Element]? {
        let count = min(max(count, 0), Int(clamping: collection.count) - due.count)
        guard count <= Outcome.bytesMax / 16 else { return nil }
        if readsAll || count > Int(clamping: collection.count / 4) {
            var all = try all(from: rows)
            if count >= all.count { return all }
            for index in 0..<count { all.swapAt(index, index + random.number(below: all.count - index)) }
            return Array(all.prefix(count))
        }
        var subkeys: Set<Bytes> = []
        var drawn: [Element] = []
        while drawn.count < count, let element = try next(from: rows) {
            if subkeys.insert(element.subkey).inserted { drawn.append(element) }
        }
        return drawn
    }

    private func all(from rows: some ReadableRows) throws -> [Element] {
        try rows.allElements(in: MemberSubkey.all, of: collection).filter { !due.contains($0.subkey) }
    }
}
