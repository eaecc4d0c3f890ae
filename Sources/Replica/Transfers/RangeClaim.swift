package import KeyValue
import Paxos
package import Sharding

/// Has a shard's leader write the shard's range into the log, where the log lacks it (docs/protocol.md, "A shard's range").
final class RangeClaim {
    /// How it reaches the shard.
    struct Access {
        let readTransfers: (@escaping (ServiceReply) -> Void) -> Void
        let propose: (Mutation) -> Void
        /// Whether every other node is connected. Each has then started with these ranges, and has found no key that they would hide.
        let reachesAllNodes: () -> Bool
    }

    private static let retryDelay: TimeSpan = .milliseconds(500)

    private let keys: KeyBounds
    private let isAwaited: Bool
    private let access: Access
    private let timing: any TimingPort
    private var ballot: Ballot?
    /// The log has the range. That does not change while this process runs.
    private var isRecorded: Bool = false
    private(set) var deadline: Instant = .distantFuture

    /// `isAwaited`: the keys have yet to come from another shard.
    init(_ keys: KeyBounds, isAwaited: Bool, _ access: Access, _ timing: any TimingPort) {
        self.keys = keys
        self.isAwaited = isAwaited
        self.access = access
        self.timing = timing
    }

    func follow(_ status: GroupStatus) {
        guard !isRecorded else { return }
        let leads = status.level >= .third ? status.leads : nil
        if leads != ballot { (ballot, deadline) = (leads, leads == nil ? .distantFuture : timing.now) }
        guard timing.now >= deadline else { return }
        deadline = .distantFuture
        access.readTransfers { [weak self] reply in if let self, ballot == leads { compare(reply.transfers) } }
    }

    private func compare(_ transfers: KeyTransfers?) {
        guard let transfers else { return retry() }
        if let own = transfers.incoming {
            isRecorded = isAwaited || !own.isFirstRange || own.keys == keys && own.stage == .finished
            guard !isRecorded else { return }
            guard access.reachesAllNodes() else { return retry() }
        }
        access.propose(.transfer(.claim(keys, isAwaited: isAwaited)))
    }

    private func retry() {
        deadline = timing.now + Self.retryDelay
        timing.requestIteration()
    }
}

extension KeyBounds {
    package init(_ range: KeyRange) { self.init(lower: range.lower, upper: range.upper) }
}
