package import DecreeCommands
package import DecreeRows

/// What a client asks of one shard.
package enum Command: Hashable, Sendable {
    case query(Query)
    case mutation(Mutation)

    /// The feature level that a group needs for this command. It may be 0 if the minimum level, which every group has, is enough.
    package var neededLevel: UInt16 {
        switch self {
        case .query(let query): query.neededLevel
        case .mutation(let mutation): mutation.neededLevel
        }
    }

    package var keys: CommandKeys {
        switch self {
        case .query(let query): query.keys
        case .mutation(let mutation): mutation.keys
        }
    }

    /// The approximate size of the byte form within a transaction.
    package var byteCount: Int {
        switch self {
        case .query(let query): query.byteCount + 5
        case .mutation(let mutation): mutation.byteCount + 5
        }
    }

    /// The data operation. Nil for a command that the shard itself defines, such as a transaction.
    package var operation: (any DataOperation)? {
        if case .query(.read(let read)) = self { read } else { write?.operation }
    }

    package var write: AnyWrite? { if case .mutation(.write(let write)) = self { write } else { nil } }

    /// The keys that the command actually names. Unlike `keys`, this leaves out the shard bounds that represent key patterns.
    package var usedKeys: [Key] {
        switch self {
        case .query(.transaction(let transaction)), .mutation(.transaction(let transaction)):
            transaction.commands.flatMap(\.usedKeys) + transaction.conditions.map(\.key)
        default: operation?.keyUses.map(\.key) ?? keys.all
        }
    }

    /// Returns extra keys for routing: the shard `bounds` that the command's key patterns may match, beyond the range in `keys`.
    package func patternKeys(among bounds: @autoclosure () -> [Key]) -> [Key] {
        hasKeyPatterns ? KeyPattern.bounds(bounds(), beyond: keys.all) : []
    }

    private var hasKeyPatterns: Bool {
        switch self {
        case .query(.transaction(let transaction)), .mutation(.transaction(let transaction)):
            transaction.commands.contains { $0.hasKeyPatterns }
        case .query(.read(let read)): read.hasKeyPatterns
        case .mutation(.write(let write)): write.hasKeyPatterns
        case .query, .mutation: false
        }
    }

    /// The command as a transaction. A single command becomes a transaction of one. Nil for a procedure.
    package var asTransaction: Transaction? {
        switch self {
        case .query(.transaction(let transaction)), .mutation(.transaction(let transaction)): transaction
        case .mutation(.procedure): nil
        default: Transaction(conditions: [], commands: [self])
        }
    }

    /// Builds the command's outcome from the outcomes of the commands in `asTransaction`.
    package func outcome(ofParts outcomes: [Outcome]) -> Outcome {
        switch self {
        case .query(.transaction), .mutation(.transaction): .transaction(outcomes)
        default: outcomes.first ?? .done
        }
    }

    package var watchedKeys: [WatchedKey] {
        if case .mutation(.procedure(let procedure)) = self { procedure.watched } else { asTransaction?.conditions ?? [] }
    }

    /// Whether the command's outcome or effect involves every key of a shard.
    package var concernsAllKeys: Bool {
        switch self {
        case .query(.scan), .query(.count), .query(.databaseSizes), .query(.randomKey): true
        case .query(.transaction(let transaction)), .mutation(.transaction(let transaction)):
            transaction.commands.contains(where: \.concernsAllKeys)
        case .query: false
        case .mutation(let mutation): mutation.isFlush
        }
    }
}

extension ParsedCommand {
    /// The command to send to the shard that has its keys, in its non-blocking form. Nil for a request that no single shard answers.
    package var command: (command: Command, form: ReplyForm)? {
        switch self {
        case .get(let key): (.query(.get(key: key)), .value)
        case .read(let read, let form): (.query(.read(read)), form)
        case .write(let write, let form): (.mutation(.write(write)), form)
        case .blocking(let parsed, _): parsed.command
        case .keyspace, .reply: nil
        }
    }
}
