import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// Counts a database's keys in each shard, so that a key that moves meanwhile counts exactly once (docs/internals/moving-keys.md, "Counting
/// keys").
struct KeyCounter {
    typealias Completion = (ServiceReply) -> Void

    let database: Database
    /// Until when a count that a hand-over has spoilt is repeated. Nil if an estimate will do, in which a shard that can't count has one key.
    let deadline: Instant?
    let clock: RouterClock
    let shards: () -> [ShardDescription]
    /// The shards' ordinals, grouped so that keys move only from an earlier stage to a later one.
    let stages: () -> [[Int]]
    let ask: (Query, _ ordinal: Int, @escaping Completion) -> Void
    let failure: Completion
    /// Gets the counts by ordinal.
    let success: ([Int64]) -> Void

    func count() {
        let layout = shards()
        let stages = stages()
        let sources = deadline == nil ? [] : stages.dropLast().flatMap(\.self)
        readDepartures(of: sources, in: layout) { before in
            count(stages[...], in: layout, adding: Array(repeating: 0, count: layout.count)) { numbers in
                readDepartures(of: sources, in: layout) { $0 == before ? success(numbers) : retry() }
            }
        }
    }

    /// Counts sources before their receivers. In the opposite order, keys that move between the two queries would be counted by neither.
    private func count(
        _ stages: ArraySlice<[Int]>, in layout: [ShardDescription], adding counted: [Int64], then: @escaping ([Int64]) -> Void
    ) {
        guard let ordinals = stages.first else { return then(counted) }
        // Nodes of older releases do not know the `databaseSizes` query. So database 0 is counted with `count`, which all releases know.
        askEach(ordinals, database == .first ? .count : .databaseSizes, in: layout) { replies in
            var numbers = counted
            for (ordinal, reply) in zip(ordinals, replies) {
                switch reply {
                case .outcome(.integer(let number)) where number >= 0: numbers[ordinal] = number
                case .outcome(.integers(let sizes)) where sizes.count == Database.count:
                    numbers[ordinal] = max(0, sizes[Int(database.number)] ?? 0)
                case .keysElsewhere where deadline == nil: numbers[ordinal] = 1
                case .keysElsewhere: return retry()
                case .failed, .outcome(.failed): return failure(reply)
                case .outcome: return failure(.failed(.unavailable("a shard's answer is no count")))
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
