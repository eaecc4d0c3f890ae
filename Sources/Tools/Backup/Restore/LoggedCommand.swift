package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState
package import DecreeStorage

/// How `decree history` names a command: `SHARD:SLOT`, or `SHARD:SLOT.POSITION` for one of several in that entry.
package struct CommandName: Hashable, Sendable, CustomStringConvertible {
    /// The shard's name. It may be omitted if the cluster has only one shard.
    package let shard: String?
    package let slot: Slot
    /// The command's position in the entry. Nil names the whole entry.
    package let position: Int?

    package init(shard: String?, _ slot: Slot, position: Int? = nil) {
        self.shard = shard
        self.slot = slot
        self.position = position
    }

    package init(shard: String, _ origin: CommandOrigin) { self.init(shard: shard, origin.slot, position: origin.position) }

    package init?(_ text: String) {
        guard let match = text.wholeMatch(of: /(?:([^:]*):)?([0-9]+)(?:\.([0-9]{1,9}))?/), let slot = Int64(match.2), slot > 0 else {
            return nil
        }
        self.init(shard: match.1.flatMap { $0.isEmpty ? nil : String($0) }, Slot(UInt64(slot)), position: match.3.flatMap { Int($0) })
    }

    package var description: String { (shard.map { "\($0):" } ?? "") + "\(slot)" + (position.map { ".\($0)" } ?? "") }

    package func isInShard(_ name: String, shardCount: Int) -> Bool { shard == name || shard == nil && shardCount == 1 }
}

/// One client request (a write, a transaction or a script) as one shard's log records it.
package struct LoggedCommand {
    /// The command's position in its entry. Nil unless the entry has commands from a pipeline, or from several clients.
    package let position: Int?
    package let writes: [AnyWrite]
    /// Whether the log has only the resulting writes, as for a script, or for a command that read from several shards.
    package var hasOnlyEffects = false

    package var writtenKeys: [Key] { writes.flatMap(\.operation.writtenKeys) }
    package var commandNames: [String] { writes.flatMap(\.operation.commandNames) }
}

extension Mutation {
    /// The transaction that this mutation runs or prepares, if any.
    package var transaction: DecreeShardState.Transaction? {
        switch self {
        case .transaction(let transaction): transaction
        case .twoPhase(.prepare(let request)): request.transaction
        default: nil
        }
    }

    package var prepareRequest: PrepareRequest? { if case .twoPhase(.prepare(let request)) = self { request } else { nil } }

    /// The client commands in this mutation, in order.
    package var loggedCommands: [LoggedCommand] {
        if case .write(let write) = self { return [LoggedCommand(position: nil, writes: [write])] }
        if case .shared(let shared) = self { return shared.writes.enumerated().map { LoggedCommand(position: $0, writes: [$1]) } }
        guard let transaction else { return [] }
        let groups = Dictionary(grouping: transaction.commands.indices, by: transaction.position(ofCommandAt:))
        return groups.sorted { $0.value[0] < $1.value[0] }.map { position, indexes in
            let writes = indexes.compactMap { transaction.commands[$0].write }
            return LoggedCommand(
                position: position, writes: writes,
                hasOnlyEffects: transaction.reply != nil && !writes.allSatisfy { $0.operation is any PopOperation })
        }
    }
}

extension Entry {
    package var command: SessionCommand? { if case .command(let bytes) = content { try? SessionCommand(bytes: bytes) } else { nil } }
}

extension WriteOperation {
    package var writtenKeys: [Key] { keyUses.filter { $0.access.contains(.write) }.map(\.key) }

    /// The names of the equivalent Redis commands, in upper case. The log does not distinguish commands that have the same effect.
    package var commandNames: [String] {
        redisCommand.requests.compactMap { $0.first.map { String(decoding: $0, as: UTF8.self) } }.filter { $0 != "SELECT" }
    }
}
