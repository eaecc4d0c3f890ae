import DecreePaxos
import DecreeSharding
import NIOCore

/// Decides which nodes are fit to serve clients, from what this node can reach and what its peers report. A node is fit if it reaches a
/// majority of the nodes. It stops being fit if, for several seconds, a fit peer reaches more shards than it does.
struct NodeHealth {
    /// What one node tells its peers about its own health and theirs.
    struct Report: Hashable {
        let reportingNode: NodeID
        let unreachableShardCount: Int
        /// The nodes that are fit to serve clients, among the reporting node and the peers that it reaches directly. Nodes that it knows
        /// only from other reports are left out, because reports that repeat each other would make a dead node look alive forever.
        let servingNodes: Set<NodeID>

        var canReporterServeClients: Bool { servingNodes.contains(reportingNode) }
    }

    private static let startupDurationMax: TimeAmount = .seconds(3)
    /// How long this node waits for the first health report of a reachable peer. After that it assumes that the peer is fit.
    private static let firstPeerReportTimeout: TimeAmount = .seconds(1)
    /// How long this node keeps serving clients while a peer reaches more shards than it does. The delay avoids needless failovers, since
    /// nodes notice at different times that a shard is down or back.
    private static let shardLossFailoverDelay: TimeAmount = .seconds(4)
    /// When this node loses the majority, the peers that it reached within this time before the loss are assumed to be alive, on the other
    /// side of a network partition.
    private static let partitionDetectionWindow: TimeAmount = .seconds(2)
    private static let primaryGuessRotationInterval: TimeAmount = .seconds(2)

    private(set) var ownHealthReport: Report?
    private var peerHealthReports: [NodeID: Report] = [:]
    /// The time since which each currently reachable peer has been reachable without interruption.
    private var peerReachableSince: [NodeID: NIODeadline] = [:]
    private var peerLastReachedAt: [NodeID: NIODeadline] = [:]
    private var servingPeersAtLastSample: Set<NodeID> = []
    /// The number of consecutive reachability samples in which this node has reached no majority. Nil during startup, until it first
    /// reaches a majority and has those peers' health reports.
    private var consecutiveSamplesWithoutMajority: Int?
    private var startedAt: NIODeadline?
    private var majorityLostAt: NIODeadline?
    /// The time since which some healthy peer has reached more shards than this node does. Nil if no peer does.
    private var reachesFewerShardsThanPeerSince: NIODeadline?

    /// Whether the link between two nodes seems to be broken: this node reaches a healthy node that is missing from some peer's health
    /// report.
    var seesBrokenLinkBetweenNodes: Bool {
        peerHealthReports.values.contains { !$0.servingNodes.isSuperset(of: ownHealthReport?.servingNodes ?? []) }
    }

    var hasPeerWithUnreachableShards: Bool { peerHealthReports.values.contains { $0.unreachableShardCount > 0 } }

    private var isConnectedToMajority: Bool { consecutiveSamplesWithoutMajority ?? .max < 2 }

    /// Stores a peer's health report, and returns whether it differs from that peer's previous one.
    mutating func recordReportIfChanged(_ report: Report) -> Bool {
        peerHealthReports.updateValue(report, forKey: report.reportingNode) != report
    }

    /// Takes a new sample of what this node can reach, and returns which nodes are now fit to serve clients. A peer, or the majority,
    /// counts as lost only if it is missing from two samples in a row, because the first sample after a pause of this process finds every
    /// peer silent.
    mutating func updateClusterView(after seen: ReachabilitySample, now: NIODeadline) -> SentinelClusterView {
        recordReachablePeers(seen.reachablePeers, now: now)
        let current = seen.reachablePeers.compactMap { peerHealthReports[$0] }
        let unreported = peerReachableSince.filter { peerHealthReports[$0.key] == nil && now - $0.value >= Self.firstPeerReportTimeout }
            .map(\.key)
        let isInformed = current.count + unreported.count == seen.reachablePeers.count
        consecutiveSamplesWithoutMajority =
            seen.canReachMajority && (isInformed || isConnectedToMajority) ? 0 : consecutiveSamplesWithoutMajority.map { $0 + 1 }
        majorityLostAt = isConnectedToMajority ? nil : majorityLostAt ?? now
        startedAt = startedAt ?? now
        // This node is worse off only if a healthy peer reaches more shards than it does. If a shard is down for all nodes, moving clients
        // to another node would not help.
        reachesFewerShardsThanPeerSince =
            current.contains { $0.canReporterServeClients && $0.unreachableShardCount < seen.unreachableShardCount }
            ? reachesFewerShardsThanPeerSince ?? now : nil

        var direct = Set<NodeID>(current.filter(\.canReporterServeClients).map(\.reportingNode) + (seen.canReachMajority ? unreported : []))
        let vouched: [NodeID] = current.flatMap(\.servingNodes).filter {
            $0 != seen.ownNode.id && peerHealthReports[$0]?.canReporterServeClients != false
        }
        let peers = direct.union(vouched)
        if isConnectedToMajority, !seen.isNodeShuttingDown,
            now - (reachesFewerShardsThanPeerSince ?? now) < Self.shardLossFailoverDelay
        {
            direct.insert(seen.ownNode.id)
        }
        ownHealthReport = Report(reportingNode: seen.ownNode.id, unreachableShardCount: seen.unreachableShardCount, servingNodes: direct)
        let serving = direct.union(peers).union(exchange(&servingPeersAtLastSample, with: peers))
        return SentinelClusterView(
            clusterName: seen.cluster.name, ownNode: seen.ownNode, nodes: seen.cluster.nodes, reachablePeers: seen.reachablePeers,
            servingNodes: serving.intersection(seen.cluster.nodes.map(\.id)),
            canReassignPrimaries: consecutiveSamplesWithoutMajority == 0 && isInformed
                && 2 * (seen.reachablePeers.count + 1) > seen.cluster.nodes.count,
            isOwnNodeStarting: consecutiveSamplesWithoutMajority == nil && !seen.isNodeShuttingDown
                && now - (startedAt ?? now) < Self.startupDurationMax,
            isOwnNodeStopping: seen.isNodeShuttingDown,
            likelyMajorityNodes: serving.isEmpty ? guessMajorityNodes(seen, now: now) : [])
    }

    private mutating func recordReachablePeers(_ reached: Set<NodeID>, now: NIODeadline) {
        for node in peerReachableSince.keys where !reached.contains(node) {
            peerReachableSince[node] = nil
            peerHealthReports[node] = nil
        }
        for node in reached {
            peerLastReachedAt[node] = now
            peerReachableSince[node] = peerReachableSince[node] ?? now
        }
    }

    /// Guesses which nodes clients should try while this node reaches no majority, best guess first. The candidates are the peers that it
    /// can't reach, since only they can form a majority. If there are more candidates than a majority needs, some may be dead, so the guess
    /// changes every few seconds.
    private func guessMajorityNodes(_ seen: ReachabilitySample, now: NIODeadline) -> [NodeDescription] {
        guard let lostAt = majorityLostAt else { return [] }
        let majority = seen.cluster.nodes.count / 2 + 1
        let peers = seen.cluster.nodes.sortedNearestFirst(from: seen.ownNode).filter { $0.id != seen.ownNode.id }
        let silent = peers.filter { !seen.reachablePeers.contains($0.id) }
        let recent: [NodeDescription] = silent.filter {
            peerLastReachedAt[$0.id].map { lostAt - $0 <= Self.partitionDetectionWindow } ?? false
        }
        let candidates = recent.count >= majority ? recent : recent + silent.filter { !recent.contains($0) }
        let round = Int((now - lostAt).nanoseconds / Self.primaryGuessRotationInterval.nanoseconds)
        guard candidates.count > majority, round > 0 else { return candidates }
        // After the first rotation interval, return a single candidate, a different one in each interval. Clients are then also sent away
        // from their assigned primary, which they have tried by now and which may be dead.
        return [candidates[round % (candidates.count - majority + 1)]]
    }
}
