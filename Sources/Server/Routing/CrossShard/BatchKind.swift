import DecreeCommands
import DecreeReplica
import DecreeShardState

/// Commands of one kind can go across shards together, as one transaction.
enum BatchKind {
    case reads
    /// No shard's part needs the keys of another shard.
    case writes
    /// Each takes one element.
    case pops

    /// Nil if the command has to go alone: it has conditions, or it writes and its answer may be too long. So does a write that reads in one shard
    /// what it needs in another. Its effects may be of any size, and a common run would report only the last change of each key. Neither holds for the
    /// pop of one element.
    static func of(_ command: Command, _ layout: ShardLayout) -> BatchKind? {
        guard let whole = command.asTransaction, whole.conditions.isEmpty else { return nil }
        switch command {
        case .query(let query): return query.inLog == nil ? nil : .reads
        case .mutation(let mutation):
            if (command.operation as? any PopOperation)?.mayAnswerManyElements == false { return .pops }
            let isShort: Bool = whole.commands.allSatisfy { $0.operation?.hasShortAnswer ?? false }
            return isShort && !mutation.isFlush && ShardParts(whole, layout) != nil ? .writes : nil
        }
    }
}

/// One command, or several of one `BatchKind`.
extension [Command] {
    var batched: Command {
        guard count > 1 else { return self[0] }
        let whole = Transaction(conditions: [], commands: flatMap { $0.asTransaction?.commands ?? [] })
        return if case .query = self[0] { .query(.transaction(whole)) } else { .mutation(.transaction(whole)) }
    }

    /// Each command's reply, from the reply to `batched`.
    func replies(from reply: ServiceReply) -> [ServiceReply] {
        guard count > 1, case .outcome(.transaction(let all?)) = reply else { return map { _ in reply } }
        var rest: ArraySlice<Outcome> = all[...]
        return map { command in
            let own = [Outcome](rest.prefix(command.asTransaction?.commands.count ?? 0))
            rest = rest.dropFirst(own.count)
            return .outcome(command.outcome(ofParts: own))
        }
    }
}
