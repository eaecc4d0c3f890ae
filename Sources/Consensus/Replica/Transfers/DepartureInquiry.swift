import DecreeCommands
import DecreePaxos
import DecreeShardState
import DecreeSharding

/// Finds out which keys a shard had moved to other shards before it lost all its replicas and began again empty
/// (docs/internals/moving-keys.md, "A shard that begins empty"). It asks every shard that these keys pass through according to the shard
/// map, since the first receiver may have been lost too.
final class DepartureInquiry {
    /// One split or merge that takes keys to `receiver`.
    private struct Move: Hashable {
        let receiver: ShardID
        /// The shard that is merged into the receiver. Nil for a split.
        let mergedShard: ShardID?

        func progress(at receiver: KeyTransfers) -> Progress {
            guard let own = receiver[mergedShard.map { .mergeFrom($0.rawValue) } ?? .first] else { return .notStarted }
            return own.hasArrived ? .arrived : own.link == .first && own.isFirstRange ? .notStarted : .prepared
        }
    }

    private enum Progress {
        case notStarted
        case prepared
        case arrived
    }

    private struct Departure {
        let move: Move
        let keys: KeyBounds
        /// The later splits and merges by which the receiver passes some of these keys on to further shards.
        let laterMoves: [Move]
    }

    /// How long to wait for a silent receiver. The shard serves none of its keys meanwhile, so the wait is short.
    private static let answerTimeout = TimeSpan.milliseconds(1000)

    let history: ShardHistory
    private let endsAt: Instant
    private let departures: [Departure]
    /// How far each move has come, according to its receiver. A move is missing until its receiver has answered.
    private var progress: [Move: Progress] = [:]
    private var movesAwaitingAnswer: Set<Move> = []

    init(of shard: ShardDescription, in history: ShardHistory, at now: Instant) {
        self.history = history
        // Wait for answers without a timeout if this shard is merged into another one, and had itself received keys from a split or merge.
        // It could not serve those keys again anyway, so it loses nothing by waiting to learn whether it had passed all of them on.
        let mayBeEmptied = shard.target != nil && (shard.source != nil || history.isTarget(shard))
        endsAt = mayBeEmptied ? .distantFuture : now + Self.answerTimeout
        let splits = history.receivers(of: shard) + history.removedReceivers(of: shard)
        var firstMoves = splits.map { (Move(receiver: $0.id, mergedShard: nil), $0.keys) }
        if let target = history.target(of: shard) { firstMoves.append((Move(receiver: target.id, mergedShard: shard.id), target.keys)) }
        let ways = firstMoves.isEmpty ? [] : history.stretches.map { Self.moves(of: $0, from: shard.id, in: history) }
        departures = firstMoves.map { move, keys in
            Departure(move: move, keys: KeyBounds(keys), laterMoves: ways.filter { $0.first == move }.flatMap { $0.dropFirst() })
        }
    }

    private static func moves(of stretch: ShardHistory.Stretch, from shard: ShardID, in history: ShardHistory) -> [Move] {
        let holders = stretch.holders.drop { $0 != shard }
        return zip(holders, holders.dropFirst()).map { giver, receiver in
            let isMerge = history[giver]?.target == receiver && history[giver]?.keys.contains(stretch.keys.lower) == true
            return Move(receiver: receiver, mergedShard: isMerge ? giver : nil)
        }
    }

    /// Asks each receiving shard that has not answered yet how far its split or merge has come. Calls `onAnswer` for each answer.
    func askReceivers(_ shard: (ShardID) -> (any CommandExecutor)?, onAnswer: @escaping () -> Void) {
        for move in departures.flatMap({ [$0.move] + $0.laterMoves }) where progress[move] == nil && !movesAwaitingAnswer.contains(move) {
            guard !isReceiverRemoved(move), let receiver = shard(move.receiver) else { continue }
            movesAwaitingAnswer.insert(move)
            receiver.execute(.query(.transfers), isLocal: false) { [weak self] reply in
                self?.movesAwaitingAnswer.remove(move)
                guard let transfers = reply.transfers else { return }
                self?.progress[move] = move.progress(at: transfers)
                onAnswer()
            }
        }
    }

    /// Whether the receiving shard has been removed from the shard map. That happens only after it has got its keys and passed them on.
    private func isReceiverRemoved(_ move: Move) -> Bool { history[move.receiver]?.isRemoved == true }

    private func hasPassedOn(_ departure: Departure) -> Bool {
        isReceiverRemoved(departure.move)
            || departure.laterMoves.contains { isReceiverRemoved($0) || progress[$0] ?? .notStarted != .notStarted }
    }

    /// Whether this shard is merged into another one, and all its keys have arrived at other shards. This proves that its lost replicas had
    /// finished every split and merge, and held no keys any more.
    var haveAllKeysLeft: Bool {
        departures.last?.move.mergedShard != nil && departures.allSatisfy { hasPassedOn($0) || progress[$0.move] == .arrived }
    }

    /// Returns the splits and merges that the shard's new, empty replicas have to record in their log as begun or finished. Nil while
    /// answers of the receivers are missing.
    func transfers(numbered attempt: UInt64, at now: Instant) -> [KeyTransfer]? {
        var transfers: [KeyTransfer] = []
        for departure in departures {
            let move = departure.move
            let hasLeft = hasPassedOn(departure)
            if !hasLeft {
                guard departure.laterMoves.allSatisfy({ progress[$0] != nil }), progress[move] != nil || now >= endsAt else { return nil }
                if progress[move] == .notStarted { continue }
            }
            // If it is unknown whether the receiver serves the keys, record the stage `handingOver`. A `KeySender` then finds out, and
            // resumes serving the keys here unless the receiver does.
            let link: KeyTransfer.Link = move.mergedShard == nil ? .split(to: move.receiver.rawValue) : .mergeInto(move.receiver.rawValue)
            transfers.append(KeyTransfer(link, keys: departure.keys, attempt: attempt, stage: hasLeft ? .finished : .handingOver))
        }
        return transfers
    }
}
