package import DecreeStatus

/// Decides the answer to `/in-service`. An orchestrator uses that answer for two purposes: to send clients to this node, and to go on to
/// stop the next node.
///
/// A problem that all nodes share must not fail the check, or no node would get clients. So a lost shard does not count. Likewise, a
/// lagging replica counts only after a start or a partition, since overload, a split or a membership change can make all nodes lag.
package struct InServiceCheck {
    /// How long a node waits for peers and leaders, which may be down for good. Kubernetes caches a pod's former address for 30 s.
    private static let peerWaitSeconds: Int64 = 60
    /// A table that is at most this stale counts as caught up. The `staleness` setting is not used, since it may be hours.
    private static let stalenessMaxMilliseconds: Int64 = 5000

    /// The peers that this node has not yet connected to over TCP. Nil before the first check. Nodes that are added later do not count.
    private var unconnectedPeers: [String]?
    /// The groups whose replicas have yet to catch up. Nil means all.
    private var laggingGroups: Set<String>?
    private var lastWorkingUptimeByGroup: [String: Int64] = [:]

    package init() {}

    /// Why the node is out of service. Empty if it is in service.
    package mutating func blockers(_ status: StatusDocument, _ failures: Readiness.Failures) -> [String] {
        let groups = status.shards + [status.map?.replica].compactMap(\.self)
        // A group works if its test read succeeded and its leader is known. Test reads alone would miss the map, and shards whose keys are
        // elsewhere. A non-member never knows the leader, so it is exempt.
        let working = Set<String>(groups.filter { $0.leader != nil || $0.role == "stranger" }.map(\.name))
            .subtracting(failures.shards.map(\.name))
        for name in working { lastWorkingUptimeByGroup[name] = status.uptimeSeconds }
        let connected = status.peers.filter(\.hasTwoWayTCP).map(\.node)
        unconnectedPeers = (unconnectedPeers ?? status.peers.map(\.node)).filter { !connected.contains($0) }

        let isInMinority = 2 * (connected.count + 1) < status.peers.count + 1
        let isCutOff = !failures.shards.isEmpty && (isInMinority || failures.shards.count == status.shards.count)
        if isCutOff || failures.awaitsUsers {
            laggingGroups = nil
            return failures.messages
        }

        var blockers: [String] = []
        // Wait for the map, since the node's own cluster file may omit replicas that the cluster expects this node to have.
        if let map = status.map, map.epoch == 0 { blockers.append(map.difference ?? "this node does not have the map yet") }
        // Wait for connections to all peers. Otherwise, if another node stopped now, the remaining two might not reach each other.
        for peer in unconnectedPeers ?? [] where status.uptimeSeconds < Self.peerWaitSeconds {
            blockers.append("waits for connections with \(peer), for at most \(Self.peerWaitSeconds) s after the start")
        }
        var behind: Set<String> = []
        for group in groups where laggingGroups?.contains(group.name) != false || group.olderCopy != nil {
            guard let unreadinessReason = Self.unreadinessReason(of: group, status) else { continue }
            behind.insert(group.name)
            // A group that worked recently may just be holding an election, as after a membership change. So still wait for the replica.
            let mayWork = status.uptimeSeconds - lastWorkingUptimeByGroup[group.name, default: 0] < Self.peerWaitSeconds
            let votesInUnreachableShard = failures.shards.contains { $0.name == group.name } && Self.isFullVoter(group, status)
            if mayWork, !votesInUnreachableShard { blockers.append("\(group.name): \(unreadinessReason)") }
        }
        if blockers.isEmpty { laggingGroups = behind }
        return blockers
    }

    /// Why the group can't rely on this node's replica yet. Nil if it can, or if the cluster file places no replica here.
    private static func unreadinessReason(of group: StatusDocument.Shard, _ status: StatusDocument) -> String? {
        guard group.nodes?.contains(status.node) ?? group.hasReplica else { return nil }
        guard group.hasReplica || group.isCheckingTable == true else { return "this node lacks its replica: decree status says what to do" }
        // A witness has no table, so it can't be stale.
        let isFollowingWitness = group.isWitness == true && group.leader != nil && group.fetching == nil
        if !isFollowingWitness, let suspicionReason = Readiness.suspicionReason(group, status, ageMax: stalenessMaxMilliseconds) {
            return suspicionReason
        }
        return isFullVoter(group, status) ? nil : "this replica does not vote yet, or a change of members is under way"
    }

    /// Whether this node's replica is a voter for all undecided slots, and would still be one after a restart.
    private static func isFullVoter(_ group: StatusDocument.Shard, _ status: StatusDocument) -> Bool {
        guard group.role != "stranger", group.isConfigurationPending != true, group.isConfigurationStored != false else { return false }
        // Compare incarnations. `voters` has only names, so it still lists a node that has lost its voting replica.
        return group.members?.contains { $0.isVoter && $0.node == status.node && $0.incarnation == group.incarnation } == true
    }
}
