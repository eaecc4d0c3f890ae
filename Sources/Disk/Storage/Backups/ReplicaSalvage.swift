package import DecreePaxos
package import DecreeSQLite

/// What `decree restore --salvage` takes from a damaged replica: the sound rows of its newest table, and the sound entries that follow.
/// It needs no ledger. The replica's files stay as they are.
package struct ReplicaSalvage {
    /// How far the newest table and the sound entries behind it reach.
    package let lastSlot: Slot
    private let directory: String
    /// The tables and snapshots whose slots can be read, newest first.
    private let tables: [(slot: Slot, path: String)]

    package init(directory: String) throws(StorageError) {
        let generations = try TableFiles(directory, FileSystem()).generations()
        let paths =
            generations.map { ReplicaDirectory.tablePath(directory, generation: $0) } + StoredReplica.snapshots(in: directory).map(\.path)
        self.directory = directory
        tables = paths.compactMap { path in
            guard let state = try? Self.state(at: path), !state.incarnation.isWitness else { return nil }
            return (state.appliedUpTo, path)
        }.sorted { $0.slot > $1.slot }
        var last = tables.first?.slot ?? .none
        try StoredLog(path: ReplicaDirectory.ledgerPath(directory)).salvage(after: last) { last = $0.last?.slot ?? last }
        lastSlot = last
    }

    /// `report` gets a line for each loss that is known.
    package func write(to table: BackupTable, logPath: String, as owner: ReplicaOwner, report: (String) -> Void) throws(StorageError)
        -> BackupLog
    {
        let log = BackupLog(path: logPath, after: try copyTable(to: table, as: owner, report), medium: .operatingSystem())
        try StoredLog(path: ReplicaDirectory.ledgerPath(directory)).salvage(after: log.start) { (rows) throws(StorageError) in
            try log.append(rows)
        }
        return log
    }

    private static func state(at path: String) throws(StorageError) -> TableState? {
        try Reading.file(path, .table) { (connection) throws(StorageError) in
            try TableState.unchecked(connection)?.state
        } ?? nil
    }

    /// Returns the slot of the copy.
    private func copyTable(to table: BackupTable, as owner: ReplicaOwner, _ report: (String) -> Void) throws(StorageError) -> Slot {
        for (slot, path) in tables {
            do throws(StorageError) {
                try table.copy(from: path)
                for loss in try TableRepair.run(on: table.path, as: owner) { report("\(path): \(loss)") }
                return slot
            } catch {
                guard error.isOfContents else { throw error }
                report("\(path) is too damaged, and is left out (the sqlite3 shell may read some of it): \(error)")
            }
        }
        try table.makeEmpty(for: owner)
        return .none
    }
}
