import DecreePaxos
import DecreeSharding
import NIOCore

/// Decides which nodes can serve clients, from this node's observations and the reports of its peers. A node serves if it reaches a
/// majority, and has not reached fewer shards than a serving peer for long.
struct NodeHealth {
    /// What one node tells its peers about its own health and theirs.
    struct Report: Hashable {
        let node: NodeID
        let unreachableShardCount: Int
        /// The serving nodes among the sender and the peers that it reaches directly. Nodes that it only knows from other reports are left
        /// out, because reports that repeat each other would keep a dead node alive.
        let servingNodes: Set<NodeID>

        var isServing: Bool { servingNodes.contains(node) }
    }

    private static let startTimeMax: TimeAmount = .seconds(3)
    /// A reachable peer that has sent no report within this time is assumed to run an earlier release.
    private static let reportTimeMax: TimeAmount = .seconds(1)
    /// How long this node may reach fewer shards than a peer before it stops serving. The delay is needed because nodes notice at different
    /// times that a shard is down or back.
    private static let shardDeficitTimeMax: TimeAmount = .seconds(4)
    /// Peers last reached within this time before the majority was lost are assumed to be alive, behind the same network partition.
    private static let partitionWindow: TimeAmount = .seconds(2)
    private static let guessRotationInterval: TimeAmount = .seconds(2)

    private(set) var ownReport: Report?
    private var reports: [NodeID: Report] = [:]
    /// For each peer that this node currently reaches, since when it has done so.
    private var reachedSince: [NodeID: NIODeadline] = [:]
    private var lastReachedAt: [NodeID: NIODeadline] = [:]
    private var lastServingPeers: Set<NodeID> = []
    private var peersOnOlderRelease: Set<NodeID> = []
    /// How many observations in a row have found no majority. Nil until the node first has a majority and its reports.
    private var observationsWithoutMajority: Int?
    private var startedAt: NIODeadline?
    private var majorityLostAt: NIODeadline?
    /// Since when some serving peer has reached more shards than this node. Nil if none does.
    private var fewerShardsSince: NIODeadline?

    /// Whether some link between nodes seems to be cut: some peer's report lacks a serving node that this node's report has.
    var hasCutLink: Bool { reports.values.contains { !$0.servingNodes.isSuperset(of: ownReport?.servingNodes ?? []) } }

    var hasPeerWithUnreachableShards: Bool { reports.values.contains { $0.unreachableShardCount > 0 } }

    private var isWithMajority: Bool { observationsWithoutMajority ?? .max < 2 }

    /// Stores a peer's report, and returns whether it differs from that peer's previous one.
    mutating func recordReport(_ report: Report) -> Bool { reports.updateValue(report, forKey: report.node) != report }

    /// Updates the state with a new observation, and returns the resulting view. The majority or a peer counts as lost only after two
    /// observations without it, because a process that was paused has heard nothing yet at its first one.
    mutating func updateView(after seen: SentinelObservation, now: NIODeadline) -> SentinelView {
        recordReachedPeers(reached: seen.reachedPeers, now: now)
        let current: [Report] = seen.reachedPeers.compactMap { reports[$0] }
        let older: [NodeID] = reachedSince.filter { reports[$0.key] == nil && now - $0.value >= Self.reportTimeMax }.map(\.key)
        peersOnOlderRelease = peersOnOlderRelease.union(older).subtracting(reports.keys)
        let isInformed: Bool = current.count + older.count == seen.reachedPeers.count
        observationsWithoutMajority = seen.hasMajority && (isInformed || isWithMajority) ? 0 : observationsWithoutMajority.map { $0 + 1 }
        majorityLostAt = isWithMajority ? nil : majorityLostAt ?? now
        startedAt = startedAt ?? now
        // Compare with the peers instead of with zero: a shard that is down for all nodes is no reason to move clients.
        fewerShardsSince =
            current.contains { $0.isServing && $0.unreachableShardCount < seen.unreachableShardCount } ? fewerShardsSince ?? now : nil

        var direct = Set<NodeID>(current.filter(\.isServing).map(\.node) + (seen.hasMajority ? older : []))
        let vouched: [NodeID] = current.flatMap(\.servingNodes).filter { $0 != seen.ownNode.id && reports[$0]?.isServing != false }
        let peers: Set<NodeID> = direct.union(vouched)
        if isWithMajority, !seen.isStopping, now - (fewerShardsSince ?? now) < Self.shardDeficitTimeMax { direct.insert(seen.ownNode.id) }
        ownReport = Report(node: seen.ownNode.id, unreachableShardCount: seen.unreachableShardCount, servingNodes: direct)
        let serving: Set<NodeID> = direct.union(peers).union(exchange(&lastServingPeers, with: peers))
        return SentinelView(
            clusterName: seen.cluster.name, ownNode: seen.ownNode, nodes: seen.cluster.nodes, reachedPeers: seen.reachedPeers,
            peersOnOlderRelease: peersOnOlderRelease,
            servingNodes: serving.intersection(seen.cluster.nodes.map(\.id)),
            canReassignPrimaries: observationsWithoutMajority == 0 && isInformed
                && 2 * (seen.reachedPeers.count + 1) > seen.cluster.nodes.count,
            isStarting: observationsWithoutMajority == nil && !seen.isStopping && now - (startedAt ?? now) < Self.startTimeMax,
            isStopping: seen.isStopping, guessedMajorityNodes: serving.isEmpty ? guessMajorityNodes(seen, now: now) : [])
    }

    private mutating func recordReachedPeers(reached: Set<NodeID>, now: NIODeadline) {
        for node in reachedSince.keys where !reached.contains(node) {
            reachedSince[node] = nil
            reports[node] = nil
        }
        for node in reached {
            lastReachedAt[node] = now
            reachedSince[node] = reachedSince[node] ?? now
        }
    }

    /// Guesses which nodes clients should try while this node is cut off, best guess first. The majority must be among the unreachable
    /// peers. If there are more of those than a majority needs, some may be dead, so the guess rotates among them.
    private func guessMajorityNodes(_ seen: SentinelObservation, now: NIODeadline) -> [NodeDescription] {
        guard let lostAt = majorityLostAt else { return [] }
        let majority: Int = seen.cluster.nodes.count / 2 + 1
        let peers: [NodeDescription] = seen.cluster.nodes.ordered(near: seen.ownNode).filter { $0.id != seen.ownNode.id }
        let silent: [NodeDescription] = peers.filter { !seen.reachedPeers.contains($0.id) }
        let recent: [NodeDescription] = silent.filter { lastReachedAt[$0.id].map { lostAt - $0 <= Self.partitionWindow } ?? false }
        let candidates: [NodeDescription] = recent.count >= majority ? recent : recent + silent.filter { !recent.contains($0) }
        let round = Int((now - lostAt).nanoseconds / Self.guessRotationInterval.nanoseconds)
        guard candidates.count > majority, round > 0 else { return candidates }
        // From the second round on, name only one candidate. A host's assigned primary had its turn in the first round, and may be dead
        // too.
        return [candidates[round % (candidates.count - majority + 1)]]
    }
}
