import DecreeCommands
import DecreePaxos
import DecreeShardState

/// Receives the queries that the clients of all nodes send to this replica, and sends back their answers. Most go straight to the replica's
/// `ReadQueue`. Some take several steps, and have a helper here: `WATCH`, blocking commands, reads of all keys, and a backup's query for
/// the end of the log.
final class ClientQueryHandler {
    /// The `ShardServer` that owns this replica. It carries out the further commands that `WATCH` and blocked clients need.
    weak var executor: (any CommandExecutor)?
    /// The clients that wait in commands such as `BLPOP`. Nil until the first one blocks.
    private(set) var blockedClients: BlockedClients?
    private var featureLevelSentAt: [NodeID: Instant] = [:]
    private let ownNodeID: NodeID
    private let remoteAnswerBytesMax: Int
    private let replica: Replica
    private let transactionRecovery: TransactionRecovery
    private let backupRequests: BackupRequests
    private let changeReporting: KeyChangeReporting
    private let localClientPort: any ClientPort
    private let messageTransport: ServiceMessageRouter
    private lazy var watchRequests = WatchRequests(
        execute: { [weak self] in self?.executor?.execute($0, isLocal: false, completion: $1) },
        deliverAnswer: { [weak self] in self?.deliver($0) })
    private lazy var allKeysReads = AllKeysReads(
        transactionRecovery, startRead: { [unowned replica] in replica.reads.start($0, for: $1, in: $2, vote: $3) },
        deliverAnswer: { [weak self] in self?.deliver($0) })

    init(
        _ settings: ShardServer.Settings, _ replica: Replica, _ transactions: TransactionRecovery, _ backups: BackupRequests,
        _ changes: KeyChangeReporting, localClientPort: any ClientPort, messageTransport: ServiceMessageRouter
    ) {
        ownNodeID = settings.localNode
        remoteAnswerBytesMax = settings.limits.remoteReadAnswerBytesMax
        self.replica = replica
        self.transactionRecovery = transactions
        self.backupRequests = backups
        self.changeReporting = changes
        self.localClientPort = localClientPort
        self.messageTransport = messageTransport
    }

    // MARK: Receiving queries

    func handleQuery(_ query: Query, token: UInt64, from origin: NodeID, connection: UInt64?, vote: QueryVote?) {
        switch query {
        case .read(let wait as AwaitElements):
            lazyBlockedClients.addWaiter(token, from: origin, wait)
            changeReporting.turnReportingOnOrOff()
        case .read(let stop as StopAwaiting):
            blockedClients?.removeClient(origin, stop)
            messageTransport.send(.answer(token: token, .done), to: origin)
        // Report the feature level to another node only once it is at least `.floor`. At a lower level, a node of release 0.7.0 would fail
        // its clients' commands.
        case .modifiedSlots
        where query == .featureLevel && replica.status.leads != nil && (replica.status.level >= .floor || origin == ownNodeID):
            messageTransport.send(.answer(token: token, .integer(Int64(replica.status.level.rawValue))), to: origin)
        case .logEnd: backupRequests.answerLogEndQuery(token: token) { [messageTransport] in messageTransport.send($0, to: origin) }
        default:
            let id = QueryID(node: origin, requestToken: token)
            if case .part(let read) = query, let lockOwner = read.lockOwner { transactionRecovery.postponeRecovery(lockOwner) }
            // Ignore a duplicate. A node repeats overdue reads, and the first copy's answer serves both.
            guard !replica.reads.queue.contains(id) else { return }
            if case .modifiedSlots(let keys) = query { watchRequests.recordWatchedKeys(keys, for: id) }
            let pipeline = connection == ConnectionID.nodeInternal.rawValue ? nil : ReadPipeline.ID(node: origin, connection: connection)
            if Command.query(query).concernsAllKeys {
                allKeysReads.begin(query, for: id, in: pipeline, vote: vote)
            } else if origin != ownNodeID, let pipeline, let outcome = replica.reads.answerInline(query, in: pipeline, vote: vote) {
                answer(id, with: outcome)
            } else {
                replica.reads.start(query, for: id, in: pipeline, vote: vote)
            }
        }
    }

    /// Sends the shard's feature level to the node `origin`, at most once a second. A node of release 0.7.0 that has no replica of the
    /// shard, and sends only reads, learns it in no other way.
    func sendFeatureLevel(to origin: NodeID) {
        let now = replica.timing.now
        guard replica.status.level >= .floor, featureLevelSentAt[origin].map({ now - $0 >= .milliseconds(1000) }) ?? true else { return }
        featureLevelSentAt[origin] = now
        messageTransport.send(.level(replica.status.level.rawValue), to: origin)
    }

    func openTransactionsChanged() { allKeysReads.openTransactionsChanged() }

    private var lazyBlockedClients: BlockedClients {
        if let blockedClients { return blockedClients }
        let queue = BlockedClients(replica, messageTransport: messageTransport) { [weak self] query, completion in
            self?.executor?.execute(.query(query), isLocal: true) { completion($0.outcome) }
        }
        blockedClients = queue
        return queue
    }

    // MARK: Sending answers

    /// Offers the table's answer to the helpers for `WATCH`, reads of all keys, backups and blocked clients. Returns true if one of them
    /// has taken it. Otherwise the caller has to deliver it.
    func interceptAnswer(_ answer: ReplicaAnswer) -> Bool {
        watchRequests.handleAnswerIfOwn(answer) || allKeysReads.withholdAnswerIfPossiblyStale(answer)
            || backupRequests.handleAnswerIfOwn(answer)
            || blockedClients?.keyTypeChecks.handleAnswerIfOwn(answer) == true
    }

    func answer(_ id: QueryID, with outcome: Outcome) {
        guard id.node != ownNodeID else { return localClientPort.received(.answer(token: id.requestToken, outcome), from: id.node) }
        let byteCount = outcome.byteCount
        let message: ServiceMessage =
            byteCount <= remoteAnswerBytesMax
            ? .answer(token: id.requestToken, outcome) : .answerTooLarge(token: id.requestToken, byteCount: UInt64(byteCount))
        messageTransport.send(message, to: id.node)
    }

    func refuse(_ id: QueryID, _ refusal: Refusal) {
        let message: ServiceMessage = .queryRefused(token: id.requestToken, refusal)
        if id.node == ownNodeID { localClientPort.received(message, from: id.node) } else { messageTransport.send(message, to: id.node) }
    }

    private func deliver(_ result: ReplicaAnswer) {
        switch result {
        case .readAnswered(let id, let outcome): answer(id, with: outcome)
        case .readRefused(let id, let refusal): refuse(id, refusal)
        case .commandApplied, .proposalRefused: break
        }
    }
}
