import DecreeCommands
package import DecreePaxos
package import DecreeReplica
package import DecreeRows
package import DecreeShardState
import DecreeSharding

/// The set of `ShardClient`s through which this node sends commands to one shard. Kinds of command that must not hold each other up use
/// separate clients, each with its own session and its own limit on pending commands. Most nodes need only `mainClient`, so the others are
/// created on first use.
package final class ShardClients: ClientPort {
    /// The client for plain commands, and for scripts that are pipelined among them.
    private let mainClient: ShardClient
    private let writeGatherer: WriteGatherer
    /// The client for scripts that are not pipelined among plain commands. It has its own session, so that scripts do not use up the limit
    /// on pending commands of `mainClient`. Nil until first used.
    private var procedureClient: ShardClient?
    /// The client for the lock and prepare requests of two-phase commits, which can block at the leader. Nil until first used.
    private var lockAndPrepareClient: ShardClient?
    /// The client for commands that unblock other commands, and so must never queue behind them: commits, aborts, cancellations and the
    /// steps of a shard split. Nil until first used.
    private var commitAndCancelClient: ShardClient?
    /// The client for the long polls of blocking commands such as `BLPOP`. It opens no session, since only writes need one. Nil until first
    /// used.
    private var longPollClient: ShardClient?
    /// The clients other than `mainClient` that have been created so far.
    private var secondaryClients: [ShardClient] = []
    private let send: (ServiceMessage, NodeID) -> Void
    private let timing: any TimingPort
    package private(set) var featureLevel: FeatureLevel = .v1
    private var settings: ShardServer.Settings
    private lazy var featureLevelGate = FeatureLevelGate(self, settings, timing)
    private var keyChangeSubscription: KeyChangeSubscription
    package var onKeysChanged: (KeyChanges?) -> Void = { _ in }
    private var leader: NodeID?
    private var isNodeOutsideGroup = false

    package init(_ settings: ShardServer.Settings, _ timing: any TimingPort, send: @escaping (ServiceMessage, NodeID) -> Void) {
        self.send = send
        self.timing = timing
        keyChangeSubscription = KeyChangeSubscription(stalenessMax: settings.cluster.stalenessMax)
        self.settings = settings
        mainClient = ShardClient(settings, timing, isLongPolling: false, send: send)
        writeGatherer = WriteGatherer(for: mainClient, settings.limits)
        mainClient.onDeferredWritesOverdue = { [unowned self] in cancelDeferredWrites($0) }
        updateSettings(settings)
    }

    private var peers: [NodeID] { mainClient.peers }

    package func updateSettings(_ next: ShardServer.Settings) {
        settings = next
        writeGatherer.rangesMovingToOtherShards = next.shardsReceivingKeys.map(\.keys)
        for client in [mainClient] + secondaryClients { client.peers = next.peers }
    }

    package func execute(_ command: Command, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        featureLevelGate.execute(command, of: connection, completion: completion)
    }

    func dispatchWithoutLevelCheck(_ command: Command, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        if case .mutation(.write(let write)) = command, connection.isRealClientConnection, SharedWrites.canInclude(write) {
            return writeGatherer.add(write, of: connection, completion: completion)
        }
        flushBatchedWrites()
        switch command {
        case .mutation(let mutation): client(for: mutation).write(mutation, of: connection, completion: completion)
        case .query(.read(let read)) where read is AwaitElements || read is StopAwaiting:
            existingOrNewClient(&longPollClient, isLongPolling: true).query(.read(read), completion: completion)
        case .query(let query): mainClient.query(query, of: connection, completion: completion)
        }
    }

    package func flushBatchedWrites() { writeGatherer.flush() }

    func failUnansweredCommands() {
        featureLevelGate.failHeldCommands(with: ShardClientErrors.nodeStoppedError)
        flushBatchedWrites()
        for client in [mainClient] + secondaryClients { client.failUnansweredCommands() }
    }

    private func client(for mutation: Mutation) -> ShardClient {
        switch mutation {
        case .procedure(let procedure) where procedure.position != .amongCommands: return existingOrNewClient(&procedureClient)
        case .twoPhase(let step) where step.takesLocks: return existingOrNewClient(&lockAndPrepareClient)
        case .twoPhase, .cancel, .transfer:
            let control = existingOrNewClient(&commitAndCancelClient)
            // A `transfer` is a step of a split or a merge, after which this `ShardClient` may never be used again. So let its idle session
            // expire, instead of renewing it.
            if case .transfer = mutation { control.keepsIdleSessionAlive = false } else { control.keepsIdleSessionAlive = true }
            return control
        default: return mainClient
        }
    }

    private func cancelDeferredWrites(_ ids: [CommandID]) { execute(.mutation(.cancel(ids)), of: .nodeInternal) { _ in } }

    private func existingOrNewClient(_ stored: inout ShardClient?, isLongPolling: Bool = false) -> ShardClient {
        if let client = stored { return client }
        let client = ShardClient(settings, timing, isLongPolling: isLongPolling, send: send)
        client.onDeferredWritesOverdue = { [unowned self] in cancelDeferredWrites($0) }
        client.updateLeader(leader, isNotMember: isNodeOutsideGroup)
        stored = client
        secondaryClients.append(client)
        return client
    }

    /// Passes a message from another node on to every `ShardClient`. Each ignores answers to commands that it did not send.
    package func received(_ message: ServiceMessage, from node: NodeID) {
        if case .changes(let number, let changes) = message { return handleKeyChangeMessage(number, changes, from: node) }
        if case .level(let level) = message { return raiseFeatureLevel(to: FeatureLevel(rawValue: level)) }
        mainClient.received(message, from: node)
        for client in secondaryClients { client.received(message, from: node) }
    }

    package func streamClosed(to node: NodeID) { for client in [mainClient] + secondaryClients { client.streamClosed(to: node) } }

    package func raiseFeatureLevel(to level: FeatureLevel) {
        guard level > featureLevel else { return }
        featureLevel = level
        featureLevelGate.tick()
    }

    package func learnLeaderFromStatus(_ status: GroupStatus?) {
        mainClient.pendingQueries.localReplicaHasReadLease = status?.ballotForReads != nil && status?.leads == nil
        updateLeader(status?.leader, isNotMember: status?.isMember != true)
    }

    package func updateLeader(_ leader: NodeID?, isNotMember: Bool) {
        self.leader = leader
        self.isNodeOutsideGroup = isNotMember
        mainClient.updateLeader(leader, isNotMember: isNotMember)
        for client in secondaryClients { client.updateLeader(leader, isNotMember: isNotMember) }
    }

    package func setKeyChangeSubscription(_ isWanted: Bool) { keyChangeSubscription.setEnabled(isWanted && !peers.isEmpty, at: timing.now) }

    private func handleKeyChangeMessage(_ number: UInt64, _ changes: KeyChanges?, from node: NodeID) {
        switch keyChangeSubscription.handlePublisherMessage(number, changes, from: node, at: timing.now) {
        case .none: break
        case .changes(let changes): onKeysChanged(changes)
        case .anyKeyMayHaveChanged: onKeysChanged(nil)
        }
    }

    package func tick() {
        if let (node, hasLost) = keyChangeSubscription.takeDueRenewal(among: peers, at: timing.now) {
            send(.changesWanted, node)
            if hasLost { onKeysChanged(nil) }
        }
        if keyChangeSubscription.takeDueClientCacheFlush(at: timing.now) { onKeysChanged(nil) }
        mainClient.tick()
        // Tick `featureLevelGate` after `mainClient`. If the gate's query for the feature level has just timed out in that client, the
        // gate's held commands then fail with that query's error.
        featureLevelGate.tick()
        for client in secondaryClients { client.tick() }
    }

    package var nextTickAt: Instant {
        secondaryClients.reduce(min(min(mainClient.nextTickAt, featureLevelGate.nextTickAt), keyChangeSubscription.nextTickAt)) {
            min($0, $1.nextTickAt)
        }
    }

    package var forwardedReadCount: Int { mainClient.pendingQueries.readsForwardedToLeaderCount }
    package var waitingCommands: [WaitingCommand] { ([mainClient] + secondaryClients).flatMap(\.waitingCommands) }
    package var unansweredWriteCount: Int { secondaryClients.reduce(mainClient.unansweredWriteCount) { max($0, $1.unansweredWriteCount) } }
    package var commandsAwaitingFeatureLevel: Int { featureLevelGate.heldCommandCount }
    package var unansweredQueryCount: Int { max(mainClient.unansweredQueryCount, longPollClient?.unansweredQueryCount ?? 0) }
}
