import DecreeCommands
package import DecreePaxos
import DecreeRows
package import DecreeShardState
import DecreeSharding

/// Owns one `KeySender` for each shard that gets keys from this one. They run only while this node leads the shard.
final class KeySenders {
    /// What the senders need of their replica.
    struct Host {
        let execute: (Command, _ isLocal: Bool, @escaping (ServiceReply) -> Void) -> Void
        let shard: (ShardID) -> (any CommandExecutor)?
        /// The time on the clock that the shard's replicas share, in Unix milliseconds; 0 if this replica does not know it yet.
        let time: () -> UInt64
        let keysHaveLeft: () -> Void
        let transactions: TransactionRecovery
        let checkMissingRows: (MissingRows) -> Void
        let hasLongScript: () -> Bool
    }

    private let senders: [KeySender]
    private let host: Host
    private let timing: any TimingPort
    /// Whether this shard has its own keys. A shard that a split creates has to receive them first. If it passed keys on to a further shard
    /// before that, it would hand over an empty range.
    private var hasKeys: Bool
    private var ballot: Ballot?
    private var nextTransfersQueryAt = Instant.distantFuture

    init(_ settings: ShardServer.Settings, _ host: Host, _ timing: any TimingPort) {
        func makeSender(_ receiver: ShardDescription, isMerge: Bool) -> KeySender {
            KeySender(
                receiver, Self.access(to: receiver.id, merging: isMerge ? settings.shard.id : nil, host), timing, limits: settings.limits,
                writeHoldMax: settings.cluster.requestTimeout / 4, electionTimeout: settings.group.electionTimeout)
        }
        senders =
            settings.receivers.map { makeSender($0, isMerge: false) } + (settings.mergeTarget.map { [makeSender($0, isMerge: true)] } ?? [])
        self.host = host
        self.timing = timing
        hasKeys = settings.shard.source == nil
    }

    private static func access(to receiver: ShardID, merging shard: ShardID?, _ host: Host) -> TransferAccess {
        TransferAccess(
            mergedShard: shard?.rawValue,
            write: { mutation, completion in
                host.execute(.mutation(mutation), false) { reply in
                    if case .transfer(let command) = mutation, case .handOver = command.step { host.keysHaveLeft() }
                    completion(reply)
                }
            }, read: { host.execute(.query($0), true, $1) },
            executeAtReceiver: { command, completion in
                guard let other = host.shard(receiver) else { return completion(.failed(.unavailable("there is no such shard"))) }
                other.execute(command, isLocal: false, completion: completion)
            }, checkMissingRows: host.checkMissingRows, time: host.time, hasLocks: host.transactions.hasLocks,
            hasLongScript: host.hasLongScript)
    }

    /// The key ranges whose writes the leader has to delay, so that their copy can catch up.
    var throttledKeys: [KeyBounds] { senders.filter(\.holdsWrites).map(\.keys) }

    var keysRefusingNewLocks: [KeyBounds] { senders.filter(\.refusesNewLocks).map(\.keys) }
    var needsChanges: Bool { senders.contains(where: \.needsChanges) }

    var deadline: Instant { senders.reduce(nextTransfersQueryAt) { min($0, $1.deadline) } }

    func keysChanged(_ changes: KeyChanges?) { for sender in senders { sender.keysChanged(changes) } }

    func longCommandHasEnded() { for sender in senders { sender.longCommandHasEnded() } }

    func tick() {
        if timing.now >= nextTransfersQueryAt { resumeLoggedTransfers() }
        // Once one sender has delayed writes for the longest time allowed, end the delays of all. Otherwise a write could wait for several
        // senders in turn.
        if senders.contains(where: \.hasWriteHoldExpired) { for sender in senders { sender.endWriteHold() } }
        for sender in senders { sender.tick() }
    }

    /// Stops all senders when the leadership changes. If this node is the new leader, resumes the transfers that the log shows as begun.
    func updateLeadership(_ ballot: Ballot?) {
        guard !senders.isEmpty, ballot != self.ballot else { return }
        self.ballot = ballot
        for sender in senders { sender.stop() }
        nextTransfersQueryAt = .distantFuture
        if ballot != nil { resumeLoggedTransfers() }
    }

    private func resumeLoggedTransfers() {
        let current = ballot
        nextTransfersQueryAt = .distantFuture
        host.execute(.query(.transfers), false) { [weak self] reply in
            guard let self, ballot == current else { return }
            guard case .outcome = reply, let transfers = reply.transfers else {
                nextTransfersQueryAt = timing.now + .milliseconds(200)
                return timing.requestIteration()
            }
            if let own = transfers.incoming, own.stage >= .handedOver { hasKeys = true }
            for transfer in transfers.all {
                senders.first { $0.link == transfer.link }?.resume(transfer.stage)
            }
        }
    }

    /// Starts the split or merge that `link` names, for an operator. If it is running or done already, only reports its progress.
    func start(_ link: KeyTransfer.Link) -> AdministrationReply {
        guard let sender = senders.first(where: { $0.link == link }) else {
            return .error("the cluster file does not say that this shard gets keys from here")
        }
        guard hasKeys || sender.stage != nil else {
            resumeLoggedTransfers()
            return .progress("waits until the shard that it names after 'from' has got its keys")
        }
        let refusal = sender.refusal
        // Start again even if the last attempt failed permanently, since the operator may have removed the cause.
        sender.start()
        switch refusal {
        case .shardNotEmpty?: return .error("\(sender.receiver.name) has keys of its own: keys can only move to a shard that has none")
        case .keysElsewhere? where sender.access.isMerge: return .progress("waits for the keys that have to move first")
        case .keysElsewhere?: return .error("the shard that \(sender.receiver.name) names after 'from' does not have its keys")
        default: break
        }
        return switch sender.stage {
        case .finished: .done
        case .calledOff: .error("the split has been called off: write removed: true for \(sender.receiver.name), and use another name")
        default: .progress(sender.progressText)
        }
    }

    /// Cancels a split for good. That is refused once this shard has stopped serving the keys.
    func callOff(_ receiver: ShardID, completion: @escaping (AdministrationReply) -> Void) {
        host.execute(.mutation(.transfer(.callOff(receiver: receiver.rawValue))), false) { [weak self] reply in
            switch reply {
            case .outcome(.done):
                self?.senders.first { $0.link == .split(to: receiver.rawValue) }?.callOff()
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
        guard ballot != nil else { return [] }
        return senders.filter { $0.refusal == nil }.compactMap { sender in
            sender.stage.map {
                KeyMoveProgress(
                    receiver: sender.receiver.id, isMerge: sender.access.isMerge,
                    hasOpenTransactions: sender.access.isMerge && host.transactions.hasOpenTransactions, stage: $0,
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
    fileprivate var link: KeyTransfer.Link { access.isMerge ? .mergeInto(receiver.id.rawValue) : .split(to: receiver.id.rawValue) }

    fileprivate var progressText: String {
        switch stage {
        case nil, .calledOff: "begins to move"
        case .copying:
            "\(counted(copiedKeyCount, "key")) copied"
                + (copiedElementCount > 0 ? ", and \(copiedElementCount) rows of large collections" : "")
        case .handingOver: "hands the keys over"
        case .handedOver where access.isMerge: "\(receiver.name) serves its keys; their former rows are being deleted"
        case .handedOver: "serves its keys; their former rows are being deleted"
        case .finished: "has its keys"
        }
    }
}
