import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// Counts the keys of each shard. A key that moves between shards during the count is counted exactly once (docs/internals/moving-keys.md,
/// "Counting keys").
struct ClusterKeyCounter {
    typealias Completion = (ServiceReply) -> Void

    /// The counting query to send to each shard: `count`, `databaseSizes` or `keyCounts`.
    let query: Query
    /// The count is retried until this time if keys move between shards while it runs. Nil if an estimate is enough.
    let deadline: Instant?
    let clock: RouterClock
    let shards: () -> [ShardDescription]
    /// Returns the shards' indexes, grouped into stages so that keys move only from an earlier stage to a later one.
    let shardsInKeyMoveOrder: () -> [[Int]]
    let queryShard: (Query, _ ordinal: Int, @escaping Completion) -> Void
    let failure: Completion
    /// Called with each shard's counts, by shard index. If only an estimate was asked for, a shard that is handing keys over has nil.
    let success: ([KeyCounts?]) -> Void

    func count() {
        let layout = shards()
        let stages = shardsInKeyMoveOrder()
        let sources = deadline == nil ? [] : stages.dropLast().flatMap(\.self)
        readCompletedHandovers(of: sources, in: layout) { before in
            count(stages[...], in: layout, adding: Array(repeating: nil, count: layout.count)) { numbers in
                readCompletedHandovers(of: sources, in: layout) { $0 == before ? success(numbers) : retry() }
            }
        }
    }

    /// Counts stage by stage, so shards that send keys come before those that receive them. Otherwise both could miss a moving key.
    private func count(
        _ stages: ArraySlice<[Int]>, in layout: [ShardDescription], adding counted: [KeyCounts?], then: @escaping ([KeyCounts?]) -> Void
    ) {
        guard let ordinals = stages.first else { return then(counted) }
        queryEachShard(ordinals, query, in: layout) { replies in
            var numbers = counted
            for (ordinal, reply) in zip(ordinals, replies) {
                switch reply {
                case .keysElsewhere where deadline == nil: break
                case .keysElsewhere: return retry()
                case .failed, .outcome(.failed): return failure(reply)
                case .outcome(let outcome):
                    guard let counts = KeyCounts(outcome) else { return failure(.failed(.unavailable("a shard's answer is no count"))) }
                    numbers[ordinal] = counts
                }
            }
            count(stages.dropFirst(), in: layout, adding: numbers, then: then)
        }
    }

    /// Asks each shard for its completed outgoing key moves, and passes their attempt ids to `then`.
    private func readCompletedHandovers(of ordinals: [Int], in layout: [ShardDescription], then: @escaping ([[UInt64]]) -> Void) {
        queryEachShard(ordinals, .transfers, in: layout) { replies in
            var attempts: [[UInt64]] = []
            for reply in replies {
                guard let transfers = reply.decodedKeyTransfers else { return failure(reply) }
                attempts.append(transfers.all.filter(\.hasLeft).map(\.attempt))
            }
            then(attempts)
        }
    }

    /// Sends the query to these shards. If the list of shards has changed, the indexes are stale, so the whole count restarts.
    private func queryEachShard(_ ordinals: [Int], _ query: Query, in layout: [ShardDescription], then: @escaping ([ServiceReply]) -> Void)
    {
        guard shards() == layout else { return count() }
        gatherReplies(ordinals.count, send: { queryShard(query, ordinals[$0], $1) }, then: then)
    }

    private func retry() {
        guard let deadline, clock.now() < deadline else { return failure(.keysElsewhere) }
        clock.runAfter(RouterClock.keyHandOverRetryDelay, count)
    }
}
