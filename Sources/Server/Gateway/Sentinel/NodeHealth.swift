import DecreePaxos
import DecreeSharding
import NIOCore

/// Decides which nodes can serve clients, from this node's observations and the reports of its peers. A node serves if it reaches a
/// majority, and has not reached fewer shards than a serving peer for long.
struct NodeHealth {
    /// What one node tells its peers about its own health and theirs.
    struct Report: Hashable {
        let node: NodeID
        let gapCount: Int
        /// The serving nodes among the sender and the peers that it reaches directly. Nodes that it only knows from other reports are left
        /// out, because reports that repeat each other would keep a dead node alive.
        let serving: Set<NodeID>

        var serves: Bool { serving.contains(node) }
    }

    private static let startTimeMax: TimeAmount = .seconds(3)
    /// A reachable peer that has sent no report within this time is assumed to run an earlier release.
    private static let reportTimeMax: TimeAmount = .seconds(1)
    /// How long this node may reach fewer shards than a peer before it stops serving. The delay is needed because nodes notice at different
    /// times that a shard is down or back.
    private static let gapTimeMax: TimeAmount = .seconds(4)
    /// Peers last reached within this time before the majority was lost are assumed to be alive, behind the same network partition.
    private static let cutTime: TimeAmount = .seconds(2)
    private static let rotationInterval: TimeAmount = .seconds(2)

    private(set) var ownReport: Report?
    private var reports: [NodeID: Report] = [:]
    /// For each peer that this node currently reaches, since when it has done so.
    private var reachedSince: [NodeID: NIODeadline] = [:]
    private var reachedAt: [NodeID: NIODeadline] = [:]
    private var lastServingPeers: Set<NodeID> = []
    private var olderPeers: Set<NodeID> = []
    /// How many observations in a row have found no majority. Nil until the node first has a majority and its reports.
    private var missCount: Int?
    private var startedAt: NIODeadline?
    private var lostAt: NIODeadline?
    /// Since when some serving peer has reached more shards than this node. Nil if none does.
    private var worseSince: NIODeadline?

    /// Whether some link between nodes seems to be cut: some peer's report lacks a serving node that this node's report has.
    var hasCutLink: Bool { reports.values.contains { !$0.serving.isSuperset(of: ownReport?.serving ?? []) } }

    var hasPeerWithGaps: Bool { reports.values.contains { $0.gapCount > 0 } }

    private var isWithMajority: Bool { missCount ?? .max < 2 }

    /// Stores a peer's report, and returns whether it differs from that peer's previous one.
    mutating func received(_ report: Report) -> Bool { reports.updateValue(report, forKey: report.node) != report }

    /// Updates the state with a new observation, and returns the resulting view. The majority or a peer counts as lost only after two
    /// observations without it, because a process that was paused has heard nothing yet at its first one.
    mutating func view(after seen: SentinelObservation, now: NIODeadline) -> SentinelView {
        note(reached: seen.reached, now: now)
        let current: [Report] = seen.reached.compactMap { reports[$0] }
        let older: [NodeID] = reachedSince.filter { reports[$0.key] == nil && now - $0.value >= Self.reportTimeMax }.map(\.key)
        olderPeers = olderPeers.union(older).subtracting(reports.keys)
        let isInformed: Bool = current.count + older.count == seen.reached.count
        missCount = seen.hasMajority && (isInformed || isWithMajority) ? 0 : missCount.map { $0 + 1 }
        lostAt = isWithMajority ? nil : lostAt ?? now
        startedAt = startedAt ?? now
        // Compare with the peers instead of with zero: a shard that is down for all nodes is no reason to move clients.
        worseSince = current.contains { $0.serves && $0.gapCount < seen.gapCount } ? worseSince ?? now : nil

        var direct = Set<NodeID>(current.filter(\.serves).map(\.node) + (seen.hasMajority ? older : []))
        let vouched: [NodeID] = current.flatMap(\.serving).filter { $0 != seen.own.id && reports[$0]?.serves != false }
        let peers: Set<NodeID> = direct.union(vouched)
        if isWithMajority, !seen.isStopping, now - (worseSince ?? now) < Self.gapTimeMax { direct.insert(seen.own.id) }
        ownReport = Report(node: seen.own.id, gapCount: seen.gapCount, serving: direct)
        let serving: Set<NodeID> = direct.union(peers).union(exchange(&lastServingPeers, with: peers))
        return SentinelView(
            cluster: seen.cluster.name, own: seen.own, nodes: seen.cluster.nodes, reached: seen.reached, olderPeers: olderPeers,
            serving: serving.intersection(seen.cluster.nodes.map(\.id)),
            decides: missCount == 0 && isInformed && 2 * (seen.reached.count + 1) > seen.cluster.nodes.count,
            isStarting: missCount == nil && !seen.isStopping && now - (startedAt ?? now) < Self.startTimeMax,
            isStopping: seen.isStopping, guesses: serving.isEmpty ? beyondCut(seen, now: now) : [])
    }

    private mutating func note(reached: Set<NodeID>, now: NIODeadline) {
        for node in reachedSince.keys where !reached.contains(node) {
            reachedSince[node] = nil
            reports[node] = nil
        }
        for node in reached {
            reachedAt[node] = now
            reachedSince[node] = reachedSince[node] ?? now
        }
    }

    /// Guesses which nodes clients should try while this node is cut off, best guess first. The majority must be among the unreachable
    /// peers. If there are more of those than a majority needs, some may be dead, so the guess rotates among them.
    private func beyondCut(_ seen: SentinelObservation, now: NIODeadline) -> [NodeDescription] {
        guard let lostAt = lostAt else { return [] }
        let majority: Int = seen.cluster.nodes.count / 2 + 1
        let peers: [NodeDescription] = seen.cluster.nodes.ordered(near: seen.own).filter { $0.id != seen.own.id }
        let silent: [NodeDescription] = peers.filter { !seen.reached.contains($0.id) }
        let recent: [NodeDescription] = silent.filter { reachedAt[$0.id].map { lostAt - $0 <= Self.cutTime } ?? false }
        let candidates: [NodeDescription] = recent.count >= majority ? recent : recent + silent.filter { !recent.contains($0) }
        let round = Int((now - lostAt).nanoseconds / Self.rotationInterval.nanoseconds)
        guard candidates.count > majority, round > 0 else { return candidates }
        // From the second round on, name only one candidate. A host's assigned primary had its turn in the first round, and may be dead
        // too.
        return [candidates[round % (candidates.count - majority + 1)]]
    }
}
