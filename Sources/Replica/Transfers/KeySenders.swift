import Commands
package import Paxos
import Rows
package import ShardState
import Sharding

/// All shards that get keys from this one, on the node that leads it.
final class KeySenders {
    private let senders: [KeySender]
    private let readTransfers: (@escaping (ServiceReply) -> Void) -> Void
    private let timing: any TimingPort
    /// False until a shard that comes from a split is known to have its keys. It would give an empty range away.
    private var hasKeys: Bool
    private var ballot: Ballot?
    private var asksAt = Instant.distantFuture

    init(
        _ senders: [KeySender], hasKeys: Bool, _ timing: any TimingPort, readTransfers: @escaping (@escaping (ServiceReply) -> Void) -> Void
    ) {
        self.senders = senders
        self.hasKeys = hasKeys
        self.timing = timing
        self.readTransfers = readTransfers
    }

    /// The keys whose writes have to wait.
    var throttledKeys: [KeyBounds] { senders.filter(\.holdsWrites).map(\.keys) }

    var barredKeys: [KeyBounds] { senders.filter(\.barsLocks).map(\.keys) }
    var needsChanges: Bool { senders.contains(where: \.needsChanges) }

    var deadline: Instant { senders.reduce(asksAt) { min($0, $1.deadline) } }

    func changed(_ changes: KeyChanges?) { for sender in senders { sender.changed(changes) } }

    func tick() {
        if timing.now >= asksAt { ask() }
        // The holds of several senders must not add up.
        if senders.contains(where: \.isHoldOver) { for sender in senders { sender.endHold() } }
        for sender in senders { sender.tick() }
    }

    /// A new leader resumes the transfers that the log shows as begun.
    func followLeader(_ ballot: Ballot?) {
        guard !senders.isEmpty, ballot != self.ballot else { return }
        self.ballot = ballot
        for sender in senders { sender.stop() }
        asksAt = .distantFuture
        if ballot != nil { ask() }
    }

    private func ask() {
        let current = ballot
        asksAt = .distantFuture
        readTransfers { [weak self] reply in
            guard let self, ballot == current else { return }
            guard case .outcome = reply, let transfers = reply.transfers else {
                asksAt = timing.now + .milliseconds(200)
                return timing.requestIteration()
            }
            if let own = transfers.incoming, own.stage >= .handedOver { hasKeys = true }
            for transfer in transfers.all {
                senders.first { $0.receiver.id.rawValue == transfer.receiver }?.found(transfer.stage)
            }
        }
    }

    /// Begins to move keys to a shard, or reports the progress.
    func start(_ receiver: ShardID) -> AdministrationReply {
        guard let sender = senders.first(where: { $0.receiver.id == receiver }) else {
            return .error("the cluster file does not say that this shard gets keys from here")
        }
        guard hasKeys || sender.stage != nil else {
            ask()
            return .progress("waits until the shard that it names after 'from' has got its keys")
        }
        let refusal = sender.refusal
        // The cause of the refusal may be gone.
        sender.start()
        switch refusal {
        case .shardNotEmpty?: return .error("\(sender.receiver.name) has keys of its own: keys can only move to a shard that has none")
        case .keysElsewhere?: return .error("the shard that \(sender.receiver.name) names after 'from' does not have its keys")
        default: return sender.stage == .finished ? .done : .progress(sender.text)
        }
    }

    /// Leaves out transfers that were refused.
    var progress: [KeyMoveProgress] {
        guard ballot != nil else { return [] }
        return senders.filter { $0.refusal == nil }.compactMap { sender in
            sender.stage.map { KeyMoveProgress(receiver: sender.receiver.id, stage: $0, copiedCount: sender.copiedCount) }
        }
    }
}

/// The progress of a leader's key transfer to another shard.
package struct KeyMoveProgress: Hashable, Sendable {
    package let receiver: ShardID
    package let stage: KeyTransfer.Stage
    package let copiedCount: Int
}

extension KeySender {
    fileprivate var text: String {
        switch stage {
        case nil: "begins to move"
        case .copying: "\(copiedCount) keys copied"
        case .handingOver: "hands the keys over"
        case .handedOver: "serves its keys; their former rows are being deleted"
        case .finished: "has its keys"
        }
    }
}
