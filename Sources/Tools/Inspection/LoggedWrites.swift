import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage

/// Turns the chosen entries of one replica into the rows of `writes`, without the commands that its table has refused.
struct LoggedWrites {
    /// A row, and the position of its command in a transaction.
    private typealias PlacedRow = (position: Int, row: WritesFile.Row)

    private let refusals: RefusalTable
    private let names: [NodeID: String]
    private let key: Key?
    /// A transaction across shards counts at its commit.
    private var prepared: [TransactionID: [PlacedRow]] = [:]

    private static let (wordBytesMax, wordsMax, commandBytesMax): (Int, Int, Int) = (1_000, 200, 4_000)

    /// Adds the writes that the table has. With `key`, it leaves out the commands that do not name that key.
    static func add(of table: CurrentTable, key: Key?, to file: WritesFile) throws(StorageError) {
        guard let replica = table.replica else { return }
        var writes = LoggedWrites(refusals: try table.progress.refusals(), names: try replica.nodeNames(), key: key)
        try replica.log.forEachPage { (entries) throws(StorageError) in
            try file.add(entries.filter { $0.slot <= table.loggedUpTo }.flatMap { writes.rows(of: $0) }, of: replica.owner.shardName)
        }
        for id in table.commits.keys { try file.add(writes.prepared[id]?.map(\.row) ?? [], of: table.name) }
    }

    private mutating func rows(of entry: SlottedEntry) -> [WritesFile.Row] {
        let refusal = refusals[entry.slot]
        guard refusal != .all, case .command(let bytes) = entry.entry.content, !SessionCommand.isTransfer(bytes),
            let command = try? SessionCommand(bytes: bytes)
        else { return [] }
        let node: String? = names[NodeID(rawValue: command.session.node)]
        switch command.mutation {
        case .write(let write): return rows(of: write.operation, entry, node)
        case .transaction(let transaction):
            let isKnown = transaction.conditions.isEmpty || entry.slot > refusals.unknownUpTo
            return rows(of: transaction, entry, node, note: isKnown ? "" : "\n# unless WATCH has aborted it").map(\.row)
        case .removeExpired(let keys, _): return keys.isEmpty ? [] : [Self.row(entry, nil, keys: keys, "expired", redis: "# expired")]
        case .twoPhase(.prepare(let prepare)): prepared[prepare.id] = rows(of: prepare.transaction, entry, node)
        case .twoPhase(.abort(let id)): prepared[id] = nil
        case .twoPhase(.commit(let id, _)):
            return (prepared.removeValue(forKey: id) ?? []).filter { refusal?.covers($0.position) != true }.map(\.row)
        default: break
        }
        return []
    }

    private func rows(of transaction: DecreeShardState.Transaction, _ entry: SlottedEntry, _ node: String?, note: String = "")
        -> [PlacedRow]
    {
        transaction.commands.enumerated().flatMap { position, command -> [PlacedRow] in
            guard case .mutation(.write(let write)) = command, refusals[entry.slot]?.covers(position) != true else { return [] }
            return rows(of: write.operation, entry, node, note: note).map { (position, $0) }
        }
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
