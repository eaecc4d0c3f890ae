import DecreeLoops
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeSharding
import NIOCore

/// Finds the shards that do not answer this node, for the Sentinel and the status. As in `Readiness`, it uses test reads, but only on
/// suspect shards, since reads would keep idle shards awake. Confined to the transport's event loop.
final class UnreachableShardProbe {
    private static let probeInterval: TimeAmount = .seconds(1)

    private struct LoopState {
        let suspectShards: [String]
        /// The shards that this event loop leads, and that may still be waiting for moved keys.
        let ledShards: [String]
    }

    private(set) var unreachableCount: Int = 0
    private let node: NodeID
    private let shards: NodeShards
    private var suspectShards: Set<String> = []
    /// For each shard that this node leads, how many consecutive probes failed to find its keys.
    private var failedProbeCounts: [String: Int] = [:]
    private var nextProbeTime: NIODeadline = .distantPast

    init(node: NodeID, shards: NodeShards) {
        self.node = node
        self.shards = shards
    }

    /// For each shard that this node leads and whose keys no shard serves, the shard that should send those keys. A shard is listed only
    /// after two failed probes, since a single probe may have failed during a normal handover.
    var sourcesOfUnservedShards: [String: String] {
        shards.router?.keyMoveSourceByDestination.filter { failedProbeCounts[$0.key] ?? 0 > 1 } ?? [:]
    }

    /// Starts a probe if one is due. `peers` are the reachable peers, or nil if there are too few. With nil, only the shards that are
    /// receiving moved keys are probed.
    func probeIfDue(reaching peers: Set<NodeID>?, peerReportsFailures: Bool) {
        guard shards.loop.eventLoop.now >= nextProbeTime else { return }
        nextProbeTime = .distantFuture
        let reached = peers?.union([node])
        let awaited = Set((shards.router?.keyMoveSourceByDestination ?? [:]).keys)
        shards.gather { own in
            let moving = own.loopIndexes.indices.filter { own.owns($0) && awaited.contains(own.groups.all[$0].name) }
            return LoopState(
                suspectShards: reached.map { Self.findSuspectShards(of: own, reached: $0, peerReportsFailures: peerReportsFailures) } ?? [],
                ledShards: moving.filter { own.server($0)?.report.role == .leader }.map { own.groups.all[$0].name })
        } completion: { [self] (loops: [LoopState]) in
            let current = Set(loops.flatMap(\.suspectShards)).union(awaited)
            // Probe a shard only if it was suspect twice in a row, which rules out an election. Don't wait if a peer reports failures.
            let lasting = peerReportsFailures ? current : suspectShards.intersection(current)
            suspectShards = current
            guard !lasting.isEmpty, let router = shards.router else { return recordProbeResult([], ledShards: []) }
            router.findUnreadableShards(shards: lasting, within: Readiness.readTimeout) {
                self.recordProbeResult($0, ledShards: Set(loops.flatMap(\.ledShards)))
            }
        }
    }

    private func recordProbeResult(_ silent: [String], ledShards: Set<String>) {
        unreachableCount = silent.count
        failedProbeCounts = Dictionary(
            uniqueKeysWithValues: silent.filter(ledShards.contains).map { ($0, failedProbeCounts[$0, default: 0] + 1) })
        nextProbeTime = shards.loop.eventLoop.now + Self.probeInterval
    }

    private static func findSuspectShards(of shards: NodeShards, reached: Set<NodeID>, peerReportsFailures: Bool) -> [String] {
        shards.loopIndexes.indices.filter(shards.owns).compactMap { ordinal -> String? in
            let shard = shards.groups.all[ordinal]
            guard let report = shards.server(ordinal)?.report else {
                // Without a replica, this node can't see whether the shard has a leader. So probe when in doubt, or the node would look
                // healthier than the replicas' nodes, and get all clients.
                return !peerReportsFailures && reached.isSuperset(of: shards.groups.cluster.nodes(of: shard)) ? nil : shard.name
            }
            guard let leader = report.leader, reached.contains(leader), report.ledgerStallDuration == nil,
                report.snapshotFetchProgress == nil
            else {
                return shard.name
            }
            return report.tableStallDuration == nil ? nil : shard.name
        }
    }
}
