import DecreeCommands
package import DecreePaxos
package import DecreeReplica
package import DecreeRows
package import DecreeShardState
import DecreeSharding

/// This node's `ShardClient`s of one shard. Kinds of command that must not hold each other up use separate clients, each with its own
/// session and capacity. Most nodes need only `mainClient`, so the others are created on first use.
package final class ShardClients: ClientPort {
    /// The client for plain commands, and for scripts that are pipelined among them.
    private let main: ShardClient
    private let gatherer: WriteGatherer
    /// The client for pipelines of scripts. They are kept apart because a leader below feature level 4 holds up the whole session of a slow
    /// script. Nil until first used.
    private var forProcedures: ShardClient?
    /// The client for locks and prepares, which may wait at the leader. Nil until first used.
    private var forLocks: ShardClient?
    /// The client for commands that end other commands' waits, and so must never wait themselves: commits, aborts, cancellations and the
    /// steps of a split. Nil until first used.
    private var forControl: ShardClient?
    /// The client for the long polls of blocking commands such as `BLPOP`. It only reads, and so has no session. Nil until first used.
    private var forLongPolls: ShardClient?
    /// The clients other than `mainClient` that have been created so far.
    private var others: [ShardClient] = []
    private let send: (ServiceMessage, NodeID) -> Void
    private let timing: any TimingPort
    package private(set) var featureLevel: FeatureLevel = .v1
    private var settings: ShardServer.Settings
    private lazy var gate = FeatureLevelGate(self, settings, timing)
    private var subscription: ChangeSubscription
    package var onChanges: (KeyChanges?) -> Void = { _ in }
    private var leader: NodeID?
    private var isNotMember = false

    package init(_ settings: ShardServer.Settings, _ timing: any TimingPort, send: @escaping (ServiceMessage, NodeID) -> Void) {
        self.send = send
        self.timing = timing
        subscription = ChangeSubscription(stalenessMax: settings.cluster.stalenessMax)
        self.settings = settings
        main = ShardClient(settings, timing, isLongPolling: false, send: send)
        gatherer = WriteGatherer(for: main, settings.limits)
        main.onOverdue = { [unowned self] in cancel($0) }
        use(settings)
    }

    private var peers: [NodeID] { main.peers }

    package func use(_ next: ShardServer.Settings) {
        settings = next
        gatherer.leavingRanges = next.receivers.map(\.keys)
        for client in [main] + others { client.peers = next.peers }
    }

    package func execute(_ command: Command, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        gate.execute(command, of: connection, completion: completion)
    }

    func dispatch(_ command: Command, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        if case .mutation(.write(let write)) = command, featureLevel >= .v6, connection.isClient, SharedWrites.admits(write) {
            return gatherer.add(write, of: connection, completion: completion)
        }
        flush()
        switch command {
        case .mutation(let mutation): client(for: mutation).write(mutation, of: connection, completion: completion)
        case .query(.read(let read)) where read is AwaitElements || read is StopAwaiting:
            client(&forLongPolls, isLongPolling: true).query(.read(read), completion: completion)
        case .query(.keyCounts) where featureLevel < .v4:
            // An older leader would close the connection at `keyCounts`. So ask for `databaseSizes` first: a newer leader reports its
            // feature level on that occasion, and is then asked for `keyCounts`.
            main.query(.databaseSizes, of: connection) { [weak self] reply in
                guard let self, featureLevel >= .v4, case .outcome = reply else { return completion(reply) }
                main.query(.keyCounts, of: connection, completion: completion)
            }
        case .query(.script) where featureLevel < .v6: completion(.outcome(ScriptRead.needsEntry))
        case .query(let query): main.query(query, of: connection, completion: completion)
        }
    }

    package func flush() { gatherer.flush() }

    private func client(for mutation: Mutation) -> ShardClient {
        switch mutation {
        case .procedure(let procedure) where procedure.position != .amongCommands: return client(&forProcedures)
        case .twoPhase(let step) where step.takesLocks: return client(&forLocks)
        case .twoPhase, .cancel, .transfer:
            let control: ShardClient = client(&forControl)
            // A transfer may be the last use of the control client, so it starts no keep-alives.
            if case .transfer = mutation { control.isKeptAlive = false } else { control.isKeptAlive = true }
            return control
        default: return main
        }
    }

    private func cancel(_ ids: [CommandID]) {
        if featureLevel >= .v4 { execute(.mutation(.cancel(ids)), of: .node) { _ in } }
    }

    private func client(_ stored: inout ShardClient?, isLongPolling: Bool = false) -> ShardClient {
        if let client = stored { return client }
        let client = ShardClient(settings, timing, isLongPolling: isLongPolling, send: send)
        client.featureLevel = featureLevel
        client.onOverdue = { [unowned self] in cancel($0) }
        client.leaderIs(leader, isNotMember: isNotMember)
        stored = client
        others.append(client)
        return client
    }

    /// Passes a message on to every client. Each ignores the answers to the others' commands.
    package func received(_ message: ServiceMessage, from node: NodeID) {
        if case .changes(let number, let changes) = message { return receivedChanges(number, changes, from: node) }
        if case .level(let level) = message { return raiseLevel(to: FeatureLevel(rawValue: level)) }
        main.received(message, from: node)
        for client in others { client.received(message, from: node) }
    }

    package func raiseLevel(to level: FeatureLevel) {
        guard level > featureLevel else { return }
        featureLevel = level
        for client in [main] + others { client.featureLevel = level }
    }

    package func follow(_ status: GroupStatus?) {
        main.queries.hasReadLease = status?.readsUnder != nil && status?.leads == nil
        leaderIs(status?.leader, isNotMember: status?.isMember != true)
        gate.follow(status)
    }

    package func leaderIs(_ leader: NodeID?, isNotMember: Bool) {
        self.leader = leader
        self.isNotMember = isNotMember
        main.leaderIs(leader, isNotMember: isNotMember)
        for client in others { client.leaderIs(leader, isNotMember: isNotMember) }
    }

    package func watchChanges(_ isWanted: Bool) { subscription.set(isWanted && !peers.isEmpty, at: timing.now) }

    private func receivedChanges(_ number: UInt64, _ changes: KeyChanges?, from node: NodeID) {
        switch subscription.received(number, changes, from: node, at: timing.now) {
        case .none: break
        case .changes(let changes): onChanges(changes)
        case .anything: onChanges(nil)
        }
    }

    package func tick() {
        if let (node, hasLost) = subscription.nodeToAsk(among: peers, at: timing.now) {
            send(.changesWanted, node)
            if hasLost { onChanges(nil) }
        }
        if subscription.expireCaches(at: timing.now) { onChanges(nil) }
        gate.tick()
        main.tick()
        for client in others { client.tick() }
    }

    package var deadline: Instant {
        others.reduce(min(min(main.deadline, gate.deadline), subscription.deadline)) { min($0, $1.deadline) }
    }

    package var forwardedReadCount: Int { main.queries.forwardedCount }
    package var waits: [Wait] { ([main] + others).flatMap(\.waits) }
    package var writeCount: Int { others.reduce(main.writeCount) { max($0, $1.writeCount) } }
    package var awaitingLevelCount: Int { gate.count }
    package var queryCount: Int { max(main.queryCount, forLongPolls?.queryCount ?? 0) }
}
