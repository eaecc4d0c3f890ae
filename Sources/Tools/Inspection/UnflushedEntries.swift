import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage

/// The log entries that are not yet in a table's file, and may change what a query shows. They include every write that the replica has
/// applied only in memory, since a replica applies only entries from its log.
struct UnflushedEntries {
    /// The slot and stamp of each write, in slot order. A shared entry appears once for each of its writes.
    private(set) var writes: [(slot: Slot, stamp: Stamp)] = []
    /// The last slot of the log or of the table, whichever is later.
    private(set) var end: Slot

    /// Reads the entries after `table`. `replica` is nil for a backup. With `key`, keeps only that key's writes, in any database.
    init(of replica: StoredReplica?, after table: StoredTable, key: Key?) throws(StorageError) {
        end = table.appliedUpTo
        let tableMayExpire = table.mayHaveExpiringKeys || !table.openTransactions.isEmpty || table.oldestUnfinishedCommandSlot != nil
        try replica?.log.forEachEntryBatch(after: table.appliedUpTo) { entries in
            for row in entries {
                end = max(end, row.slot)
                // An earlier write may have set a TTL.
                let mayExpire = tableMayExpire || !writes.isEmpty
                guard case .command(let bytes) = row.entry.content else { continue }
                let count = Self.writeCount(of: key, in: bytes, mayExpire: mayExpire)
                writes += repeatElement((slot: row.slot, stamp: row.entry.stamp), count: count)
            }
        }
    }

    private static func writeCount(of key: Key?, in bytes: Bytes, mayExpire: Bool) -> Int {
        guard !SessionCommand.isTransfer(bytes), let command = try? SessionCommand(bytes: bytes) else { return 1 }
        guard mayChange(key, command.mutation, mayExpire: mayExpire) else { return 0 }
        guard case .shared(let shared) = command.mutation else { return 1 }
        return shared.writes.count { $0.operation.mayChange(key) }
    }

    private static func mayChange(_ key: Key?, _ mutation: Mutation, mayExpire: Bool) -> Bool {
        switch mutation {
        case .write(let write): return write.operation.mayChange(key)
        case .shared(let shared): return shared.writes.contains { $0.operation.mayChange(key) }
        case .transaction(let transaction): return transaction.writes.contains { $0.mayChange(key) }
        case .twoPhase(.prepare(let prepare)): return key == nil || prepare.transaction.writes.contains { $0.mayChange(key) }
        // An entry without keys only advances the time, which matters only if some key has a TTL. A new leader writes one in any case.
        case .removeExpired(let keys, _) where keys.isEmpty: return mayExpire
        case .removeExpired(let keys, _): return key == nil || keys.contains { Database.name(of: $0) == key }
        case .transfer, .resetClock: return true
        // For a single key these entries can be ignored: the table records whether the key is waiting for a step or a commit.
        case .twoPhase, .step, .cancel, .changeLibraries: return key == nil
        case .procedure, .watchAbsent, .openSession, .keepSession, .compareTables, .compareRows: return false
        }
    }
}

extension WriteOperation {
    /// Whether this operation may change the key `name` in any database. A nil `name` stands for any key.
    func mayChange(_ name: Key?) -> Bool { name == nil || isFlush || keyUses.contains { Database.name(of: $0.key) == name } }
}
