import DecreeBackup
import DecreeClient
import DecreeCommands
package import DecreePaxos
import DecreeRows
import DecreeSQLite
import DecreeShardState
package import DecreeSharding
import DecreeStorage

/// Fills the SQL view `writes` for `decree sql`, and warns on standard error of any writes that are missing from it.
final class WritesView {
    private static let wordBytesMax = 1_000
    private static let wordsPerCommandMax = 200
    private static let commandBytesMax = 4_000

    let path: String
    private let file: WriteHistoryDatabase
    private let key: Key?
    private let scratch: SQLScratch
    /// Commands before this time are omitted. In milliseconds since 1970.
    private let since: UInt64
    private var hasFlush = false

    /// With `key`, omits the commands that do not name that key.
    init(key: Key?, since: UInt64, _ scratch: SQLScratch) throws {
        self.since = since
        path = try scratch.path()
        file = try WriteHistoryDatabase(path: path)
        self.key = key
        self.scratch = scratch
    }

    /// Adds the logged writes that a node's tables have applied.
    func add(_ tables: [CurrentTable]) throws {
        var starts: [(shard: String, stamp: Stamp)] = []
        for case (let table, let replica?) in zip(tables, tables.map(\.replica)) {
            var writes = LoggedWrites(key: key, try table.storedTable.refusedCommands())
            let names = try replica.nodeNames()
            var first: SlottedEntry?
            try replica.log.forEachEntryBatch { (entries) throws(StorageError) in
                first = first ?? entries.first
                try add(entries.filter { $0.slot <= table.loggedUpTo }.flatMap { writes.writes(of: $0) }, of: table.name, names)
            }
            try add(table.commits.keys.flatMap { writes.commit($0) }, of: table.name, names)
            if first?.slot != Slot(1), table.loggedUpTo > .none {
                starts.append((table.name, first?.entry.stamp ?? table.storedTable.lastAppliedStamp))
            }
        }
        if let (shard, stamp) = starts.max(by: { $0.stamp < $1.stamp }), stamp.rawValue >= since {
            printWarning(
                "writes reaches back only to \(TimeText.of(stamp.rawValue)) in \(shard): decree backup --follow keeps a longer log")
        }
        if tables.allSatisfy({ $0.replica == nil }) { printWarning("writes is empty: a plain backup has no log, unlike one with --follow") }
        warnOfFlushes()
    }

    /// Adds the writes in a continuous backup's logs, up to the time that `rewind` reached. It replays the logs, since only a replay shows
    /// which writes were refused.
    func add(_ logs: ContinuousBackupLogs, upTo rewind: Rewind, selectedShards: [String]) throws {
        defer { withExtendedLifetime(logs.readLock) {} }
        (logs.warnings + [logs.coverageMessage]).forEach(printWarning)
        let replay = try ScratchReplay(scratch)
        let shards = Set(logs.generations.flatMap { $0.stretches.map(\.shard) }).filter {
            selectedShards.isEmpty || selectedShards.contains($0)
        }
        for shard in shards.sorted() {
            var writes = LoggedWrites(key: key, RefusedCommandTable())
            let own = logs.generations.flatMap { all in
                all.stretches.filter { $0.shard == shard }.map { ($0, all.cluster?.nodeNames ?? [:]) }
            }
            // Apply the cut only to the logs after the last gap. Earlier logs may come from another cluster, with unrelated slots.
            let firstToCut = own.lastIndex { $0.0.overlapEndSlot == nil } ?? 0
            for (index, (stretch, names)) in own.enumerated() {
                let end = min(stretch.log.lastSlot, Slot(index < firstToCut ? .max : rewind.cut[shard] ?? .max))
                try stretch.copySnapshot(replay.table)
                let settling = index < firstToCut ? [] : rewind.added[shard] ?? []
                writes.refusals = try replay.refusals(in: stretch.log, through: end, settling: settling, of: shard)
                try stretch.log.forEachEntryBatch(after: stretch.overlapEndSlot ?? .none, through: end) { (entries) throws(StorageError) in
                    try add(entries.flatMap { writes.writes(of: $0) }, of: shard, names)
                }
            }
            try add((rewind.added[shard] ?? []).flatMap { writes.writes(of: $0) }, of: shard, own.last?.1 ?? [:])
        }
        warnOfFlushes()
    }

    private func warnOfFlushes() {
        if hasFlush { printWarning("in writes, a flush names only the keys that its log has written: decree history covers all keys") }
    }

    private func add(_ writes: [LoggedWrites.Write], of shard: String, _ names: [NodeID: String]) throws(StorageError) {
        try file.add(
            writes.filter { $0.origin.stamp.rawValue >= since }.map { row(of: $0, node: names[NodeID(rawValue: $0.origin.session.node)]) },
            of: shard)
    }

    private func row(of write: LoggedWrites.Write, node: String?) -> WriteHistoryDatabase.LoggedCommand {
        func named(_ keys: [Key]) -> WriteHistoryDatabase.LoggedCommand.WrittenKeys {
            .individual(keys.map { (Database(of: $0).number, Database.name(of: $0)) })
        }
        guard case .write(let erased) = write.mutation else {
            return WriteHistoryDatabase.LoggedCommand(
                write.origin, indexInLogEntry: write.position, originNodeName: nil, writtenKeys: named(write.mutation.keys.all),
                displayText: "expired",
                redisSyntaxText: "# expired", commandName: nil)
        }
        let operation = erased.operation
        let text = operation.text(KeyQuoter(countMax: Self.wordsPerCommandMax, Self.displayedWord)).utf8.prefix(Self.commandBytesMax)
        let flush = operation.isFlush ? operation as? Flush : nil
        hasFlush = hasFlush || flush != nil
        return WriteHistoryDatabase.LoggedCommand(
            write.origin, indexInLogEntry: write.position, originNodeName: node,
            writtenKeys: flush.map { .wholeDatabase(database: $0.database?.number) } ?? named(operation.writtenKeys),
            displayText: String(decoding: text, as: UTF8.self),
            redisSyntaxText: operation.redisText + (write.mayBeAborted ? "\n# unless WATCH has aborted it" : ""),
            commandName: operation.commandNames.last)
    }

    private static func displayedWord(_ bytes: Bytes) -> String {
        let name = Database.name(of: bytes)
        return "'\(String(decoding: name.prefix(wordBytesMax), as: UTF8.self))\(name.count > wordBytesMax ? "…" : "")'"
    }
}

extension ClusterDescription {
    package var nodeNames: [NodeID: String] { Dictionary(nodes.map { ($0.id, $0.name) }) { $1 } }
}
