import DecreeSharding

/// Finds leaders that keep changing, replicas that have backed off, and writes that are slowed for a follower.
struct LeadershipFindings {
    private static let overloadedTimeoutFactor = 8

    private let replicas: [(node: String, shard: StatusDocument.Shard)]

    init(_ status: ClusterStatus) {
        replicas = status.nodes.flatMap { node in (node.status?.shards ?? []).map { (node.name, $0) } }
    }

    var all: [ClusterFinding] {
        throttledWriteFindings + [unstableLeaderFinding, delayedHandoverFinding, longTimeoutFinding].compactMap(\.self)
    }

    private var unstableLeaderFinding: ClusterFinding? {
        guard let count = replicas.compactMap(\.shard.recentElections).max() else { return nil }
        return ClusterFinding(
            weight: .warning,
            text: "The leader of \(shardNamesText { $0.recentElections != nil }) keeps changing: \(count) elections in two minutes.",
            advice: "The nodes' logs say why each one no longer leads. Look for restarts, pauses, a slow disk or a lossy link.")
    }

    private var throttledWriteFindings: [ClusterFinding] {
        Set(replicas.compactMap(\.shard.slowsWritesFor)).sorted().map { node in
            ClusterFinding(
                weight: .warning, text: "Writes of \(shardNamesText { $0.slowsWritesFor == node }) are slowed, so that \(node) catches up.",
                advice: "If this lasts, the link to \(node) or its machine is too slow for the load.")
        }
    }

    private var delayedHandoverFinding: ClusterFinding? {
        guard let seconds = replicas.compactMap(\.shard.handoverDelaySeconds).max() else { return nil }
        return ClusterFinding(
            weight: .passing,
            text:
                "The preferred leader of \(shardNamesText { $0.handoverDelaySeconds != nil }) has not kept its leadership, and waits \(seconds) s.",
            advice: "It regains leadership by itself, or immediately after its restart.")
    }

    private var longTimeoutFinding: ClusterFinding? {
        guard let factor = replicas.compactMap(\.shard.timeoutFactor).max() else { return nil }
        let nodes = Set(replicas.filter { $0.shard.timeoutFactor != nil }.map(\.node)).sorted()
        // Make it a warning if an overloaded node still leads although most nodes are healthy, and would serve the clients better.
        let hasLateLeader = replicas.contains { $0.shard.role == "leader" && $0.shard.timeoutFactor ?? 1 >= Self.overloadedTimeoutFactor }
        let isStarving = hasLateLeader && Set(replicas.map(\.node)).count > 2 * nodes.count
        return ClusterFinding(
            weight: isStarving ? .warning : .passing,
            text: "Work was late on \(NameList.text(nodes)), so a failover takes up to \(factor) election timeouts.",
            advice: "If this lasts, the machine is short of processor time, or its disk or network stalls. Name other leaders meanwhile.")
    }

    private func shardNamesText(where isConcerned: (StatusDocument.Shard) -> Bool) -> String {
        NameList.text(Set(replicas.map(\.shard).filter(isConcerned).map(\.name)).sorted())
    }
}
