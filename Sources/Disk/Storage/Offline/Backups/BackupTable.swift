package import DecreePaxos
import DecreeRows
package import DecreeSQLite
package import DecreeShardState

/// A backup's copy of a table, which no other program has open. It goes on through the state machine, as a replica's table does. The file is
/// open only during a call, so that a backup of many shards has one of them in memory at a time.
package struct BackupTable: Sendable {
    /// What a tool wants to learn while entries are applied.
    package struct Observer {
        package var watch: KeyWatch?
        package var onRefusal: ((Slot, RefusedCommands) -> Void)?
        package var onProgress: ((Slot) -> Void)?

        package init() {}
    }

    package let path: String
    private let environment: StorageEnvironment

    package init(path: String, environment: StorageEnvironment) {
        self.path = path
        self.environment = environment
    }

    /// Makes the file of a shard that has applied nothing.
    package func makeEmpty(for owner: ReplicaOwner) throws(StorageError) {
        try SnapshotFile.replaceWithEmpty(path, for: owner, environment)
    }

    /// Makes the file a copy of a snapshot, or of a replica's table with its write-ahead log. The copy has this release's schema.
    package func copy(from source: String) throws(StorageError) {
        try environment.fileSystem.delete(path)
        let group: GroupRecord? = try Reading.file(source, .table) { (connection) throws(StorageError) in
            let backup = try TableBackup(of: connection, to: path, vfs: environment.vfs)
            while try !backup.step() {}
            return try GroupRecord.read(connection)
        }
        guard let group else { throw .damaged(source, "it is missing or empty") }
        try SnapshotFile.upgrade(path, environment.vfs)
        try SnapshotFile.finish(path, group, vfs: environment.vfs)
    }

    /// Reads all pages and rows, as a restore does. Throws `damaged` if that would refuse the file.
    package func check() throws(StorageError) { _ = try SnapshotContents(path: path, vfs: environment.vfs) }

    /// The last entry that it has applied, and how many keys it has.
    package func position() throws(StorageError) -> (slot: Slot, stamp: Stamp, keyCount: UInt64) {
        guard let state = try TableState.read(reader()) else { throw StorageError(.damaged, "\(path) has no state row") }
        return (state.appliedUpTo, state.stamp, state.keyCount)
    }

    /// Replaces the record of which keys the shard serves.
    package func record(_ transfers: KeyTransfers) throws(StorageError) {
        let connection: Connection = try Database.connect(path, .readWrite, vfs: environment.vfs)
        try TransferTable.write(transfers.all, connection)
        try MachineTables.writeHash(connection)
    }

    package func transfers() throws(StorageError) -> KeyTransfers { try KeyTransfers(TransferTable.read(reader())) }

    /// The transactions across shards that have a part in it.
    package func parts() throws(StorageError) -> [OpenTransaction] { try PartTable.read(reader()).all.map(\.open) }

    /// Applies the entries of `log` up to `end`. The table is at one of its slots, or at its start.
    package func rollForward(_ log: BackupLog, through end: Slot, _ observer: Observer = Observer()) throws(StorageError) {
        let start: Slot = try position().slot
        guard end > start || observer.watch != nil else { return }
        try change(observer) { (table, group) throws(StorageError) in
            try log.forEachPage(after: start, through: end) { (entries) throws(StorageError) in
                for entry in entries { group.take(entry) }
                try table.replay(entries)
                // No replica takes these reports, and they would pile up.
                _ = table.applied.takePartChanges()
                observer.onProgress?(table.applied.appliedUpTo)
            }
        }
    }

    /// Applies what `settle` has returned for another copy of the table, if that stood at the same slot.
    package func repeatSettling(_ entries: [SlottedEntry], _ observer: Observer) throws(StorageError) {
        guard try entries.first?.slot == position().slot.next else { return }
        try change(observer) { (table, _) throws(StorageError) in try table.replay(entries) }
    }

    /// Finishes the long commands, cancels the writes that wait for locks, commits the parts that `commits` names, and drops all other parts.
    /// That takes entries which no log of the cluster has. Returns them.
    package func settle(committing commits: [TransactionID: [PreparedSlot]]) throws(StorageError) -> [SlottedEntry] {
        guard !Self.nextMutations(try TableFile.machine(reader()).deferred, commits).isEmpty else { return [] }
        var added: [SlottedEntry] = []
        try change { (table, _) throws(StorageError) in
            // A decision may let a waiting prepare or lock through, which then needs a decision too.
            while case let mutations = Self.nextMutations(table.applied.deferred, commits), !mutations.isEmpty {
                for mutation in mutations { added.append(try Self.apply(mutation, to: &table)) }
            }
        }
        return added
    }

    /// Like `settle`, but keeps the parts that `commits` does not name, for an operator to look at.
    package func finish(committing commits: [TransactionID: [PreparedSlot]], _ observer: Observer = Observer()) throws(StorageError) {
        try change(observer) { (table, _) throws(StorageError) in
            while let mutation = Self.nextMutations(table.applied.deferred, commits).first(where: Self.keepsParts) {
                _ = try Self.apply(mutation, to: &table)
            }
        }
    }

    private static func keepsParts(_ mutation: Mutation) -> Bool {
        switch mutation {
        case .twoPhase(.abort), .twoPhase(.forget): false
        default: true
        }
    }

    private static func apply(_ mutation: Mutation, to table: inout OpenTable) throws(StorageError) -> SlottedEntry {
        let command = SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: mutation)
        let entry = Entry(ballot: .zero, stamp: table.applied.appliedStamp, content: .command(command.bytes))
        let row = SlottedEntry(slot: table.applied.appliedUpTo.next, entry: entry)
        try table.replay([row])
        return row
    }

    private static func nextMutations(_ deferred: DeferredCommands, _ commits: [TransactionID: [PreparedSlot]]) -> [Mutation] {
        if deferred.wantsStep { return [.step(workMax: .max)] }
        // A write that waits for a lock may yet be refused by the cluster, so no decision of the backup may let it through.
        if case let writes = deferred.waitingWrites, !writes.isEmpty { return [.cancel(writes)] }
        let parts: [OpenTransaction] = deferred.parts.all.map(\.open)
        let decisions: [Mutation] = parts.filter { $0.state != .committed }.map { part in
            guard part.isUndecided, let slots = commits[part.id] else { return .twoPhase(.abort(part.id)) }
            return .twoPhase(.commit(part.id, slots))
        }
        if !decisions.isEmpty { return decisions }
        return parts.isEmpty ? [] : [.twoPhase(.forget(parts.map(\.id)))]
    }

    package func seal() throws(StorageError) -> TableSeal { try TableSeal(reader()) }

    private func reader() throws(StorageError) -> Connection {
        let connection: Connection = try Database.connect(path, .immutable, vfs: environment.vfs)
        try Schema.check(connection, .table)
        return connection
    }

    /// Afterwards the file is like a snapshot again. The caller syncs it.
    private func change(_ observer: Observer = Observer(), _ body: (inout OpenTable, inout GroupRecord) throws(StorageError) -> Void)
        throws(StorageError)
    {
        guard let state = try TableState.read(reader()) else { throw StorageError(.damaged, "\(path) has no state row") }
        var group = try GroupRecord.read(reader())
        // The table has to be closed before its write-ahead log can go.
        func apply() throws(StorageError) {
            let checksums = PageChecksums(PageMap(unknownBytes: try environment.fileSystem.byteCount(of: path) ?? 0))
            var table = try OpenTable(path: path, checksums: checksums, environment: environment, expected: state, hashEvery: .max)
            table.applied.recorder.onRefusal = observer.onRefusal
            if let watch = observer.watch { try table.applied.use(watch) }
            try body(&table, &group)
            if table.applied.isDirty { try table.writeBatch() }
        }
        try apply()
        try SnapshotFile.finish(path, group, vfs: environment.vfs)
    }
}
