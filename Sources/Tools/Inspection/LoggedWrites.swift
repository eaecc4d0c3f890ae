import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeStorage

/// Turns the chosen entries of one replica into the rows of `writes`.
struct LoggedWrites {
    private let names: [NodeID: String]
    private let key: Key?
    /// A transaction across shards counts at its commit.
    private var prepared: [TransactionID: [WritesFile.Row]] = [:]

    private static let (wordBytesMax, wordsMax, commandBytesMax): (Int, Int, Int) = (1_000, 200, 4_000)

    /// Adds the writes that the table has. With `key`, it leaves out the commands that do not name that key.
    static func add(of table: CurrentTable, key: Key?, to file: WritesFile) throws(StorageError) {
        guard let replica = table.replica else { return }
        var writes: LoggedWrites = LoggedWrites(names: try replica.nodeNames(), key: key)
        try replica.log.forEachPage { (entries) throws(StorageError) in
            try file.add(entries.filter { $0.slot <= table.loggedUpTo }.flatMap { writes.rows(of: $0) }, of: replica.owner.shardName)
        }
        for id in table.commits.keys { try file.add(writes.prepared[id] ?? [], of: table.name) }
    }

    private mutating func rows(of entry: SlottedEntry) -> [WritesFile.Row] {
        guard case .command(let bytes) = entry.entry.content, !SessionCommand.isTransfer(bytes),
            let command = try? SessionCommand(bytes: bytes)
        else { return [] }
        let node: String? = names[NodeID(rawValue: command.session.node)]
        switch command.mutation {
        case .write(let write): return rows(of: write.operation, entry, node)
        case .transaction(let transaction):
            // The log has no outcomes.
            let note: String = transaction.conditions.isEmpty ? "" : "\n# unless WATCH has aborted it"
            return transaction.writes.flatMap { rows(of: $0, entry, node, note: note) }
        case .removeExpired(let keys, _): return keys.isEmpty ? [] : [Self.row(entry, nil, keys: keys, "expired", redis: "# expired")]
        case .twoPhase(.prepare(let prepare)): prepared[prepare.id] = prepare.transaction.writes.flatMap { rows(of: $0, entry, node) }
        case .twoPhase(.abort(let id)): prepared[id] = nil
        case .twoPhase(.commit(let id, _)): return prepared.removeValue(forKey: id) ?? []
        default: break
        }
        return []
    }

    private func rows(of write: any WriteOperation, _ entry: SlottedEntry, _ node: String?, note: String = "") -> [WritesFile.Row] {
        guard write.mayChange(key) else { return [] }
        let quoting: Quoting = Quoting(countMax: Self.wordsMax, Self.word)
        let text: String = String(decoding: write.text(quoting).utf8.prefix(Self.commandBytesMax), as: UTF8.self)
        let keys: [Key] = write.isFlush ? [] : write.keyUses.filter { $0.access.contains(.write) }.map(\.key)
        guard !keys.isEmpty || write.isFlush else { return [] }
        return [Self.row(entry, node, keys: keys, text, redis: (write.redisCommand.lines ?? "# no command: \(write.name)") + note)]
    }

    private static func row(_ entry: SlottedEntry, _ node: String?, keys: [Key], _ command: String, redis: String) -> WritesFile.Row {
        WritesFile.Row(
            entry, node: node, keys: keys.map { (Database(of: $0).number, Database.name(of: $0)) }, command: command, redisCommand: redis)
    }

    private static func word(_ bytes: Bytes) -> String {
        let name: Bytes = Database.name(of: bytes)
        return "'\(String(decoding: name.prefix(wordBytesMax), as: UTF8.self))\(name.count > wordBytesMax ? "…" : "")'"
    }
}
