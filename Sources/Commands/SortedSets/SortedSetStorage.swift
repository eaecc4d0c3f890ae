import Rows

struct ScoredMember: Equatable, Sendable {
    var member: Bytes
    var score: Score
}

/// A sorted set has an element with the score for each member, and the elements of `RankIndex`.
extension OpenCollection {
    /// `old` is the member's current score; nil for a new member.
    mutating func setScore(_ score: Score, of member: Bytes, insteadOf old: Score?, in rows: inout some Rows) throws {
        if let old {
            try RankIndex.remove(old, member, from: &self, &rows)
            header.count -= 1
        }
        try RankIndex.insert(score, member, into: &self, &rows)
        header.count += 1
        try put(score.bytes, at: MemberSubkey.of(member), insteadOf: old?.bytes, in: &rows)
    }

    mutating func removeScored(_ element: Element, from rows: inout some Rows) throws {
        try RankIndex.remove(Score(bytes: element.value), MemberSubkey.member(element.subkey), from: &self, &rows)
        try removeMember(element, from: &rows)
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
