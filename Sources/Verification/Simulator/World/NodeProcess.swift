import DecreeFaultVFS
import DecreeNode
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeSQLite
import DecreeScripting
import DecreeSharding
import DecreeStorage
import DecreeVirtualWorld

/// One process of a node, from its start to its end: its event loop, which can be paused, its files and its shards.
final class NodeProcess {
    unowned let node: SimulatedNode
    unowned let simulation: Simulation
    /// This process's boot number on its node.
    let number: UInt64
    let vfs: FaultVFS
    private(set) var shards: [ShardProcess] = []
    /// Those of `shards` that have a replica here. Only whole nodes lack some.
    var replicas: [ShardProcess] { shards.filter { $0.openServer != nil } }
    private(set) lazy var front = SimulatedGateway(self)
    /// Nil unless the run is one of whole nodes.
    private(set) var host: SimulatedHost?
    /// Empty unless the run is one of whole nodes.
    var accesses: [AccessProcess] = []
    private var environment: StorageEnvironment?
    private(set) var anyRouter: Router?
    /// Nil while the map is stale. Checks of requests for several shards rely on the last map.
    var router: Router? { anyRouter?.shardCount == shards.count ? anyRouter : nil }
    /// The node's election limiter, with limits scaled down so that a few shards reach them.
    let elections = ElectionLimiter(concurrentCandidatesMax: 1, heartbeatingLeadersMax: 4)
    let leases: SharedLeases
    let roles = PublishedRoles()
    private(set) lazy var rounds: RoundExchange = makeRounds()
    private(set) lazy var roundBatcher: RoundBatcher = makeRoundBatcher()
    /// Counts the requests for the timer of `rounds`. Only the last one fires.
    var roundTimerNumber: Int = 0
    let reports = StorageReports()
    private(set) var isOver = false
    private(set) var isPaused = false
    private var isBusy = false
    private var backlog: [() -> Void] = []
    /// Read transactions that an operator keeps open in a shell.
    private var readers: [LongReader] = []

    init(node: SimulatedNode, number: UInt64) throws(StorageError) {
        self.node = node
        self.number = number
        simulation = node.simulation
        leases = SharedLeases(process: number, settings: node.simulation.limits.group, backoffGroupCountThreshold: 0)
        let epoch: Int64 = 1_800_000_000_000
        vfs = FaultVFS(
            name: "\(simulation.name)-\(node.id)", disk: node.disk, seed: node.random.next(),
            clock: VirtualClock(now: { [unowned simulation] in epoch + simulation.now.nanoseconds / 1_000_000 }, sleep: { _ in }))
        vfs.pacing = simulation.limits.pacing
        var pageCache = SeededRandom(seed: simulation.options.seed &+ number << 48, .limits)
        vfs.refusal = { pageCache.pick([nil, nil, nil, nil, nil, .pending(offset: $0), .pending(offset: $0), .needsBlockingRead]) }
        do throws(StorageError) {
            try openShards()
            for notice in reports.take().notices { node.notices(notice) }
        } catch {
            for notice in reports.take().notices { node.notices(notice) }
            end()
            throw error
        }
    }

    private func openShards() throws(StorageError) {
        do throws(DiskError) {
            try vfs.register()
        } catch {
            throw StorageError(.other, "the file system can't be registered")
        }
        let files = SimulatedFiles(process: vfs.process)
        try files.makeDirectory("/node")
        let cacheBudget = simulation.limits.cacheBytes.map(CacheBudget.init)
        environment = StorageEnvironment(vfs: vfs.name, fileSystem: files, limits: simulation.limits.storage, cacheBudget: cacheBudget)
        for ordinal in simulation.cluster.shards.indices {
            shards.append(ShardProcess(process: self, ordinal: ordinal))
            if !simulation.options.isWholeNode {
                try open(ordinal)
                shards[ordinal].startServerWithoutHost()
            } else if opensReplicaAtStartup(ordinal) {
                try open(ordinal)
            }
        }
        if let plan = simulation.plan { host = SimulatedHost(self, plan: plan) }
        let map = simulation.map(at: node.id)
        let router = Router(
            cluster: map, shards: host?.shards.executors ?? shards.prefix(map.shards.count).map(\.server),
            nodeStatusProvider: NoDescription(),
            random: { [unowned node] in node.random.next() },
            clock: RouterClock(
                wallMilliseconds: { [unowned node] in UInt64(clamping: node.wallClockMicroseconds / 1000) },
                now: { [unowned node] in node.clock.local(node.simulation.now) },
                runAfter: { [unowned self] time, body in simulation.after(time) { [weak self] in self?.perform(body) } }),
            crossShardPort: front.engine.crossShardPort(on: front.loop))
        anyRouter = router
        host?.start(router)
    }

    /// Whether a whole node, with its current map and disk, opens this replica when it starts.
    func opensReplicaAtStartup(_ ordinal: Int) -> Bool {
        let map = simulation.map(at: node.id)
        guard let group = simulation.group(ordinal, in: map) else { return false }
        let files = node.disk.names(in: simulation.directory(ofShard: ordinal))
        // Checksum files alone do not count as a replica, on a real node either. Here a removed table writes them when its last reference
        // goes and it closes.
        return ShardHost.opensReplicaAtStartup(group, of: map, at: node.id, isOnDisk: files.contains { !$0.hasSuffix("-sums") })
    }

    var groupSettings: DecreePaxos.Settings {
        var settings = simulation.limits.group
        settings.supportedLevel = node.supportedLevel
        return settings
    }

    /// Opens a replica's files.
    func open(_ ordinal: Int) throws(StorageError) {
        guard let environment else { preconditionFailure("a replica is opened once the process has its file system") }
        if simulation.options.isWholeNode, node.disk.names(in: simulation.directory(ofShard: ordinal)).isEmpty { node.hasAllFiles = false }
        try shards[ordinal].open(environment, reports.handlers(shard: ordinal))
    }

    /// Closes a replica, and deletes its files.
    func remove(_ ordinal: Int) {
        close(ordinal)
        node.removeReplica(ordinal)
    }

    func close(_ ordinal: Int) {
        let shard = shards[ordinal]
        shard.end()
        simulation.peek(at: node) {
            readers = []
            shard.release()
        }
        shards[ordinal] = ShardProcess(process: self, ordinal: ordinal)
        shards[ordinal].earlierProcessesEndedBy = shard.now
        reports.mailbox.discardCompletions(ordinal)
    }

    /// The cluster's identity, as the node's transport gets it.
    var clusterIdentity: UInt64 {
        shards.first { $0.description.id == simulation.cluster.history.shardIdentifyingCluster }?.openServer?.genesisChecksum ?? 0
    }

    /// Starts the storage work that the servers requested while they were created, and the node's heartbeats.
    func goOnline() {
        fetchStorageWork()
        tickLater()
    }

    var canTakeCommands: Bool { !isOver && !isPaused }

    /// Runs `body` on the process's event loop, now or after a pause, but never after the process has ended.
    func perform(_ body: @escaping () -> Void) {
        if isOver { return }
        if isPaused || isBusy { return backlog.append(body) }
        deliver()
        front.runLoop()
        body()
        if !isOver { front.runLoop() }
        let isAwaited = replicas.map { reports.mailbox.setAwaitedCompletions($0.server.awaitedCompletions, ofShard: $0.ordinal) }
        if isAwaited.contains(true) {
            deliver()
            if !isOver { front.runLoop() }
        }
        fetchStorageWork()
    }

    private func deliver() {
        for (ordinal, event) in reports.mailbox.takeCompletions() where !isOver { shards[ordinal].completed(event) }
    }

    func clockHasChanged() {
        for shard in shards { shard.clockHasChanged() }
        for access in accesses { access.clockHasChanged() }
    }

    func beginReading(ofTable: Bool) {
        for shard in replicas {
            guard let reader = simulation.peek(at: node, { shard.beginReading(ofTable: ofTable) }) else { continue }
            readers.append(reader)
        }
    }

    func endReading() { simulation.peek(at: node) { readers = [] } }

    func pause() {
        simulation.note("\(node.id) pauses")
        isPaused = true
    }

    func resume() {
        guard isPaused else { return }
        simulation.note("\(node.id) goes on")
        isPaused = false
        workOffBacklog()
    }

    /// Keeps the event loop busy for this long.
    func spend(_ time: TimeSpan) {
        guard time > .zero else { return }
        isBusy = true
        simulation.after(time) { [weak self] in
            self?.isBusy = false
            self?.workOffBacklog()
        }
    }

    private func workOffBacklog() {
        let waiting = backlog
        backlog = []
        for body in waiting { perform(body) }
    }

    /// Runs after each storage work item. Its results reach the event loop a little later.
    func storageHasWorked() {
        let contents = reports.take()
        for notice in contents.notices { node.notices(notice) }
        if let failure = contents.failure {
            node.stoppedByStorage(failure)
            return
        }
        for ordinal in contents.committed { simulation.checkIsSynced(ordinal, node) }
        guard contents.isAwaited else { return }
        simulation.after(node.random.span(1...20)) { [weak self] in self?.perform {} }
    }

    func fetchStorageWork() {
        for shard in shards where !isOver { shard.fetchStorageWork() }
    }

    /// Ends the process. The disk ignores its calls from here on. Its files are closed once the current event is over.
    func end() {
        isOver = true
        endReading()
        backlog = []
        for shard in shards { shard.end() }
        vfs.unregister()
        simulation.after(.zero) { self.release() }
    }

    func release() {
        for shard in shards { shard.release() }
        rounds.stop()
        for access in accesses { access.shard = nil }
        front.release()
        host = nil
        shards = []
        anyRouter = nil
    }
}

private final class NoDescription: NodeStatusProvider {
    func statusJSON(completion: @escaping (String) -> Void) { completion("{}") }
    func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) { completion([]) }
}
