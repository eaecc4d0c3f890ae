import DecreeCommands
import DecreeNode
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeSQLite
import DecreeScripting
import DecreeShardState
import DecreeSharding
import DecreeStorage
import DecreeVirtualWorld

/// Connects the production `ShardHost` to one simulated process: its disk, its timers and its network.
final class SimulatedReplicas {
    private unowned let process: NodeProcess
    private unowned let simulation: Simulation
    private let table: GroupTable
    private let front: SimulatedGateway

    init(_ process: NodeProcess, table: GroupTable, front: SimulatedGateway) {
        self.process = process
        self.table = table
        self.front = front
        simulation = process.simulation
    }

    private var node: SimulatedNode { process.node }

    /// Finds a shard by its ID. The host numbers the groups as it learns of them, but the simulation has one numbering for all nodes.
    private func shardProcess(of shard: ShardDescription) -> ShardProcess { process.shards[simulation.ordinal(of: shard.id)] }

    /// Runs `body` after a disk delay. A real node opens and deletes files on another thread, while its event loop continues.
    private func afterDiskDelay(_ body: @escaping () -> Void) { after(node.random.span(node.ledgerDelay) * 4, body) }
}

extension SimulatedReplicas: ShardHostPort {
    var now: Instant { simulation.now }

    func after(_ span: TimeSpan, _ body: @escaping () -> Void) { simulation.after(span) { [weak process] in process?.perform(body) } }

    func makeServer(_ ordinal: Int, settings: ShardServer.Settings, client: ClientPort.Factory) -> ShardServer? {
        shardProcess(of: settings.shard).startServer(
            settings, procedures: front.engine.port(for: settings.possiblyServedKeyRanges, on: front.loop), client: client)
    }

    func makeShardAccess(settings: ShardServer.Settings) -> ShardAccess {
        let access = AccessProcess(process)
        let shard = ShardAccess(settings: settings, network: access, timing: access)
        access.shard = shard
        process.accesses.append(access)
        return shard
    }

    func executor(for shard: ShardAccess) -> any CommandExecutor {
        WeakExecutor(shard) { [weak self, group = shard.settings.shard] in self?.shardProcess(of: group).tookCommand() }
    }

    func withServer(_ ordinal: Int, _ work: (ShardServer) -> Void) {
        if let server = shardProcess(of: table.groups.all[ordinal]).openServer { work(server) }
    }

    /// A disk failure ends the process, so `completion` never gets an error.
    func addReplica(_ ordinal: Int, of groups: NodeGroups, isWitness: Bool, completion: @escaping (Result<Void, StorageError>) -> Void) {
        afterDiskDelay { [weak self] in
            guard let self else { return }
            let shard = shardProcess(of: groups.all[ordinal])
            if isWitness != shard.isWitness { shard.check("witnesses: a new replica gets the wrong role") }
            if node.createReplica({ () throws(StorageError) in try process.open(shard.ordinal) }) { completion(.success(())) }
        }
    }

    func closeReplica(_ ordinal: Int, of groups: NodeGroups, because cause: ReplicaReopenCause, completion: @escaping () -> Void) {
        switch cause {
        case .damage(let reason): node.tableFailed(reason)
        case .oversizedBatch: simulation.note("\(node.id) closes a replica whose batch does not fit on the disk")
        }
        process.close(simulation.ordinal(of: groups.all[ordinal].id))
        afterDiskDelay(completion)
    }

    func reopenReplica(_ ordinal: Int, of groups: NodeGroups, completion: @escaping (ReopeningResult) -> Void) {
        let shard = shardProcess(of: groups.all[ordinal])
        simulation.count("replica reopened")
        if node.createReplica({ () throws(StorageError) in try process.open(shard.ordinal) }) { completion(.opened) }
    }

    /// A simulated replica does not queue behind others.
    func expediteOpening(_ ordinal: Int, for demand: OpeningOrder.Demand) {}

    func canQuarantine(_ shard: ShardDescription) -> Bool { true }

    /// Ignores `keepsFiles`, since no simulated operator looks at files that were set aside.
    func removeReplica(_ ordinal: Int, of groups: NodeGroups, keepsFiles: Bool, completion: @escaping (Result<Void, StorageError>) -> Void)
    {
        process.remove(simulation.ordinal(of: groups.all[ordinal].id))
        simulation.count("replica removed")
        afterDiskDelay { completion(.success(())) }
    }

    func removeFolder(of shard: ShardDescription, completion: @escaping (Result<Void, StorageError>) -> Void) {
        node.removeReplica(simulation.ordinal(of: shard.id))
        afterDiskDelay { completion(.success(())) }
    }

    func perform(_ request: NodeAdminRequest, completion: @escaping (AdministrationReply) -> Void) {
        completion(.refused("ERR a simulated node has no cluster file"))
    }

    func report(_ notice: Notice, of server: ShardServer, at ordinal: Int) { shardProcess(of: server.settings.shard).record(notice) }

    func report(_ problem: ShardProblem, of shard: ShardDescription) {}

    func log(_ text: String, about shard: ShardDescription) { simulation.note("\(node.id)/\(shard.name) says: \(text)") }
}

/// Refers to a shard weakly, so that the shard is freed with its process. Its unanswered commands refer to the gateway, and so to the
/// router.
private final class WeakExecutor: CommandExecutor {
    private weak var target: (any CommandExecutor)?
    private let onCommand: () -> Void

    init(_ target: (any CommandExecutor)?, onCommand: @escaping () -> Void) {
        self.target = target
        self.onCommand = onCommand
    }

    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        onCommand()
        guard let target else { return completion(.failed(.replicaRemoved)) }
        target.execute(command, isLocal: isLocal, connection: connection, completion: completion)
    }

    func tableForInlineReads() -> PermittedTable? { target?.tableForInlineReads() }

    func answerInline(_ procedure: Procedure) -> InlineAnswer? {
        onCommand()
        return target?.answerInline(procedure)
    }

    var hasLocalTable: Bool { target?.hasLocalTable ?? false }
    var waitingCommands: [WaitingCommand] { target?.waitingCommands ?? [] }

    func setKeyChangeReporting(_ isWanted: Bool) { target?.setKeyChangeReporting(isWanted) }
    func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void) {
        target?.administer(task, completion: completion)
    }
}
