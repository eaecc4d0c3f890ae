import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// Counts the keys of each shard, so that a key that moves meanwhile counts exactly once (docs/internals/moving-keys.md, "Counting
/// keys").
struct KeyCounter {
    typealias Completion = (ServiceReply) -> Void

    /// `count`, `databaseSizes` or `keyCounts`.
    let query: Query
    /// Until when a count that a hand-over has spoilt is repeated. Nil if an estimate will do.
    let deadline: Instant?
    let clock: RouterClock
    let shards: () -> [ShardDescription]
    /// The shards' ordinals, grouped so that keys move only from an earlier stage to a later one.
    let stages: () -> [[Int]]
    let ask: (Query, _ ordinal: Int, @escaping Completion) -> Void
    let failure: Completion
    /// Gets the counts by ordinal. In an estimate, a shard that can't count has nil.
    let success: ([KeyCounts?]) -> Void

    func count() {
        let layout = shards()
        let stages = stages()
        let sources = deadline == nil ? [] : stages.dropLast().flatMap(\.self)
        readDepartures(of: sources, in: layout) { before in
            count(stages[...], in: layout, adding: Array(repeating: nil, count: layout.count)) { numbers in
                readDepartures(of: sources, in: layout) { $0 == before ? success(numbers) : retry() }
            }
        }
    }

    /// Counts sources before their receivers. In the opposite order, keys that move between the two queries would be counted by neither.
    private func count(
        _ stages: ArraySlice<[Int]>, in layout: [ShardDescription], adding counted: [KeyCounts?], then: @escaping ([KeyCounts?]) -> Void
    ) {
        guard let ordinals = stages.first else { return then(counted) }
        askEach(ordinals, query, in: layout) { replies in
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

    /// Passes on, for each shard, the attempts by which keys have left it.
    private func readDepartures(of ordinals: [Int], in layout: [ShardDescription], then: @escaping ([[UInt64]]) -> Void) {
        askEach(ordinals, .transfers, in: layout) { replies in
            var attempts: [[UInt64]] = []
            for reply in replies {
                guard let transfers = reply.decodedKeyTransfers else { return failure(reply) }
                attempts.append(transfers.all.filter(\.hasLeft).map(\.attempt))
            }
            then(attempts)
        }
    }

    /// Starts over if the cluster's shards have changed, since the ordinals then mean others.
    private func askEach(_ ordinals: [Int], _ query: Query, in layout: [ShardDescription], then: @escaping ([ServiceReply]) -> Void) {
        guard shards() == layout else { return count() }
        gatherReplies(ordinals.count, send: { ask(query, ordinals[$0], $1) }, then: then)
    }

    private func retry() {
        guard let deadline, clock.now() < deadline else { return failure(.keysElsewhere) }
        clock.runAfter(RouterClock.keyHandOverRetryDelay, count)
    }
}
