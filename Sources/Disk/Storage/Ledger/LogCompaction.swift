import DecreeInvariants
import DecreePaxos
import DecreeSQLite

/// Decides which rows may leave the log, and measures the log's size.
struct LogCompaction {
    let stepSlots: ClosedRange<Int>
    /// The newest slot whose row was found damaged.
    var damagedUpTo = Slot.none
    /// Whether the disk has free space. Without it, compacted rows are deleted immediately, and free pages go back to the file system as
    /// soon as no write waits.
    var hasFreeSpace = true
    /// The last slot that the table holds durably. The log must keep the rows after it.
    private(set) var durableUpTo = Slot.none
    private var requestedUpTo = Slot.none
    private let bytesMax: Int
    /// The bytes by which the log may exceed its limit, so that it can keep entries for a peer that catches up.
    var extraLogBytes = 0
    private var pageCount = 0
    private var freePageCount = 0

    /// The row ids of the segment that is being overwritten, and the size of its longest old row. It is nil unless the old rows are so long
    /// that few share a page. `deleteLongRow` uses it.
    var longRowSegment: (places: Range<Int64>, rowBytesMax: Int)?

    /// Whether free pages were released since the last checkpoint. The file gets shorter only at the next one.
    var hasReleasedPages = false

    /// A file keeps this many free pages, even if it is otherwise empty.
    private static let freePagesKept = 1024
    /// At most this many free pages go back to the file system in one transaction.
    static let pagesPerReleaseMax = 128
    /// The time after which a transaction stops releasing pages. SQLite searches its whole free list for each page that it releases, and
    /// commits wait meanwhile.
    static let releaseTimeMax = TimeSpan.milliseconds(1)
    static let smallStepBytes = 1 << 20
    /// The payload sizes of the rows that `deleteLongRows` may delete. Shorter rows waste little space, and deleting longer ones would
    /// delay the commit.
    static let longRowBytes: ClosedRange<Int64> = 256...(16 << 10)

    init(_ connection: borrowing Connection, _ limits: StorageLimits) throws(StorageError) {
        stepSlots = limits.compactionStepSlots
        bytesMax = limits.logBytesMax
        try refreshPageCounts(connection)
    }

    mutating func requestCompaction(upTo slot: Slot, durableUpTo: Slot) {
        requestedUpTo = max(requestedUpTo, slot)
        self.durableUpTo = max(self.durableUpTo, durableUpTo)
    }

    mutating func refreshPageCounts(_ connection: borrowing Connection) throws(StorageError) {
        pageCount = Int(try connection.integer("PRAGMA page_count") ?? 0)
        freePageCount = Int(try connection.integer("PRAGMA freelist_count") ?? 0)
    }

    /// Whether the log exceeds its limit. The file's used pages stand for the log's size, since nothing else in it grows. They include
    /// compacted rows that wait to be overwritten.
    var isTooLarge: Bool { (pageCount - freePageCount) * DatabaseKind.pageBytes - extraLogBytes > bytesMax }

    /// Whether the log is too large or the disk is full. Compacted rows are then deleted, and otherwise stay until new rows overwrite them.
    var isLowOnSpace: Bool { isTooLarge || !hasFreeSpace }

    var hasFreePages: Bool { freePageCount > 0 }

    /// Whether so many pages are free that some go back to the file system. Otherwise new rows use them again.
    var hasManyFreePages: Bool { freePageCount > max(Self.freePagesKept, pageCount / 4) }

    /// Returns the slot up to which the log may be compacted. Normally that is the requested slot. If the log is too large even without
    /// compacted rows, it is the last slot that is chosen and durable in the table.
    func targetSlot(chosenUpTo: Slot, hasDead: Bool) -> Slot {
        let durable = min(durableUpTo, chosenUpTo)
        return isTooLarge && !hasDead ? durable : min(max(requestedUpTo, damagedUpTo), durable)
    }
}

/// The rows that one transaction compacts.
struct CompactionStep {
    let through: Slot
    /// The stamp of the entry at `through`.
    let stamp: Stamp
}

extension Acceptor {
    mutating func compact(_ step: CompactionStep) {
        guard step.through > compactedUpTo else { return }
        compactedUpTo = step.through
        compactedStamp = max(step.stamp, compactedStamp)
    }
}

/// Compaction of the log (ADR 12). Commits that happen anyway also compact rows, and new rows are later written over those. Compacted rows are
/// deleted, in small steps, only if disk space is low, or if far too many of them remain.
extension LedgerFile {
    /// Returns the next step of compaction, or nil if fewer than `atLeast` slots are due. When space is low, one slot is enough.
    borrowing func dueCompactionStep(atLeast: Int, alongside entries: [SlottedEntry] = []) throws(StorageError) -> CompactionStep? {
        let end = compaction.targetSlot(
            chosenUpTo: acceptor.chosenUpTo, hasDead: segmentMap.hasCompactedRows(compactedUpTo: acceptor.compactedUpTo))
        guard end > acceptor.compactedUpTo,
            acceptor.compactedUpTo.distance(to: end) >= (compaction.isLowOnSpace ? 1 : atLeast)
        else { return nil }
        // A log that is too large is compacted beyond what was asked for. Such a step is small, so that it goes no further than it has to.
        return try makeCompactionStep(through: compaction.isTooLarge ? min(end, lastSlotOfSmallStep(alongside: entries)) : end)
    }

    borrowing func makeCompactionStep(through slot: Slot) throws(StorageError) -> CompactionStep {
        // A damaged row has no usable stamp, so also read the row before it, which is not much older.
        let stamps = [try storedStamp(of: slot), try storedStamp(of: Slot(slot.rawValue - 1))].compactMap { $0 }
        return CompactionStep(through: slot, stamp: stamps.max() ?? .zero)
    }

    /// Returns the stamp in the slot's row, or nil if the slot has no intact row.
    private borrowing func storedStamp(of slot: Slot) throws(StorageError) -> Stamp? {
        guard slot > acceptor.compactedUpTo, let place = segmentMap.rowID(of: slot) else { return nil }
        defer { readRowsStatement.reset() }
        try readRowsStatement.bind(place, at: 1)
        guard try readRowsStatement.step(), let row = LogRow.decodeEntry(readRowsStatement), row.slot == slot else { return nil }
        return row.entry.stamp
    }

    /// Returns the last slot of a compaction step that is small enough not to delay a commit. The more `entries` the commit writes, the
    /// more it may compact.
    private borrowing func lastSlotOfSmallStep(alongside entries: [SlottedEntry]) throws(StorageError) -> Slot {
        let first = acceptor.compactedUpTo.next
        guard let segment = segmentMap.segments(from: first).first else { return first }
        let start = max(first, segmentMap.firstSlot(of: segment))
        let last = try lastRowIDOfSmallStep(
            segmentMap.rowID(of: start, in: segment)..<segmentMap.rowIDs(of: segment).upperBound, alongside: entries)
        return start.advanced(by: Int(last - segmentMap.rowID(of: start, in: segment)))
    }

    /// Returns the row id at which a step from the start of `range` reaches its limit of rows or bytes, or the last id of `range` if it
    /// never does.
    private borrowing func lastRowIDOfSmallStep(_ range: Range<Int64>, alongside entries: [SlottedEntry]) throws(StorageError) -> Int64 {
        let countMax = max(compaction.stepSlots.upperBound, 2 * entries.count)
        let bytesMax = LogCompaction.smallStepBytes + 2 * entries.reduce(0) { $0 + $1.entry.byteCount }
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

    /// Deletes one small step's worth of compacted rows. The caller's transaction must end by writing `next` and `segmentMap`, which record
    /// that these rows are compacted.
    borrowing func deleteCompactedRows(
        _ segmentMap: inout SegmentMap, _ next: Acceptor, alongside entries: [SlottedEntry] = []
    ) throws(StorageError) {
        invariant(connection.isInTransaction, "rows are deleted in the transaction that records their compaction")
        guard let dead = segmentMap.nextRowIDsToDelete(compactedUpTo: next.compactedUpTo) else { return }
        let last = try lastRowIDOfSmallStep(dead, alongside: entries)
        try connection.execute("DELETE FROM log_rows WHERE place BETWEEN \(dead.lowerBound) AND \(last)")
        if last + 1 == dead.upperBound { segmentMap.recordDeletion(dead, compactedUpTo: next.compactedUpTo) }
    }

    /// Before a segment's row ids are reused, deletes those of its old rows that are much longer than the others, such as removals of
    /// expired keys among ordinary writes.
    ///
    /// A long row splits its page. SQLite merges pages after a delete, but not when a short row replaces a long one. Long rows come at
    /// other row ids each time, so the file would grow with each reuse.
    mutating func deleteLongRows(at places: Range<Int64>) throws(StorageError) {
        let rows: String = "FROM log_rows WHERE place >= \(places.lowerBound) AND place < \(places.upperBound)"
        let sizes = try connection.rows("SELECT avg(length(payload)), max(length(payload)) \(rows)") { ($0.integer(0), $0.integer(1)) }
        guard let (average, longest) = sizes.first else { return }
        compaction.longRowSegment = average >= DatabaseKind.pageBytes / 4 ? (places, Int(longest)) : nil
        let least: Int64 = max(2 * average, LogCompaction.longRowBytes.lowerBound)
        guard longest >= least else { return }
        try connection.execute("DELETE \(rows) AND length(payload) BETWEEN \(least) AND \(LogCompaction.longRowBytes.upperBound)")
    }

    /// Deletes the old row at a row id if `entry`, which is about to replace it, is much shorter and would keep a page to itself. This is
    /// for segments in which most old rows are long, as after pipelines, where deleting them all together would delay a commit.
    borrowing func deleteLongRow(at place: Int64, before entry: Entry) throws(StorageError) {
        guard let sparse = compaction.longRowSegment, sparse.places.contains(place), 2 * entry.byteCount <= sparse.rowBytesMax else {
            return
        }
        try deleteLongRowStatement.run(with: place, Int64(2 * entry.byteCount))
    }

    /// Does one small step of maintenance in a transaction of its own: it compacts, deletes compacted rows, or releases free pages.
    /// `isIdle` means that no commit has come lately, which allows more work, and `isLongIdle` that none has come for seconds. Returns
    /// whether there may be more to do.
    mutating func runMaintenanceStep(isIdle: Bool, isLongIdle: Bool, on executor: any StorageExecutor) throws(StorageError) -> Bool {
        try compaction.refreshPageCounts(connection)
        // Compact even a single slot here. Commits skip steps of few slots, but those slots may hold many commands.
        let step = isIdle || !compaction.isLowOnSpace ? try dueCompactionStep(atLeast: 1) : nil
        let isWanted = compaction.isLowOnSpace ? isIdle : segmentMap.hasTooManyStalePositions(isLongIdle: isLongIdle)
        let deletes = isWanted && segmentMap.hasCompactedRows(compactedUpTo: acceptor.compactedUpTo)
        if step != nil || deletes {
            let transaction = try connection.begin()
            var next = acceptor
            if let step { next.compact(step) }
            var segmentMap = segmentMap
            segmentMap.compact(through: next.compactedUpTo)
            if deletes { try deleteCompactedRows(&segmentMap, next) }
            try writeStateAndCommit(transaction, next, segmentMap)
            return true
        }
        guard compaction.hasManyFreePages || isIdle && !compaction.hasFreeSpace && compaction.hasFreePages else { return false }
        try releaseFreePages(on: executor)
        compaction.hasReleasedPages = true
        return true
    }

    private borrowing func releaseFreePages(on executor: any StorageExecutor) throws(StorageError) {
        let pagesPerStep = 4
        let transaction = try connection.begin()
        var spent = TimeSpan.zero
        for _ in 0..<LogCompaction.pagesPerReleaseMax / pagesPerStep where spent < LogCompaction.releaseTimeMax {
            var result = Result<Void, StorageError>.success(())
            let time = executor.measure {
                result = Result { () throws(StorageError) in try connection.execute("PRAGMA incremental_vacuum(\(pagesPerStep))") }
            }
            try result.get()
            spent = spent + time
        }
        try transaction.commit()
    }
}
