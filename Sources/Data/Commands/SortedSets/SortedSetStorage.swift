import DecreeRows

struct ScoredMember: Equatable, Sendable {
    var member: Bytes
    var score: Score
}

/// The elements that must be removed in order to delete a range of a sorted set's members.
struct ScoredRangeRemoval {
    /// The members' `RankIndex` entries, ascending.
    private(set) var entries: [ElementRemoval] = []
    private(set) var members: [ElementRemoval] = []

    static let workPerMember: Int = 2 + 2 * Work.write

    /// Collects the range's first `limit` members. `limit` must be at least 1.
    init(_ range: SortedSetRange, of set: Collection, in rows: some ReadableRows, limit: Int = .max) throws {
        try rows.forEachElement(in: range, of: set) { entry in
            // 0 and -0 have the same subkey, so use the entry's value, the score as text, to tell them apart.
            let score = entry.value == Self.negativeZero.text ? Self.negativeZero.score : RankIndex.score(at: entry.subkey)
            entries.append(ElementRemoval(entry))
            members.append(ElementRemoval(Element(subkey: MemberSubkey.of(RankIndex.member(at: entry.subkey)), value: score.bytes)))
            return entries.count < limit
        }
        if range.isReversed { entries.reverse() }
    }

    private static let negativeZero: (score: Score, text: Bytes) = (Score(-0.0), Score(-0.0).text)
}

/// The methods for changing a sorted set. It has one element per member, holding its score, plus the elements of `RankIndex`.
extension OpenCollection {
    /// Sets a member's score, and updates the rank index. `old` is its current score, or nil for a new member.
    mutating func setScore(_ score: Score, of member: Bytes, insteadOf old: Score?, in rows: inout some Rows) throws {
        if let old {
            try RankIndex.change(RankIndex.Change(score: old, member: member, isInsertion: false), in: &self, &rows)
            header.count -= 1
        }
        try RankIndex.change(RankIndex.Change(score: score, member: member, isInsertion: true), in: &self, &rows)
        header.count += 1
        try put(score.bytes, at: MemberSubkey.of(member), insteadOf: old?.bytes, in: &rows)
    }

    mutating func removeFromSortedSet(_ element: Element, from rows: inout some Rows) throws {
        let member = MemberSubkey.member(element.subkey)
        try RankIndex.change(RankIndex.Change(score: Score(bytes: element.value), member: member, isInsertion: false), in: &self, &rows)
        try removeMember(element, from: &rows)
    }

    /// Removes adjacent members without a lookup for each.
    mutating func remove(_ run: ScoredRangeRemoval, from rows: inout some Rows) throws {
        try RankIndex.remove(run.entries, from: &self, &rows)
        // Remove in subkey order, so that the table has to skip each removed element only once.
        let order = run.members.indices.map { (hash: MemberSubkey.hash(at: run.members[$0].subkey), index: $0) }
        for (_, index) in order.sorted(by: { $0.hash < $1.hash }) { try remove(run.members[index], from: &rows) }
        header.count -= UInt64(run.members.count)
    }

    mutating func removeFromSortedSet(_ members: [ScoredMember], from rows: inout some Rows) throws {
        for old in members { if let element = try rows.member(old.member, of: header) { try removeFromSortedSet(element, from: &rows) } }
    }
}

extension Rows {
    /// Replaces the key's value and TTL with a sorted set of these distinct members. Returns their number.
    mutating func storeSortedSet(_ members: [ScoredMember], at key: Key, slot: UInt64) throws -> Outcome {
        var set = try OpenCollection(replacing: key, .sortedSet, in: &self)
        for new in members { try set.setScore(new.score, of: new.member, insteadOf: nil, in: &self) }
        try set.writeHeader(in: &self, expiry: .never, slot: slot)
        return .integer(Int64(members.count))
    }
}

extension ReadableRows {
    func score(of member: Bytes, in set: Collection) throws -> Score? {
        try element(MemberSubkey.of(member), of: set).map(Score.init(bytes:))
    }

    /// Returns the range's members with their scores, or nil if they exceed `bytesMax`.
    func scoredMembers(
        in range: SortedSetRange = SortedSetRange(), of set: Collection, bytesMax: Int = Outcome.bytesMax
    ) throws -> [ScoredMember]? {
        var members: [ScoredMember] = []
        var byteCount = 0
        try forEachMember(in: range, of: set) { entry in
            members.append(ScoredMember(member: RankIndex.member(entry), score: RankIndex.score(entry)))
            byteCount += entry.count + 32
            return byteCount <= bytesMax
        }
        return byteCount <= bytesMax ? members : nil
    }
}

extension [ScoredMember] {
    /// The members and scores, alternating, as in an outcome.
    var values: [Bytes?] { flatMap { [$0.member, $0.score.text] } }
}
