import Foundation
import Gateway
import Logging
import Loops
import NIOCore
import Paxos
import Replica
import Sharding
import Storage
import Transport

/// Makes one event loop's shards, and adds and removes their replicas while the node runs. Confined to that loop.
final class ShardHost {
    private let cluster: ClusterDescription
    private let node: NodeDescription
    private let storage: NodeStorage
    private let shards: NodeShards
    private let network: any NetworkPort
    private let scripts: ScriptEngine
    private let file: OwnClusterFile
    private let eventLoop: any EventLoop
    private let alarm: LoopAlarm
    private let elections: ElectionTurns
    private let leases: SharedLeases
    private let log: Logger
    /// A node without a replica of it does not know the cluster's identity.
    private let identifyingShard: ShardID?
    /// Of the shards with a replica here.
    private var timings: [LoopTiming?]
    private var remoteTimings: [LoopTiming] = []
    /// Who waits until a replica is added or removed, by the shard's place in the cluster.
    private var changes: [Int: (AdministrationReply) -> Void] = [:]

    private static let retiringStep = TimeAmount.milliseconds(100)
    /// Of the whole node. Each loop has its share, but at least a few: one group without a quorum must not hold up all others.
    private static let candidatesMax = 32

    init(_ parts: NodeParts, shards: NodeShards) {
        cluster = parts.cluster
        node = parts.node
        storage = parts.storage
        scripts = parts.scripts
        leases = parts.leases
        file = parts.file
        log = parts.log
        self.shards = shards
        network = shards.transport ?? TransportOnOtherLoop(from: shards)
        elections = ElectionTurns(candidatesMax: max(Self.candidatesMax / parts.placement.count, 4))
        eventLoop = shards.loop.eventLoop
        alarm = LoopAlarm(eventLoop: eventLoop)
        identifyingShard = cluster.identifyingShard
        timings = cluster.shards.map { _ in nil }
    }

    /// One for each shard of the cluster.
    func makeAll() -> [any CommandExecutor] {
        let now = BootClock.now
        elections.started(within: now - storage.lockedAt, at: now)
        shards.heartbeats = shards.transport.map(makeHeartbeats)
        return cluster.shards.indices.map { ordinal -> any CommandExecutor in
            guard shards.owns(ordinal) else { return ShardOnOtherLoop(ordinal, from: shards) }
            return if let replica = storage.replica(ofShard: ordinal) { makeServer(ordinal, replica) } else { makeRemote(ordinal) }
        }
    }

    private func makeHeartbeats(_ transport: PeerTransport) -> NodeHeartbeats {
        NodeHeartbeats(
            leases, timing: LoopTiming(eventLoop: eventLoop, alarm: alarm), send: { [unowned transport] in transport.send($0, to: $1) },
            wake: { [unowned shards] ordinal in
                shards.on(shards.owners[ordinal]) { owner in owner.perform(ordinal) { $0.endQuiescence() } }
            })
    }

    private func settings(_ shard: ShardDescription) -> ShardServer.Settings {
        ShardServer.Settings(
            shard: shard, node: node.id, nodes: cluster.nodes.map(\.id), cluster: cluster.settings, limits: ShardLimits(cluster.settings),
            receivers: cluster.receivers(of: shard))
    }

    private func makeServer(_ ordinal: Int, _ replica: OpenReplica) -> ShardServer {
        let shard = cluster.shards[ordinal]
        let timing = LoopTiming(eventLoop: eventLoop, alarm: alarm)
        timings[ordinal] = timing
        let server = ShardServer(
            settings: settings(shard), recovered: replica.state, appliedUpTo: replica.appliedUpTo, rolledUpTo: replica.rolledUpTo,
            aloneSince: storage.lockedAt, ledger: replica.ledger, table: replica.table, snapshots: replica.snapshots,
            procedures: scripts.port(for: [shard] + cluster.receivers(of: shard), on: eventLoop), network: network, timing: timing,
            elections: elections, leases: leases, ordinal: ordinal)
        let log = NodeLog.of(shard.name, log)
        let isIdentifying = shard.id == identifyingShard
        server.onNotice = { [unowned server, unowned shards, cluster] in
            log.notice("\(NoticeText.of($0, cluster))")
            if isIdentifying { shards.identifyCluster(by: server.genesisChecksum) }
            shards.rolesChanged()
        }
        if isIdentifying { shards.identifyCluster(by: server.genesisChecksum) }
        server.onProblem = { [cluster] in log.error("\(NoticeText.of($0, cluster))") }
        server.onChanges = { [unowned shards] in shards.gateway?.changed($0) }
        server.shard = { [unowned shards] in shards.router?.plainShard($0) }
        shards.set(server, at: ordinal)
        timing.endTurn = { [unowned shards] in shards.perform(ordinal) { $0.endTurn() } }
        timing.woke = { [unowned shards] in shards.perform(ordinal) { $0.woke() } }
        return server
    }

    private func makeRemote(_ ordinal: Int) -> RemoteShard {
        let timing = LoopTiming(eventLoop: eventLoop, alarm: alarm)
        remoteTimings.append(timing)
        let shard = RemoteShard(settings: settings(cluster.shards[ordinal]), network: network, timing: timing)
        shard.onChanges = { [unowned shards] in shards.gateway?.changed($0) }
        shards.set(shard, at: ordinal)
        timing.endTurn = { [unowned shard] in shard.endTurn() }
        timing.woke = { [unowned shard] in shard.woke() }
        return shard
    }

    func stop() {
        alarm.stop()
        for timing in timings.compactMap(\.self) + remoteTimings { timing.stop() }
    }
}

extension ShardHost: NodeHost {
    func addReplica(ofShard ordinal: Int, isWitness: Bool, completion: @escaping (AdministrationReply) -> Void) {
        guard shards.owns(ordinal) else {
            return shards.ask(
                shards.owners[ordinal], { $0.router?.host?.addReplica(ofShard: ordinal, isWitness: isWitness, completion: $1) },
                completion: completion)
        }
        guard shards.server(ordinal) == nil else { return completion(.done) }
        guard begin(ordinal, completion) else { return }
        let this = NIOLoopBound(self, eventLoop: eventLoop)
        storage.addReplica(ofShard: ordinal, isWitness: isWitness) { [eventLoop] result in
            eventLoop.execute { this.value.added(ordinal, result) }
        }
    }

    private func added(_ ordinal: Int, _ result: Result<OpenReplica, StorageError>) {
        switch result {
        case .success(let replica):
            shards.router?.use(makeServer(ordinal, replica), forShard: ordinal)
            NodeLog.of(cluster.shards[ordinal].name, log).notice("a new replica waits for its place in the group")
            end(ordinal, .done)
        case .failure(let error): end(ordinal, .refused("ERR \(error)"))
        }
    }

    func removeReplica(ofShard ordinal: Int, completion: @escaping (AdministrationReply) -> Void) {
        guard shards.owns(ordinal) else {
            return shards.ask(
                shards.owners[ordinal], { $0.router?.host?.removeReplica(ofShard: ordinal, completion: $1) }, completion: completion)
        }
        guard let server = shards.server(ordinal) else { return completion(.done) }
        guard server.report.isDispensable else {
            return completion(.refused("ERR the group needs this replica, or has not said yet that it does not: see decree apply"))
        }
        guard begin(ordinal, completion) else { return }
        shards.router?.use(shards.remote(ordinal) ?? makeRemote(ordinal), forShard: ordinal)
        retire(server, ordinal, until: .now() + .nanoseconds(cluster.settings.requestTimeout.nanoseconds))
    }

    /// Commands that came before still get their answers through the replica's own clients.
    private func retire(_ server: ShardServer, _ ordinal: Int, until deadline: NIODeadline) {
        let load = server.load
        guard load.writes + load.queries + load.localReads == 0 || NIODeadline.now() >= deadline else {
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
            NodeLog.of(cluster.shards[ordinal].name, log).notice("the replica has been removed, with its files: the group does without it")
            end(ordinal, .done)
        case .failure(let error): end(ordinal, .refused("ERR \(error)"))
        }
    }

    func takeClusterFile(_ text: String, completion: @escaping (AdministrationReply) -> Void) {
        let answer = NIOLoopBound(completion, eventLoop: eventLoop)
        Thread.detachNewThread { [file, eventLoop] in
            var reply = AdministrationReply.done
            do throws(ExitFailure) { try file.replace(with: text) } catch { reply = .refused("ERR \(error)") }
            eventLoop.execute { [reply] in answer.value(reply) }
        }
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
