import DecreePaxos
package import DecreeSQLite

/// The file of a table, a snapshot or a backup that a salvage reads. Any of its bytes may be wrong, and it stays as it is.
package struct DamagedTable {
    private typealias Found = (state: TableState, isIntact: Bool, machineHash: Int64?)

    package let path: String
    let pages: RawPages
    /// The slot of the state row. Without a sound one, the last slot that has written a key.
    let slot: Slot
    /// Nil if the row is lost, or does not match its checksum.
    let state: TableState?
    /// No checksum covers the owner.
    package let owner: ReplicaOwner?
    /// Even a damaged row vouches for keys that have this hash.
    let rowsHash: UInt64?
    /// Nil before release 0.6.0.
    let machineHash: Int64?
    let isOfWitness: Bool

    /// The columns of `state`, in the order in which migrations have added them. `machine_hash` follows.
    private static let stateColumns = [
        "id", "cluster", "node", "node_id", "shard", "shard_id", "incarnation", "generation", "applied_up_to", "key_count", "largest_id",
        "rows_hash", "stamp", "is_copy", "time", "other_databases", "ttl_counts", "state_checksum",
    ]

    package init(path: String) throws(StorageError) {
        let file = try RawPages(path: path)
        var pages = file
        try pages.addLog(of: path)
        var found = try Self.state(in: pages)
        // What is left of a damaged log may end before what a checkpoint has copied. It would put older pages over newer ones.
        if let logged = found, let copied = try Self.state(in: file), copied.isIntact, copied.state.appliedUpTo > logged.state.appliedUpTo {
            pages = file
            found = copied
        }
        var lastWrite: UInt64 = 0
        if found?.isIntact != true {
            var scan = try RecordScan(pages)
            try scan.visitUsedPages { (record, _) throws(StorageError) in
                let kind = RecordKind(record)
                if kind == .key { lastWrite = max(lastWrite, record.modifiedSlot) }
                if kind == .state, found?.isIntact != true { found = try Self.state(of: record) }
            }
        }
        self.path = path
        self.pages = pages
        state = found?.isIntact == true ? found?.state : nil
        owner = found?.state.owner
        rowsHash = found?.state.rowsHash
        machineHash = found?.machineHash
        // The count guards against a bad bit in the incarnation.
        isOfWitness = found.map { $0.state.incarnation.isWitness && $0.state.keyCount == 0 } ?? false
        slot = found.flatMap { $0.isIntact ? $0.state.appliedUpTo : nil } ?? Slot(lastWrite)
    }

    private static func state(in pages: RawPages) throws(StorageError) -> Found? {
        let page = try TreePage(RecordScan.stateRoot, of: pages)
        for cell in page.isWellFormed ? page.cells : page.carvedCells() {
            if let record = try page.record(of: cell, in: pages), RecordKind(record) == .state { return try state(of: record) }
        }
        return nil
    }

    /// Puts the record into a table with the columns of its release, so that `TableState` can read and check it.
    private static func state(of record: RawRecord) throws(StorageError) -> Found? {
        let names = stateColumns.prefix(record.columns.count)
        let connection = try Database.connect(":memory:", .readWrite, vfs: nil)
        try connection.execute("CREATE TABLE state (\(names.joined(separator: ", ")))")
        let insert = try connection.prepare("INSERT INTO state VALUES (\(names.map { _ in "?" }.joined(separator: ", ")))")
        try record.bind(to: insert, count: names.count, hasText: true)
        try insert.run()
        let machineHash = record.isNull(stateColumns.count) ? nil : record.integer(stateColumns.count)
        do throws(StorageError) { return try TableState.unchecked(connection).map { ($0.state, $0.isIntact, machineHash) } } catch {
            guard error.isOfContents else { throw error }
            return nil
        }
    }
}
