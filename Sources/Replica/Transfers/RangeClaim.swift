import Paxos
package import ShardState
package import Sharding

/// Has a shard's leader write the shard's range into the log, where the log lacks it (docs/protocol.md, "A shard's range").
final class RangeClaim {
    private static let retryDelay: TimeSpan = .milliseconds(500)

    private let keys: KeyBounds
    private let isAwaited: Bool
    private let replica: Replica
    private let readTransfers: (@escaping (ServiceReply) -> Void) -> Void
    var peers: [NodeID] = []
    var connectedNodes: [NodeID] = []
    private var ballot: Ballot?
    /// The log has the range. That does not change while this process runs.
    private var isRecorded: Bool = false
    private(set) var deadline: Instant = .distantFuture

    /// `isAwaited`: the keys have yet to come from another shard.
    init(_ keys: KeyBounds, isAwaited: Bool, _ replica: Replica, readTransfers: @escaping (@escaping (ServiceReply) -> Void) -> Void) {
        self.keys = keys
        self.isAwaited = isAwaited
        self.replica = replica
        self.readTransfers = readTransfers
    }

    func tick() {
        guard !isRecorded else { return }
        let leads = replica.status.level >= .third ? replica.status.leads : nil
        if leads != ballot { (ballot, deadline) = (leads, leads == nil ? .distantFuture : replica.timing.now) }
        guard replica.timing.now >= deadline else { return }
        deadline = .distantFuture
        readTransfers { [weak self] reply in if let self, ballot == leads { compare(reply.transfers) } }
    }

    private func compare(_ transfers: KeyTransfers?) {
        guard let transfers else { return retry() }
        if let own = transfers.incoming {
            isRecorded = isAwaited || !own.isFirstRange || own.keys == keys && own.stage == .finished
            guard !isRecorded else { return }
            // A connected peer has started with these ranges, and has found no key that they would hide.
            guard peers.allSatisfy(connectedNodes.contains) else { return retry() }
        }
        replica.proposeOwn(.transfer(.claim(keys, isAwaited: isAwaited)))
    }

    private func retry() {
        deadline = replica.timing.now + Self.retryDelay
        replica.timing.requestIteration()
    }
}

extension KeyBounds {
    package init(_ range: KeyRange) { self.init(lower: range.lower, upper: range.upper) }
}

extension KeyTransfers {
    /// Keys that the shard has handed over, and that this description still gives it.
    package func handedOverPart(of shard: ShardDescription) -> KeyBounds? {
        all.first { $0.hasLeft && shard.keys.contains($0.keys.lower) && $0.link != shard.target.map { .mergeInto($0.rawValue) } }?.keys
    }
}
