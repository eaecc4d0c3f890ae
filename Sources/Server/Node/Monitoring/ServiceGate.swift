package import DecreeStatus

/// Decides `/in-service`. An orchestrator takes that one answer for two questions: whether to send clients to this node, and whether it may
/// stop the next one.
///
/// A cause that all nodes share must not close the gate, or no node would get clients. So a lost shard does not count. And a replica has to
/// catch up only after a start or a partition: overload, a split or a change of members can put all nodes behind at once.
package struct ServiceGate {
    /// How long a node waits for peers and leaders, which may be down for good. Kubernetes caches a pod's former address for 30 s.
    private static let waitSeconds: Int64 = 60
    /// A table of this age has caught up. The setting `staleness` may be hours.
    private static let ageMaxMilliseconds: Int64 = 5000

    /// The peers that this node has had no streams with yet. Nil before the first check. A node that is added later does not count.
    private var awaitedPeers: [String]?
    /// The groups whose replicas have yet to catch up. Nil means all.
    private var awaitedGroups: Set<String>?
    /// The uptime at which each group was last seen to work.
    private var workedAt: [String: Int64] = [:]

    package init() {}

    /// Why the node is out of service. Empty if it is in service.
    package mutating func blockers(_ status: StatusDocument, _ gaps: Readiness.Gaps) -> [String] {
        let groups: [StatusDocument.Shard] = status.shards + [status.map?.replica].compactMap(\.self)
        // No read tests the map, or a shard whose keys are still in another one. A non-member never knows a leader.
        let working = Set<String>(groups.filter { $0.leader != nil || $0.role == "stranger" }.map(\.name))
            .subtracting(gaps.shards.map(\.name))
        for name in working { workedAt[name] = status.uptimeSeconds }
        let connected: [String] = status.peers.filter(\.hasStreams).map(\.node)
        awaitedPeers = (awaitedPeers ?? status.peers.map(\.node)).filter { !connected.contains($0) }

        let isInMinority: Bool = 2 * (connected.count + 1) < status.peers.count + 1
        let isCutOff: Bool = !gaps.shards.isEmpty && (isInMinority || gaps.shards.count == status.shards.count)
        if isCutOff || gaps.awaitsUsers {
            awaitedGroups = nil
            return gaps.lines
        }

        var blockers: [String] = []
        // The node's own file may lack replicas that the cluster counts on.
        if let map = status.map, map.epoch == 0 { blockers.append(map.difference ?? "this node does not have the map yet") }
        // If another node stopped now, the remaining two might not reach each other.
        for peer in awaitedPeers ?? [] where status.uptimeSeconds < Self.waitSeconds {
            blockers.append("waits for connections with \(peer), for at most \(Self.waitSeconds) s after the start")
        }
        var behind: Set<String> = []
        for group in groups where awaitedGroups?.contains(group.name) != false || group.olderCopy != nil {
            guard let lack = Self.lack(of: group, status) else { continue }
            behind.insert(group.name)
            // An election looks like a loss for a while, and each change of members brings one. A missing vote must not pass meanwhile.
            let mayWork: Bool = status.uptimeSeconds - workedAt[group.name, default: 0] < Self.waitSeconds
            let isVoterOfSilentShard: Bool = gaps.shards.contains { $0.name == group.name } && Self.votes(group, status)
            if mayWork, !isVoterOfSilentShard { blockers.append("\(group.name): \(lack)") }
        }
        if blockers.isEmpty { awaitedGroups = behind }
        return blockers
    }

    /// Why the group can't rely on this node's replica yet. Nil also if the cluster file wants no replica here.
    private static func lack(of group: StatusDocument.Shard, _ status: StatusDocument) -> String? {
        guard group.nodes?.contains(status.node) ?? group.hasReplica else { return nil }
        guard group.hasReplica || group.isCheckingTable == true else { return "this node lacks its replica: decree status says what to do" }
        // A witness has no table that could be old.
        let isFollowingWitness: Bool = group.isWitness == true && group.leader != nil && group.fetching == nil
        if !isFollowingWitness, let doubt = Readiness.doubt(group, status, ageMax: ageMaxMilliseconds) { return doubt }
        return votes(group, status) ? nil : "this replica does not vote yet, or a change of members is under way"
    }

    /// Whether this node's replica votes on all open slots, and would after a restart.
    private static func votes(_ group: StatusDocument.Shard, _ status: StatusDocument) -> Bool {
        guard group.role != "stranger", group.isConfigurationPending != true, group.isConfigurationStored != false else { return false }
        // `voters` has only names, so it also lists a node for the replica that it has lost.
        return group.members?.contains { $0.isVoter && $0.node == status.node && $0.incarnation == group.incarnation } == true
    }
}
