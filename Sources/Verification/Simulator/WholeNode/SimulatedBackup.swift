import DecreeBackup
import DecreeCheckers
import DecreeClient
import DecreeClusterFile
import DecreeFaultVFS
import DecreePaxos
import DecreeRESP
import DecreeRESPWriter
import DecreeSharding
import DecreeStatus
import DecreeStorage
import DecreeVirtualWorld

/// Takes a backup with the production `ShardCopies`, over client connections and onto a disk of its own. `BackupCheck` verifies it.
struct SimulatedBackup: BackupSource {
    struct File {
        let copy: ShardCopies.Copy
        let bytes: [UInt8]
    }

    let program: Program
    /// Whether to skip the pause before `END` requests, which a log follower sends too often for that.
    var isHurried: Bool = false

    /// The timeout for an answer. A replica that is removed meanwhile never answers, and the real timeout would outlast a run.
    private static let answerSecondsMax: Int = 5

    private var simulation: Simulation { program.simulation }
    private var map: ClusterDescription { program.run.plan.maps[program.run.epoch] }

    /// Takes a backup, with one file for each shard. Nil if `decree backup` reports that it gave up, or if the cluster was restored
    /// meanwhile.
    func take() throws -> [File]? {
        let wasRestored = program.run.isRestored
        let chosenBefore = simulation.chosen.map(\.lastSlot)
        let vfs = FaultVFS(name: "\(simulation.name)-backup-\(program.name)", disk: SimulatedDisk(seed: 0))
        defer { vfs.unregister() }
        do {
            try vfs.register()
            let files = SimulatedFiles(process: vfs.process)
            try files.makeDirectory("/backup")
            let environment = StorageEnvironment(vfs: vfs.name, fileSystem: files, limits: simulation.limits.storage)
            let endpoint = program.random.pick(map.nodes).client.description
            let copies: [ShardCopies.Copy] = try ShardCopies(
                self, try status(), endpoint: endpoint, environment: environment, path: Self.path
            ).take()
            let check = BackupCheck(
                simulation, copies.map { BackupCheck.Copy(name: $0.shard.name, cut: $0.cut, added: $0.added) }, chosenBefore: chosenBefore)
            try program.sleep { check.hasLogs || program.run.isRestored != wasRestored }
            guard program.run.isRestored == wasRestored, !copies.isEmpty else { return nil }
            if let problem = try check.problem(environment, path: Self.path) { try program.fail(problem) }
            return try copies.map { copy in
                let path = Self.path(copy.shard.name)
                return File(copy: copy, bytes: try files.read(path, at: 0, count: Int(try files.byteCount(of: path) ?? 0)))
            }
        } catch let ended as Program.Ended {
            throw ended
        } catch {
            simulation.note("\(program.name) gets no backup: \(error)")
            if (error as? ExitFailure)?.isUnavailable == true || program.run.isRestored != wasRestored { return nil }
            try program.fail("backups: \(error)")
        }
    }

    private static func path(_ shard: String) -> String { "/backup/\(shard).sqlite" }

    // MARK: BackupSource

    var connectionCount: Int { 0 }
    var milliseconds: Int64 { program.now.nanoseconds / 1_000_000 }
    var wallMilliseconds: UInt64 { UInt64(SimulatedNode.firstWallMilliseconds + milliseconds) }

    func status() throws -> ClusterStatus {
        try ClusterStatus.gather(map) { node, _ in
            try program.sleep(milliseconds: 0...10)
            return simulation.node(node.id).activeProcess?.host.map { .success($0.status) } ?? .failure(QueryError("no answer"))
        }
    }

    func ask(_ client: String, _ requests: RequestPipeline, seconds: Int, meanwhile: () throws -> Void, take: (Reply) throws -> Void) throws
        -> QueryError?
    {
        var requests = requests
        var unsent = requests.takeRequestsToSend()
        let kind = unsent[0][2]
        // Pause, so that transactions begin and end between two requests. The shards' snapshots and log ends are then from different
        // moments.
        if kind != "READ", !isHurried || kind != "END" { try program.sleep(milliseconds: 0...program.random.pick([0, 30, 400])) }
        guard let node = map.nodes.first(where: { $0.client.description == client }), let process = simulation.node(node.id).process else {
            return QueryError("no connection")
        }
        let socket = ClientSocket(to: process) { [weak program] in program?.wake() }
        defer { socket.close() }
        socket.awaitsReplies = true
        while !requests.isAnswered {
            for words in unsent { socket.send(Reply.request(words), &program.random) }
            guard let reply = try nextReply(of: socket, seconds: seconds, meanwhile: meanwhile) else { return QueryError("no answer") }
            if let text = reply.errorText { return QueryError(reply: text) }
            try take(reply)
            requests.recordAnswer()
            unsent = requests.takeRequestsToSend()
        }
        return nil
    }

    private func nextReply(of socket: ClientSocket, seconds: Int, meanwhile: () throws -> Void) throws -> Reply? {
        for _ in 0..<min(seconds, Self.answerSecondsMax) {
            if try program.wait(atMost: .milliseconds(1_000), until: { !socket.replies.isEmpty || !socket.isOpen || socket.isOrphaned }) {
                break
            }
            try meanwhile()
        }
        return socket.replies.isEmpty ? nil : socket.replies.removeFirst()
    }

    func start(_ work: @escaping @Sendable () throws -> Void) -> BackgroundBackupTask { BackgroundBackupTask(work) { $0() } }

    func pause() throws { try program.sleep(.milliseconds(100)) }

    func report(_ line: String) { simulation.note("decree backup says: \(line)") }
}
