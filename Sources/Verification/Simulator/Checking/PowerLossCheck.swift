import DecreeFaultVFS
import DecreePaxos
import DecreeSQLite

/// Checks that compaction is safe. A ledger may delete a row only if the table holds its slot even after a power loss. So after a
/// compaction up to slot *s*, a power loss at that very moment has to leave a table at *s* or above, either the one that the ledger then
/// names or a snapshot. The check tries this on a copy of the disk.
struct PowerLossCheck {
    /// The ledger's values when this check last read them. Set them if a process starts without the table for which the ledger was
    /// compacted: that table was damaged, and there is nothing new to check.
    var points = LedgerPoints()

    /// Runs after each work item of the ledger. It draws from `random` only if the ledger's values have changed.
    mutating func problem(_ simulation: Simulation, _ ordinal: Int, _ disk: SimulatedDisk, vfs: String, random: () -> UInt64) throws
        -> String?
    {
        let ledger = try LedgerPoints(path: simulation.ledgerPath(ofShard: ordinal), vfs: vfs)
        guard ledger != points else { return nil }
        points = ledger
        guard points.compactedUpTo > .none else { return nil }
        // A process that finds its table wrong discards it, and ends. The next process creates the table that the ledger names.
        let path = simulation.tablePath(ofShard: ordinal, generation: points.tableGeneration)
        guard (try? Connection(path: path, access: .readOnly, busyTimeout: 0, vfs: vfs)) != nil else { return nil }
        return try Self.problemWithoutPower(simulation, ordinal, disk, seed: random())
    }

    private static func problemWithoutPower(_ simulation: Simulation, _ ordinal: Int, _ disk: SimulatedDisk, seed: UInt64) throws -> String?
    {
        let copy = FaultVFS(name: "\(simulation.name)-copy", disk: disk.copyWithoutPower(seed: seed), seed: seed)
        try copy.register()
        defer { copy.unregister() }
        let found = try LedgerPoints(path: simulation.ledgerPath(ofShard: ordinal), vfs: copy.name)
        let path = simulation.tablePath(ofShard: ordinal, generation: found.tableGeneration)
        let loss = "durability: the log is given up to slot \(found.compactedUpTo), and a loss of power would leave \(path)"
        do {
            let table = try Self.appliedUpTo(path, copy)
            return table >= found.compactedUpTo ? nil : "\(loss) at slot \(table)"
        } catch {
            return "\(loss) unreadable: \(error)"
        }
    }

    /// Opens the table for writing, since SQLite may have to roll back a journal first.
    private static func appliedUpTo(_ path: String, _ vfs: FaultVFS) throws -> Slot {
        let table = try Connection(path: path, access: .readWrite, busyTimeout: 0, vfs: vfs.name)
        return Slot(UInt64(try table.integer("SELECT applied_up_to FROM state") ?? 0))
    }
}

/// How far a ledger is compacted, and which table it names.
struct LedgerPoints: Equatable {
    private(set) var compactedUpTo = Slot.none
    private(set) var tableGeneration: UInt64 = 0

    init() {}

    init(path: String, vfs: String) throws {
        try self.init(Connection(path: path, access: .readOnly, busyTimeout: 0, vfs: vfs))
    }

    init(_ ledger: borrowing Connection) throws(StorageError) {
        compactedUpTo = Slot(UInt64(try ledger.integer("SELECT compacted_up_to FROM acceptor") ?? 0))
        tableGeneration = UInt64(try ledger.integer("SELECT table_generation FROM acceptor") ?? 1)
    }
}
