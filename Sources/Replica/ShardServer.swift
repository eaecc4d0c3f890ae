internal import DequeModule
package import KeyValue
package import Paxos
package import Sharding

/// One shard on one node: its replica, and the client that finds the leader for this node's clients. Confined to one thread: all calls to
/// it, and all its calls to its ports, are made there.
package final class ShardServer: CommandExecutor {
    package struct Settings: Hashable, Sendable {
        package let shard: ShardDescription
        package let node: NodeID
        /// All nodes of the cluster.
        package let nodes: [NodeID]
        package let cluster: ClusterSettings
        package let group: Paxos.Settings
        package let limits: ShardLimits
        /// The shards that get keys from this one.
        package let receivers: [ShardDescription]
        /// The keys that the shard has before it is split. Nil for a group that serves any key.
        package let firstRange: KeyRange?

        package init(
            shard: ShardDescription, node: NodeID, nodes: [NodeID], cluster: ClusterSettings, group: Paxos.Settings = Paxos.Settings(),
            limits: ShardLimits = ShardLimits(), receivers: [ShardDescription] = [], firstRange: KeyRange? = nil
        ) {
            self.firstRange = firstRange
            self.receivers = receivers
            self.shard = shard
            self.node = node
            self.nodes = nodes
            self.cluster = cluster
            self.group = group
            self.limits = limits
        }

        var firstMembers: [NodeID] { shard.nodes ?? nodes }
        /// The other nodes, those that should have full replicas first.
        package var peers: [NodeID] {
            (firstMembers.filter { !shard.witnesses.contains($0) } + shard.witnesses + otherNodes).filter { $0 != node }
        }
        /// The nodes that are not to have a replica.
        var otherNodes: [NodeID] { shard.nodes.map { members in nodes.filter { !members.contains($0) } } ?? [] }
    }

    /// Where clients accept no table older than this, idle leaders send as many heartbeats as others.
    private static let stalenessOfIdle = TimeSpan.milliseconds(1000)

    package private(set) var settings: Settings
    let replica: Replica
    /// The ledger decides this, not the cluster file.
    let isWitness: Bool
    let clients: any ClientPort
    private let procedurePort: (any ProcedurePort)?
    /// Nil before the first procedure that this node has to carry out.
    private var procedures: ProcedureQueue?
    private(set) var turns: BlockedClients?
    /// This node's clients want to know of changes.
    private var reportsChanges = false
    private var isReporting = false
    /// Nodes that do not apply the shard's log.
    private var watchers = ChangeWatchers()
    private(set) lazy var senders = makeSenders()
    private var claim: RangeClaim?
    private lazy var watches: WatchRequests = WatchRequests(
        execute: { [weak self] in self?.execute($0, isLocal: false, completion: $1) }, deliver: { [weak self] in self?.answer($0) })
    private(set) var nodesWithStreams: [NodeID] = []
    let snapshots: SnapshotExchange
    var hashVotes = TableHashVotes()
    /// The nodes that asked for a hash of the rows, in the order in which the table answers.
    var rowsHashAskers: Deque<NodeID> = []
    /// Nodes that were refused a snapshot because their program can't read it. Each is reported once.
    var refusedReaders: Set<NodeID> = []
    /// Nodes that have asked for rows which the log had to give up for its size.
    var overtakenPeers: Set<NodeID> = []
    let loopback: Loopback
    let timing: any TimingPort
    /// The client or the replica is handling something. A command that arrives now was issued by one of their completions.
    private var isAtWork = false
    private var localReadCount: Int = 0
    private let early: EarlyCommands
    private var handingOver: [(completion: () -> Void, deadline: Instant)] = []
    /// The deadline last passed to `TimingPort.wake`. If the real one moves later, the wake-up comes early and sets it again.
    private var armedAt: Instant?

    /// Called for elections, and for what the replica waits for.
    package var onNotice: (Notice) -> Void = { _ in }

    /// Called for the keys that this node's replica has changed, if `reportChanges` has asked for it. Nil if any key may have changed.
    package var onChanges: (KeyChanges?) -> Void = { _ in }

    /// Finds the shards that get keys from this one.
    package var shard: (ShardID) -> (any CommandExecutor)? = { _ in nil }

    /// Called for problems with tables and snapshots that an operator should know of.
    package var onProblem: (ShardProblem) -> Void = { _ in }

    /// `recovered`, `appliedUpTo` and `rolledUpTo` are what `Storage` found when it opened the replica's directory. Before it answers
    /// anything, the table applies the ledger's rows up to `appliedUpTo`; it has already applied them up to `rolledUpTo`. No earlier
    /// process of this node has run since `aloneSince`. The group can become quiescent if it has its node's `leases`, and its `ordinal` there.
    package init(
        settings: Settings, recovered: LedgerState, appliedUpTo: Slot, rolledUpTo: Slot? = nil, aloneSince: Instant? = nil,
        ledger: any LedgerPort, table: any TablePort,
        snapshots: any SnapshotPort, procedures: (any ProcedurePort)? = nil, network: any NetworkPort, timing: any TimingPort,
        client makeClient: ClientPort.Factory, elections: ElectionLimiter = ElectionLimiter(), leases: SharedLeases? = nil, ordinal: Int = 0
    ) {
        procedurePort = procedures
        isWitness = recovered.identity.incarnation.isWitness
        early = EarlyCommands(timing: timing, waitingMax: settings.limits.writesMax, timeMax: settings.cluster.requestTimeout)
        self.settings = settings
        self.timing = timing
        let shard = settings.shard.id
        let loopback = Loopback(node: settings.node, shard: shard, network: network, timing: timing)
        self.loopback = loopback
        var groupSettings = settings.group
        groupSettings.leasedReads = settings.cluster.reads == .lease
        if settings.cluster.stalenessMax < Self.stalenessOfIdle { groupSettings.idleAfter = TimeSpan(nanoseconds: .max) }
        replica = Replica(
            group: Group(
                state: recovered, appliedUpTo: appliedUpTo, rolledUpTo: rolledUpTo, firstMembers: settings.firstMembers,
                otherNodes: settings.otherNodes, preferredLeader: settings.shard.preferredLeader, settings: groupSettings,
                ticket: leases?.ticket(ofShard: ordinal), random: timing.random(), aloneSince: aloneSince,
                at: timing.now),
            compactedUpTo: recovered.compactedUpTo, stalenessMax: settings.cluster.stalenessMax, limits: settings.limits, ledger: ledger,
            table: table, timing: timing, elections: elections, leases: leases ?? SharedLeases(process: 0),
            send: { network.send($0, shard: shard) }, flush: { network.flush() }, answer: { loopback.answer?($0) })
        clients = makeClient(settings, timing) { loopback.send($0, to: $1) }
        self.snapshots = SnapshotExchange(
            node: settings.node, others: settings.peers, supportedLevel: settings.group.supportedLevel, isWitness: isWitness,
            port: snapshots, timing: timing,
            send: { loopback.send($0, to: $1) })
        loopback.answer = { [unowned self] in if !watches.takes($0) { answer($0) } }
        clients.onChanges = { [unowned self] in onChanges($0) }
        self.snapshots.electorate = { [unowned self] in
            replica.status.level >= .replicatedSettings ? replica.tableElectorate : nil
        }
        self.snapshots.onProblem = { [unowned self] in onProblem($0) }
        claim = settings.firstRange.map(makeClaim)
        timing.requestIteration()
    }

    /// The completions that must wake the event loop. The shard may receive the others later: before its next input, or at its next
    /// deadline.
    package var awaited: AwaitedCompletions { replica.awaited }

    // MARK: Input

    /// Takes up other nodes, another placement or other receivers. Limits and timing have to stay the same.
    package func use(_ next: Settings) {
        let areReceiversNew = next.receivers.map(\.keys) != settings.receivers.map(\.keys)
        settings = next
        clients.peers = next.peers
        snapshots.others = next.peers
        replica.use(firstMembers: next.firstMembers, otherNodes: next.otherNodes, preferredLeader: next.shard.preferredLeader)
        if areReceiversNew {
            // The new senders go on from what the log says, like those of a new leader.
            senders.followLeader(nil)
            senders = makeSenders()
        }
        carryOutRequests()
        timing.requestIteration()
    }

    package func received(_ envelope: Envelope) {
        isAtWork = true
        defer { isAtWork = false }
        let earlier = replica.status
        replica.received(envelope)
        let needsTurn = replica.needsTurn(since: earlier) || armedAt.map { replica.status.deadline < $0 } ?? true
        carryOutRequests()
        if needsTurn { timing.requestIteration() }
    }

    /// `nodes` are those with which this node has streams in both directions. Called at each change.
    package func streamsChanged(with nodes: [NodeID]) {
        nodesWithStreams = nodes
        replica.streamsChanged(with: nodes)
        carryOutRequests()
        timing.requestIteration()
    }

    /// The node's heartbeats do not stand for those of the group any more.
    package func endQuiescence() {
        replica.wake()
        carryOutRequests()
        timing.requestIteration()
    }

    package func received(_ message: ServiceMessage, from node: NodeID) {
        let wasAtWork = isAtWork
        isAtWork = true
        defer { isAtWork = wasAtWork }
        switch message {
        case .propose(let session, let sequence, let previous, let command):
            // A command that can't be decoded would stop every replica that applies it.
            guard node == settings.node || SessionCommand.isReadable(command, atLevel: replica.status.level.rawValue) else {
                return loopback.send(.refused(session: session, sequence: sequence, .notLeader(nil)), to: node)
            }
            if SessionCommand.isProcedure(command) {
                queueOfProcedures?.take(from: node, previous: previous, command)
            } else {
                replica.propose(from: node, session: session, sequence: sequence, previous: previous, command: command)
            }
        case .query(let token, .collection(let command)) where command.operation == .awaitTurn:
            queueOfTurns.take(token, from: node, command)
            followInterest()
        case .query(let token, .collection(let command)) where command.operation == .leaveTurn:
            turns?.leave(node, command.numbers.first ?? 0)
            loopback.send(.answer(token: token, .done), to: node)
        case .query(let token, .modifiedSlots) where replica.status.level == .first:
            // A new or restored group is about to raise its level, and a node without a replica can't know. Its `WATCH` would get no version.
            loopback.send(
                .queryRefused(token: token, .notLeader(replica.status.leads == nil ? replica.status.leader?.rawValue : nil)), to: node)
        case .query(let token, let query):
            let id = QueryID(node: node, token: token)
            if case .modifiedSlots(let keys) = query, replica.status.level >= .third { watches.expect(keys, for: id) }
            replica.read(query, for: .client(id))
        case .outcome, .refused, .answer, .queryRefused, .answerTooLarge, .changes: clients.received(message, from: node)
        case .noReplica: replica.hasNoReplica(node)
        case .leads: break
        case .changesWanted: watch(for: node)
        case .snapshotWanted(let request) where request.isOfWitness: sendLogStart(atLeast: Slot(request.atLeast), to: node)
        case .snapshotWanted(let request) where request.supportedLevel < settings.group.supportedLevel.rawValue:
            refuseSnapshot(to: node)
        case .snapshotWanted, .snapshotChunk, .snapshotUnavailable, .rowsHash: snapshots.received(message, from: node)
        case .tableHash(let slot, let hash, let isCopy): vote(TableHash(slot: Slot(slot), value: hash, isCopy: isCopy), from: node)
        case .rowsHashWanted(let slot): hashRows(at: Slot(slot), for: node)
        }
    }

    package func completed(_ event: StorageEvent) {
        isAtWork = true
        defer { isAtWork = false }
        // This comes before the group learns of it, since the group may want the next snapshot at once.
        if case .snapshotInstalled = event { snapshots.endFetch() }
        replica.completed(event)
        carryOutRequests()
        switch event {
        case .snapshotOffered(let offer): snapshots.offered(offer)
        case .snapshotRead(let piece, let chunk): snapshots.read(piece, chunk)
        case .snapshotStored(let slot, let upTo): snapshots.stored(slot: slot, upTo: upTo)
        case .snapshotRefused(let slot, let text):
            onProblem(.snapshotRefused(slot, text))
            snapshots.refused()
        case .rowsHashed(let hash): tellRows(hash)
        case .tableDurable(let slot): replica.compact(durable: slot, neededSlots: snapshots.neededSlots)
        case .ledgerCommitted, .ledgerEntries, .applied, .hashed, .answers, .pendingQueries, .expiry, .roomChanged,
            .snapshotInstalled:
            break
        }
        deliverLocal()
        timing.requestIteration()
    }

    package func woke() {
        armedAt = nil
        isAtWork = true
        clients.tick()
        turns?.tick()
        senders.tick()
        if snapshots.isFetchInVain {
            replica.snapshotNotFound()
            if replica.group.awaitsSnapshot == nil { snapshots.endFetch() }
        }
        snapshots.tick()
        if let dispute = hashVotes.tick(at: timing.now), replica.status.leads != nil { onProblem(.disputed(dispute)) }
        endIteration()
    }

    package func endIteration() {
        isAtWork = true
        defer { isAtWork = false }
        clients.leaderIs(replica.status.leader, isNotMember: !replica.status.isMember)
        senders.followLeader(replica.status.leads)
        replica.proposals.throttle(senders.throttledKeys)
        procedures?.tick()
        turns?.followLeader()
        claim?.follow(replica.status)
        followInterest()
        for (command, completion) in early.ready(replica.status) { execute(command, isLocal: false, completion: completion) }
        snapshots.leads(replica.status.leads != nil)
        deliverLocal()
        replica.endIteration()
        carryOutRequests()
        deliverLocal()
        finishHandover()
        arm()
    }

    func carryOutRequests() {
        for request in replica.takeRequests() {
            switch request {
            case .notice(let notice):
                if case .leads = notice { for node in settings.otherNodes { loopback.send(.leads, to: node) } }
                if case .logTooLarge(let node, _) = notice { overtakenPeers.insert(node) }
                onNotice(notice)
            case .snapshot(let need): snapshots.wanted(need, leader: replica.status.leader)
            case .weighing(let slot): snapshots.weigh(atLeast: slot)
            case .tellHash(let hash): tell(hash)
            case .keysChanged(let changes):
                turns?.changed(changes)
                senders.changed(changes)
                for (message, node) in watchers.tell(changes, at: timing.now) { loopback.send(message, to: node) }
                onChanges(changes)
            }
        }
    }

    /// Delivers the messages between the client and the leader on this node. They wait in the queue until neither is handling something.
    private func deliverLocal() {
        while let message = loopback.next() { received(message, from: settings.node) }
    }

    private func arm() {
        let deadline = min(
            replica.status.deadline, replica.expiryDeadline, early.deadline, clients.deadline, turns?.deadline ?? .distantFuture,
            senders.deadline, claim?.deadline ?? .distantFuture, snapshots.deadline, hashVotes.deadline,
            procedures?.deadline ?? .distantFuture,
            handingOver.first?.deadline ?? .distantFuture)
        guard armedAt.map({ deadline < $0 }) ?? true else { return }
        armedAt = deadline
        timing.wake(at: deadline)
    }

    // MARK: Commands

    /// A witness has no table, and nobody tells a replica without a place how old its table is. The leader's answer is newer in any case.
    package var forwardsLocalReads: Bool {
        isWitness || !replica.status.isMember && [.notMember, .bootstrapped].contains(replica.status.stage)
    }

    package func execute(_ command: Command, isLocal: Bool, completion: @escaping (ServiceReply) -> Void) {
        // An older leader would end the stream at a command that it does not know.
        if !isLocal, early.keeps(command, replica.status) {
            early.take(command, completion: completion)
            return timing.requestIteration()
        }
        if case .query(let query) = command, isLocal, !forwardsLocalReads {
            replica.read(query, for: localReader(completion))
        } else {
            clients.execute(command, completion: completion)
        }
        // The table reads for some clients while the event loop still takes requests of others.
        if loopback.count >= ReadQueue.handedOverAtOnce, !isAtWork { deliverLocal() }
        // It has a deadline, also where nothing could be sent.
        timing.requestIteration()
    }

    private var queueOfTurns: BlockedClients {
        if let turns { return turns }
        let queue = BlockedClients(
            timing: timing, leads: { [unowned self] in replica.status.leads != nil },
            read: { [unowned self] query, completion in
                execute(.query(query), isLocal: true) {
                    if case .outcome(let outcome) = $0 { completion(outcome) } else { completion(nil) }
                }
            },
            answer: { [unowned self] node, token, outcome in
                let refusal = Refusal.notLeader(replica.status.leader?.rawValue)
                loopback.send(outcome.map { .answer(token: token, $0) } ?? .queryRefused(token: token, refusal), to: node)
            })
        turns = queue
        return queue
    }

    /// Nil if this node can't carry out procedures.
    private var queueOfProcedures: ProcedureQueue? {
        if let procedures { return procedures }
        guard let procedurePort else { return nil }
        let queue = ProcedureQueue(
            port: procedurePort, replica: replica, waitingMax: settings.limits.proceduresMax,
            holdTimeMax: TimeSpan(nanoseconds: settings.cluster.requestTimeout.nanoseconds / 2),
            refuse: { [loopback] in loopback.send(.refused(session: $1, sequence: $2, $3), to: $0) },
            read: { [weak self] query, completion in
                guard let self else { return completion(nil) }
                let reader = localReader { if case .outcome(let outcome) = $0 { completion(outcome) } else { completion(nil) } }
                replica.readAtLogTime(query, for: reader)
            })
        procedures = queue
        return queue
    }

    private func answer(_ answer: ReplicaAnswer) {
        switch answer {
        case .applied(let command, let isLeader):
            procedures?.applied(command)
            // A command of this node is answered with the outcome of its own table. Only the leader answers other nodes.
            let origin = NodeID(rawValue: command.session.node)
            guard isLeader || origin == settings.node else { return }
            loopback.send(.outcome(session: command.session, sequence: command.sequence, command.outcome), to: origin)
        case .refused(let origin, let session, let sequence, let refusal):
            loopback.send(.refused(session: session, sequence: sequence, refusal), to: origin)
        case .read(.client(let id), let outcome) where id.node == settings.node:
            clients.received(.answer(token: id.token, outcome), from: id.node)
        case .read(.client(let id), let outcome): loopback.send(message(answering: id.token, outcome), to: id.node)
        case .readRefused(.client(let id), let refusal):
            let message = ServiceMessage.queryRefused(token: id.token, refusal)
            if id.node == settings.node { clients.received(message, from: id.node) } else { loopback.send(message, to: id.node) }
        case .read(let reader, let outcome): completeLocal(reader, .outcome(outcome))
        case .readRefused(let reader, _):
            completeLocal(reader, .failed(.busy("shard \(settings.shard.name) has too many reads waiting; try again")))
        case .readStale(let reader): completeLocal(reader, .failed(staleFailure))
        }
    }

    private func localReader(_ completion: @escaping (ServiceReply) -> Void) -> Reader {
        localReadCount += 1
        return .local(completion)
    }

    private func completeLocal(_ reader: Reader, _ reply: ServiceReply) {
        guard case .local(let completion) = reader else { return }
        localReadCount -= 1
        completion(reply)
    }

    private func message(answering token: UInt64, _ outcome: Outcome) -> ServiceMessage {
        let byteCount = outcome.byteCount
        return byteCount <= settings.limits.remoteAnswerBytesMax
            ? .answer(token: token, outcome) : .answerTooLarge(token: token, byteCount: UInt64(byteCount))
    }

    private var staleFailure: ServiceFailure {
        let bound = Int(settings.cluster.stalenessMax.milliseconds)
        let age = replica.group.staleness(at: timing.now).map { "is \(Int($0.milliseconds)) ms old" } ?? "can't tell how old it is"
        return .stale("this datacenter's copy of \(settings.shard.name) \(age); the bound is \(bound) ms: READWRITE asks the leader")
    }

    package func reportChanges(_ isWanted: Bool) {
        reportsChanges = isWanted
        followInterest()
        // A quiescent witness has no other reason to wake, and has to ask a peer for the changes.
        if isWitness { timing.requestIteration() }
    }

    /// The table has to report changes before the other node can rely on them. So the first answer comes after a read of the table.
    private func watch(for node: NodeID) {
        guard appliesCommands else { return }
        let isNew = watchers.add(node, firstNumber: timing.random(), at: timing.now)
        followInterest()
        guard isNew else { return watchers.answer(to: node).map { loopback.send($0, to: node) } ?? () }
        execute(.query(.exists(keys: [])), isLocal: true) { [unowned self] _ in
            if let message = watchers.answer(to: node) { loopback.send(message, to: node) }
        }
    }

    private var appliesCommands: Bool { replica.status.isMember && !isWitness }

    func followInterest() {
        clients.watchChanges(reportsChanges && !appliesCommands)
        let isWanted = reportsChanges || turns?.isNeeded ?? false || !watchers.isEmpty || senders.needsChanges
        guard isWanted != isReporting else { return }
        isReporting = isWanted
        replica.reportChanges(isWanted)
    }

    // MARK: Handing over

    /// Hands leadership over if this replica leads. Calls `completion` once it does not lead any more, or after a timeout.
    package func handOver(completion: @escaping () -> Void) {
        replica.handOver()
        carryOutRequests()
        handingOver.append((completion, timing.now + replica.group.settings.handoverTimeout))
        timing.requestIteration()
    }

    private func finishHandover() {
        while let current = handingOver.first, replica.status.leads == nil || timing.now >= current.deadline {
            handingOver.removeFirst()
            current.completion()
        }
    }

    // MARK: Status

    /// Identifies the group. It is the same on every member for as long as the group exists, and 0 before the group is bootstrapped.
    package var genesisChecksum: UInt64 { replica.group.genesisChecksum }

    package var report: ShardReport { ShardReport(replica, snapshots, hashVotes, senders.progress, at: timing.now) }

    package var load: ShardLoad {
        ShardLoad(
            proposals: replica.proposals.count, proposalBytes: replica.proposals.byteCount, reads: replica.readCount,
            ledgerReads: replica.ledgerReadCount, writes: clients.writeCount, queries: clients.queryCount, localReads: localReadCount,
            handovers: handingOver.count, snapshots: snapshots.load, loopback: loopback.count, group: replica.group.load)
    }
}
