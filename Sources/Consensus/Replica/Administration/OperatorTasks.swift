import DecreePaxos

/// Carries out what operators ask of one replica: backups, changes of members, moves of keys, repairs, and hand-overs of leadership.
final class OperatorTasks {
    /// Called after a task has given an input to the Paxos group. `ShardServer` then carries out what the replica has requested in
    /// response, before the task continues.
    var onPaxosInputHandled: () -> Void = {}
    private var handoverWaiters = LeaderHandoverWaiters()
    /// The completions of the tasks that have no answer yet, by task number. `close` answers those that are left.
    private var unansweredTasks: [UInt64: (AdministrationReply) -> Void] = [:]
    private var lastTaskNumber: UInt64 = 0
    private let shardName: String
    private let replica: Replica
    private let tableHashExchange: TableHashExchange
    private let backupRequests: BackupRequests
    private let transactionRecovery: TransactionRecovery
    private let changeReporting: KeyChangeReporting
    private let shardClient: any ClientPort
    private let timing: any TimingPort

    init(
        shard: String, _ replica: Replica, _ hashes: TableHashExchange, _ backups: BackupRequests,
        _ transactions: TransactionRecovery, _ changes: KeyChangeReporting, shardClient: any ClientPort, timing: any TimingPort
    ) {
        shardName = shard
        self.replica = replica
        self.tableHashExchange = hashes
        self.backupRequests = backups
        self.transactionRecovery = transactions
        self.changeReporting = changes
        self.shardClient = shardClient
        self.timing = timing
    }

    var nextHandoverDeadline: Instant { handoverWaiters.earliestDeadline }
    var handoverWaiterCount: Int { handoverWaiters.count }

    /// Starts a task, and calls `answer` once with its result. `dispute` says which replicas' tables differ. Only the task
    /// `trustTableOfNode` needs it, so it is evaluated lazily.
    func perform(
        _ task: ShardOperatorTask, senders: KeySenders, dispute: @autoclosure () -> TableDispute?,
        completion answer: @escaping (AdministrationReply) -> Void
    ) {
        lastTaskNumber += 1
        unansweredTasks[lastTaskNumber] = answer
        let completion: (AdministrationReply) -> Void = { [weak self, number = lastTaskNumber] in
            self?.unansweredTasks.removeValue(forKey: number)?($0)
        }
        switch task {
        case .checkSnapshotForDamage(let slot): backupRequests.checkSnapshotForDamage(slot: slot, completion: completion)
        case .makeSnapshot: backupRequests.makeSnapshot(completion: completion)
        case .readSnapshot(let slot, let offset): backupRequests.readSnapshot(slot: slot, offset: offset, completion: completion)
        case .findLogEnd: backupRequests.findLogEnd(through: shardClient, completion: completion)
        case .readLog(let slot): backupRequests.readLog(from: slot, completion: completion)
        case .replaceMember(let node): completion(changeMembers(.replacementWanted(node)))
        case .setMembers(let nodes): completion(changeMembers(.membersWanted(nodes)))
        case .trustTableOfNode(let node):
            if let dispute = dispute() {
                tableHashExchange.declareTableCorrect(node, in: dispute, completion: completion)
            } else {
                completion(.error("this node knows of no tables of \(shardName) that differ: look with decree status"))
            }
        case .startKeyMove(let link):
            completion(refusalIfCannotMoveKeys ?? senders.startTransfer(link))
            changeReporting.turnReportingOnOrOff()
        case .cancelSplit(let receiver):
            if let refusal = refusalIfCannotMoveKeys { completion(refusal) } else { senders.cancelSplit(receiver, completion: completion) }
        case .decideTransaction(let id, let commits): transactionRecovery.forceCommitOrAbort(id, commits: commits, completion: completion)
        }
    }

    func handOverLeadership(completion: @escaping () -> Void) {
        replica.step(.handoverWanted)
        onPaxosInputHandled()
        handoverWaiters.add(until: timing.now + replica.group.settings.handoverTimeout, completion: completion)
    }

    /// Answers everyone who still waits, since the replica is closing: callers of a leadership handover are released, and tasks fail.
    func close() {
        while let done = handoverWaiters.takeDueCompletion(isLeader: false, at: timing.now) { done() }
        while let answer = unansweredTasks.keys.min().flatMap({ unansweredTasks.removeValue(forKey: $0) }) {
            answer(.unavailable("this node's replica of \(shardName) was closed meanwhile: see its log and decree status"))
        }
    }

    func answerFinishedHandovers() {
        while let done = handoverWaiters.takeDueCompletion(isLeader: replica.status.leads != nil, at: timing.now) { done() }
    }

    private var refusalIfCannotMoveKeys: AdministrationReply? {
        guard replica.group.leads != nil else { return .notLeader(replica.group.leader) }
        return replica.status.level >= .floor ? nil : AdministrationReply(.changeInFlight)
    }

    private func changeMembers(_ input: Input) -> AdministrationReply {
        guard replica.group.leads != nil else { return .notLeader(replica.group.leader) }
        // Refuse changes of members until the log records which keys the shard serves. Only the founding members know that this record is
        // still missing, so a later member could become leader and serve keys without it.
        guard !replica.isServedKeyRangeUnknown else { return .notLeader(nil) }
        defer { onPaxosInputHandled() }
        for notice in replica.step(input) {
            switch notice {
            case .replacement(_, .refused(let refusal)), .membersWanted(_, let refusal?): return AdministrationReply(refusal)
            default: break
            }
        }
        return .done
    }
}
