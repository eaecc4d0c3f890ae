import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Serves what a backup asks of one replica: a snapshot, the slot at which the log ends, and the entries between the two
/// (docs/internals/backups.md). It also keeps those entries from being compacted while the backup needs them.
final class BackupRequests {
    /// The limit on pending requests. It applies separately to reads of the log and to queries for its end.
    private static let pendingRequestsPerKindMax: Int = 8
    /// The node ID in this type's own queries. No real node has it, so their IDs never collide with those of clients' queries.
    private static let backupReaderNodeID = NodeID(rawValue: 0)

    private let shardName: String
    private let replica: Replica
    private let snapshotExchange: SnapshotExchange
    private var logRetentionHolds = LogRetentionHolds()
    /// For each snapshot that is being made, the first slot that it may not include. The log is kept from there until the snapshot is done.
    /// An entry in `logRetentionHolds` would not do, since it could expire before a large snapshot is finished.
    private var retainedLogStartsByRequest: [UInt64: Slot] = [:]
    private var logEndQueryCompletions: [QueryID: (AdministrationReply) -> Void] = [:]
    private var logReadsInFlight: Int = 0
    private var lastRequestToken: UInt64 = 0

    init(shardName: String, _ replica: Replica, _ snapshots: SnapshotExchange) {
        self.shardName = shardName
        self.replica = replica
        self.snapshotExchange = snapshots
    }

    /// The slots from which backups will still read the log. Compaction has to keep the entries from each of them on.
    var retainedLogStarts: [Slot] { logRetentionHolds.retainedLogStarts(at: replica.timing.now) + retainedLogStartsByRequest.values }

    private var snapshotsBusyReply: AdministrationReply { .busy("\(shardName) is making or reading other snapshots; try again") }
    private var logBusyReply: AdministrationReply { .busy("other backups are reading the log of \(shardName); try again") }

    func makeSnapshot(completion: @escaping (AdministrationReply) -> Void) {
        lastRequestToken += 1
        let token = lastRequestToken
        retainedLogStartsByRequest[token] = replica.group.appliedUpTo.next
        let isTaken: Bool = snapshotExchange.tryStartMakingSnapshot { [weak self, shardName] offer in
            self?.snapshotFinished(offer, token)
            completion(
                offer.map(AdministrationReply.snapshot)
                    ?? Self.snapshotFailureReply(of: shardName, self?.snapshotExchange.recentDiskShortage))
        }
        guard !isTaken else { return }
        snapshotFinished(nil, token)
        completion(snapshotsBusyReply)
    }

    private static func snapshotFailureReply(of shard: String, _ shortage: DiskShortage?) -> AdministrationReply {
        if let shortage { return .unavailable("this node needs \(shortage) on its disk to make a snapshot of \(shard)") }
        return .unavailable(
            "this node's replica of \(shard) has no table to copy, or one that others contradict: look with decree status, and ask another node"
        )
    }

    private func snapshotFinished(_ offer: SnapshotDescriptor?, _ token: UInt64) {
        retainedLogStartsByRequest[token] = nil
        if let offer { logRetentionHolds.retainLog(from: offer.slot.next, at: replica.timing.now) }
    }

    func readSnapshot(slot: Slot, offset: UInt64, completion: @escaping (AdministrationReply) -> Void) {
        let gone: AdministrationReply = .error("the snapshot at slot \(slot) is not kept any more: make a new one")
        let isTaken: Bool = snapshotExchange.tryStartChunkRead(slot: slot, offset: offset) {
            completion($0.map { .encodedResult($0.bytes) } ?? gone)
        }
        if !isTaken { completion(snapshotsBusyReply) }
    }

    /// Has storage check a snapshot for damage. Answers 1 if it is intact, and 0 if it is gone or was discarded. The check reports no
    /// result, so this then reads the first chunk: storage works in order, so that read succeeds only if the check has passed. The limit on
    /// pending reads thus also limits checks.
    func checkSnapshotForDamage(slot: Slot, completion: @escaping (AdministrationReply) -> Void) {
        let isTaken = snapshotExchange.tryStartChunkRead(slot: slot, offset: 0, checksForDamage: true) {
            completion(.integerResult($0 == nil ? 0 : 1))
        }
        if !isTaken { completion(snapshotsBusyReply) }
    }

    /// Finds the slot at which the log ends. A follower asks its leader on the backup's behalf, since the leader's port for clients may be
    /// full or out of the backup's reach.
    func findLogEnd(through clients: any ClientPort, completion: @escaping (AdministrationReply) -> Void) {
        guard replica.status.leads == nil, replica.status.leader != nil else {
            return findLogEnd(completion: completion)
        }
        clients.execute(.query(.logEnd), of: .nodeInternal) { reply in
            if case .outcome(.integer(let slot)) = reply {
                completion(.integerResult(Int(clamping: slot)))
            } else {
                completion(.notLeader(nil))
            }
        }
    }

    func answerLogEndQuery(token: UInt64, send: @escaping (ServiceMessage) -> Void) {
        findLogEnd { [replica] reply in
            guard case .integerResult(let slot) = reply else {
                return send(.queryRefused(token: token, replica.status.leads == nil ? replica.notLeaderRefusal : .busy))
            }
            send(.answer(token: token, .integer(Int64(slot))))
        }
    }

    /// Answers with the last chosen slot, after a linearizable read has confirmed that this replica still leads. A deposed leader would
    /// name too early a slot.
    private func findLogEnd(completion: @escaping (AdministrationReply) -> Void) {
        guard logEndQueryCompletions.count < Self.pendingRequestsPerKindMax else { return completion(logBusyReply) }
        lastRequestToken += 1
        let id = QueryID(node: Self.backupReaderNodeID, requestToken: lastRequestToken)
        logEndQueryCompletions[id] = completion
        replica.reads.start(.transfers, for: id)
    }

    /// Handles the answer if it belongs to a read that `findLogEnd` has started. Returns whether it does.
    func handleAnswerIfOwn(_ answer: ReplicaAnswer) -> Bool {
        guard !logEndQueryCompletions.isEmpty else { return false }
        let id: QueryID
        let reply: AdministrationReply
        switch answer {
        case .readAnswered(let read, _): (id, reply) = (read, .integerResult(Int(clamping: replica.status.chosenUpTo.rawValue)))
        case .readRefused(let read, _): (id, reply) = (read, .notLeader(replica.status.leads == nil ? replica.status.leader : nil))
        case .commandApplied, .proposalRefused: return false
        }
        guard let completion = logEndQueryCompletions.removeValue(forKey: id) else { return false }
        completion(reply)
        return true
    }

    func readLog(from slot: Slot, completion: @escaping (AdministrationReply) -> Void) {
        guard logReadsInFlight < Self.pendingRequestsPerKindMax else { return completion(logBusyReply) }
        logRetentionHolds.retainLog(from: slot, at: replica.timing.now)
        // Return only entries that have been passed to the table. In later slots, the ledger may still have a value that was not chosen.
        let last = replica.group.queuedForApplyUpTo
        guard slot <= last else { return completion(.encodedResult(LogPage([], lastAvailableSlot: last).bytes)) }
        let gone: AdministrationReply = .error("this node's log of \(shardName) does not have slot \(slot) any more: ask another node")
        logReadsInFlight += 1
        replica.log.read(from: slot, through: last) { [weak self] entries in
            self?.logReadsInFlight -= 1
            completion(entries.isEmpty ? gone : .encodedResult(LogPage(entries, lastAvailableSlot: last).bytes))
        }
    }
}
