/// The feature levels that the first members have reported to a bootstrapping replica
/// (docs/internals/feature-levels.md, "The first level").
struct FirstMemberLevels: Hashable, Sendable {
    /// Each member's reported level. At most one incarnation of each node is kept.
    private var levelsByMember: [MemberID: FeatureLevel]

    init(own memberID: MemberID, supporting level: FeatureLevel) { levelsByMember = [memberID: level] }

    var nodes: [NodeID] { levelsByMember.keys.map(\.node).sorted() }

    /// Records the feature level that an introduction reports. A sender in the `ready` stage reports it on behalf of all first members,
    /// since those may not all reach each other.
    mutating func recordLevel(from message: Introduction, of sender: ReplicaIdentity) {
        // Every link starts at wire version 3, whose introductions carry neither remembered votes nor a level. Ignore those.
        guard message.rememberedVotes != nil else { return }
        // Count at least the oldest supported level. A replica that became ready under an earlier release may report a lower one.
        let level = max(message.supportedLevel, .floor)
        for memberID in message.stage == .ready ? message.members.map(\.memberID) : [sender.memberID]
        where levelsByMember[memberID] ?? .floor <= level {
            levelsByMember = levelsByMember.filter { $0.key.node != memberID.node }
            levelsByMember[memberID] = level
        }
    }

    /// The highest level that all these members support. Nil while that is unknown.
    func commonFeatureLevel(to members: [Configuration.Member]) -> FeatureLevel? {
        let known = members.compactMap { levelsByMember[$0.memberID] }
        return known.count == members.count ? known.min() : nil
    }
}
