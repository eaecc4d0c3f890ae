import DecreeGateway
import DecreeLoops
import DecreePaxos
import DecreeReplica
import DecreeSharding
import DecreeTransport
import Logging
import NIOCore

/// Keeps the node's Sentinel answers up to date. Confined to the transport's event loop.
final class SentinelUpdater {
    private let node: NodeID
    private let shards: NodeShards
    private let log: Logger
    private let unreachableShardProbe: UnreachableShardProbe
    private var canServeClients: Bool = false
    private var timer: Scheduled<Void>?

    init(node: NodeID, shards: NodeShards, unreachableShardProbe: UnreachableShardProbe, log: Logger) {
        self.node = node
        self.shards = shards
        self.log = log
        self.unreachableShardProbe = unreachableShardProbe
    }

    func start() {
        update(isStopping: false)
        timer = shards.loop.eventLoop.assumeIsolated().scheduleTask(in: ReachabilitySample.samplingInterval) { [weak self] in self?.start()
        }
    }

    /// Announces the shutdown, so that clients learn of another node before their connections close.
    func stop() {
        guard let timer = timer.take() else { return }
        timer.cancel()
        update(isStopping: true)
    }

    private func update(isStopping: Bool) {
        let cluster = shards.groups.cluster
        guard let own = cluster.node(node), let gateway = shards.gateway else { return }
        let heard = shards.transport?.peers(heardWithin: ReachabilitySample.peerSilenceTimeout) ?? []
        // Also require an open connection. When a peer is killed, its connection closes long before the silence timeout ends.
        let reached = heard.intersection(shards.transport?.status().filter(\.isConnected).map(\.node) ?? [])
        let isReady = !gateway.isWaitingForUsersToLoad && hasMajority(heard.union([node]), of: cluster)
        if !gateway.isWaitingForUsersToLoad, !isStopping {
            unreachableShardProbe.probeIfDue(
                reaching: isReady && !reached.isEmpty ? heard : nil,
                peerReportsFailures: gateway.sentinelEmulation.hasPeerWithUnreachableShards
            )
        }
        gateway.sentinelEmulation.handleReachabilitySample(
            ReachabilitySample(
                cluster: cluster, ownNode: own, reachablePeers: reached, canReachMajority: isReady,
                unreachableShardCount: unreachableShardProbe.unreachableCount,
                isNodeShuttingDown: isStopping))
        guard exchange(&canServeClients, with: gateway.sentinelEmulation.canThisNodeServeClients), !canServeClients, !isStopping else {
            return
        }
        log.warning("reaches \(isReady ? "fewer shards than its peers" : "no majority"): as a Sentinel it names another node")
    }

    /// Whether `nodes` are a majority of the cluster's nodes, or else a majority of the voters in every group of this event loop. The
    /// second case is for a growing cluster, whose file lists nodes that have not started and do not vote yet.
    private func hasMajority(_ nodes: Set<NodeID>, of cluster: ClusterDescription) -> Bool {
        guard 2 * nodes.count <= cluster.nodes.count else { return true }
        let servers = shards.servers
        return !servers.isEmpty
            && servers.allSatisfy { server in
                let voters = server.report.members.filter(\.isVoter).map(\.node)
                return 2 * voters.count(where: nodes.contains) > voters.count
            }
    }
}
