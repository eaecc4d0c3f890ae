import DecreeRows

/// Builds a sorted set in steps: its members in phase 1, their entries in phase 2, and the `RankIndex` boundaries in phase 3. The last two
/// phases need no lookups. The elements are the same as after adding one member at a time.
struct SortedSetDraft {
    private(set) var set: OpenCollection

    /// Runs one step. `addMembers` runs a step of phase 1, and returns true after the last one. The outcome is the number of members.
    static func proceed<Base: Rows>(
        _ progress: inout WriteProgress, for key: Key, expiry: Expiry = .never, on rows: inout Base, slot: UInt64,
        addMembers: (inout SortedSetDraft, inout WriteProgress, inout Base) throws -> Bool
    ) throws -> Outcome? {
        var draft = SortedSetDraft(set: OpenCollection(draft: progress, .sortedSet, for: key, in: &rows))
        let isPhaseDone =
            switch progress.phase {
            case 1: try addMembers(&draft, &progress, &rows)
            case 2: try draft.addEntries(&progress, in: &rows)
            default: try RankIndex.addBoundaries(to: &draft.set, &progress, &rows)
            }
        progress.draft = draft.set.header
        if isPhaseDone { progress.phase += 1 }
        guard progress.phase > 3 else { return nil }
        try draft.set.storeDraft(in: &rows, expiry: expiry, slot: slot)
        return .count(draft.set.header.count)
    }

    /// Writes a member's score. `old` is its current score, or nil for a new member.
    mutating func put(_ score: Score, at subkey: Bytes, insteadOf old: Score?, in rows: inout some Rows) throws {
        if old == nil { set.header.count += 1 }
        try set.put(score.bytes, at: subkey, insteadOf: old?.bytes, in: &rows)
    }

    private mutating func addEntries(_ progress: inout WriteProgress, in rows: inout some Rows) throws -> Bool {
        let (page, isLast) = try progress.page(of: MemberSubkey.all, set.header, in: rows, work: Work.write)
        for member in page { try RankIndex.addEntry(Score(bytes: member.value), MemberSubkey.member(member.subkey), to: &set, &rows) }
        return isLast
    }
}
