import DecreePaxos

/// Carries out what operators ask of one replica: backups, changes of members, moves of keys, repairs, and hand-overs of leadership.
final class OperatorTasks {
    /// Called after a task has given an input to the Paxos group, so that `ShardServer` handles the resulting requests before the task goes
    /// on.
    var onGroupStepped: () -> Void = {}
    private var handovers = Handovers()
    /// The completions of the tasks that have no answer yet, by task number. `close` answers those that are left.
    private var openTasks: [UInt64: (AdministrationReply) -> Void] = [:]
    private var lastTaskNumber: UInt64 = 0
    private let shardName: String
    private let replica: Replica
    private let hashes: TableHashExchange
    private let backups: BackupRequests
    private let transactions: TransactionRecovery
    private let changes: ChangeReporting
    private let clients: any ClientPort
    private let timing: any TimingPort

    init(
        shard: String, _ replica: Replica, _ hashes: TableHashExchange, _ backups: BackupRequests,
        _ transactions: TransactionRecovery, _ changes: ChangeReporting, clients: any ClientPort, timing: any TimingPort
    ) {
        shardName = shard
        self.replica = replica
        self.hashes = hashes
        self.backups = backups
        self.transactions = transactions
        self.changes = changes
        self.clients = clients
        self.timing = timing
    }

    var deadline: Instant { handovers.deadline }
    var handoverCount: Int { handovers.count }

    /// Starts a task, and calls `answer` once with its result. `dispute` says which replicas' tables differ. Only the task
    /// `trustTableOfNode` needs it, so it is evaluated lazily.
    func perform(
        _ task: ShardTask, senders: KeySenders, dispute: @autoclosure () -> TableDispute?,
        completion answer: @escaping (AdministrationReply) -> Void
    ) {
        lastTaskNumber += 1
        openTasks[lastTaskNumber] = answer
        let completion: (AdministrationReply) -> Void = { [weak self, number = lastTaskNumber] in
            self?.openTasks.removeValue(forKey: number)?($0)
        }
        switch task {
        case .checkSnapshot(let slot): backups.checkSnapshot(slot: slot, completion: completion)
        case .makeSnapshot: backups.makeSnapshot(completion: completion)
        case .readSnapshot(let slot, let offset): backups.readSnapshot(slot: slot, offset: offset, completion: completion)
        case .findLogEnd: backups.findLogEnd(through: clients, completion: completion)
        case .readLog(let slot): backups.readLog(from: slot, completion: completion)
        case .replace(let node): completion(changeMembers(.replacementWanted(node)))
        case .setMembers(let nodes): completion(changeMembers(.membersWanted(nodes)))
        case .trustTable(let node):
            if let dispute = dispute() {
                hashes.trust(node, in: dispute, completion: completion)
            } else {
                completion(.error("this node knows of no tables of \(shardName) that differ: look with decree status"))
            }
        case .startKeyMove(let link):
            completion(keyMoveRefusal ?? senders.start(link))
            changes.updateReporting()
        case .cancelSplit(let receiver):
            if let refusal = keyMoveRefusal { completion(refusal) } else { senders.callOff(receiver, completion: completion) }
        case .decideTransaction(let id, let commits): transactions.decide(id, commits: commits, completion: completion)
        }
    }

    func handOver(completion: @escaping () -> Void) {
        replica.step(.handoverWanted)
        onGroupStepped()
        handovers.add(until: timing.now + replica.group.settings.handoverTimeout, completion: completion)
    }

    /// Answers everyone who still waits, since the replica is closing: callers of a leadership handover are released, and tasks fail.
    func close() {
        while let done = handovers.takeFinished(isLeader: false, at: timing.now) { done() }
        while let answer = openTasks.keys.min().flatMap({ openTasks.removeValue(forKey: $0) }) {
            answer(.unavailable("this node's replica of \(shardName) was closed meanwhile: see its log and decree status"))
        }
    }

    func finishHandovers() {
        while let done = handovers.takeFinished(isLeader: replica.status.leads != nil, at: timing.now) { done() }
    }

    private var keyMoveRefusal: AdministrationReply? {
        guard replica.group.leads != nil else { return .notLeader(replica.group.leader) }
        return replica.status.level >= .v3 ? nil : AdministrationReply(.levelIsTooLow)
    }

    private func changeMembers(_ input: Input) -> AdministrationReply {
        guard replica.group.leads != nil else { return .notLeader(replica.group.leader) }
        // Refuse changes of members until the log records which keys the shard serves. Only the founding members know that this record is
        // still missing, so a later member could become leader and serve keys without it.
        guard !replica.awaitsKeyRange else { return .notLeader(nil) }
        defer { onGroupStepped() }
        for notice in replica.step(input) {
            switch notice {
            case .replacement(_, .refused(let refusal)), .membersWanted(_, let refusal?): return AdministrationReply(refusal)
            default: break
            }
        }
        return .done
    }
}
