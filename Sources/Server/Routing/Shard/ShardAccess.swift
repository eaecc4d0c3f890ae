import DecreeCommands
import DecreeInvariants
package import DecreePaxos
package import DecreeReplica
package import DecreeRows
package import DecreeShardState
import DecreeSharding

/// The executor through which this node's commands reach one shard, whether or not the node has a replica of it. It owns the node's
/// sessions with the shard, which outlive any replica. So commands keep their order and get their answers while a replica is added, closed
/// or removed. Without a replica, it finds the leader by asking other nodes. Confined to one thread, like a `ShardServer`.
package final class ShardAccess {
    package var settings: ShardServer.Settings { didSet { shardClients.updateSettings(settings) } }
    private let network: any NetworkPort
    private let timing: any TimingPort
    /// The server of this node's replica of the shard. Nil if there is no replica.
    package private(set) var localReplicaServer: ShardServer?
    private let serverSendHook: ServerSendHook
    private var reportsKeyChanges = false
    /// Whether reads that would use the local replica go to the leader instead. It is true from the time a replica is closed until the next
    /// replica has caught up.
    private var forwardsLocalReadsToLeader = false
    /// While a replica is closed in order to be reopened, the last slot that it had applied. Otherwise nil. The reopened replica skips the
    /// keyspace events up to this slot, since they have been reported already.
    private var appliedSlotAtReplicaClose: Slot?
    private let shardClients: ShardClients
    private var wakeTimer = WakeTimer()
    /// The node that was last known to lead. Nil until this node learns of a leader.
    package private(set) var leader: NodeID?
    /// Whether this node has the shard's only replica, and can't open it because it is damaged. Commands then fail immediately.
    package var hasLostOnlyReplica = false
    /// Whether a closed replica is going to be opened. The keyspace events that other nodes report are dropped meanwhile: the replica will
    /// report the same events as it catches up, so subscribers would get them twice.
    package var expectsReplica: Bool = false
    /// Called with the keys that have changed, while change reports are turned on. The argument is nil if any key may have changed.
    package var onKeysChanged: (KeyChanges?) -> Void = { _ in }

    /// Called for each command, of this node or a peer, that arrives while no replica is attached.
    package var onCommandWithoutReplica: () -> Void = {}

    package init(settings: ShardServer.Settings, network: any NetworkPort, timing: any TimingPort) {
        self.settings = settings
        self.network = network
        self.timing = timing
        let (shard, node, path) = (settings.shard.id, settings.localNode, ServerSendHook())
        self.serverSendHook = path
        shardClients = ShardClients(settings, timing) { message, receiver in
            if let send = path.sendThroughServer { return send(message, receiver) }
            if receiver != node { network.send(message, to: receiver, shard: shard) }
        }
        shardClients.learnLeaderFromStatus(nil)
        forwardRemoteKeyChanges()
    }

    /// An attached server takes this callback over.
    private func forwardRemoteKeyChanges() {
        shardClients.onKeysChanged = { [unowned self] in onKeysChanged(expectsReplica ? $0?.withoutKeyspaceEvents : $0) }
    }

    /// Fails the commands that have no answer when the node stops.
    package func failUnansweredCommands() { shardClients.failUnansweredCommands() }

    // MARK: Attaching and detaching this node's replica

    /// Attaches this node's replica, whose server `make` creates. `make` returns nil if the node has no replica. While attached, the server
    /// delivers messages and timer ticks to `shardClients`. Its changed keys go to `onKeysChanged`, and its other events to `onEvent`.
    package func attachReplica(_ make: (ClientPort.Factory) -> ShardServer?, onEvent: @escaping (ShardEvent, ShardServer) -> Void) {
        invariant(localReplicaServer == nil, "a node has one replica of a shard")
        localReplicaServer = make { _, _, send in
            serverSendHook.sendThroughServer = send
            return shardClients
        }
        guard let localReplicaServer else { return }
        leader = nil
        localReplicaServer.onEvent = { [unowned self, unowned localReplicaServer] event in
            if case .keysChanged(let changes) = event { onKeysChanged(changes) } else { onEvent(event, localReplicaServer) }
        }
        if let slot = appliedSlotAtReplicaClose.take() { localReplicaServer.suppressKeyspaceEvents(through: slot) }
        restartKeyChangeReports()
    }

    /// Closes this node's replica immediately. Unanswered commands are sent to the leader again. `willReopen` says that the replica is
    /// closed only temporarily.
    package func detachReplica(willReopen isReturning: Bool) {
        guard let server = localReplicaServer.take() else { return }
        appliedSlotAtReplicaClose = isReturning ? server.report.appliedUpTo : nil
        serverSendHook.sendThroughServer = nil
        shardClients.learnLeaderFromStatus(nil)
        expectsReplica = isReturning
        forwardRemoteKeyChanges()
        server.close()
        forwardsLocalReadsToLeader = true
        restartKeyChangeReports()
        timing.scheduleEndOfIteration()
    }

    /// Restarts the reports of changed keys after this node's replica was attached or detached. Changes during the switch are lost, so it
    /// also reports that any key may have changed.
    private func restartKeyChangeReports() {
        guard reportsKeyChanges else { return }
        setKeyChangeReporting(true)
        onKeysChanged(nil)
    }

    // MARK: Handling messages and timers while this node has no replica

    /// - Parameter isOpening: the node has a replica, and has yet to open it after its start.
    package func received(_ envelope: Envelope, isOpening: Bool = false) {
        guard case .introduction(let message) = envelope.message, message.wantsAnswer else { return }
        network.send(isOpening ? .replicaIsOpening : .noReplica, to: envelope.from.node, shard: settings.shard.id)
    }

    package func received(_ message: ServiceMessage, from node: NodeID) {
        let shard = settings.shard.id
        // The refusal gives no leader hint. With outdated hints, two nodes without a replica could redirect a sender to each other forever.
        let refusal = Refusal.notLeader(nil)
        switch message {
        case .propose(let session, let sequence, _, _):
            onCommandWithoutReplica()
            network.send(.refused(session: session, sequence: sequence, refusal), to: node, shard: shard)
        case .query(let token, _, _, _):
            onCommandWithoutReplica()
            network.send(.queryRefused(token: token, refusal), to: node, shard: shard)
        case .snapshotWanted: network.send(.snapshotUnavailable, to: node, shard: shard)
        case .leads:
            leader = node
            shardClients.updateLeader(node, isNotMember: true)
        case .outcome, .answer, .answerTooLarge:
            leader = node
            shardClients.received(message, from: node)
        case .refused, .waiting, .level, .queryRefused, .changes: shardClients.received(message, from: node)
        case .snapshotChunk, .snapshotUnavailable, .snapshotInProgress, .tableHash, .rowsHashWanted, .rowsHash, .noReplica,
            .replicaIsOpening, .changesWanted:
            break
        }
        timing.scheduleEndOfIteration()
    }

    package func handleTimerFired() {
        wakeTimer.recordFired()
        if localReplicaServer == nil { shardClients.tick() }
        endEventLoopIteration()
    }

    package func endEventLoopIteration() {
        guard localReplicaServer == nil else { return }
        shardClients.flushBatchedWrites()
        wakeTimer.arm(at: shardClients.nextTickAt, timing)
    }

    package var queueLengths: ShardQueueLengths { localReplicaServer?.queueLengths ?? ShardQueueLengths(of: shardClients) }
}

/// Holds the function that sends messages through this node's `ShardServer`, or nil while the node has no replica of the shard. Messages
/// have to go through that server, since they may be addressed to the local replica itself.
private final class ServerSendHook {
    var sendThroughServer: ((ServiceMessage, NodeID) -> Void)?
}

extension ShardAccess: CommandExecutor {
    package var hasLocalTable: Bool { localReplicaServer?.hasLocalTable ?? false }
    package var waitingCommands: [WaitingCommand] { localReplicaServer?.waitingCommands ?? shardClients.waitingCommands }

    /// Executes the command. If this node has no replica, even a read with `isLocal` goes to the leader. That is safe, since the leader's
    /// answer is never older than a local one would be.
    package func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        guard let localReplicaServer else {
            if hasLostOnlyReplica {
                return completion(.failed(.unavailable("shard \(settings.shard.name) is damaged, see decree status: nothing happened")))
            }
            onCommandWithoutReplica()
            // A replica that is attached later may be behind the leader's answer to this read.
            if isLocal { forwardsLocalReadsToLeader = true }
            shardClients.execute(command, of: connection, completion: completion)
            return timing.scheduleEndOfIteration()
        }
        if isLocal, forwardsLocalReadsToLeader, localReplicaServer.checkTableIsFreshEnough() {
            forwardsLocalReadsToLeader = false
            localReplicaServer.recordEarlierForwardedReads()
        }
        guard isLocal, !forwardsLocalReadsToLeader else {
            return localReplicaServer.execute(command, isLocal: false, connection: connection, completion: completion)
        }
        localReplicaServer.execute(command, isLocal: true, connection: connection) { [weak self] reply in
            guard case .failed(.replicaRemoved) = reply, let self else { return completion(reply) }
            execute(command, isLocal: false, connection: connection, completion: completion)
        }
    }

    package func tableForInlineReads() -> PermittedTable? { localReplicaServer?.tableForInlineReads() }
    package func answerInline(_ procedure: Procedure) -> InlineAnswer? { localReplicaServer?.answerInline(procedure) }

    package func setKeyChangeReporting(_ isWanted: Bool) {
        reportsKeyChanges = isWanted
        if let localReplicaServer { return localReplicaServer.setKeyChangeReporting(isWanted) }
        shardClients.setKeyChangeSubscription(isWanted)
        timing.scheduleEndOfIteration()
    }

    package func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void) {
        if let localReplicaServer { return localReplicaServer.administer(task, completion: completion) }
        completion(.unavailable("this node has no replica of \(settings.shard.name): see decree status for those that have"))
    }
}
