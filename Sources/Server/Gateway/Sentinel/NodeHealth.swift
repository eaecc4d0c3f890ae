import DecreePaxos
import DecreeSharding
import NIOCore

/// Decides which nodes serve, from this node's observations and the reports of its peers.
struct NodeHealth {
    struct Report: Hashable {
        let node: NodeID
        let gapCount: Int
        /// The sender and the peers that it reaches itself, as far as they serve. Hearsay would keep a dead node alive.
        let serving: Set<NodeID>

        var serves: Bool { serving.contains(node) }
    }

    private static let startTimeMax: TimeAmount = .seconds(3)
    /// A peer without a report after this time runs an earlier release.
    private static let reportTimeMax: TimeAmount = .seconds(1)
    /// Nodes notice at different times that a shard is down or back.
    private static let gapTimeMax: TimeAmount = .seconds(4)
    /// Peers that fall silent within this time of each other were lost by the same cut.
    private static let cutTime: TimeAmount = .seconds(2)
    private static let rotationInterval: TimeAmount = .seconds(2)

    private(set) var ownReport: Report?
    private var reports: [NodeID: Report] = [:]
    /// Has only the peers that this node reaches.
    private var reachedSince: [NodeID: NIODeadline] = [:]
    private var reachedAt: [NodeID: NIODeadline] = [:]
    private var lastServingPeers: Set<NodeID> = []
    private var olderPeers: Set<NodeID> = []
    /// The node has had the reports of a majority, and has found none in so many observations since.
    private var missCount: Int?
    private var startedAt: NIODeadline?
    private var lostAt: NIODeadline?
    /// Since when a peer reaches more shards.
    private var worseSince: NIODeadline?

    /// Whether some peer does not hear a node that this one hears.
    var hasCutLink: Bool { reports.values.contains { !$0.serving.isSuperset(of: ownReport?.serving ?? []) } }

    var hasPeerWithGaps: Bool { reports.values.contains { $0.gapCount > 0 } }

    private var isWithMajority: Bool { missCount ?? .max < 2 }

    /// Returns whether the report is news.
    mutating func received(_ report: Report) -> Bool { reports.updateValue(report, forKey: report.node) != report }

    /// A node that was paused has heard nothing yet at its first observation, so one miss does not count, neither of the majority nor of a peer.
    mutating func view(after seen: SentinelObservation, now: NIODeadline) -> SentinelView {
        note(reached: seen.reached, now: now)
        let current: [Report] = seen.reached.compactMap { reports[$0] }
        let older: [NodeID] = reachedSince.filter { reports[$0.key] == nil && now - $0.value >= Self.reportTimeMax }.map(\.key)
        olderPeers = olderPeers.union(older).subtracting(reports.keys)
        let isInformed: Bool = current.count + older.count == seen.reached.count
        missCount = seen.hasMajority && (isInformed || isWithMajority) ? 0 : missCount.map { $0 + 1 }
        lostAt = isWithMajority ? nil : lostAt ?? now
        startedAt = startedAt ?? now
        // A shard that is down for all nodes is no reason to move clients.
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

    /// The majority is among the peers that this node does not reach. If there are more of them than it needs, some may be dead, so it names them round-robin.
    private func beyondCut(_ seen: SentinelObservation, now: NIODeadline) -> [NodeDescription] {
        guard let lostAt else { return [] }
        let majority: Int = seen.cluster.nodes.count / 2 + 1
        let peers: [NodeDescription] = seen.cluster.nodes.ordered(near: seen.own).filter { $0.id != seen.own.id }
        let silent: [NodeDescription] = peers.filter { !seen.reached.contains($0.id) }
        let recent: [NodeDescription] = silent.filter { reachedAt[$0.id].map { lostAt - $0 <= Self.cutTime } ?? false }
        let candidates: [NodeDescription] = recent.count >= majority ? recent : recent + silent.filter { !recent.contains($0) }
        let round = Int((now - lostAt).nanoseconds / Self.rotationInterval.nanoseconds)
        guard candidates.count > majority, round > 0 else { return candidates }
        // A host's own primary has had the first turn. It may be dead too.
        return [candidates[round % (candidates.count - majority + 1)]]
    }
}
