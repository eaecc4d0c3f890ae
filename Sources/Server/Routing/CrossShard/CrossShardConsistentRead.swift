import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Reads several shards as of one instant, without writing to any log. It reads all shards, and then checks that none of the keys has
/// changed meanwhile.
struct CrossShardConsistentRead {
    typealias AnswersByShard = [String: ParticipantAnswer]

    let shardLinks: CoordinatorShardLinks
    let onAttemptFailure: (TransactionAttemptFailure) -> Void

    /// Reads the shards, and then reads them again to check that their keys have not changed. A shard that is at least twice as far as all
    /// others is read only once, between those two rounds. It then needs no check, which saves the slowest round trip.
    func readAndValidate(_ reads: [String: ParticipantRead], then: @escaping (AnswersByShard) -> Void) {
        let byDistance: [(shard: String, distance: TimeSpan)] = reads.keys.sorted()
            .compactMap { shard in shardLinks.distance(to: shard).map { (shard, $0) } }
            .sorted { ($0.distance, $0.shard) < ($1.distance, $1.shard) }
        let next = byDistance.dropLast().last?.distance ?? .zero
        let last = byDistance.last.flatMap { next * 2 <= $0.distance ? $0.shard : nil }
        let near = reads.filter { $0.key != last }
        sendReads(near.mapValues(Self.skippingRoundIfSafe)) { first in
            sendReads(reads.filter { $0.key == last }) { second in
                var checks = near
                for (shard, answer) in first {
                    checks[shard]?.since = answer.readPoint
                    checks[shard]?.transaction = Transaction(conditions: near[shard]?.transaction.conditions ?? [], commands: [])
                }
                sendReads(checks) { third in
                    guard first.allSatisfy({ third[$0.key]?.stamps == $0.value.stamps }) else { return onAttemptFailure(.conflict) }
                    then(first.merging(second) { $1 })
                }
            }
        }
    }

    /// A round between a read and its check would give busy keys time to change. The check is confirmed, and covers all that the first
    /// read shows, except for the shard's time and for a failed watch.
    private static func skippingRoundIfSafe(_ read: ParticipantRead) -> ParticipantRead {
        var read = read
        read.mayBeStale = read.transaction.conditions.isEmpty && read.transaction.commands.allSatisfy(\.showsOnlyValues)
        return read
    }

    /// Sends the reads in parallel, and passes the answers to `then`. If a shard returns no version for a key, the attempt fails with a
    /// conflict, since a change to that key could not be detected.
    func sendReads(_ reads: [String: ParticipantRead], then: @escaping (AnswersByShard) -> Void) {
        let sorted = reads.sorted { $0.key < $1.key }
        gatherReplies(sorted.count) { index, done in
            shardLinks.read(sorted[index].value, at: sorted[index].key, completion: done)
        } then: { replies in
            var answers: AnswersByShard = [:]
            for ((shard, read), reply) in zip(sorted, replies) {
                guard case .outcome(let outcome) = reply, let answer = ParticipantAnswer(outcome, to: read) else {
                    return onAttemptFailure(TransactionAttemptFailure(reply))
                }
                guard !answer.stamps.contains(nil) else { return onAttemptFailure(.conflict) }
                answers[shard] = answer
            }
            then(answers)
        }
    }
}

extension Command {
    /// Whether this is a `GET`, an `MGET` or an `EXISTS`.
    fileprivate var showsOnlyValues: Bool { if case .query(.get) = self { true } else { operation is any SplitsByShard } }
}
