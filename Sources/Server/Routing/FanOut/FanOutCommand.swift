import DecreeCommands
import DecreeInvariants
import DecreeReplica
import DecreeRows
import DecreeShardState

/// A command for keys of several shards, split into one command for each shard. It also merges their replies into one.
struct FanOutCommand {
    struct ShardPart {
        let shardOrdinal: Int
        let command: Command
        /// The indexes that this part's keys have in the original command's list of keys.
        let originalKeyIndexes: [Int]
    }

    private enum ReplyMergeRule { case valuePerKey, versionPerKey, sumOfCounts }

    let shardParts: [ShardPart]
    private let mergeRule: ReplyMergeRule
    private let keyCount: Int

    /// Returns nil if the command has to be atomic as a whole, and so can't be split. `ordinals` has the index of each key's shard.
    init?(_ command: Command, keys: [[UInt8]], ordinals: [Int]) {
        invariant(keys.count == ordinals.count, "every key has a shard")
        let operation = command.operation as? any SplitsByShard
        guard operation != nil || command == .query(.modifiedSlots(keys: keys)) else { return nil }
        func make(_ keys: [Key]) -> Command {
            guard let part = operation.map({ type(of: $0).init(keys: keys) }) else { return .query(.modifiedSlots(keys: keys)) }
            return (part as? any WriteOperation).map { .mutation(.write($0)) } ?? (part as? any ReadOperation).map { .query(.read($0)) }
                ?? command
        }
        mergeRule = operation.map { type(of: $0).answersPerKey ? .valuePerKey : .sumOfCounts } ?? .versionPerKey
        keyCount = keys.count
        let positionsByOrdinal = Dictionary(grouping: ordinals.indices) { ordinals[$0] }
        shardParts = positionsByOrdinal.sorted { $0.key < $1.key }.map { ordinal, positions in
            ShardPart(shardOrdinal: ordinal, command: make(positions.map { keys[$0] }), originalKeyIndexes: positions)
        }
    }

    /// Sends the parts of a read to their shards, without a transaction, and merges the replies. Each part's `shardOrdinal` is an index into `shards`.
    func execute(at shards: [any CommandExecutor], isLocal: Bool, completion: @escaping (ServiceReply) -> Void) {
        gatherReplies(shardParts.count) { index, done in
            shards[shardParts[index].shardOrdinal].execute(shardParts[index].command, isLocal: isLocal, completion: done)
        } then: {
            completion(mergeReplies($0))
        }
    }

    /// Merges the shards' replies into the reply to the whole command. `replies` is in the order of `shardParts`.
    func mergeReplies(_ replies: [ServiceReply]) -> ServiceReply {
        switch mergeRule {
        case .valuePerKey:
            mergePerKeyReplies(replies, as: Outcome.values) { if case .values(let values) = $0 { Array(values) } else { nil } }
        case .versionPerKey:
            mergePerKeyReplies(replies, as: Outcome.integers) { if case .integers(let versions) = $0 { versions } else { nil } }
        case .sumOfCounts: sumReplies(replies)
        }
    }

    private func mergePerKeyReplies<Item>(_ replies: [ServiceReply], as outcome: ([Item?]) -> Outcome, _ items: (Outcome) -> [Item?]?)
        -> ServiceReply
    {
        invariant(replies.count == shardParts.count, "every part has one reply")
        var whole = [Item?](repeating: nil, count: keyCount)
        for (part, reply) in zip(shardParts, replies) {
            guard case .outcome(let own) = reply, let values = items(own), values.count == part.originalKeyIndexes.count else {
                return wholeCommandFailure(reply)
            }
            for (position, value) in zip(part.originalKeyIndexes, values) { whole[position] = value }
        }
        return .outcome(outcome(whole))
    }

    private func sumReplies(_ replies: [ServiceReply]) -> ServiceReply {
        invariant(replies.count == shardParts.count, "every part has one reply")
        var sum: Int64 = 0
        for reply in replies {
            guard case .outcome(.integer(let number)) = reply else { return wholeCommandFailure(reply) }
            sum &+= number
        }
        return .outcome(.integer(sum))
    }

    /// Returns the error of the whole command, given one part's failed or malformed `reply`.
    private func wholeCommandFailure(_ reply: ServiceReply) -> ServiceReply {
        reply.isDefiniteFailure ? reply : .failed(.unavailable("a shard's answer does not fit the command"))
    }
}

extension ServiceFailure {
    static let partiallyAppliedError: ServiceFailure = .indeterminate(
        "one shard's part of the command failed, another's may have been applied")
}

extension ServiceReply {
    var isDefiniteFailure: Bool {
        switch self {
        case .failed(let failure): failure.isDefinitelyNotApplied
        case .outcome(.failed): true
        case .outcome: false
        }
    }
}
