/// The feature levels that the first members have reported to a bootstrapping replica
/// (docs/internals/feature-levels.md, "The first level").
struct FirstLevels: Hashable, Sendable {
    /// Holds at most one incarnation for each node.
    private var levels: [MemberID: FeatureLevel]

    init(own memberID: MemberID, supporting level: FeatureLevel) { levels = [memberID: level] }

    var nodes: [NodeID] { levels.keys.map(\.node).sorted() }

    /// The level that a replica in the `ready` stage announces. Level 4 and above is announced on behalf of all first members, since they
    /// may not all reach each other. Earlier releases announce only their own level.
    static func announced(firstLevel: FeatureLevel, supported: FeatureLevel) -> FeatureLevel { max(firstLevel, min(supported, .v3)) }

    mutating func learn(from message: Introduction, of sender: ReplicaIdentity) {
        // Every link starts with the wire version of release 0.1.0, which carries no level. Only that release's boots lack a random number.
        guard message.rememberedVotes != nil || !sender.boot.hasNumber else { return }
        let isOfAll = message.stage == .ready && message.supportedLevel >= .v4
        for memberID in isOfAll ? message.members.map(\.memberID) : [sender.memberID]
        where levels[memberID] ?? .v1 <= message.supportedLevel {
            levels = levels.filter { $0.key.node != memberID.node }
            levels[memberID] = message.supportedLevel
        }
    }

    /// The highest level that all these members support. Nil while that is unknown.
    func common(to members: [Configuration.Member]) -> FeatureLevel? {
        let known = members.compactMap { levels[$0.memberID] }
        return known.count == members.count || known.contains(.v1) ? known.min() : nil
    }
}
