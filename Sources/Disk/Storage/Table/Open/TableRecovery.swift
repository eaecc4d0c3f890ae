import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Opens or rebuilds a replica's table at a start. Unless there is damage, it reads the end of the log and what SQLite reads to open a file, and
/// never all rows.
struct TableRecovery: Sendable {
    let directory: String
    let owner: ReplicaOwner
    let medium: StorageMedium
    let hashEvery: UInt64
    var folder: SnapshotFolder
    let writerExecutor: any StorageExecutor
    let handlers: StorageHandlers

    private var files: TableFiles { TableFiles(directory, medium.fileSystem) }

    struct Recovered: ~Copyable {
        /// The table's file.
        let file: TableFile
        /// What was applied over the file.
        let replayed: AppliedTable.Replayed
        /// The last entries, which are not applied yet. Each needs a look-up in a file that is in no cache, and meanwhile the group can elect a
        /// leader.
        let rest: [SlottedEntry]
        /// Set if the log could not roll the table forward. A snapshot at this slot or above then has to replace the table.
        let leastSlot: Slot?
    }

    /// Opens the table that the ledger names, and rolls it forward: it applies the log's rows up to what is known to be chosen, except for the last
    /// ones.
    mutating func recover(_ ledger: inout LedgerFile) throws(StorageError) -> sending Recovered {
        var table = try table(&ledger)
        var leastSlot: Slot?
        var isMadeAgain = false
        var rest: [SlottedEntry] = []
        let chosenUpTo = ledger.acceptor.chosenUpTo
        let limits = medium.limits
        while table.applied.appliedUpTo < chosenUpTo {
            let applied = table.applied.appliedUpTo
            let early = applied.distance(to: chosenUpTo) - limits.replayEntriesMax
            let entries = try ledger.piece(
                from: applied.next, through: early > 0 ? applied.advanced(by: early) : chosenUpTo, byteLimit: limits.replayBytesMax,
                countLimit: limits.replayEntriesMax
            ).entries
            guard let last = entries.last else {
                leastSlot = try slotOfNeededSnapshot(ledger, above: applied)
                break
            }
            if last.slot == chosenUpTo {
                rest = entries
                break
            }
            do throws(StorageError) {
                try table.replay(entries)
            } catch {
                guard error.kind == .damaged, !isMadeAgain else { throw error }
                isMadeAgain = true
                table = try rebuild(&ledger, instead: error.description)
            }
        }
        return Recovered(file: table.file, replayed: table.applied.replayed, rest: rest, leastSlot: leastSlot)
    }

    /// Call it if the row above `slot` is missing or damaged. Returns the lowest slot at which a snapshot can replace what could not be applied.
    private func slotOfNeededSnapshot(_ ledger: borrowing LedgerFile, above slot: Slot) throws(StorageError) -> Slot {
        if try isAlone(ledger) { throw .onlyCopy("\(ledger.path) has no sound row at slot \(slot.next)", inReplica: directory) }
        let damage = try ledger.newestChosenDamage(above: slot)
        let least = max(damage ?? .none, ledger.acceptor.compactedUpTo)
        handlers.noticed("\(ledger.path) has no sound row at slot \(slot.next): a peer's snapshot, at slot \(least) or above, is needed")
        return least
    }

    /// The ledger's own table. If it can't be used, a new one replaces it: from one of the replica's own snapshots, or empty.
    private mutating func table(_ ledger: inout LedgerFile) throws(StorageError) -> sending OpenTable {
        let generation = ledger.acceptor.tableGeneration
        let path = ReplicaDirectory.tablePath(directory, generation: generation)
        let exists = try files.generations().contains(generation)
        // The replica is new, or has come no further than that: an earlier start may have ended before it made the file.
        if !exists, ledger.acceptor.chosenUpTo == .none, try files.nextGeneration(above: 0) <= generation {
            return try open(expected(generation, ledger))
        }
        guard exists else {
            try refuseNewerTable(ledger)
            let former = try files.generations().max().map { ReplicaDirectory.tablePath(directory, generation: $0) }
            return try rebuild(&ledger, instead: "\(path) is missing" + (former.map { ", and \($0) was given up" } ?? ""))
        }
        let log = try ReplicaDirectory.renewedLog(
            ofTable: path, medium.fileSystem, executor: writerExecutor, failed: handlers.failed)
        var table: OpenTable
        do throws(StorageError) {
            table = try open(expected(generation, ledger))
        } catch {
            guard error.kind == .damaged else { throw error }
            return try rebuild(&ledger, instead: error.description)
        }
        try refuseOlderLedger(ledger, appliedUpTo: table.applied.appliedUpTo, of: path)
        // Without a log, the file is all that there is.
        if !log.isEmpty,
            let problem = try inconsistency(in: table.file, isCut: log.losesCommits, compactedUpTo: ledger.acceptor.compactedUpTo)
        {
            do { return try rebuild(&ledger, instead: problem) } catch {
                // A checkpoint would hide the problem from the next start.
                try? table.file.connection.skipCheckpointAtClosing()
                throw error
            }
        }
        if table.applied.appliedUpTo < ledger.acceptor.compactedUpTo, try !awaitsPeer(table.applied.appliedUpTo, ledger) {
            let place = "it stands at slot \(table.applied.appliedUpTo), and the log begins behind slot \(ledger.acceptor.compactedUpTo)"
            return try rebuild(&ledger, instead: "\(path) is too old: \(place)")
        }
        // The checkpoint restarts the log. Otherwise the next start could mistake this process's frames for damage, because of the old frames after
        // them.
        if log.hasTornTail { _ = try table.file.checkpoint(isWanted: true) }
        return table
    }

    /// Returns the reason not to use the table. Nil if all of its pages belong to one state.
    ///
    /// A loss of power may take any part of a write-ahead log since its last sync. SQLite then cuts the log at the first missing frame. What remains
    /// is an older state. It is consistent, since nothing unsynced was copied into the file. Damage to what was synced looks the same, but may leave pages
    /// of two states.
    private func inconsistency(in table: borrowing TableFile, isCut: Bool, compactedUpTo: Slot) throws(StorageError) -> String? {
        let copied = try copiedUpTo(table.path)
        if let copied, copied > table.committedUpTo {
            return "\(table.path)-wal is damaged: it stands at slot \(table.committedUpTo), and the file beneath it at slot \(copied)"
        }
        // The ledger compacts only what a checkpoint has copied into the file.
        if let copied, copied < compactedUpTo, let problem = try problem(in: table) {
            return "\(table.path) is an older copy beneath a newer -wal: \(problem)"
        }
        guard isCut, let problem = try problem(in: table) else { return nil }
        return "\(table.path)-wal is damaged, and SQLite has dropped commits: \(problem)"
    }

    /// The first problem of the table. If the check itself can't read the file any further, that is a problem too: the next start would end there.
    private func problem(in table: borrowing TableFile) throws(StorageError) -> String? {
        do throws(StorageError) {
            return try TableCheck.problems(of: table.connection).first
        } catch {
            guard error.kind == .damaged else { throw error }
            return error.description
        }
    }

    /// The slot that the table has reached without its write-ahead log. Nil if that can't be read, as in the middle of a checkpoint.
    private func copiedUpTo(_ path: String) throws(StorageError) -> Slot? {
        do throws(StorageError) {
            let connection = try Connection(path: path, access: .immutable, busyTimeout: 0, vfs: medium.vfs)
            return Slot(UInt64(bitPattern: try connection.integer("SELECT applied_up_to FROM state") ?? 0))
        } catch {
            guard error.kind == .inputOutput else { return nil }
            throw error
        }
    }

    private func open(_ expected: TableState) throws(StorageError) -> sending OpenTable {
        try OpenTable(
            path: ReplicaDirectory.tablePath(directory, generation: expected.generation), medium: medium, expected: expected,
            hashEvery: hashEvery)
    }

    private func expected(_ generation: UInt64, _ ledger: borrowing LedgerFile) -> TableState {
        TableState(owner: owner, incarnation: ledger.identity.incarnation, generation: generation)
    }

    /// Makes another table, under a new name. The old table's write-ahead log, or a shell that has the old table open, must not meet the new file.
    private mutating func rebuild(_ ledger: inout LedgerFile, instead reason: String) throws(StorageError) -> sending OpenTable {
        if let slot = try adoptOwnSnapshot(&ledger) {
            handlers.noticed("\(reason); it is made again from this replica's own snapshot at slot \(slot)")
            return try open(expected(ledger.acceptor.tableGeneration, ledger))
        }
        let isWhole = ledger.acceptor.compactedUpTo == .none
        // The ledger keeps the table's name, so that an operator can put a missing file back.
        if !isWhole, try isAlone(ledger) { throw .onlyCopy(reason, inReplica: directory) }
        let generation = try files.nextGeneration(above: ledger.acceptor.tableGeneration)
        try ledger.setTable(generation: generation)
        handlers.noticed("\(reason); it is made again, \(isWhole ? "from the log" : "from a peer's snapshot")")
        return try open(expected(generation, ledger))
    }

    /// Adopts the newest snapshot that a quorum has agreed on and that the log continues. Other snapshots may have the same fault as the table.
    private mutating func adoptOwnSnapshot(_ ledger: inout LedgerFile) throws(StorageError) -> Slot? {
        let least = max(ledger.acceptor.compactedUpTo, Slot(1))
        while let offer = folder.newestAgreed(atLeast: least) {
            try refuseOlderLedger(ledger, appliedUpTo: offer.slot, of: folder.filePath(offer.slot))
            guard try folder.isSound(offer), let contents = try copy(offer) else {
                try folder.delete(offer.slot)
                continue
            }
            var own = expected(ledger.acceptor.tableGeneration, ledger)
            own.isCopy = contents.state.isCopy
            let state = try files.adopt(folder.adoptingPath, as: own, medium)
            let adoption = Adoption(
                slot: offer.slot, stamp: contents.state.stamp, group: contents.group, generation: state.generation,
                isOfPeer: false)
            try ledger.adopt(adoption)
            return offer.slot
        }
        return nil
    }

    /// Nil if this replica can't use the snapshot.
    private func copy(_ offer: SnapshotOffer) throws(StorageError) -> SnapshotContents? {
        try folder.clearAdopting()
        guard try medium.fileSystem.copy(folder.filePath(offer.slot), to: folder.adoptingPath) else { return nil }
        do throws(StorageError) {
            let contents = try SnapshotContents(path: folder.adoptingPath, vfs: medium.vfs)
            let found = contents.state.owner
            return found.cluster == owner.cluster && found.shard == owner.shard && contents.state.appliedUpTo == offer.slot ? contents : nil
        } catch {
            guard error.kind == .damaged || error.kind == .foreign else { throw error }
            return nil
        }
    }

    private func isAlone(_ ledger: borrowing LedgerFile) throws(StorageError) -> Bool {
        try GroupRecord.read(ledger.connection).isAlone
    }

    /// Whether a rebuild would only replace an empty table with another one, at each start until a peer's snapshot has come.
    private func awaitsPeer(_ appliedUpTo: Slot, _ ledger: borrowing LedgerFile) throws(StorageError) -> Bool {
        guard appliedUpTo == .none, folder.newestAgreed(atLeast: ledger.acceptor.compactedUpTo) == nil else { return false }
        return try !isAlone(ledger)
    }

    /// An older copy of the ledger may name a table that has been replaced since. Without peers, only the newer table reveals that.
    private func refuseNewerTable(_ ledger: borrowing LedgerFile) throws(StorageError) {
        guard let newest = try files.generations().max(), newest > ledger.acceptor.tableGeneration, try isAlone(ledger) else { return }
        let path = ReplicaDirectory.tablePath(directory, generation: newest)
        let slot: Slot
        do throws(StorageError) {
            let table = try open(expected(newest, ledger))
            slot = table.applied.appliedUpTo
        } catch {
            guard error.isOfContents else { throw error }
            return
        }
        try refuseOlderLedger(ledger, appliedUpTo: slot, of: path)
    }

    private func refuseOlderLedger(_ ledger: borrowing LedgerFile, appliedUpTo: Slot, of path: String) throws(StorageError) {
        let lastSlot = max(try ledger.segmentMap.newestSlot(ledger.connection), ledger.acceptor.compactedUpTo)
        if appliedUpTo > lastSlot { throw .olderLedger(ledger.path, lastSlot: lastSlot, than: path, at: appliedUpTo) }
    }
}
