import DecreeBackup
import DecreeClusterFile
import DecreePaxos
import DecreeShardState
import DecreeSharding
import DecreeStorage

/// Chooses the tables that a query of `decree sql` needs, and brings them up to date.
struct SQLTables {
    /// A table, and the key ranges for which it is valid. Nil means all its keys.
    typealias TableWithRanges = (table: CurrentTable, ranges: [KeyBounds]?)

    private let source: SQLSource
    private let scratch: SQLScratch
    /// Whether the shell may run for a long time. If so, copying a table is avoided, since a copy would not show later writes.
    private let isLongRunning: Bool
    private let start: ContinuousClock.Instant = .now

    init(_ source: SQLSource, scratch: SQLScratch, isLongRunning: Bool) {
        self.source = source
        self.scratch = scratch
        self.isLongRunning = isLongRunning
    }

    /// Returns the table that owns `key`, without opening the other tables. Nil unless the map and that table agree on the owner.
    func owningTable(of key: [UInt8]) throws -> [TableWithRanges]? {
        guard let shard = try source.owner(of: key), let table = try currentTables([shard], key: key).first else { return nil }
        let transfers = table.storedTable.keyTransfers
        guard !Self.hasKeyMoveInProgress(transfers), transfers.servedRanges.contains(where: { $0.contains(key) }),
            source.missingShards([table.name: transfers])?.contains(table.name) != true
        else { return nil }
        return [(table, nil)]
    }

    /// The up-to-date tables of all shards, or of `selectedShards`. `allowsPartialAnswer` tolerates missing shards. With `key`, only that key must be current.
    func all(selectedShards: [String], allowsPartialAnswer: Bool, key: [UInt8]?) throws -> [TableWithRanges] {
        let (shards, withoutKeys): ([SQLSource.Shard], [String]) = try source.shards()
        if let unknown = selectedShards.first(where: { name in !shards.contains { $0.name == name } }) {
            throw ExitFailure.usage("\(source.path) has no table of '\(unknown)': it has \(NameList.text(shards.map(\.name)))")
        }
        guard !shards.isEmpty else {
            throw ExitFailure.configuration("\(source.path) has no table with keys: it is a witness, or has not joined its groups yet")
        }
        let tables = try currentTables(shards.filter { selectedShards.isEmpty || selectedShards.contains($0.name) }, key: key)
        let transfers = Dictionary(tables.map { ($0.name, $0.storedTable.keyTransfers) }) { $1 }
        if selectedShards.isEmpty, !allowsPartialAnswer, case let missingShards = source.missingShards(transfers) ?? withoutKeys,
            !missingShards.isEmpty
        {
            throw ExitFailure.configuration(
                "this node lacks the keys of \(NameList.text(missingShards)): ask a backup, or add --partial or --shard NAME before the directory"
            )
        }
        if let keys = source.restoredTables?.keys { return tables.map { ($0, keys.ranges[$0.name] ?? []) } }
        let holders = source.cluster.map { KeyOwnership(transfers, laggingIn: $0) } ?? KeyOwnership(transfers)
        return tables.map { table in
            let hasOtherRows = Self.hasKeyMoveInProgress(table.storedTable.keyTransfers) || holders.laggingShards.contains(table.name)
            return (table, hasOtherRows ? holders.ranges[table.name] ?? [] : nil)
        }
    }

    /// Whether a split or a merge is in progress, so that two tables may have rows for the same keys.
    private static func hasKeyMoveInProgress(_ transfers: KeyTransfers) -> Bool {
        transfers.all.contains { !$0.hasArrived && $0.stage != .finished }
    }

    private func currentTables(_ shards: [SQLSource.Shard], key: [UInt8]?) throws -> [CurrentTable] {
        let tables = try caughtUpTables(shards, key: key)
        // To see whether a shard has prepared a transaction, its table must have applied the whole log, not just one key's writes.
        var voters = key == nil ? tables : []
        let others = Set<String>(tables.flatMap(\.undecidedTransactions).flatMap(\.participants).map(\.shard)).subtracting(
            voters.map(\.name))
        if !others.isEmpty { voters += try caughtUpTables(source.shards().withKeys.filter { others.contains($0.name) }, key: nil) }
        let parts = Dictionary(voters.map { ($0.name, $0.storedTable.openTransactions) }) { $1 }
        for table in tables {
            let committed = table.undecidedTransactions.filter { Self.isCommitted($0, parts) }
            try table.finish(committing: Dictionary(committed.map { ($0.id, $0.participants) }) { $1 })
        }
        return tables
    }

    private func caughtUpTables(_ shards: [SQLSource.Shard], key: [UInt8]?) throws -> [CurrentTable] {
        for path in shards.flatMap({ [$0.path, $0.replica?.ledgerPath] }).compactMap(\.self) {
            try WALIndexVerification.check(ofDatabase: path, isNodeRunning: source.isRunning)
        }
        // All logs are read before the first wait, so that the waits overlap.
        let tables = try shards.map { try CurrentTable($0, key: key, scratch: scratch) }
        // Check a running node's tables for damage only after waiting, so that the checks don't use up the node's time to catch up.
        for table in tables where source.isRunning { try table.catchUpWithRunningNode(since: start, avoidsCopy: isLongRunning) }
        for table in tables { try table.checkForDamage() }
        for table in tables where !source.isRunning { try table.catchUpWithStoppedNode() }
        return tables
    }

    /// Whether a cross-shard transaction counts as committed: any shard has committed it, or all have prepared it. The client is answered
    /// as soon as all have prepared, before any log has the commit.
    private static func isCommitted(_ transaction: OpenTransaction, _ parts: [String: [OpenTransaction]]) -> Bool {
        let votes = transaction.participants.map { parts[$0.shard]?.first { $0.id == transaction.id } }
        return votes.contains { $0?.state == .committed } || votes.allSatisfy { $0?.isUndecided == true }
    }
}
