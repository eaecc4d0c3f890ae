import DecreeInvariants
import DecreePaxos
import DecreeSQLite

/// Decides how far the Paxos log may be compacted, and tracks the size of the ledger file that holds it.
struct LogCompaction {
    let slotsPerStep: ClosedRange<Int>
    var newestDamagedSlot = Slot.none
    /// Whether the disk has free space. On a full disk, compacted rows are deleted immediately, and free pages are vacuumed as soon as the
    /// ledger is idle.
    var diskHasFreeSpace = true
    /// The last slot that the table holds durably. The log must keep the rows after it.
    private(set) var tableDurableUpTo = Slot.none
    private var compactionRequestedUpTo = Slot.none
    private let logBytesMax: Int
    /// The bytes by which the log may exceed `logBytesMax`, so that it can keep the entries that a lagging peer still needs.
    var logOverrunBytesAllowed = 0
    private var pageCount = 0
    private var freePageCount = 0

    /// The row ids that new entries are overwriting now, and the size of the longest old row there. It is nil unless those old rows average
    /// at least a quarter of a page, in which case `deleteLeftoverRow` deletes them one by one.
    var longRowsBeingOverwritten: (places: Range<Int64>, rowBytesMax: Int)?

    /// Whether an incremental vacuum has run since the last checkpoint. The file shrinks only at the next checkpoint.
    var hasVacuumedSinceCheckpoint = false

    /// The ledger is not vacuumed while it has at most this many free pages, however small it is.
    private static let freePagesKeptByVacuum = 1024
    /// The most free pages that one incremental vacuum returns to the file system.
    static let pagesPerVacuumMax = 128
    /// The time limit of one incremental vacuum. SQLite searches its whole free list for each page that it releases, and commits wait
    /// meanwhile.
    static let vacuumDurationMax = TimeSpan.milliseconds(1)
    static let payloadBytesPerStepMax = 1 << 20
    /// The range of payload sizes for which `deleteLongLeftoverRows` deletes an old row. Shorter rows waste little space, and deleting
    /// longer ones would delay the commit.
    static let payloadSizesToDeleteBeforeReuse: ClosedRange<Int64> = 256...(16 << 10)

    init(_ connection: borrowing Connection, _ limits: StorageLimits) throws(StorageError) {
        slotsPerStep = limits.slotsPerCompactionStep
        logBytesMax = limits.logBytesMax
        try refreshPageCounts(connection)
    }

    mutating func requestCompaction(upTo slot: Slot, durableUpTo: Slot) {
        compactionRequestedUpTo = max(compactionRequestedUpTo, slot)
        self.tableDurableUpTo = max(self.tableDurableUpTo, durableUpTo)
    }

    mutating func refreshPageCounts(_ connection: borrowing Connection) throws(StorageError) {
        pageCount = Int(try connection.integer("PRAGMA page_count") ?? 0)
        freePageCount = Int(try connection.integer("PRAGMA freelist_count") ?? 0)
    }

    /// Whether the log exceeds its size limit. Its size is measured as the ledger's used pages, since nothing else in that file grows. This
    /// includes compacted rows that have not been overwritten yet.
    var isLogTooLarge: Bool { (pageCount - freePageCount) * DatabaseKind.pageBytes - logOverrunBytesAllowed > logBytesMax }

    /// Whether the log is too large or the disk is full. If so, compacted rows are deleted. If not, they stay until new rows overwrite
    /// them.
    var mustReclaimSpace: Bool { isLogTooLarge || !diskHasFreeSpace }

    var hasFreePages: Bool { freePageCount > 0 }

    /// Whether the ledger has enough free pages for a vacuum to return some to the file system. A smaller number is kept for new rows.
    var hasEnoughFreePagesToVacuum: Bool { freePageCount > max(Self.freePagesKeptByVacuum, pageCount / 4) }

    /// Returns the slot up to which the log may be compacted. Normally that is the slot that the replica has requested. But if the log is
    /// too large and has no compacted rows left to delete, it is the last chosen slot that the table holds durably.
    func lastCompactableSlot(chosenUpTo: Slot, hasLeftoverRows hasDead: Bool) -> Slot {
        let durable = min(tableDurableUpTo, chosenUpTo)
        return isLogTooLarge && !hasDead ? durable : min(max(compactionRequestedUpTo, newestDamagedSlot), durable)
    }
}

/// One step of log compaction: the slots that a single transaction removes from the beginning of the log.
struct CompactionStep {
    let lastSlot: Slot
    /// The leader's timestamp in the entry at `lastSlot`.
    let lastSlotStamp: Stamp
}

extension AcceptorRow {
    mutating func compact(_ step: CompactionStep) {
        guard step.lastSlot > compactedUpTo else { return }
        compactedUpTo = step.lastSlot
        lastCompactedEntryStamp = max(step.lastSlotStamp, lastCompactedEntryStamp)
    }
}

/// Compaction of the log (ADR 12). Compacting only advances `compactedUpTo`, as part of a commit that happens anyway. The old rows stay
/// until new rows overwrite them. They are deleted, a few at a time, only if disk space is low or far too many of them remain.
extension LedgerFile {
    /// Returns the next step of log compaction, or nil if fewer than `slotCountMin` slots (one, if space is low) can be compacted.
    borrowing func nextCompactionStepIfDue(slotCountMin atLeast: Int, alongside entries: [SlottedEntry] = []) throws(StorageError)
        -> CompactionStep?
    {
        let end = compaction.lastCompactableSlot(
            chosenUpTo: acceptor.chosenUpTo, hasLeftoverRows: segmentMap.hasLeftoverRows(compactedUpTo: acceptor.compactedUpTo))
        guard end > acceptor.compactedUpTo,
            acceptor.compactedUpTo.distance(to: end) >= (compaction.mustReclaimSpace ? 1 : atLeast)
        else { return nil }
        // Keep the step small if the log is oversized, since compaction then drops even entries that peers may still need.
        return try makeCompactionStep(through: compaction.isLogTooLarge ? min(end, lastSlotCompactableInOneStep(alongside: entries)) : end)
    }

    borrowing func makeCompactionStep(through slot: Slot) throws(StorageError) -> CompactionStep {
        // The row at `slot` may be damaged, so also read the timestamp of the row before it, which is a close substitute.
        let stamps = [try storedStamp(of: slot), try storedStamp(of: Slot(slot.rawValue - 1))].compactMap { $0 }
        return CompactionStep(lastSlot: slot, lastSlotStamp: stamps.max() ?? .zero)
    }

    /// Returns the leader's timestamp in the slot's row, or nil if the slot has no intact row.
    private borrowing func storedStamp(of slot: Slot) throws(StorageError) -> Stamp? {
        guard slot > acceptor.compactedUpTo, let place = segmentMap.rowID(of: slot) else { return nil }
        defer { readRowsStatement.reset() }
        try readRowsStatement.bind(place, at: 1)
        guard try readRowsStatement.step(), let row = LogRow.decodeEntry(readRowsStatement), row.slot == slot else { return nil }
        return row.entry.stamp
    }

    /// Returns the last slot of a compaction step that is small enough not to delay the commit that it is part of. The limit grows with the
    /// `entries` that this commit writes.
    private borrowing func lastSlotCompactableInOneStep(alongside entries: [SlottedEntry]) throws(StorageError) -> Slot {
        let first = acceptor.compactedUpTo.next
        guard let segment = segmentMap.segments(from: first).first else { return first }
        let start = max(first, segmentMap.firstSlot(of: segment))
        let last = try lastRowIDCompactableInOneStep(
            segmentMap.rowID(of: start, in: segment)..<segmentMap.rowIDs(of: segment).upperBound, alongside: entries)
        return start.advanced(by: Int(last - segmentMap.rowID(of: start, in: segment)))
    }

    /// Returns the last row id that a single compaction step reaches, if it starts at the beginning of `range` and keeps to its limits on
    /// rows and bytes. Those limits grow with the `entries` that the same commit writes.
    private borrowing func lastRowIDCompactableInOneStep(_ range: Range<Int64>, alongside entries: [SlottedEntry]) throws(StorageError)
        -> Int64
    {
        let countMax = max(compaction.slotsPerStep.upperBound, 2 * entries.count)
        let bytesMax = LogCompaction.payloadBytesPerStepMax + 2 * entries.reduce(0) { $0 + $1.entry.byteCount }
        let rows = try connection.prepare("SELECT place, length(payload) FROM log_rows WHERE place >= ?1 AND place < ?2 ORDER BY place")
        try rows.bind(range.lowerBound, at: 1)
        try rows.bind(range.upperBound, at: 2)
        var count = 0
        var bytes = 0
        while try rows.step() {
            count += 1
            bytes += Int(rows.integer(1))
            if count >= countMax || bytes >= bytesMax { return rows.integer(0) }
        }
        return range.upperBound - 1
    }

    /// Deletes a few compacted rows, within the caller's transaction. Before it commits, the caller must write the acceptor row `next` and
    /// `segmentMap`, which record that these rows are compacted.
    borrowing func deleteSomeLeftoverRows(
        _ segmentMap: inout LogSegmentMap, _ next: AcceptorRow, alongside entries: [SlottedEntry] = []
    ) throws(StorageError) {
        invariant(connection.isInTransaction, "rows are deleted in the transaction that records their compaction")
        guard let dead = segmentMap.nextRowIDsToDelete(compactedUpTo: next.compactedUpTo) else { return }
        let last = try lastRowIDCompactableInOneStep(dead, alongside: entries)
        try connection.execute("DELETE FROM log_rows WHERE place BETWEEN \(dead.lowerBound) AND \(last)")
        if last + 1 == dead.upperBound { segmentMap.recordRowsDeleted(dead, compactedUpTo: next.compactedUpTo) }
    }

    /// Deletes the compacted rows in `places` that are much longer than average, before new entries reuse those row ids. An example of a
    /// long row is the removal of many expired keys.
    ///
    /// This keeps the file from growing. A long row makes SQLite split a page, and SQLite merges pages again after a delete, but not when a
    /// short row replaces the long one. Each reuse would add more such splits at other row ids.
    mutating func deleteLongLeftoverRows(at places: Range<Int64>) throws(StorageError) {
        let rows = "FROM log_rows WHERE place >= \(places.lowerBound) AND place < \(places.upperBound)"
        let sizes = try connection.rows("SELECT avg(length(payload)), max(length(payload)) \(rows)") { ($0.integer(0), $0.integer(1)) }
        guard let (average, longest) = sizes.first else { return }
        compaction.longRowsBeingOverwritten = average >= DatabaseKind.pageBytes / 4 ? (places, Int(longest)) : nil
        let least = max(2 * average, LogCompaction.payloadSizesToDeleteBeforeReuse.lowerBound)
        guard longest >= least else { return }
        try connection.execute(
            "DELETE \(rows) AND length(payload) BETWEEN \(least) AND \(LogCompaction.payloadSizesToDeleteBeforeReuse.upperBound)")
    }

    /// Deletes the compacted row at `place` if it is at least twice as long as `entry`, which is about to replace it. Otherwise the short
    /// row would occupy a nearly empty page. This is for segments in which most old rows are long, as after pipelined writes, since
    /// deleting them all together would delay a commit.
    borrowing func deleteLeftoverRow(at place: Int64, ifMuchLongerThan entry: Entry) throws(StorageError) {
        guard let sparse = compaction.longRowsBeingOverwritten, sparse.places.contains(place), 2 * entry.byteCount <= sparse.rowBytesMax
        else {
            return
        }
        try deleteLongRowStatement.run(with: place, Int64(2 * entry.byteCount))
    }

    /// Does one small step of maintenance in a transaction of its own: it compacts the log, deletes compacted rows, or vacuums free pages.
    /// Returns whether there may be more to do. `isIdle` means that nothing was committed since the last step, and `isLongIdle` that
    /// nothing was for seconds. An idle ledger deletes and vacuums more.
    mutating func runMaintenanceStepIfAny(isIdle: Bool, isLongIdle: Bool, on executor: any StorageExecutor) throws(StorageError) -> Bool {
        try compaction.refreshPageCounts(connection)
        // Compact even a single slot here. A regular commit compacts only once many slots are due, but a few slots can hold a lot of data.
        let step = isIdle || !compaction.mustReclaimSpace ? try nextCompactionStepIfDue(slotCountMin: 1) : nil
        let isWanted = compaction.mustReclaimSpace ? isIdle : segmentMap.hasTooManyLeftoverBlocks(isLongIdle: isLongIdle)
        let deletes = isWanted && segmentMap.hasLeftoverRows(compactedUpTo: acceptor.compactedUpTo)
        if step != nil || deletes {
            let transaction = try connection.begin()
            var next = acceptor
            if let step { next.compact(step) }
            var segmentMap = segmentMap
            segmentMap.compact(through: next.compactedUpTo)
            if deletes { try deleteSomeLeftoverRows(&segmentMap, next) }
            try writeMetadataAndCommit(transaction, next, segmentMap)
            return true
        }
        guard compaction.hasEnoughFreePagesToVacuum || isIdle && !compaction.diskHasFreeSpace && compaction.hasFreePages else {
            return false
        }
        try vacuumFreePages(on: executor)
        compaction.hasVacuumedSinceCheckpoint = true
        return true
    }

    private borrowing func vacuumFreePages(on executor: any StorageExecutor) throws(StorageError) {
        let pagesPerStep = 4
        let transaction = try connection.begin()
        var spent = TimeSpan.zero
        for _ in 0..<LogCompaction.pagesPerVacuumMax / pagesPerStep where spent < LogCompaction.vacuumDurationMax {
            var result = Result<Void, StorageError>.success(())
            let time = executor.measureDuration {
                result = Result { () throws(StorageError) in try connection.execute("PRAGMA incremental_vacuum(\(pagesPerStep))") }
            }
            try result.get()
            spent = spent + time
        }
        try transaction.commit()
    }
}
