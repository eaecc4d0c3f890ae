import DecreeGateway
import DecreeNode
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeScripting
import DecreeShardState
import DecreeSharding
import DecreeStatus

/// Assembles one process of a whole node around the production `ShardHost`, as `NodeRuntime` does for a real one.
final class SimulatedHost {
    private unowned let process: NodeProcess
    private unowned let simulation: Simulation
    private let front: SimulatedGateway
    let shards: ShardHost
    private let table: GroupTable
    private let replicas: SimulatedReplicas
    let mapDriver: SimulatedMapDriver

    /// The process must already have opened the files of its replicas.
    init(_ process: NodeProcess, plan: ClusterPlan) {
        self.process = process
        simulation = process.simulation
        front = process.front
        let node = process.node.id
        let map = process.simulation.map(at: node)
        table = GroupTable(NodeGroups(map, LoopPlacement(count: 1, map, node: node)), loopIndex: 0)
        replicas = SimulatedReplicas(process, table: table, front: front)
        shards = ShardHost(
            node: node, table: table, groupSettings: process.groupSettings, limits: process.simulation.limits.shard, port: replicas,
            otherLoops: nil)
        mapDriver = SimulatedMapDriver(process, plan: plan, shards: shards, table: table)
    }

    private var node: SimulatedNode { process.node }

    /// The answer to `DECREE STATUS`.
    var status: StatusDocument {
        StatusComposer(table.groups.cluster).document(of: node.description) { group in
            StatusComposer.GroupInfo(report: process.shards[simulation.ordinal(of: group.id)].openServer?.report)
        }
    }

    func start(_ router: Router) {
        shards.attach(router)
        front.start(router)
        table.gateway = front.gateway
        mapDriver.poll(after: .zero)
    }

    // MARK: Messages

    func received(_ envelope: Envelope, _ shard: ShardID) {
        guard let ordinal = table.groups.ordinals[shard] else { return }
        table.dispatch(envelope, ordinal) { process.shards[simulation.ordinal(of: shard)].received(envelope) }
    }

    func received(_ message: ServiceMessage, from sender: NodeID, _ shard: ShardID) {
        guard let ordinal = table.groups.ordinals[shard] else { return }
        table.dispatch(message, from: sender, ordinal) { process.shards[simulation.ordinal(of: shard)].received(message, from: sender) }
    }

    func streamsChanged(with nodes: [NodeID]) {
        table.connectedPeers = nodes
        front.gateway?.scripts.connectedPeersChanged(to: nodes)
        front.gateway?.pubSub?.directConnectionsChanged(to: nodes)
    }
}
