import Gateway
import Logging
import Loops
import NIOCore
import Paxos
import Replica
import Sharding
import Transport

/// Keeps what the node says as a Sentinel up to date. Confined to the transport's event loop.
final class SentinelWatch {
    private let node: NodeID
    private let shards: NodeShards
    private let log: Logger
    private var choice: SentinelChoice = SentinelChoice()
    private var serves: Bool = false
    private var timer: Scheduled<Void>?

    init(node: NodeID, shards: NodeShards, log: Logger) {
        self.node = node
        self.shards = shards
        self.log = log
    }

    func start() {
        update(isStopping: false)
        timer = shards.loop.eventLoop.assumeIsolated().scheduleTask(in: SentinelChoice.interval) { [weak self] in self?.start() }
    }

    /// Clients learn of another node before their connections end.
    func stop() {
        guard let timer = timer.take() else { return }
        timer.cancel()
        update(isStopping: true)
    }

    private func update(isStopping: Bool) {
        let cluster: ClusterDescription = shards.groups.cluster
        guard let own = cluster.node(node), let gateway = shards.gateway else { return }
        let reached: Set<NodeID> = shards.transport?.peers(heardWithin: SentinelChoice.silenceMax) ?? []
        let view: SentinelView = choice.view(
            of: cluster, at: own, reached: reached, hasMajority: !gateway.awaitsUsers && hasMajority(reached.union([node]), of: cluster),
            isStopping: isStopping,
            now: shards.loop.eventLoop.now)
        gateway.sentinelClients.use(view)
        guard exchange(&serves, with: view.serves), !view.serves, !isStopping else { return }
        log.warning("reaches no majority: as a Sentinel it names another node")
        gateway.sentinelClients.sendAway()
    }

    /// While a cluster grows, its file has nodes that have not started and do not vote yet.
    private func hasMajority(_ nodes: Set<NodeID>, of cluster: ClusterDescription) -> Bool {
        guard 2 * nodes.count <= cluster.nodes.count else { return true }
        let servers: [ShardServer] = shards.servers
        return !servers.isEmpty
            && servers.allSatisfy { server in
                let voters: [NodeID] = server.report.members.filter(\.isVoter).map(\.node)
                return 2 * voters.count(where: nodes.contains) > voters.count
            }
    }
}
