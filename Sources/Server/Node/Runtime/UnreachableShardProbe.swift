import DecreeLoops
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeSharding
import NIOCore

/// Finds the shards that do not answer this node, for the Sentinel and the status. As in `Readiness`, it uses test reads, but only on
/// suspect shards, since reads would keep idle shards awake. Confined to the transport's event loop.
final class UnreachableShardProbe {
    private static let interval: TimeAmount = .seconds(1)

    private struct LoopState {
        let suspectShards: [String]
        /// The shards that this loop leads, among those whose keys may not have arrived.
        let ledShards: [String]
    }

    private(set) var count: Int = 0
    private let node: NodeID
    private let shards: NodeShards
    private var suspectShards: Set<String> = []
    /// For each shard that this node leads, how many consecutive probes failed to find its keys.
    private var failedProbeCounts: [String: Int] = [:]
    private var nextCheck: NIODeadline = .distantPast

    init(node: NodeID, shards: NodeShards) {
        self.node = node
        self.shards = shards
    }

    /// Maps each shard that this node leads, and whose keys no shard serves, to the shard that should send them. It takes two failed
    /// probes, since one may have hit a handover that has since finished.
    var sourcesOfUnservedShards: [String: String] {
        shards.router?.keyMoveSourceByDestination.filter { failedProbeCounts[$0.key] ?? 0 > 1 } ?? [:]
    }

    /// Starts a probe if one is due. `peers` is nil if too few are reachable to compare with. Only moving keys are probed then.
    func probeIfDue(reaching peers: Set<NodeID>?, hasPeerWithGaps: Bool) {
        guard shards.loop.eventLoop.now >= nextCheck else { return }
        nextCheck = .distantFuture
        let reached = peers?.union([node])
        let awaited = Set((shards.router?.keyMoveSourceByDestination ?? [:]).keys)
        shards.gather { own in
            let moving = own.loopIndexes.indices.filter { own.owns($0) && awaited.contains(own.groups.all[$0].name) }
            return LoopState(
                suspectShards: reached.map { Self.findSuspectShards(of: own, reached: $0, hasPeerWithGaps: hasPeerWithGaps) } ?? [],
                ledShards: moving.filter { own.server($0)?.report.role == .leader }.map { own.groups.all[$0].name })
        } completion: { [self] (loops: [LoopState]) in
            let current = Set(loops.flatMap(\.suspectShards)).union(awaited)
            // Probe only shards suspected twice in a row, which outlasts an election. A peer that reports failures has already waited.
            let lasting = hasPeerWithGaps ? current : suspectShards.intersection(current)
            suspectShards = current
            guard !lasting.isEmpty, let router = shards.router else { return recordProbeResult([], ledShards: []) }
            router.findUnreadableShards(shards: lasting, within: Readiness.readTimeout) {
                self.recordProbeResult($0, ledShards: Set(loops.flatMap(\.ledShards)))
            }
        }
    }

    private func recordProbeResult(_ silent: [String], ledShards: Set<String>) {
        count = silent.count
        failedProbeCounts = Dictionary(
            uniqueKeysWithValues: silent.filter(ledShards.contains).map { ($0, failedProbeCounts[$0, default: 0] + 1) })
        nextCheck = shards.loop.eventLoop.now + Self.interval
    }

    private static func findSuspectShards(of shards: NodeShards, reached: Set<NodeID>, hasPeerWithGaps: Bool) -> [String] {
        shards.loopIndexes.indices.filter(shards.owns).compactMap { ordinal -> String? in
            let shard = shards.groups.all[ordinal]
            guard let report = shards.server(ordinal)?.report else {
                // Only replicas see that a shard has no leader. Without a probe, this node would look healthier, and get all clients.
                return !hasPeerWithGaps && reached.isSuperset(of: shards.groups.cluster.nodes(of: shard)) ? nil : shard.name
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
