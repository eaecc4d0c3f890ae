import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSharding
import DequeModule

/// Reads one page of `SCAN`. Shards are scanned in the order of their key ranges, and a page continues into the next shard until it is
/// full. Each shard costs round trips, so a page that has passed some shards asks further ones concurrently.
final class ScanPageReader {
    private final class ShardRead {
        let position: ScanPosition
        let keyCount: Int
        var reply: ServiceReply?

        init(at position: ScanPosition, keyCount: Int) {
            self.position = position
            self.keyCount = keyCount
        }
    }

    private static let shardsPerPageMax: Int = 64
    /// The time after which a page of `SCAN` is returned even if it is not full, instead of continuing into another shard. Some clients
    /// wait only 2 s for a reply.
    private static let timeBudgetPerPage: TimeSpan = .milliseconds(1000)
    /// How many shards are asked concurrently, for each that the page has passed. This bounds the reads whose keys are not needed in the end.
    private static let readAheadFactor: Int = 3

    private let requestedKeyCount: Int
    private let endsAt: Instant
    private let now: () -> Instant
    /// Returns the present cluster map, which can change while a page goes from one shard to the next.
    private let cluster: () -> ClusterDescription
    /// Must return false while keys move: a moving key could be missed unless its source is read before its destination.
    private let mayReadAhead: () -> Bool
    private let scanShard: (ScanPosition, _ count: Int, _ completion: @escaping (ServiceReply) -> Void) -> Void
    /// Nil once it has been called.
    private var completion: ((ServiceReply) -> Void)?
    private var cursor: UInt64
    private var keys: [Key] = []
    private var passedShardCount: Int = 0
    private var reads: Deque<ShardRead> = []

    init(
        from cursor: UInt64, keyCount: Int, now: @escaping () -> Instant, cluster: @escaping () -> ClusterDescription,
        mayReadAhead: @escaping () -> Bool, scanShard: @escaping (ScanPosition, Int, @escaping (ServiceReply) -> Void) -> Void,
        completion: @escaping (ServiceReply) -> Void
    ) {
        self.cursor = cursor
        requestedKeyCount = keyCount
        endsAt = now() + Self.timeBudgetPerPage
        self.now = now
        self.cluster = cluster
        self.mayReadAhead = mayReadAhead
        self.scanShard = scanShard
        self.completion = completion
    }

    private var missingKeyCount: Int { requestedKeyCount - keys.count }

    func begin() { ask(shardCount: 1) }

    /// Asks the shards from `cursor` on. A cursor that lies beyond the last shard ends the scan without an error, as an invalid cursor does
    /// in Redis.
    private func ask(shardCount: Int) {
        let map = cluster()
        guard let first = ScanPosition(at: ScanCursor(rawValue: cursor), in: map) else { return finish(.page(next: 0, keys: keys)) }
        let positions = sequence(first: first) { $0.startOfNextShard(in: map) }.prefix(shardCount)
        reads = Deque(positions.map { ShardRead(at: $0, keyCount: missingKeyCount) })
        for read in reads where reads.contains(where: { $0 === read }) {
            scanShard(read.position, read.keyCount) { [self] reply in
                read.reply = reply
                if read === reads.first { takeReplies() }
            }
        }
    }

    private func takeReplies() {
        while let read = reads.first, let reply = read.reply {
            reads.removeFirst()
            // If a shard fails, the keys of the earlier shards are still returned. The next page starts at this shard, and reports the
            // failure.
            guard case .outcome(.page(let next, let more)) = reply else {
                return keys.isEmpty ? finish(with: reply) : finish(.page(next: cursor, keys: keys))
            }
            guard more.count <= missingKeyCount || read.keyCount == missingKeyCount else { return ask(shardCount: 1) }
            guard let following = read.position.nextCursor(nextRowID: next) else {
                return finish(with: .failed(.unavailable("row ids above \(ScanCursor.rowIDMax) can't be scanned")))
            }
            if keys.isEmpty { keys = more } else { keys += more }
            cursor = following
            passedShardCount += 1
            guard next == 0, following != 0, missingKeyCount > 0, passedShardCount < Self.shardsPerPageMax, now() < endsAt else {
                return finish(.page(next: following, keys: keys))
            }
        }
        guard reads.isEmpty else { return }
        ask(shardCount: mayReadAhead() ? min(passedShardCount * Self.readAheadFactor, Self.shardsPerPageMax - passedShardCount) : 1)
    }

    private func finish(_ page: Outcome) { finish(with: .outcome(page)) }

    private func finish(with reply: ServiceReply) {
        reads = []
        completion.take()?(reply)
    }
}
