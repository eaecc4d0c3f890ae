import DecreeCommands
import DecreePaxos
import DecreeShardState
import DecreeSharding

/// Finds out which keys a shard had moved to other shards before it lost all its replicas and began again empty
/// (docs/internals/moving-keys.md, "A shard that begins empty"). It asks every shard that these keys pass through according to the shard
/// map, since the first receiver may have been lost too.
final class MovedKeysLookup {
    private struct SplitOrMerge: Hashable {
        let receiver: ShardID
        /// The shard that is merged into the receiver. Nil for a split.
        let mergeSourceShard: ShardID?

        func progress(at receiver: KeyTransfers) -> ReceiverProgress {
            guard let own = receiver[mergeSourceShard.map { .mergeFrom($0.rawValue) } ?? .first] else { return .notStarted }
            return own.hasArrived ? .keysArrived : own.link == .first && own.isInitialRange ? .notStarted : .preparedToReceive
        }
    }

    private enum ReceiverProgress {
        case notStarted
        case preparedToReceive
        case keysArrived
    }

    private struct OutgoingKeyRange {
        let firstMove: SplitOrMerge
        let keys: KeyBounds
        /// The later splits and merges by which the receiver passes some of these keys on to further shards.
        let laterMoves: [SplitOrMerge]
    }

    /// How long to wait for a silent receiver. The shard serves none of its keys meanwhile, so the wait is short.
    private static let answerTimeout = TimeSpan.milliseconds(1000)

    let history: ShardHistory
    private let answerDeadline: Instant
    private let outgoingRanges: [OutgoingKeyRange]
    /// How far each move has come, according to its receiver. A move is missing until its receiver has answered.
    private var progressByMove: [SplitOrMerge: ReceiverProgress] = [:]
    private var movesAwaitingAnswer: Set<SplitOrMerge> = []

    init(of shard: ShardDescription, in history: ShardHistory, at now: Instant) {
        self.history = history
        // If this shard had received keys from another one, and is itself merged away, wait for the answers without a timeout. It could not
        // serve those keys again anyway, so it loses nothing by waiting to learn whether it had passed them all on.
        let mayBeEmptied = shard.target != nil && (shard.source != nil || history.isMergeTarget(shard))
        answerDeadline = mayBeEmptied ? .distantFuture : now + Self.answerTimeout
        let splits = history.receivers(of: shard) + history.removedSplitShards(of: shard)
        var firstMoves = splits.map { (SplitOrMerge(receiver: $0.id, mergeSourceShard: nil), $0.keys) }
        if let target = history.target(of: shard) {
            firstMoves.append((SplitOrMerge(receiver: target.id, mergeSourceShard: shard.id), target.keys))
        }
        let ways = firstMoves.isEmpty ? [] : history.stretches.map { Self.splitsAndMerges(of: $0, from: shard.id, in: history) }
        outgoingRanges = firstMoves.map { move, keys in
            OutgoingKeyRange(
                firstMove: move, keys: KeyBounds(keys), laterMoves: ways.filter { $0.first == move }.flatMap { $0.dropFirst() })
        }
    }

    private static func splitsAndMerges(of stretch: ShardHistory.RangeRoute, from shard: ShardID, in history: ShardHistory)
        -> [SplitOrMerge]
    {
        let holders = stretch.holders.drop { $0 != shard }
        return zip(holders, holders.dropFirst()).map { giver, receiver in
            let isMerge = history[giver]?.target == receiver && history[giver]?.keys.contains(stretch.keys.lower) == true
            return SplitOrMerge(receiver: receiver, mergeSourceShard: isMerge ? giver : nil)
        }
    }

    /// Asks each receiving shard that has not answered yet how far its split or merge has come. Calls `onAnswer` for each answer.
    func askReceiversForProgress(_ shard: (ShardID) -> (any CommandExecutor)?, onAnswer: @escaping () -> Void) {
        for move in outgoingRanges.flatMap({ [$0.firstMove] + $0.laterMoves })
        where progressByMove[move] == nil && !movesAwaitingAnswer.contains(move) {
            guard !isReceiverRemoved(move), let receiver = shard(move.receiver) else { continue }
            movesAwaitingAnswer.insert(move)
            receiver.execute(.query(.transfers), isLocal: false) { [weak self] reply in
                self?.movesAwaitingAnswer.remove(move)
                guard let transfers = reply.decodedKeyTransfers else { return }
                self?.progressByMove[move] = move.progress(at: transfers)
                onAnswer()
            }
        }
    }

    /// Whether the receiving shard has been removed from the shard map. That happens only after it has got its keys and passed them on.
    private func isReceiverRemoved(_ move: SplitOrMerge) -> Bool { history[move.receiver]?.isRemoved == true }

    private func hasReceiverPassedKeysOn(_ departure: OutgoingKeyRange) -> Bool {
        isReceiverRemoved(departure.firstMove)
            || departure.laterMoves.contains { isReceiverRemoved($0) || progressByMove[$0] ?? .notStarted != .notStarted }
    }

    /// Whether this shard is merged into another one, and all its keys have arrived at other shards. This proves that its lost replicas had
    /// finished every split and merge, and held no keys any more.
    var haveAllKeysMovedAway: Bool {
        outgoingRanges.last?.firstMove.mergeSourceShard != nil
            && outgoingRanges.allSatisfy { hasReceiverPassedKeysOn($0) || progressByMove[$0.firstMove] == .keysArrived }
    }

    /// Returns the splits and merges that the shard's new, empty replicas have to record in their log as begun or finished. Nil while
    /// answers of the receivers are missing.
    func outgoingTransfers(attemptNumber attempt: UInt64, at now: Instant) -> [KeyTransfer]? {
        var transfers: [KeyTransfer] = []
        for departure in outgoingRanges {
            let move = departure.firstMove
            let hasLeft = hasReceiverPassedKeysOn(departure)
            if !hasLeft {
                guard departure.laterMoves.allSatisfy({ progressByMove[$0] != nil }), progressByMove[move] != nil || now >= answerDeadline
                else { return nil }
                if progressByMove[move] == .notStarted { continue }
            }
            // If it is unknown whether the receiver serves the keys, record the stage `handingOver`. A `KeySender` then finds out, and
            // resumes serving the keys here unless the receiver does.
            let link: KeyTransfer.Link =
                move.mergeSourceShard == nil ? .split(to: move.receiver.rawValue) : .mergeInto(move.receiver.rawValue)
            transfers.append(KeyTransfer(link, keys: departure.keys, attempt: attempt, stage: hasLeft ? .finished : .handingOver))
        }
        return transfers
    }
}
