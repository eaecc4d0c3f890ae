package import KeyValue
import Paxos
import Sharding

/// Carries out a flush, or a change of the function libraries, in every shard that serves keys. It is atomic within each shard.
///
/// A new shard gets the change only if its source has handed the keys over by the time that the source has the change. Otherwise the copy brings the
/// change along.
final class ClusterWideChange {
    private let mutation: Mutation
    private let cluster: ClusterDescription
    private let executor: (ShardID) -> any CommandExecutor
    private let clock: RouterClock
    private let deadline: Instant
    private let completion: (ServiceReply) -> Void
    private var replies: [ServiceReply] = []
    private var openCount: Int = 0

    /// A hand-over is waited for until `timeMax` has passed.
    init(
        _ mutation: Mutation, cluster: ClusterDescription, timeMax: TimeSpan, clock: RouterClock,
        executor: @escaping (ShardID) -> any CommandExecutor, completion: @escaping (ServiceReply) -> Void
    ) {
        self.mutation = mutation
        self.cluster = cluster
        self.executor = executor
        self.clock = clock
        self.completion = completion
        deadline = clock.now() + timeMax
    }

    func begin() { begin(in: cluster.shards.filter { $0.source == nil }) }

    private func begin(in shards: [ShardDescription]) {
        openCount += shards.count
        for shard in shards { apply(in: shard) }
    }

    private func apply(in shard: ShardDescription) {
        let isReceiver = shard.source != nil
        executor(shard.id).execute(.mutation(isReceiver ? mutation.repeatable : mutation), isLocal: false) { [self] reply in
            if reply == .keysElsewhere {
                retry(or: .keysMoving(to: shard.name)) { [self] in apply(in: shard) }
            } else if reply == .outcome(.done) || isReceiver && reply == .outcome(.failed(.noLibrary)) {
                findReceivers(of: shard)
            } else {
                end(reply)
            }
        }
    }

    private func findReceivers(of shard: ShardDescription) {
        executor(shard.id).execute(.query(.transfers), isLocal: false) { [self] reply in
            guard let transfers = reply.transfers else { return end(.failed(.partlyApplied)) }
            if transfers.hasHandedOver(partOf: shard) { return end(.failed(.outdatedMap(shard, hasWritten: true))) }
            let receivers = cluster.shards.filter { $0.source == shard.id }
            if receivers.contains(where: { transfers[$0.id.rawValue]?.stage == .handingOver }) {
                return retry(or: .partlyApplied) { [self] in findReceivers(of: shard) }
            }
            begin(in: receivers.filter { transfers[$0.id.rawValue]?.stage ?? .copying >= .handedOver })
            end(.outcome(.done))
        }
    }

    private func retry(or failure: ServiceFailure, _ body: @escaping () -> Void) {
        if clock.now() < deadline { clock.later(RouterClock.retryDelay, body) } else { end(.failed(failure)) }
    }

    private func end(_ reply: ServiceReply) {
        replies.append(reply)
        openCount -= 1
        guard openCount == 0 else { return }
        guard let failure = replies.first(where: { $0 != .outcome(.done) }) else { return completion(.outcome(.done)) }
        let isExact = !failure.isDefiniteFailure || replies.allSatisfy(\.isDefiniteFailure)
        completion(isExact ? failure : .failed(.partlyApplied))
    }
}

extension Mutation {
    /// Whether every shard has to carry it out.
    package var isClusterWide: Bool {
        switch self {
        case .deleteAll, .deleteDatabase, .changeLibraries: true
        default: false
        }
    }

    /// The same for a shard that may have got the change with its keys already.
    fileprivate var repeatable: Mutation {
        if case .changeLibraries(.load(let libraries, .append)) = self { .changeLibraries(.load(libraries, .replace)) } else { self }
    }
}

extension KeyTransfers {
    /// Whether the shard has handed over keys that this node's map still gives it.
    func hasHandedOver(partOf shard: ShardDescription) -> Bool {
        all.contains { $0.receiver != nil && $0.stage > .copying && shard.keys.contains($0.keys.lower) }
    }
}

extension ServiceFailure {
    static func outdatedMap(_ shard: ShardDescription, hasWritten: Bool) -> ServiceFailure {
        let cause = "keys of shard \(shard.name) have moved to a shard that this node does not know yet"
        return hasWritten
            ? .indeterminate("\(cause), so the command has reached only the others: try again")
            : .unavailable("\(cause): try again")
    }
}
