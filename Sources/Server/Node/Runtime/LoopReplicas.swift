import DecreeLoops
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeSQLite
import DecreeScripting
import DecreeSharding
import DecreeStatus
import DecreeStorage
import DecreeTransport
import Logging
import NIOCore

/// Connects one event loop's `ShardHost` to the node's files, timers, network and log. Confined to that loop.
final class LoopReplicas {
    private let context: NodeContext
    private let shards: NodeShards
    private let network: any NetworkPort
    private let eventLoop: any EventLoop
    private let sharedTimer: SharedLoopTimer
    private let iterationEndBatcher: IterationEndBatcher
    private let elections: ElectionLimiter
    /// The shard whose genesis checksum identifies the cluster. A node without a replica of it does not know the cluster's identity.
    private let shardIdentifyingCluster: ShardID?
    /// The timers of each local replica's server, by ordinal.
    private var serverTimings: [Int: LoopTiming] = [:]
    /// When each shard's previous server was closed. A lease that it granted may still be valid.
    private var serverCloseTimes: [Int: Instant] = [:]
    private var shardAccessTimings: [LoopTiming] = []

    /// The node-wide limit on groups that run for election at the same time. Each event loop gets a share of at least a few, so that one
    /// group without a quorum can't block all others.
    private static let concurrentElectionsMax: Int = 32

    init(_ context: NodeContext, shards: NodeShards) {
        self.context = context
        self.shards = shards
        network = shards.transport ?? TransportOnOtherLoop(from: shards)
        elections = ElectionLimiter(concurrentCandidatesMax: max(Self.concurrentElectionsMax / context.groups.loopCount, 4))
        eventLoop = shards.loop.eventLoop
        sharedTimer = SharedLoopTimer(eventLoop: eventLoop)
        iterationEndBatcher = IterationEndBatcher(eventLoop: eventLoop)
        shardIdentifyingCluster = context.groups.cluster.history.shardIdentifyingCluster
        let now = BootClock.now
        elections.recordNodeStartup(took: now - context.storage.directoryLockedAt, at: now)
        shards.heartbeats = shards.transport.map(makeHeartbeats)
        shards.rounds = shards.transport.map(makeRounds)
    }

    func makeHost() -> ShardHost {
        var limits = ShardLimits()
        limits.logSlotsKeptForCatchUp = context.groups.cluster.settings.retainedLogSlots
        var group = DecreePaxos.Settings()
        let share = context.storage.writeBudget.bytesPerReplicaAllowingForSplits
        group.retainedBytesMax = min(group.retainedBytesMax, share)
        group.followerLogBytesMax = 4 * share
        let host = ShardHost(
            node: context.node.id, table: shards.table, groupSettings: group, limits: limits, port: self, otherLoops: shards)
        shards.host = host
        return host
    }

    func stop() {
        sharedTimer.stop()
        for timing in Array(serverTimings.values) + shardAccessTimings { timing.stop() }
    }

    private func makeHeartbeats(_ transport: PeerTransport) -> NodeHeartbeats {
        NodeHeartbeats(
            context.leases, timing: LoopTiming(iterationEndBatcher: iterationEndBatcher, sharedTimer: sharedTimer),
            send: { [unowned transport] in transport.send($0, to: $1) },
            wake: { [unowned shards] ordinal in
                shards.on(shards.loopIndexes[ordinal]) { owner in owner.withServer(ordinal) { $0.endQuiescence() } }
            })
    }

    private func makeRounds(_ transport: PeerTransport) -> RoundExchange {
        let timing = LoopTiming(iterationEndBatcher: iterationEndBatcher, sharedTimer: sharedTimer)
        timing.onDeadline = { [unowned shards] in shards.rounds?.timerFired() }
        return RoundExchange(
            process: timing.random(), roles: context.roles, now: { BootClock.now }, wake: timing.wake,
            send: { [unowned transport] in transport.send(.round($0), to: $1) })
    }

    /// Wraps `completion` so that it can be called on any thread, and runs on this loop.
    private func bindToLoop<Value: Sendable>(_ completion: @escaping (Value) -> Void) -> @Sendable (Value) -> Void {
        let bound = NIOLoopBound<(Value) -> Void>(completion, eventLoop: eventLoop)
        return { [eventLoop] value in eventLoop.execute { bound.value(value) } }
    }
}

extension LoopReplicas: ShardHostPort {
    var now: Instant { Instant.zero + TimeSpan(nanoseconds: Int64(NIODeadline.now().uptimeNanoseconds)) }

    func after(_ span: TimeSpan, _ body: @escaping () -> Void) {
        eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(span.nanoseconds), body)
    }

    func makeServer(_ ordinal: Int, settings: ShardServer.Settings, client: ClientPort.Factory) -> ShardServer? {
        guard let replica = context.storage.replica(ofShard: ordinal) else { return nil }
        let timing = LoopTiming(iterationEndBatcher: iterationEndBatcher, sharedTimer: sharedTimer)
        serverTimings[ordinal] = timing
        let server = ShardServer(
            settings: settings, recovered: replica.ledgerState, appliedUpTo: replica.backgroundReplayLastSlot,
            rolledUpTo: replica.appliedUpToAtOpen,
            earlierProcessesEndedBy: serverCloseTimes[ordinal] ?? context.storage.directoryLockedAt, ledger: replica.ledger,
            table: replica.table,
            snapshots: replica.snapshots,
            procedures: context.scripts.port(for: settings.possiblyServedKeyRanges, on: eventLoop), network: network, timing: timing,
            client: client, rounds: shards.roundBatcher, elections: elections, leases: context.leases, ordinal: ordinal)
        shards.crossLoopReads[ordinal] = CrossLoopReadHandle(permit: server.readPermit, table: replica.table)
        publishClusterIdentity(of: server)
        timing.onIterationEnd = { [unowned shards] in shards.withServer(ordinal) { $0.endEventLoopIteration() } }
        timing.onDeadline = { [unowned shards] in shards.withServer(ordinal) { $0.wakeTimerFired() } }
        return server
    }

    func makeShardAccess(settings: ShardServer.Settings) -> ShardAccess {
        let timing = LoopTiming(iterationEndBatcher: iterationEndBatcher, sharedTimer: sharedTimer)
        shardAccessTimings.append(timing)
        let shard = ShardAccess(settings: settings, network: network, timing: timing)
        timing.onIterationEnd = { [unowned shard] in shard.endEventLoopIteration() }
        timing.onDeadline = { [unowned shard] in shard.handleTimerFired() }
        return shard
    }

    func executor(for shard: ShardAccess) -> any CommandExecutor { shard }

    func withServer(_ ordinal: Int, _ work: (ShardServer) -> Void) { shards.withServer(ordinal, work) }

    func addReplica(_ ordinal: Int, of groups: NodeGroups, isWitness: Bool, completion: @escaping (Result<Void, StorageError>) -> Void) {
        context.storage.addReplica(ofShard: ordinal, of: groups, isWitness: isWitness, completion: bindToLoop(completion))
    }

    func canQuarantine(_ shard: ShardDescription) -> Bool { context.storage.canQuarantine(shard) }

    func removeReplica(_ ordinal: Int, of groups: NodeGroups, keepsFiles: Bool, completion: @escaping (Result<Void, StorageError>) -> Void)
    {
        context.storage.removeReplica(ofShard: ordinal, of: groups, keepsFiles: keepsFiles, completion: releaseServer(ordinal, completion))
    }

    func closeReplica(_ ordinal: Int, of groups: NodeGroups, because cause: ReplicaReopenCause, completion: @escaping () -> Void) {
        let log = NodeLog.forShard(groups.all[ordinal].name, context.log)
        switch cause {
        case .damage(let reason): log.error("\(reason); the replica stops, to check its files or to make them again")
        case .oversizedBatch: log.warning("the pending writes no longer fit on the disk; the replica opens again, to write them in parts")
        }
        let closed = releaseServer(ordinal) { (_: Void) in completion() }
        context.storage.closeReplica(ofShard: ordinal) { closed(()) }
    }

    func reopenReplica(_ ordinal: Int, of groups: NodeGroups, completion: @escaping (ReopeningResult) -> Void) {
        context.storage.reopenReplica(ofShard: ordinal, of: groups, completion: bindToLoop(completion))
    }

    func expediteOpening(_ ordinal: Int, for demand: OpeningOrder.Demand) { context.storage.expediteOpening(ofShard: ordinal, for: demand) }

    /// Releases a server's timers and shared reads. Returns the callback for storage to call once the files are closed.
    private func releaseServer<Value: Sendable>(_ ordinal: Int, _ completion: @escaping (Value) -> Void) -> @Sendable (Value) -> Void {
        serverTimings.removeValue(forKey: ordinal)?.stop()
        serverCloseTimes[ordinal] = BootClock.now
        shards.crossLoopReads[ordinal] = nil
        shards.rolesChanged()
        return bindToLoop { [shards] result in
            shards.discardCompletions(ordinal)
            completion(result)
        }
    }

    func removeFolder(of shard: ShardDescription, completion: @escaping (Result<Void, StorageError>) -> Void) {
        context.storage.removeFolder(of: shard, completion: bindToLoop(completion))
    }

    func perform(_ request: NodeAdminRequest, completion: @escaping (AdministrationReply) -> Void) {
        context.requests.add(request, answer: bindToLoop(completion))
    }

    func report(_ notice: Notice, of server: ShardServer, at ordinal: Int) {
        if notice == .groupBootstrapped || notice == .joined { context.storage.recordMembership(shard: ordinal) }
        // Log member change requests at debug level: `decree apply` sends several a second, and gets the answers directly.
        let level: Logger.Level = if case .membersWanted = notice { .debug } else { .notice }
        NodeLog.forShard(server.settings.shard.name, context.log).log(level: level, "\(NoticeText.of(notice, shards.groups.cluster))")
        publishClusterIdentity(of: server)
        shards.rolesChanged()
    }

    func report(_ problem: ShardProblem, of shard: ShardDescription) {
        NodeLog.forShard(shard.name, context.log).error("\(NoticeText.of(problem, shards.groups.cluster))")
    }

    private func publishClusterIdentity(of server: ShardServer) {
        let id = server.settings.shard.id
        if id == shardIdentifyingCluster { shards.setClusterIdentity(by: server.genesisChecksum) }
        if id == ClusterDescription.mapID { shards.setMapGenesis(by: server.genesisChecksum) }
    }

    func log(_ text: String, about shard: ShardDescription) { NodeLog.forShard(shard.name, context.log).notice("\(text)") }
}
