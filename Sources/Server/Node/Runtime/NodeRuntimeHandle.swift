import DecreeClusterFile
import DecreeCommands
import DecreeGateway
import DecreeLoops
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding
import DecreeStatus
import Logging
import NIOCore
import NIOPosix
import Synchronization

/// Starts, changes and stops a node's runtime from outside its event loops.
final class NodeRuntimeHandle: Sendable {
    private static let stopTimeout = TimeAmount.seconds(5)

    private let group: MultiThreadedEventLoopGroup
    private let lastRequestNumber = Atomic<UInt64>(0)
    private let loops: LoopSet
    private let runtimes: [NIOLoopBound<NodeRuntime>]
    private let context: NodeContext
    /// The current groups, or nil once the node is stopping.
    private let groups: Mutex<NodeGroups?>

    private init(group: MultiThreadedEventLoopGroup, loops: LoopSet, runtimes: [NIOLoopBound<NodeRuntime>], context: NodeContext) {
        self.group = group
        self.loops = loops
        self.runtimes = runtimes
        self.context = context
        groups = Mutex(context.groups)
    }

    var sharedInfo: SharedNodeInfo { context.sharedInfo }

    private var first: NIOLoopBound<NodeRuntime> { runtimes[LoopPlacement.firstLoop] }

    /// Creates the event loops, and starts the node on them. Throws if a port can't be opened.
    static func start(
        _ context: NodeContext, map: ClusterMap?, clientsMax: Int, users: Users, awaitsUsers: Bool
    ) async throws -> NodeRuntimeHandle {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: context.groups.loopCount)
        let loops = LoopSet(Array(group.makeIterator()))
        var limits = GatewayLimits()
        limits.clientsMax = clientsMax
        let gateway = SharedGatewayState(loops: loops, settings: context.groups.cluster.settings, limits: limits, worker: GatewayWorker())
        let shards = PerLoop<NodeShards>(loops)
        let made = loops.eventLoops.enumerated().map { index, eventLoop in
            eventLoop.submit {
                let runtime = NodeRuntime(context, loop: Loop(index, of: loops), group: group, shards: shards, gateway: gateway)
                return NIOLoopBound(runtime, eventLoop: eventLoop)
            }
        }
        let runtimes = try await EventLoopFuture.whenAllSucceed(made, on: loops.eventLoops[LoopPlacement.firstLoop]).get()
        let handle = NodeRuntimeHandle(group: group, loops: loops, runtimes: runtimes, context: context)
        try await handle.use(users)?.get()
        if awaitsUsers { try await handle.first.eventLoop.submit { handle.first.value.gateway.holdCommandsUntilUsersLoad() }.get() }
        // Publish the map's epoch before any connection opens. A peer that is sent no epoch may shut itself down (`SecondCluster`).
        if let map {
            await handle.publish(StatusDocument.Map(epoch: map.epoch, change: map.change, difference: nil), removed: map.rows.removedNodes)
        }
        do {
            // Start the first loop last, since it opens the ports.
            for runtime in runtimes.reversed() { try await runtime.eventLoop.flatSubmit { runtime.value.start() }.get() }
        } catch {
            // Close any ports that did open, since the process may try again.
            await handle.shutDownLoops()
            throw error
        }
        return handle
    }

    func execute(_ request: LocalCommands.Request) async -> ServiceReply {
        let number = lastRequestNumber.add(1, ordering: .relaxed).newValue
        // Hold the lock, so that no command is submitted to an event loop that has shut down.
        let begun = groups.withLock { groups -> (NIOLoopBound<NodeRuntime>, EventLoopFuture<ServiceReply>)? in
            guard let groups else { return nil }
            let runtime = runtime(for: request, groups)
            let answer = runtime.eventLoop.makePromise(of: ServiceReply.self)
            runtime.eventLoop.execute {
                runtime.value.loop.runPostedWork()
                runtime.value.localCommands.execute(request, number: number, answer: answer)
            }
            return (runtime, answer.futureResult)
        }
        guard let (runtime, answer) = begun else { return .failed(.unavailable("this node has stopped: nothing has happened")) }
        return await withTaskCancellationHandler {
            do { return try await answer.get() } catch { return .failed(.indeterminate("\(error)")) }
        } onCancel: {
            groups.withLock { groups in
                if groups != nil { runtime.eventLoop.execute { runtime.value.localCommands.cancel(number) } }
            }
        }
    }

    /// Picks the event loop for a request. Any loop would work, but the one that owns the first key's shard need not forward the command.
    private func runtime(for request: LocalCommands.Request, _ groups: NodeGroups) -> NIOLoopBound<NodeRuntime> {
        let key: [UInt8]? =
            switch request {
            case .command(let command): command.keys.all.first
            case .words(let words): words.dropFirst().first
            case .map: nil
            }
        guard runtimes.count > 1, let key, let ordinal = groups.cluster.ordinal(owning: key) else { return first }
        return runtimes[groups.loopIndexes[groups.ordinal(groups.cluster.shards[ordinal].id)]]
    }

    /// Adopts changed nodes and shards while the node serves. Calls must not overlap each other or `stop`.
    func use(_ cluster: ClusterDescription, clusterFileText: String) async {
        guard let former = groups.withLock({ $0 }) else { return }
        let adoption = MapAdoption(from: former, to: cluster, at: context.node.id)
        for step in adoption.steps {
            switch step {
            case .prepare: await onEveryLoop { $0.prepare(adoption.groups, clusterFileText: clusterFileText) }
            case .addReplica(let ordinal): await addReplica(ordinal, named: adoption.groups.all[ordinal].name)
            case .routeToNewShards: await onEveryLoop { $0.host.routeToNewShards() }
            }
        }
        groups.withLock { $0 = adoption.groups }
        context.disk.use(shardNames: cluster.shards.map(\.name))
    }

    private func addReplica(_ ordinal: Int, named name: String) async {
        let reply: AdministrationReply = await withCheckedContinuation { added in
            first.eventLoop.execute { [first] in first.value.host.addReplica(ordinal) { added.resume(returning: $0) } }
        }
        guard case .refused(let text) = reply else { return }
        NodeLog.forShard(name, context.log).error("has no replica here until decree apply runs again: \(text)")
    }

    /// Removes the shard's replica. Returns false while its group may still need it.
    func removeReplica(of shard: ShardID) async -> Bool {
        guard let ordinal = groups.withLock({ $0?.ordinals[shard] }) else { return false }
        let reply: AdministrationReply = await withCheckedContinuation { removed in
            first.eventLoop.execute { [first] in first.value.host.removeReplica(ordinal) { removed.resume(returning: $0) } }
        }
        return if case .done = reply { true } else { false }
    }

    /// Rebinds the ports whose addresses changed. A failure may leave some of them closed.
    func rebindPorts(from former: NodeDescription, to next: NodeDescription) async throws(ExitFailure) {
        do { try await first.eventLoop.flatSubmit { [first] in first.value.rebindPorts(from: former, to: next) }.get() } catch {
            throw .unavailable("\(error)")
        }
    }

    func publish(_ map: StatusDocument.Map, removed: [NodeID: String]) async { await onEveryLoop { $0.publish(map, removed: removed) } }

    func clusterMapBecameKnown(isDirectoryClaimed: Bool) async {
        await onEveryLoop { $0.host.clusterMapBecameKnown(isDirectoryClaimed: isDirectoryClaimed) }
    }

    /// Sets the text that `DECREE CONFIG` returns.
    func publish(clusterFileText: String) async { await onEveryLoop { $0.gateway.clusterFileText = clusterFileText } }

    /// Runs `work` on each event loop in turn. The first loop goes first, since it receives the peers' messages for all the others.
    private func onEveryLoop(_ work: @escaping @Sendable (NodeRuntime) -> Void) async {
        for runtime in runtimes { try? await runtime.eventLoop.submit { work(runtime.value) }.get() }
    }

    func use(_ users: Users, endsWait: Bool = true) -> EventLoopFuture<Void>? {
        sharedInfo.users = users
        // Hold the lock, so that nothing is submitted to an event loop that has shut down.
        return groups.withLock {
            $0 == nil ? nil : first.eventLoop.submit { [first] in first.value.gateway.setUsers(users, releasesHeldCommands: endsWait) }
        }
    }

    func notifyPeers(_ notice: InternalNotification) async {
        try? await first.eventLoop.submit { [first] in first.value.notifyPeers(notice) }.get()
    }

    func newestMapEpochOfPeers() async -> Int { await askFirstLoop { $0.newestMapEpochOfPeers } ?? 0 }

    func mapIdentitiesOfPeers() async -> [NodeID: UInt64] { await askFirstLoop { $0.mapIdentitiesOfPeers } ?? [:] }

    func use(mapIdentity: UInt64) async { await onEveryLoop { $0.use(mapIdentity: mapIdentity) } }

    func recentlyHeardPeers() async -> Set<NodeID> { await askFirstLoop { $0.recentlyHeardPeers } ?? [] }

    /// Runs `question` on the first loop, and returns its result. Returns nil once the node has stopped.
    private func askFirstLoop<Value: Sendable>(_ question: @escaping @Sendable (NodeRuntime) -> Value) async -> Value? {
        // Hold the lock, so that nothing is submitted to an event loop that has shut down.
        let answer = groups.withLock { $0 == nil ? nil : first.eventLoop.submit { [first] in question(first.value) } }
        return try? await answer?.get()
    }

    /// Collects the node's status and statistics. May be called on any thread.
    func report() -> EventLoopFuture<NodeReport> {
        let report = first.eventLoop.makePromise(of: NodeReport.self)
        first.eventLoop.execute { [first] in first.value.statusSource.report(of: first.value.gateway) { report.succeed($0) } }
        return report.futureResult
    }

    /// Runs `NodeRuntime.checkReadiness` on the first loop. The result is nil if the node is stopping. May be called on any thread.
    func checkReadiness(suspectShardReasons: [String: String]) -> EventLoopFuture<Readiness.Failures?> {
        let missing: EventLoopPromise<Readiness.Failures?> = first.eventLoop.makePromise()
        first.eventLoop.execute { [first] in
            first.value.loop.runPostedWork()
            first.value.checkReadiness(suspectShardReasons: suspectShardReasons) { missing.succeed($0) }
        }
        return missing.futureResult
    }

    /// Stops gracefully. Returns false on timeout, in which case some client or shard was cut off as in a crash.
    func stop() async -> Bool {
        groups.withLock { $0 = nil }
        let eventLoop = first.eventLoop
        let isOrderly = try? await eventLoop.flatSubmit { [first] in
            let promise = eventLoop.makePromise(of: Bool.self)
            let deadline = eventLoop.scheduleTask(in: Self.stopTimeout) { promise.succeed(false) }
            first.value.drain { promise.succeed(true) }
            return promise.futureResult.always { _ in deadline.cancel() }
        }.get()
        await shutDownLoops()
        return isOrderly ?? false
    }

    private func shutDownLoops() async {
        for runtime in runtimes { try? await runtime.eventLoop.flatSubmit { runtime.value.stop() }.get() }
        try? await group.shutdownGracefully()
        // Posted work may use the runtimes until it is discarded.
        withExtendedLifetime(runtimes) { loops.discardPostedWork() }
    }
}
