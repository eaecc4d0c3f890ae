import DecreeCommands
package import DecreePaxos
import DecreeRows
package import DecreeShardState
import DecreeSharding

/// Owns one `KeySender` for each shard that gets keys from this one. They run only while this node leads the shard.
final class KeySenders {
    struct ReplicaOperations {
        let execute: (Command, _ isLocal: Bool, @escaping (ServiceReply) -> Void) -> Void
        let executorOfShard: (ShardID) -> (any CommandExecutor)?
        /// The time on the clock that the shard's replicas share, in Unix milliseconds; 0 if this replica does not know it yet.
        let groupClockMilliseconds: () -> UInt64
        let onKeysHandedOver: () -> Void
        let transactionRecovery: TransactionRecovery
        let checkMissingRowsForDamage: (MissingRows) -> Void
        let isScriptWithExtraTimeRunning: () -> Bool
    }

    private let senders: [KeySender]
    private let replicaOperations: ReplicaOperations
    private let timing: any TimingPort
    /// Whether this shard has its own keys. A shard that a split creates has to receive them first. If it passed keys on to a further shard
    /// before that, it would hand over an empty range.
    private var hasShardReceivedItsKeys: Bool
    private var leaderBallot: Ballot?
    private var retryResumingTransfersAt = Instant.distantFuture

    init(_ settings: ShardServer.Settings, _ host: ReplicaOperations, _ timing: any TimingPort) {
        func makeSender(_ receiver: ShardDescription, isMerge: Bool) -> KeySender {
            KeySender(
                receiver, Self.makeEndpoints(to: receiver.id, merging: isMerge ? settings.shard.id : nil, host), timing,
                limits: settings.limits,
                clientWriteDelayMax: settings.cluster.requestTimeout / 4, electionTimeout: settings.paxosSettings.electionTimeout)
        }
        senders =
            settings.shardsReceivingKeys.map { makeSender($0, isMerge: false) }
            + (settings.mergeTarget.map { [makeSender($0, isMerge: true)] } ?? [])
        self.replicaOperations = host
        self.timing = timing
        hasShardReceivedItsKeys = settings.shard.source == nil
    }

    private static func makeEndpoints(to receiver: ShardID, merging shard: ShardID?, _ host: ReplicaOperations) -> KeyMoveOperations {
        KeyMoveOperations(
            mergeSourceShardID: shard?.rawValue,
            write: { mutation, completion in
                host.execute(.mutation(mutation), false) { reply in
                    if case .transfer(let command) = mutation, case .handOver = command.step { host.onKeysHandedOver() }
                    completion(reply)
                }
            }, readOwnTable: { host.execute(.query($0), true, $1) },
            executeAtReceiver: { command, completion in
                guard let other = host.executorOfShard(receiver) else { return completion(.failed(.unavailable("there is no such shard"))) }
                other.execute(command, isLocal: false, completion: completion)
            }, checkMissingRowsForDamage: host.checkMissingRowsForDamage, groupClockMilliseconds: host.groupClockMilliseconds,
            hasTransactionLocks: host.transactionRecovery.hasLocks,
            isScriptWithExtraTimeRunning: host.isScriptWithExtraTimeRunning)
    }

    /// The key ranges whose writes the leader has to delay, so that their copy can catch up.
    var rangesWithDelayedWrites: [KeyBounds] { senders.filter(\.delaysClientWrites).map(\.movingKeys) }

    var rangesClosedToNewLocks: [KeyBounds] { senders.filter(\.refusesLocksOnMovingKeys).map(\.movingKeys) }
    var needsKeyChangeReports: Bool { senders.contains(where: \.needsKeyChangeReports) }

    var deadline: Instant { senders.reduce(retryResumingTransfersAt) { min($0, $1.deadline) } }

    func keysChanged(_ changes: KeyChanges?) { for sender in senders { sender.keysChanged(changes) } }

    func longCommandHasEnded() { for sender in senders { sender.longCommandHasEnded() } }

    func tick() {
        if timing.now >= retryResumingTransfersAt { resumeTransfersFromLog() }
        // Once one sender has delayed client writes for the longest time allowed, end the delays of all senders. Otherwise a write could
        // wait for several of them in turn.
        if senders.contains(where: \.hasClientWriteDelayExpired) { for sender in senders { sender.endClientWriteDelay() } }
        for sender in senders { sender.tick() }
    }

    /// Stops all senders when the leadership changes. If this node is the new leader, resumes the transfers that the log shows as begun.
    func updateLeadership(_ ballot: Ballot?) {
        guard !senders.isEmpty, ballot != self.leaderBallot else { return }
        self.leaderBallot = ballot
        for sender in senders { sender.stop() }
        retryResumingTransfersAt = .distantFuture
        if ballot != nil { resumeTransfersFromLog() }
    }

    private func resumeTransfersFromLog() {
        let current = leaderBallot
        retryResumingTransfersAt = .distantFuture
        replicaOperations.execute(.query(.transfers), false) { [weak self] reply in
            guard let self, leaderBallot == current else { return }
            guard case .outcome = reply, let transfers = reply.decodedKeyTransfers else {
                retryResumingTransfersAt = timing.now + .milliseconds(200)
                return timing.scheduleEndOfIteration()
            }
            if let own = transfers.initialTransfer, own.stage >= .handedOver { hasShardReceivedItsKeys = true }
            for transfer in transfers.all {
                senders.first { $0.splitOrMergeLink == transfer.link }?.resume(transfer.stage)
            }
        }
    }

    /// Starts the split or merge that `link` names, for an operator. If it is running or done already, only reports its progress.
    func startTransfer(_ link: KeyTransfer.Link) -> AdministrationReply {
        guard let sender = senders.first(where: { $0.splitOrMergeLink == link }) else {
            return .error("the cluster file does not say that this shard gets keys from here")
        }
        guard hasShardReceivedItsKeys || sender.replicatedStage != nil else {
            resumeTransfersFromLog()
            return .progressText("waits until the shard that it names after 'from' has got its keys")
        }
        let refusal = sender.reasonKeysCannotMove
        // Start again even if the last attempt failed permanently, since the operator may have removed the cause.
        sender.start()
        switch refusal {
        case .shardNotEmpty?: return .error("\(sender.receiver.name) has keys of its own: keys can only move to a shard that has none")
        case .keysElsewhere? where sender.endpoints.isMerge: return .progressText("waits for the keys that have to move first")
        case .keysElsewhere?: return .error("the shard that \(sender.receiver.name) names after 'from' does not have its keys")
        default: break
        }
        return switch sender.replicatedStage {
        case .finished: .done
        case .calledOff: .error("the split has been called off: write removed: true for \(sender.receiver.name), and use another name")
        default: .progressText(sender.progressText)
        }
    }

    /// Cancels a split for good. That is refused once this shard has stopped serving the keys.
    func cancelSplit(_ receiver: ShardID, completion: @escaping (AdministrationReply) -> Void) {
        replicaOperations.execute(.mutation(.transfer(.callOff(receiver: receiver.rawValue))), false) { [weak self] reply in
            switch reply {
            case .outcome(.done):
                self?.senders.first { $0.splitOrMergeLink == .split(to: receiver.rawValue) }?.markAsCancelled()
                completion(.done)
            case .outcome(.integer(Int64(KeyTransfer.Stage.handingOver.rawValue))):
                completion(.busy("its keys are being handed over; try again"))
            case .outcome(.integer): completion(.error("it has its keys already: merge the two shards instead"))
            case .outcome(.failed(let failure)): completion(.busy(failure.errorText))
            case .outcome: completion(.busy("the shard's answer does not fit; try again"))
            case .failed(let failure): completion(.refused(failure.errorText))
            }
        }
    }

    /// The progress of each split or merge that has begun, and has not failed permanently. Empty unless this node leads.
    var progress: [KeyMoveProgress] {
        guard leaderBallot != nil else { return [] }
        return senders.filter { $0.reasonKeysCannotMove == nil }.compactMap { sender in
            sender.replicatedStage.map {
                KeyMoveProgress(
                    receiver: sender.receiver.id, isMerge: sender.endpoints.isMerge,
                    hasOpenTransactions: sender.endpoints.isMerge && replicaOperations.transactionRecovery.hasOpenTransactions, stage: $0,
                    copiedKeyCount: sender.copiedKeyCount)
            }
        }
    }
}

/// The progress of a leader's key transfer to another shard.
package struct KeyMoveProgress: Hashable, Sendable {
    package let receiver: ShardID
    package let isMerge: Bool
    /// Whether the merged shard still has records of transactions across shards. It can't be removed while other participants may ask it
    /// about one.
    package let hasOpenTransactions: Bool
    package let stage: KeyTransfer.Stage
    package let copiedKeyCount: Int
}

extension KeySender {
    fileprivate var splitOrMergeLink: KeyTransfer.Link {
        endpoints.isMerge ? .mergeInto(receiver.id.rawValue) : .split(to: receiver.id.rawValue)
    }

    fileprivate var progressText: String {
        switch replicatedStage {
        case nil, .calledOff: "begins to move"
        case .copying:
            "\(counted(copiedKeyCount, "key")) copied"
                + (copiedElementCount > 0 ? ", and \(copiedElementCount) rows of large collections" : "")
        case .handingOver: "hands the keys over"
        case .handedOver where endpoints.isMerge: "\(receiver.name) serves its keys; their former rows are being deleted"
        case .handedOver: "serves its keys; their former rows are being deleted"
        case .finished: "has its keys"
        }
    }
}
