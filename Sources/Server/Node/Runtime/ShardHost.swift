import Gateway
import Logging
import Loops
import NIOCore
import Paxos
import Replica
import Routing
import Scripting
import Sharding
import Storage
import Transport

/// Makes one event loop's shards, and adds and removes their replicas while the node runs. Confined to that loop.
final class ShardHost {
    private let node: NodeDescription
    private let storage: NodeStorage
    private let shards: NodeShards
    private let network: any NetworkPort
    private let scripts: ScriptEngine
    private let requests: NodeRequests
    private let eventLoop: any EventLoop
    private let alarm: LoopAlarm
    private let elections: ElectionLimiter
    private let leases: SharedLeases
    private let log: Logger
    /// A node without a replica of it does not know the cluster's identity.
    private let identifyingShard: ShardID?
    /// The timings of the shards that have a replica here.
    private var timings: [Int: LoopTiming] = [:]
    private var remoteTimings: [LoopTiming] = []
    /// The completion of each pending addition or removal of a replica, by the group's ordinal.
    private var changes: [Int: (AdministrationReply) -> Void] = [:]

    private static let retiringStep = TimeAmount.milliseconds(100)
    /// The limit for the whole node. Each loop gets a share, but at least a few: one group without a quorum must not block all others.
    private static let candidatesMax = 32

    init(_ parts: NodeParts, shards: NodeShards) {
        node = parts.node
        storage = parts.storage
        scripts = parts.scripts
        leases = parts.leases
        requests = parts.requests
        log = parts.log
        self.shards = shards
        network = shards.transport ?? TransportOnOtherLoop(from: shards)
        elections = ElectionLimiter(candidatesMax: max(Self.candidatesMax / parts.groups.loopCount, 4))
        eventLoop = shards.loop.eventLoop
        alarm = LoopAlarm(eventLoop: eventLoop)
        identifyingShard = parts.groups.cluster.history.identifyingShard
        let now = BootClock.now
        elections.started(within: now - storage.lockedAt, at: now)
        shards.host = self
        shards.heartbeats = shards.transport.map(makeHeartbeats)
        makeNewGroups()
    }

    private var cluster: ClusterDescription { shards.groups.cluster }

    /// In the order of the cluster's shards.
    var executors: [any CommandExecutor] { cluster.shards.map { executor($0.id) } }

    func executor(_ id: ShardID) -> any CommandExecutor { shards.executors[shards.groups.ordinal(id)] }

    /// New groups begin without a replica.
    func use(_ groups: NodeGroups) {
        shards.use(groups)
        for ordinal in shards.executors.indices where shards.owns(ordinal) {
            let next = settings(groups.all[ordinal])
            shards.remote(ordinal)?.settings = next
            shards.perform(ordinal) { $0.use(next) }
        }
        makeNewGroups()
    }

    private func makeNewGroups() {
        for ordinal in shards.executors.count..<shards.groups.all.count {
            let executor = makeGroup(ordinal)
            shards.executors.append(executor)
        }
    }

    private func makeGroup(_ ordinal: Int) -> any CommandExecutor {
        guard shards.owns(ordinal) else { return ShardOnOtherLoop(ordinal, from: shards) }
        return if let replica = storage.replica(ofShard: ordinal) { makeServer(ordinal, replica) } else { makeRemote(ordinal) }
    }

    private func route(_ ordinal: Int, to executor: any CommandExecutor) {
        shards.executors[ordinal] = executor
        shards.router?.use(executor, forGroup: shards.groups.all[ordinal].id)
    }

    private func makeHeartbeats(_ transport: PeerTransport) -> NodeHeartbeats {
        NodeHeartbeats(
            leases, timing: LoopTiming(eventLoop: eventLoop, alarm: alarm), send: { [unowned transport] in transport.send($0, to: $1) },
            wake: { [unowned shards] ordinal in
                shards.on(shards.owners[ordinal]) { owner in owner.perform(ordinal) { $0.endQuiescence() } }
            })
    }

    private func settings(_ shard: ShardDescription) -> ShardServer.Settings {
        // A timeout that is too short must not keep an operator from correcting it.
        var own = shard.isMap ? ClusterSettings() : cluster.settings
        own.reads = cluster.settings.reads
        var limits = ShardLimits()
        limits.logTailSlots = cluster.settings.logSlots
        return ShardServer.Settings(
            shard: shard, node: node.id, nodes: cluster.nodes.map(\.id), cluster: own, limits: limits,
            receivers: cluster.history.receivers(of: shard), target: cluster.history.target(of: shard),
            firstRange: shard.isMap ? nil : cluster.history.firstRange(of: shard))
    }

    private func makeServer(_ ordinal: Int, _ replica: OpenReplica) -> ShardServer {
        let shard = shards.groups.all[ordinal]
        let timing = LoopTiming(eventLoop: eventLoop, alarm: alarm)
        timings[ordinal] = timing
        let settings: ShardServer.Settings = settings(shard)
        let server = ShardServer(
            settings: settings, recovered: replica.state, appliedUpTo: replica.appliedUpTo, rolledUpTo: replica.rolledUpTo,
            aloneSince: storage.lockedAt, ledger: replica.ledger, table: replica.table, snapshots: replica.snapshots,
            procedures: scripts.port(for: settings.possibleKeys, on: eventLoop), network: network, timing: timing,
            client: ShardClients.init, elections: elections, leases: leases, ordinal: ordinal)
        let log = NodeLog.of(shard.name, log)
        let isIdentifying = shard.id == identifyingShard
        server.onNotice = { [unowned server, unowned shards] in
            // `decree apply` asks several times a second, and gets the answers itself.
            let level: Logger.Level = if case .membersWanted = $0 { .debug } else { .notice }
            log.log(level: level, "\(NoticeText.of($0, shards.groups.cluster))")
            if isIdentifying { shards.identifyCluster(by: server.genesisChecksum) }
            shards.rolesChanged()
        }
        if isIdentifying { shards.identifyCluster(by: server.genesisChecksum) }
        server.onProblem = { [unowned shards] in log.error("\(NoticeText.of($0, shards.groups.cluster))") }
        if !shard.isMap { server.onChanges = { [unowned shards] in shards.gateway?.changed($0) } }
        server.shard = { [unowned shards] in shards.router?.plainShard($0) }
        shards.set(server, at: ordinal)
        timing.endIteration = { [unowned shards] in shards.perform(ordinal) { $0.endIteration() } }
        timing.woke = { [unowned shards] in shards.perform(ordinal) { $0.woke() } }
        return server
    }

    private func makeRemote(_ ordinal: Int) -> RemoteShard {
        let timing = LoopTiming(eventLoop: eventLoop, alarm: alarm)
        remoteTimings.append(timing)
        let shard = RemoteShard(settings: settings(shards.groups.all[ordinal]), network: network, timing: timing)
        shard.onChanges = { [unowned shards] in shards.gateway?.changed($0) }
        shards.set(shard, at: ordinal)
        timing.endIteration = { [unowned shard] in shard.endIteration() }
        timing.woke = { [unowned shard] in shard.woke() }
        return shard
    }

    func stop() {
        alarm.stop()
        for timing in Array(timings.values) + remoteTimings { timing.stop() }
    }
}

extension ShardHost: NodeHost {
    func addReplica(ofShard ordinal: Int, isWitness: Bool, completion: @escaping (AdministrationReply) -> Void) {
        if let id = shards.router?.group(ordinal).id { addReplica(shards.groups.ordinal(id), isWitness: isWitness, completion: completion) }
    }

    func removeReplica(ofShard ordinal: Int, completion: @escaping (AdministrationReply) -> Void) {
        if let id = shards.router?.group(ordinal).id { removeReplica(shards.groups.ordinal(id), completion: completion) }
    }

    func removeReplica(ofRemoved shard: ShardDescription, completion: @escaping (AdministrationReply) -> Void) {
        if let ordinal = shards.groups.ordinals[shard.id] { return removeReplica(ordinal, completion: completion) }
        // This process has started without the shard.
        let answer = NIOLoopBound(completion, eventLoop: eventLoop)
        storage.removeFolder(of: shard) { [eventLoop] result in
            eventLoop.execute {
                if case .failure(let error) = result { answer.value(.refused("ERR \(error)")) } else { answer.value(.done) }
            }
        }
    }

    /// Without `isWitness`, the cluster file decides. With it, an empty non-member is made again if an outdated file gave it the other role.
    func addReplica(_ ordinal: Int, isWitness: Bool? = nil, completion: @escaping (AdministrationReply) -> Void) {
        guard shards.owns(ordinal) else {
            return shards.ask(
                shards.owners[ordinal], { $0.host?.addReplica(ordinal, isWitness: isWitness, completion: $1) }, completion: completion)
        }
        if let server = shards.server(ordinal) {
            let report: ShardReport = server.report
            guard isWitness == !report.incarnation.isWitness, report.role == .notMember, report.lastSlot == .none else {
                return completion(.done)
            }
            return remove(server, ordinal) { [self] reply in
                if case .done = reply { addReplica(ordinal, isWitness: isWitness, completion: completion) } else { completion(reply) }
            }
        }
        guard begin(ordinal, completion) else { return }
        let this = NIOLoopBound(self, eventLoop: eventLoop)
        storage.addReplica(ofShard: ordinal, of: shards.groups, isWitness: isWitness) { [eventLoop] result in
            eventLoop.execute { this.value.added(ordinal, result) }
        }
    }

    private func added(_ ordinal: Int, _ result: Result<OpenReplica, StorageError>) {
        switch result {
        case .success(let replica):
            route(ordinal, to: makeServer(ordinal, replica))
            NodeLog.of(shards.groups.all[ordinal].name, log).notice("a new replica waits for its place in the group")
            end(ordinal, .done)
        case .failure(let error): end(ordinal, .refused("ERR \(error)"))
        }
    }

    private func removeReplica(_ ordinal: Int, completion: @escaping (AdministrationReply) -> Void) {
        guard shards.owns(ordinal) else {
            return shards.ask(shards.owners[ordinal], { $0.host?.removeReplica(ordinal, completion: $1) }, completion: completion)
        }
        guard let server = shards.server(ordinal) else { return completion(.done) }
        guard server.report.isDispensable || cluster.removedShards.contains(where: { $0.id == server.settings.shard.id }) else {
            return completion(.refused("ERR the group needs this replica, or has not said yet that it does not: see decree apply"))
        }
        remove(server, ordinal, completion: completion)
    }

    private func remove(_ server: ShardServer, _ ordinal: Int, completion: @escaping (AdministrationReply) -> Void) {
        guard begin(ordinal, completion) else { return }
        route(ordinal, to: shards.remote(ordinal) ?? makeRemote(ordinal))
        retire(server, ordinal, until: .now() + .nanoseconds(cluster.settings.requestTimeout.nanoseconds))
    }

    /// Commands that came before still get their answers through the replica's own clients.
    private func retire(_ server: ShardServer, _ ordinal: Int, until deadline: NIODeadline) {
        guard server.close(isOverdue: NIODeadline.now() >= deadline) else {
            eventLoop.assumeIsolated().scheduleTask(in: Self.retiringStep) { [weak self] in self?.retire(server, ordinal, until: deadline) }
            return
        }
        timings[ordinal]?.stop()
        timings[ordinal] = nil
        shards.set(nil, at: ordinal)
        shards.rolesChanged()
        let this = NIOLoopBound(self, eventLoop: eventLoop)
        storage.removeReplica(ofShard: ordinal) { [eventLoop] result in
            eventLoop.execute { this.value.removed(ordinal, result) }
        }
    }

    private func removed(_ ordinal: Int, _ result: Result<Void, StorageError>) {
        shards.isClosed(ordinal)
        switch result {
        case .success:
            NodeLog.of(shards.groups.all[ordinal].name, log).notice(
                "the replica has been removed, with its files: the group does without it")
            end(ordinal, .done)
        case .failure(let error): end(ordinal, .refused("ERR \(error)"))
        }
    }

    func perform(_ request: NodeRequest, completion: @escaping (AdministrationReply) -> Void) {
        let answer = NIOLoopBound(completion, eventLoop: eventLoop)
        requests.add(request) { [eventLoop] reply in eventLoop.execute { answer.value(reply) } }
    }

    private func begin(_ ordinal: Int, _ completion: @escaping (AdministrationReply) -> Void) -> Bool {
        guard changes[ordinal] == nil else {
            completion(.refused("BUSY a replica of this shard is being added or removed; try again"))
            return false
        }
        changes[ordinal] = completion
        return true
    }

    private func end(_ ordinal: Int, _ reply: AdministrationReply) { changes.removeValue(forKey: ordinal)?(reply) }
}
