import Commands
import FaultVFS
import Gateway
import Node
import Paxos
import Replica
import Routing
import Scripting
import ShardState
import Sharding

/// Assembles one process of a whole node around the production `ShardHost`, as `NodeRuntime` does for a real one.
final class SimulatedHost {
    private unowned let life: NodeLife
    private unowned let simulation: Simulation
    let front: SimulatedGateway
    let shards: ShardHost
    private let table: GroupTable
    private let replicas: SimulatedReplicas
    private var isAdopting: Bool = false

    static let epochKey = Array("epoch".utf8)

    /// The process has opened the files of its replicas.
    init(_ life: NodeLife) {
        self.life = life
        simulation = life.simulation
        front = SimulatedGateway(life)
        let node: NodeID = life.node.id
        let map: ClusterDescription = life.simulation.map(at: node)
        table = GroupTable(NodeGroups(map, LoopPlacement(count: 1, map, node: node)), loopIndex: 0)
        replicas = SimulatedReplicas(life, table: table, front: front)
        shards = ShardHost(
            node: node, table: table, groupSettings: life.groupSettings, limits: life.simulation.limits.shard, port: replicas,
            otherLoops: nil)
    }

    private var node: SimulatedNode { life.node }

    /// The answer to `DECREE STATUS`.
    var status: StatusDocument {
        StatusComposer(table.groups.cluster).document(of: node.description) { group in
            StatusComposer.Group(report: life.shards[simulation.ordinal(of: group.id)].openServer?.report)
        }
    }

    func start(_ router: Router) {
        router.coordinate(with: front.engine.crossShardPort(on: front.loop))
        shards.attach(router)
        front.start(router)
        table.gateway = front.gateway
        pollMap()
    }

    func release() {
        replicas.release()
        front.release()
    }

    // MARK: Messages

    func received(_ envelope: Envelope, _ shard: ShardID) {
        guard let ordinal = table.groups.ordinals[shard] else { return }
        table.dispatch(envelope, ordinal) { life.shards[simulation.ordinal(of: shard)].received(envelope) }
    }

    func received(_ message: ServiceMessage, from sender: NodeID, _ shard: ShardID) {
        guard let ordinal = table.groups.ordinals[shard] else { return }
        table.dispatch(message, from: sender, ordinal) { life.shards[simulation.ordinal(of: shard)].received(message, from: sender) }
    }

    func streamsChanged(with nodes: [NodeID]) {
        table.nodesWithStreams = nodes
        front.gateway?.scripts.streamsChanged(with: nodes)
    }

    // MARK: The map

    private func pollMap() {
        replicas.after(node.random.milliseconds(200...1_000)) { [unowned self] in
            pollMap()
            guard simulation.now >= node.missesMapUntil, node.epoch + 1 < simulation.plan?.maps.count ?? 0 else { return }
            life.anyRouter?.map?.execute(.query(.get(key: Self.epochKey)), isLocal: true) { [weak self] reply in
                guard case .outcome(.value(let bytes?)) = reply, let epoch = Int(String(decoding: bytes, as: UTF8.self)) else { return }
                self?.replicas.after(.zero) { self?.adopt(epoch) }
            }
        }
    }

    /// Does nothing with a map that is no newer than the node's own. A later poll finds a map that comes during an adoption.
    func adopt(_ epoch: Int) {
        guard epoch > node.epoch, !isAdopting else { return }
        node.epoch = epoch
        simulation.count("map taken up")
        simulation.note("\(node.id) takes up epoch \(epoch) of the map")
        let map: ClusterDescription = simulation.map(at: node.id)
        var groups: NodeGroups = table.groups
        if let obstacle = groups.cluster.obstacle(to: map) { return simulation.fail("map: \(node.id) refuses epoch \(epoch): \(obstacle)") }
        let knownCount: Int = groups.all.count
        groups.use(map)
        isAdopting = true
        shards.prepare(groups)
        addReplicas((knownCount..<groups.all.count).filter { map.nodes(of: groups.all[$0]).contains(node.id) }[...])
    }

    private func addReplicas(_ ordinals: ArraySlice<Int>) {
        if let ordinal = ordinals.first {
            return shards.addReplica(ordinal) { [weak self] _ in self?.addReplicas(ordinals.dropFirst()) }
        }
        shards.route()
        isAdopting = false
    }
}
