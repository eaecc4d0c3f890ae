import Commands
import Paxos
import Replica
import Rows
import ShardState
import Sharding

/// What one event loop's transactions across shards have come to.
package struct TransactionCounts: Hashable, Sendable {
    package var committed: UInt64 = 0
    /// Those that have written nothing.
    package var read: UInt64 = 0
    package var failed: UInt64 = 0
    /// Attempts that another command has spoilt.
    package var conflicts: UInt64 = 0
    /// Attempts that have waited for their locks first.
    package var waits: UInt64 = 0

    package init() {}

    package mutating func add(_ other: TransactionCounts) {
        (committed, read, failed) = (committed + other.committed, read + other.read, failed + other.failed)
        (conflicts, waits) = (conflicts + other.conflicts, waits + other.waits)
    }
}

/// Carries out the commands of this event loop's clients whose keys lie in several shards (docs/internals/transactions.md, "Transactions across shards").
/// It keeps nothing that a recovery would need.
final class Coordinator {
    typealias Completion = (ServiceReply) -> Void

    let port: any CrossShardPort
    let clock: RouterClock
    let links: ShardLinks
    let decisions: Decisions
    var counts: TransactionCounts = TransactionCounts()
    private unowned let router: Router
    private let identity: UInt64
    private var lastNumber: UInt64 = 0
    private let lines: KeyLines = KeyLines()

    init(_ router: Router, port: any CrossShardPort, clock: RouterClock, identity: UInt64) {
        (self.router, self.port, self.clock, self.identity) = (router, port, clock, identity)
        links = ShardLinks(clock: clock) { [weak router] in router?.plainShard(ShardID(name: $0)) }
        decisions = Decisions(links, clock: clock)
        lines.start = { [unowned self] in start($0) }
    }

    var requestTimeout: TimeSpan { router.cluster.settings.requestTimeout }
    var handOverMax: TimeSpan { router.handOverMax }

    func layout() -> ShardLayout { router.layout() }

    func nextID() -> TransactionID {
        lastNumber &+= 1
        return TransactionID(number: lastNumber, coordinator: identity)
    }

    /// A shard prepares no transaction up to this number.
    func pass(floor: UInt64) { lastNumber = max(lastNumber, floor) }

    /// The reply is `ServiceReply.belowLevel` if a shard takes no part in transactions yet. Nothing has happened then.
    func execute(_ command: Command, completion: @escaping Completion) {
        guard case .mutation(let mutation) = command else { return CrossShardCommand(command, self, completion: completion).begin() }
        lines.add(KeyLines.Write(mutation, layout(), arrivedAt: clock.now(), completion: completion))
    }

    private func start(_ batch: KeyLines.Batch) {
        CrossShardCommand(batch.commands.batched, self) { [self] reply in
            // Those behind it would each wait for the same shard in turn.
            let isUnreachable: Bool =
                if case .failed(.unavailable) = reply { true } else if case .failed(.indeterminate) = reply { true } else { false }
            lines.finish(batch, with: reply, refusingBefore: isUnreachable ? clock.now() - requestTimeout / 2 : nil)
        }.begin()
    }
}

extension ServiceReply {
    static let belowLevel: ServiceReply = .failed(.below(.v3))
    static let behindSilentShard: ServiceReply = .failed(.unavailable("a shard of these keys does not answer: nothing happened"))

    /// Nothing has happened, and less at once may succeed.
    var isTooLarge: Bool {
        switch self {
        case .failed(.tooLarge), .outcome(.failed(.answersTooLarge)): true
        default: false
        }
    }
}
