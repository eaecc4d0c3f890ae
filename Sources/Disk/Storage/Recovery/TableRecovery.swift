import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Opens or rebuilds a replica's table at a start. Unless there is damage, it reads the end of the log and what SQLite reads to open a file, and
/// never all rows.
struct TableRecovery: Sendable {
    let directory: String
    let owner: ReplicaOwner
    let environment: StorageEnvironment
    let hashEvery: UInt64
    var folder: SnapshotFolder
    let writerExecutor: any StorageExecutor
    let handlers: StorageHandlers
    /// The table that was opened last.
    var current: (path: String, checksums: PageChecksums)?

    private var files: TableFiles { TableFiles(directory, environment.fileSystem) }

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
        do throws(StorageError) {
            return try rollForward(&ledger)
        } catch {
            guard let (path, checksums) = current.take(), let mismatch = checksums.mismatch else { throw error }
            try SuspectMark(ofTable: path, environment.fileSystem).set(mismatch)
        }
        return try rollForward(&ledger)
    }

    /// Whether the error shows that the table is damaged. After a mismatch its sums may be wrong instead.
    private func isDamage(_ error: StorageError) -> Bool { error.kind == .damaged && current?.checksums.mismatch == nil }

    private mutating func rollForward(_ ledger: inout LedgerFile) throws(StorageError) -> sending Recovered {
        var table = try table(&ledger)
        var leastSlot: Slot?
        var isMadeAgain = false
        var rest: [SlottedEntry] = []
        let chosenUpTo = ledger.acceptor.chosenUpTo
        while table.applied.appliedUpTo < chosenUpTo {
            let applied = table.applied.appliedUpTo
            var entries = try nextEntries(after: applied, in: ledger, isMemoryFull: table.applied.isFull)
            guard let last = entries.last else {
                leastSlot = try slotOfNeededSnapshot(ledger, above: applied)
                break
            }
            if last.slot == chosenUpTo {
                let lateCount = lateCount(of: entries, isMemoryFull: table.applied.isFull)
                guard lateCount < entries.count else {
                    rest = entries
                    break
                }
                entries.removeLast(lateCount)
            }
            do throws(StorageError) {
                if table.applied.isFull {
                    try table.replay(entries)
                } else {
                    try table.replayUntilFull(entries[...])
                }
            } catch {
                guard isDamage(error), !isMadeAgain else { throw error }
                isMadeAgain = true
                table = try rebuild(&ledger, instead: error.description)
            }
        }
        return Recovered(file: table.file, replayed: table.applied.replayed, rest: rest, leastSlot: leastSlot)
    }

    /// A crash under load leaves up to two batches unwritten. If the second is the last piece, the replica writes the first while it serves.
    private func nextEntries(after applied: Slot, in ledger: borrowing LedgerFile, isMemoryFull: Bool) throws(StorageError)
        -> [SlottedEntry]
    {
        let (limits, chosenUpTo) = (environment.limits, ledger.acceptor.chosenUpTo)
        let remaining = applied.distance(to: chosenUpTo)
        if isMemoryFull, remaining <= limits.unwrittenEntriesMax {
            let batchBytes = min(limits.unwrittenBytesMax, environment.writeBudget.share)
            return try ledger.chunk(from: applied.next, through: chosenUpTo, byteLimit: batchBytes).entries
        }
        let early = remaining - limits.replayEntriesMax
        return try ledger.chunk(
            from: applied.next, through: early > 0 ? applied.advanced(by: early) : chosenUpTo, byteLimit: limits.replayBytesMax,
            countLimit: limits.replayEntriesMax
        ).entries
    }

    /// How many of the log's last entries may be left to the running replica. The limits count each command of a shared entry.
    private func lateCount(of entries: [SlottedEntry], isMemoryFull: Bool) -> Int {
        var entriesLeft = max(isMemoryFull ? environment.limits.unwrittenEntriesMax : 0, environment.limits.replayEntriesMax)
        var count = 0
        for slotted in entries.reversed() where entriesLeft > 0 {
            entriesLeft -= slotted.entry.commandCount
            count += 1
        }
        return count
    }

    /// Call it if the row above `slot` is missing or damaged. Returns the lowest slot at which a snapshot can replace what could not be applied.
    private func slotOfNeededSnapshot(_ ledger: borrowing LedgerFile, above slot: Slot) throws(StorageError) -> Slot {
        if try isAlone(ledger) { throw .onlyCopy("\(ledger.path) has no sound row at slot \(slot.next)", inReplica: directory) }
        let damage = try ledger.newestChosenDamage(above: slot)
        let least = max(damage ?? .none, ledger.acceptor.compactedUpTo)
        let gap = slot < ledger.acceptor.compactedUpTo ? "has compacted slot" : "has no sound row at slot"
        handlers.noticed("\(ledger.path) \(gap) \(slot.next): a peer's snapshot, at slot \(least) or above, is needed")
        return least
    }

    /// The ledger's own table. If it can't be used, a new one replaces it: from one of the replica's own snapshots, or empty.
    private mutating func table(_ ledger: inout LedgerFile) throws(StorageError) -> sending OpenTable {
        let generation = ledger.acceptor.tableGeneration
        let path = ReplicaDirectory.tablePath(directory, generation: generation)
        let exists = try files.generations().contains(generation)
        // The replica is new, or has come no further than that: an earlier start may have ended before it made the file.
        if !exists, ledger.acceptor.chosenUpTo == .none, try files.nextGeneration(above: 0) <= generation {
            return try create(expected(generation, ledger))
        }
        guard exists else {
            try refuseNewerTable(ledger)
            let former = try files.generations().max().map { ReplicaDirectory.tablePath(directory, generation: $0) }
            return try rebuild(&ledger, instead: "\(path) is missing" + (former.map { ", and \($0) was given up" } ?? ""))
        }
        let log = try ReplicaDirectory.renewedLog(
            ofTable: path, environment.fileSystem, executor: writerExecutor, failed: handlers.failed)
        var table: OpenTable
        do throws(StorageError) {
            table = try open(expected(generation, ledger), log)
        } catch {
            guard isDamage(error) else { throw error }
            return try rebuild(&ledger, instead: error.description)
        }
        try refuseOlderLedger(ledger, appliedUpTo: table.applied.appliedUpTo, of: path)
        if table.applied.appliedUpTo < ledger.acceptor.compactedUpTo, try !awaitsPeer(table.applied.appliedUpTo, ledger) {
            let place = "it stands at slot \(table.applied.appliedUpTo), and the log begins behind slot \(ledger.acceptor.compactedUpTo)"
            return try rebuild(&ledger, instead: "\(path) is too old: \(place)")
        }
        // The checkpoint restarts the log. Otherwise the next start could mistake this process's frames for damage, because of the old frames after
        // them.
        if log.hasTornTail { _ = try table.file.checkpoint(isWanted: true) }
        return table
    }

    private mutating func open(_ expected: TableState, _ log: WriteAheadLog) throws(StorageError) -> sending OpenTable {
        let path = ReplicaDirectory.tablePath(directory, generation: expected.generation)
        return try open(
            path, expected, TableChecksums(path: path, environment: environment).open(as: expected, log, noticed: handlers.noticed))
    }

    private mutating func create(_ expected: TableState) throws(StorageError) -> sending OpenTable {
        let path = ReplicaDirectory.tablePath(directory, generation: expected.generation)
        return try open(path, expected, TableChecksums(path: path, environment: environment).create())
    }

    private mutating func open(_ path: String, _ expected: TableState, _ checksums: PageChecksums) throws(StorageError) -> sending OpenTable
    {
        current = (path, checksums)
        return try OpenTable(path: path, checksums: checksums, environment: environment, expected: expected, hashEvery: hashEvery)
    }

    private func expected(_ generation: UInt64, _ ledger: borrowing LedgerFile) -> TableState {
        TableState(owner: owner, incarnation: ledger.identity.incarnation, generation: generation)
    }

    /// Makes another table, under a new name. The old table's write-ahead log, or a shell that has the old table open, must not meet the new file.
    private mutating func rebuild(_ ledger: inout LedgerFile, instead reason: String) throws(StorageError) -> sending OpenTable {
        if let slot = try adoptOwnSnapshot(&ledger) {
            handlers.noticed("\(reason); it is made again from this replica's own snapshot at slot \(slot)")
            return try open(expected(ledger.acceptor.tableGeneration, ledger), WriteAheadLog())
        }
        let isWhole = ledger.acceptor.compactedUpTo == .none
        // The ledger keeps the table's name, so that an operator can put a missing file back.
        if !isWhole, try isAlone(ledger) { throw .onlyCopy(reason, inReplica: directory) }
        let generation = try files.nextGeneration(above: ledger.acceptor.tableGeneration)
        try ledger.setTable(generation: generation)
        handlers.noticed("\(reason); it is made again, \(isWhole ? "from the log" : "from a peer's snapshot")")
        return try create(expected(generation, ledger))
    }

    /// Adopts the newest snapshot that a quorum has agreed on and that the log continues. Other snapshots may have the same fault as the table.
    private mutating func adoptOwnSnapshot(_ ledger: inout LedgerFile) throws(StorageError) -> Slot? {
        let least = max(ledger.acceptor.compactedUpTo, Slot(1))
        while let offer = folder.newestAgreed(atLeast: least) {
            try refuseOlderLedger(ledger, appliedUpTo: offer.slot, of: folder.filePath(offer.slot))
            guard try folder.isIntact(offer), let contents = try copy(offer) else {
                try folder.delete(offer.slot)
                continue
            }
            var own = expected(ledger.acceptor.tableGeneration, ledger)
            own.isCopy = contents.state.isCopy
            let checksums = try TableChecksums(path: folder.adoptingPath, environment: environment).compute()
            let state = try files.adopt(folder.adoptingPath, checksums: checksums, as: own, environment)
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
        guard try environment.fileSystem.copy(folder.filePath(offer.slot), to: folder.adoptingPath) else { return nil }
        do throws(StorageError) {
            let contents = try SnapshotContents(path: folder.adoptingPath, vfs: environment.vfs)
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
        var state: TableState?
        // A damaged table says nothing of the ledger.
        do { state = try TableState.read(Database.connect(path, .readOnly, vfs: environment.vfs)) } catch {
            guard error.isOfContents else { throw error }
        }
        guard let state, state.incarnation == ledger.identity.incarnation else { return }
        try refuseOlderLedger(ledger, appliedUpTo: state.appliedUpTo, of: path)
    }

    private func refuseOlderLedger(_ ledger: borrowing LedgerFile, appliedUpTo: Slot, of path: String) throws(StorageError) {
        let lastSlot = max(try ledger.segmentMap.newestSlot(ledger.connection), ledger.acceptor.compactedUpTo)
        if appliedUpTo > lastSlot { throw .olderLedger(ledger.path, lastSlot: lastSlot, than: path, at: appliedUpTo) }
    }
}
