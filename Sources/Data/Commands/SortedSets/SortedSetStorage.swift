import DecreeRows

struct ScoredMember: Equatable, Sendable {
    var member: Bytes
    var score: Score
}

/// The elements of the members in a range of a sorted set, for their removal.
struct ScoredRun {
    /// Those of `RankIndex`, ascending.
    private(set) var entries: [ElementRemoval] = []
    private(set) var members: [ElementRemoval] = []

    /// What the removal of one member costs.
    static let work: Int = 2 + 2 * Work.write

    /// It has the first `limit` members, which is at least 1.
    init(_ range: SortedSetRange, of set: Collection, in rows: some ReadableRows, limit: Int = .max) throws {
        try rows.forEachElement(in: range, of: set) { entry in
            // Both zeros have the same subkey. The entry's text tells them apart.
            let score = entry.value == Self.negativeZero.text ? Self.negativeZero.score : RankIndex.score(at: entry.subkey)
            entries.append(ElementRemoval(entry))
            members.append(ElementRemoval(Element(subkey: MemberSubkey.of(RankIndex.member(at: entry.subkey)), value: score.bytes)))
            return entries.count < limit
        }
        if range.isReversed { entries.reverse() }
    }

    private static let negativeZero: (score: Score, text: Bytes) = (Score(-0.0), Score(-0.0).text)
}

/// A sorted set has an element with the score for each member, and the elements of `RankIndex`.
extension OpenCollection {
    /// `old` is the member's current score; nil for a new member.
    mutating func setScore(_ score: Score, of member: Bytes, insteadOf old: Score?, in rows: inout some Rows) throws {
        if let old {
            try RankIndex.change(RankIndex.Change(score: old, member: member, isInsertion: false), in: &self, &rows)
            header.count -= 1
        }
        try RankIndex.change(RankIndex.Change(score: score, member: member, isInsertion: true), in: &self, &rows)
        header.count += 1
        try put(score.bytes, at: MemberSubkey.of(member), insteadOf: old?.bytes, in: &rows)
    }

    mutating func removeScored(_ element: Element, from rows: inout some Rows) throws {
        let member: Bytes = MemberSubkey.member(element.subkey)
        try RankIndex.change(RankIndex.Change(score: Score(bytes: element.value), member: member, isInsertion: false), in: &self, &rows)
        try removeMember(element, from: &rows)
    }

    /// Removes neighbouring members without a look-up for each.
    mutating func remove(_ run: ScoredRun, from rows: inout some Rows) throws {
        try RankIndex.remove(run.entries, from: &self, &rows)
        // In their order, so that the table passes each removed element only once.
        let order = run.members.indices.map { (hash: MemberSubkey.hash(at: run.members[$0].subkey), index: $0) }
        for (_, index) in order.sorted(by: { $0.hash < $1.hash }) { try remove(run.members[index], from: &rows) }
        header.count -= UInt64(run.members.count)
    }

    mutating func removeScored(_ members: [ScoredMember], from rows: inout some Rows) throws {
        for old in members { if let element = try rows.member(old.member, of: header) { try removeScored(element, from: &rows) } }
    }
}

extension Rows {
    /// Replaces the key's value and TTL with a sorted set of these distinct members. Returns their number.
    mutating func storeSortedSet(_ members: [ScoredMember], at key: Key, slot: UInt64) throws -> Outcome {
        var set = try OpenCollection(replacing: key, .sortedSet, in: &self)
        for new in members { try set.setScore(new.score, of: new.member, insteadOf: nil, in: &self) }
        try set.finish(in: &self, expiry: .never, slot: slot)
        return .integer(Int64(members.count))
    }
}

extension ReadableRows {
    func score(of member: Bytes, in set: Collection) throws -> Score? {
        try element(MemberSubkey.of(member), of: set).map(Score.init(bytes:))
    }

    /// Nil if they take more than `bytesMax`.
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
    /// As an outcome has them: members and scores, alternating.
    var values: [Bytes?] { flatMap { [$0.member, $0.score.text] } }
}
