import DecreeCommands
import DecreeInvariants
import DecreeReplica
import DecreeShardState

/// The kinds of commands across shards that can be batched. Commands of the same kind can run together, as one transaction.
enum CrossShardBatchKind {
    case reads
    /// Writes whose replies are short, and which each shard can apply without reading another shard's keys, such as `MSET` and `DEL`.
    case shardLocalWrites
    /// Commands that each pop one element.
    case singleElementPops

    /// Returns the kind of batch that the command can join, or nil if it has to run alone. These run alone: a command with `WATCH`
    /// conditions, a write whose reply may be long, and a write that depends on another shard's data. Such a dependent write may change any
    /// amount of data, and a batch would emit a keyspace event only for each key's last change. Popping one element has neither problem,
    /// and is batched.
    static func classify(_ command: Command, _ layout: ShardLayout) -> CrossShardBatchKind? {
        guard let whole = command.asTransaction, whole.conditions.isEmpty else { return nil }
        switch command {
        case .query(let query): return query.asReadOnlyTransaction == nil ? nil : .reads
        case .mutation(let mutation):
            if (command.operation as? any PopOperation)?.mayAnswerManyElements == false { return .singleElementPops }
            let isShort = whole.commands.allSatisfy { $0.operation?.hasShortAnswer ?? false }
            return isShort && !mutation.isFlush && SplitTransaction(whole, layout) != nil ? .shardLocalWrites : nil
        }
    }
}

/// Combines a batch of commands into one transaction, and splits that transaction's reply. A batch is a single command, or several commands
/// of the same `CrossShardBatchKind`.
extension [Command] {
    var asOneTransaction: Command {
        invariant(!isEmpty, "a batch has at least one command")
        guard count > 1 else { return self[0] }
        let parts = compactMap(\.asTransaction)
        let commands = parts.flatMap(\.commands)
        if case .query = self[0] { return .query(.transaction(Transaction(conditions: [], commands: commands))) }
        return .mutation(.transaction(Transaction(conditions: [], commands: commands, positions: Self.positions(of: parts))))
    }

    /// Returns, for each command of the merged `parts`, the index of the client request that it came from. `decree history` and
    /// `decree undo` use these indexes to tell the requests apart. An element of `parts` may itself be a batch of several requests.
    private static func positions(of parts: [Transaction]) -> [UInt32] {
        parts.reduce(into: []) { all, part in
            let first = all.last.map { $0 + 1 } ?? 0
            all += part.isBatch ? part.positions.map { first + $0 } : part.commands.map { _ in first }
        }
    }

    /// Splits the reply to the combined transaction (`asOneTransaction`) into one reply for each command.
    func repliesPerCommand(from reply: ServiceReply) -> [ServiceReply] {
        guard count > 1, case .outcome(.transaction(let all?)) = reply else { return map { _ in reply } }
        var rest = all[...]
        return map { command in
            let own = [Outcome](rest.prefix(command.asTransaction?.commands.count ?? 0))
            rest = rest.dropFirst(own.count)
            return .outcome(command.outcome(ofParts: own))
        }
    }
}
