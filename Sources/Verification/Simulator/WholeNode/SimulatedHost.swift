import Commands
import FaultVFS
import Gateway
import NIOEmbedded
import Node
import Paxos
import Replica
import Routing
import Scripting
import ShardState
import Sharding
import Storage

/// What `ShardHost` and `MapFollower` are to a real process: it gives the router a replica or a remote shard for each group of the node's
/// map, follows the map's group, and adds and removes replicas.
final class SimulatedHost {
    private unowned let life: NodeLife
    private unowned let simulation: Simulation
    let front: SimulatedGateway
    /// By ordinal. A remote shard stays once a replica has come, since it may still wait for answers.
    private var remotes: [Int: RemoteLife] = [:]
    /// The groups whose replicas are being removed.
    private var retiring: Set<Int> = []
    private var nodesWithStreams: [NodeID]?

    static let epochKey = Array("epoch".utf8)

    init(_ life: NodeLife) {
        self.life = life
        simulation = life.simulation
        front = SimulatedGateway(life)
    }

    private var node: SimulatedNode { life.node }
    private var map: ClusterDescription { simulation.map(at: node.id) }

    /// A node opens the replicas that its map gives it, and those that it had before.
    func hasReplica(_ ordinal: Int) -> Bool {
        isAssignedHere(ordinal)
            || !simulation.isRemoved(ordinal, in: map) && !node.disk.names(in: simulation.directory(ofShard: ordinal)).isEmpty
    }

    private func isAssignedHere(_ ordinal: Int) -> Bool {
        simulation.group(ordinal, in: map).map { map.nodes(of: $0).contains(node.id) } ?? false
    }

    /// The answer to `DECREE STATUS`.
    var status: StatusDocument {
        StatusComposer(map).document(of: node.description) { group in
            StatusComposer.Group(report: life.shards[simulation.ordinal(of: group.id)].openServer?.report)
        }
    }

    /// The map's own group comes after the shards.
    private func ordinal(ofGroup index: Int) -> Int { simulation.ordinal(of: (map.shards + [map.map])[index].id) }

    /// In the order of the map's shards.
    var executors: [any CommandExecutor] { map.shards.map { executor(simulation.ordinal(of: $0.id)) } }

    private func executor(_ ordinal: Int) -> any CommandExecutor {
        if let server = life.shards[ordinal].openServer, !retiring.contains(ordinal) {
            return WeakExecutor(server) { [weak shard = life.shards[ordinal]] in shard?.tookCommand() }
        }
        let remote = remotes[ordinal] ?? RemoteLife(life, settings: life.shards[ordinal].settings)
        remotes[ordinal] = remote
        remote.shard?.onChanges = { [unowned self] in front.gateway?.changed($0) }
        return WeakExecutor(remote.shard)
    }

    func start(_ router: Router) {
        router.host = self
        router.coordinate(with: front.engine.crossShardPort(on: front.loop))
        router.map = executor(simulation.ordinal(of: ClusterDescription.mapID))
        front.start(router)
        pollMap()
    }

    func procedurePort(_ settings: ShardServer.Settings) -> any ProcedurePort {
        front.engine.port(for: settings.possibleKeys, on: front.loop)
    }

    func release() {
        for remote in remotes.values { remote.shard = nil }
        front.release()
    }

    // MARK: Messages

    func received(_ envelope: Envelope, ordinal: Int) {
        if !simulation.isRemoved(ordinal, in: map) { remotes[ordinal]?.shard?.received(envelope) }
    }

    func received(_ message: ServiceMessage, from sender: NodeID, ordinal: Int) {
        let remote = remotes[ordinal]?.shard
        if life.shards[ordinal].openServer == nil {
            remote?.received(message, from: sender)
        } else {
            remote?.takeAnswer(message, from: sender)
        }
    }

    func streamsChanged(with nodes: [NodeID]) {
        nodesWithStreams = nodes
        front.gateway?.scripts.streamsChanged(with: nodes)
    }

    // MARK: The map

    private func pollMap() {
        after(node.random.milliseconds(200...1_000)) { [unowned self] in
            pollMap()
            guard simulation.now >= node.missesMapUntil, node.epoch + 1 < simulation.plan?.maps.count ?? 0 else { return }
            life.anyRouter?.map?.execute(.query(.get(key: Self.epochKey)), isLocal: true) { [weak self] reply in
                guard case .outcome(.value(let bytes?)) = reply, let epoch = Int(String(decoding: bytes, as: UTF8.self)) else { return }
                self?.after(.zero) { self?.adopt(epoch) }
            }
        }
    }

    /// Does nothing with a map that is no newer than the node's own.
    func adopt(_ epoch: Int) {
        guard epoch > node.epoch else { return }
        let former = map
        node.epoch = epoch
        simulation.count("map taken up")
        simulation.note("\(node.id) takes up epoch \(epoch) of the map")
        if let obstacle = former.obstacle(to: map) { return simulation.fail("map: \(node.id) refuses epoch \(epoch): \(obstacle)") }
        for shard in life.shards where simulation.group(shard.ordinal, in: former) != nil {
            remotes[shard.ordinal]?.shard?.settings = shard.settings
            shard.openServer?.use(shard.settings)
        }
        for ordinal in life.shards.indices where simulation.group(ordinal, in: former) == nil && isAssignedHere(ordinal) {
            guard open(ordinal) else { return }
        }
        life.anyRouter?.use(map, shards: executors)
        front.gateway?.shardsChanged()
    }

    /// Returns false if the disk has failed, which ends the process.
    private func open(_ ordinal: Int) -> Bool {
        guard node.createReplica({ () throws(StorageError) in try life.open(ordinal) }) else { return false }
        if let nodesWithStreams { life.shards[ordinal].server.streamsChanged(with: nodesWithStreams) }
        return true
    }

    private func route(_ ordinal: Int) { life.anyRouter?.use(executor(ordinal), forGroup: simulation.cluster.shards[ordinal].id) }

    private func after(_ span: TimeSpan, _ body: @escaping () -> Void) {
        simulation.after(span) { [weak life] in life?.perform(body) }
    }
}

extension SimulatedHost: NodeHost {
    func addReplica(ofShard index: Int, isWitness: Bool, completion: @escaping (AdministrationReply) -> Void) {
        let ordinal = ordinal(ofGroup: index)
        guard !retiring.contains(ordinal) else { return completion(.refused("BUSY the replica is being removed")) }
        if life.shards[ordinal].openServer == nil, open(ordinal) { route(ordinal) }
        completion(.done)
    }

    func removeReplica(ofShard index: Int, completion: @escaping (AdministrationReply) -> Void) {
        let ordinal = ordinal(ofGroup: index)
        guard let report = life.shards[ordinal].openServer?.report else { return completion(.done) }
        guard report.isDispensable, retiring.insert(ordinal).inserted else { return completion(.refused("BUSY the replica is needed")) }
        route(ordinal)
        retire(ordinal, until: simulation.now + map.settings.requestTimeout, completion)
    }

    func removeReplica(ofRemoved shard: ShardDescription, completion: @escaping (AdministrationReply) -> Void) {
        let ordinal: Int = simulation.ordinal(of: shard.id)
        guard life.shards[ordinal].openServer != nil else {
            node.removeReplica(ordinal)
            return completion(.done)
        }
        guard retiring.insert(ordinal).inserted else { return completion(.refused("BUSY the replica is being removed")) }
        retire(ordinal, until: simulation.now + map.settings.requestTimeout, completion)
    }

    func perform(_ request: NodeRequest, completion: @escaping (AdministrationReply) -> Void) {
        completion(.refused("ERR a simulated node has no cluster file"))
    }

    /// Commands that came before still get their answers through the replica's own clients.
    private func retire(_ ordinal: Int, until deadline: Instant, _ completion: @escaping (AdministrationReply) -> Void) {
        after(.milliseconds(100)) { [unowned self] in
            let server: ShardServer = life.shards[ordinal].server
            guard server.close(isOverdue: simulation.now >= deadline) else { return retire(ordinal, until: deadline, completion) }
            life.remove(ordinal)
            retiring.remove(ordinal)
            simulation.count("replica removed")
            completion(.done)
        }
    }
}

/// Lets a shard end with its process. Its unanswered commands refer to the gateway, and so to the router.
private final class WeakExecutor: CommandExecutor {
    private weak var target: (any CommandExecutor)?
    private let onCommand: () -> Void

    init(_ target: (any CommandExecutor)?, onCommand: @escaping () -> Void = {}) {
        self.target = target
        self.onCommand = onCommand
    }

    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        onCommand()
        // In a real process the caller keeps a closed server alive, and gets this answer from it.
        guard let target else { return completion(.failed(.replicaRemoved)) }
        target.execute(command, isLocal: isLocal, connection: connection, completion: completion)
    }

    func answerAtOnce(_ command: Command) -> Outcome? {
        onCommand()
        return target?.answerAtOnce(command)
    }

    var featureLevel: UInt16 { target?.featureLevel ?? 0 }
    var hasTable: Bool { target?.hasTable ?? false }
    var waits: [Wait] { target?.waits ?? [] }

    func reportChanges(_ isWanted: Bool) { target?.reportChanges(isWanted) }
    func administer(_ task: ShardTask, completion: @escaping (AdministrationReply) -> Void) {
        target?.administer(task, completion: completion)
    }
}
