/// The feature levels that the first members have reported to a bootstrapping replica
/// (docs/internals/feature-levels.md, "The first level").
struct FirstLevels: Hashable, Sendable {
    /// Holds at most one incarnation for each node.
    private var levels: [MemberID: FeatureLevel]

    init(own memberID: MemberID, supporting level: FeatureLevel) { levels = [memberID: level] }

    var nodes: [NodeID] { levels.keys.map(\.node).sorted() }

    /// A replica in the `ready` stage reports the level of all first members, since they may not all reach each other.
    mutating func learn(from message: Introduction, of sender: ReplicaIdentity) {
        // Every link starts with wire version 3, which carries no level.
        guard message.rememberedVotes != nil else { return }
        // A replica that became ready under an earlier release may have stored less.
        let level = max(message.supportedLevel, .floor)
        for memberID in message.stage == .ready ? message.members.map(\.memberID) : [sender.memberID]
        where levels[memberID] ?? .floor <= level {
            levels = levels.filter { $0.key.node != memberID.node }
            levels[memberID] = level
        }
    }

    /// The highest level that all these members support. Nil while that is unknown.
    func common(to members: [Configuration.Member]) -> FeatureLevel? {
        let known = members.compactMap { levels[$0.memberID] }
        return known.count == members.count ? known.min() : nil
    }
}
