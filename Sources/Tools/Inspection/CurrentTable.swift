import DecreeBackup
import DecreePaxos
import DecreeProcesses
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeSharding
import DecreeStorage
import Foundation

/// Provides `decree sql` with an up-to-date table: one with all writes that a replica had applied when this object was created. A node
/// answers its clients before it writes the table's file and its chosen index. So this class waits for the node, or applies the log to a
/// copy of the table.
final class CurrentTable {
    let name: String
    /// The replica that owns the table. Nil for a backup's table.
    private(set) var replica: StoredReplica?
    /// The state of the file at `path`.
    private(set) var storedTable: StoredTable
    private var originalPath: String
    private let manifestEntry: BackupManifest.Shard?
    private var copy: BackupTable?
    /// Why the table could not be copied. Nil unless a copy has failed.
    private var copyFailure: StorageError?
    /// The slot of the last log entry applied to the table. The entries that `finish` adds do not count.
    private(set) var loggedUpTo: Slot
    /// The cross-shard transactions that `finish` committed in the table's copy, and that are still open in the node's own file.
    private(set) var commits: [TransactionID: [PreparedSlot]] = [:]
    /// The first slot at which the table had all writes, and no undecided transactions. Multi-step commands that began by then must still
    /// finish, since a commit can take several steps.
    private var decidedSlot: Slot?
    /// The chosen index, according to the node's own files.
    private var chosenUpTo: Slot
    private var avoidsCopy: Bool = false
    private let key: Key?
    private let unflushedEntries: UnflushedEntries
    private let scratch: SQLScratch

    /// An idle node writes its table within this time.
    private static let idleFlushWait: Duration = .milliseconds(150)
    /// The longest wait for a running node. Under load, a node writes its tables every 5 s.
    private static let catchUpWaitMax: Duration = .seconds(10)
    /// A node that is in contact with its group learns of chosen slots within this time.
    private static let chosenNoticeWait: Duration = .seconds(2)
    /// Copying a table up to this size is much faster than waiting for a node under load.
    private static let quickCopyBytesMax: UInt64 = 64 << 20
    private static let environment = ScratchReplay.environment

    /// Opens the shard's table. With `key`, only that key is brought up to date, and other keys' rows may be outdated.
    init(_ shard: SQLSource.Shard, key: Key?, scratch: SQLScratch) throws(StorageError) {
        let storedTable = try Self.addingDamageAdvice { () throws(StorageError) in
            if let replica = shard.replica { try replica.table() } else { try StoredTable(path: shard.path) }
        }
        unflushedEntries = try UnflushedEntries(of: shard.replica, after: storedTable, key: key)
        name = shard.name
        replica = shard.replica
        originalPath = shard.path
        manifestEntry = shard.manifestEntry
        loggedUpTo = storedTable.appliedUpTo
        chosenUpTo = max(storedTable.appliedUpTo, shard.replica?.chosenUpTo ?? Slot.none)
        self.storedTable = storedTable
        self.key = key
        self.scratch = scratch
    }

    var path: String { copy?.path ?? originalPath }

    /// The cross-shard transactions that are prepared but undecided here, and may have been acknowledged before this object was created.
    var undecidedTransactions: [OpenTransaction] {
        mayChange ? storedTable.openTransactions.filter { $0.isUndecided && Slot($0.slot) <= unflushedEntries.end } : []
    }

    /// Whether a split or a merge has advanced in the table's file since `storedTable` was read.
    var haveKeysMoved: Bool {
        guard copy == nil, let latest = try? StoredTable(path: originalPath) else { return false }
        func stages(_ transfers: KeyTransfers) -> [KeyTransfer.Stage] { transfers.all.filter { !$0.isInitialRange }.map(\.stage) }
        return stages(latest.keyTransfers) != stages(storedTable.keyTransfers)
    }

    private var lastUnflushedWriteSlot: Slot { unflushedEntries.writes.last?.slot ?? Slot.none }
    private var hasAllWritesDecided: Bool { loggedUpTo >= lastUnflushedWriteSlot && undecidedTransactions.isEmpty }
    private var isCurrent: Bool { hasAllWritesDecided && !hasUnfinishedCommand }

    private var hasUnfinishedCommand: Bool {
        guard mayChange, let slot = storedTable.oldestUnfinishedCommandSlot else { return false }
        return slot <= decidedSlot ?? slot || storedTable.hasUnfinishedFlushCommand
    }

    /// Whether the log has a write that is older than `catchUpWaitMax`, and is still not known to be chosen.
    private var hasOverdueWrite: Bool {
        guard let write = unflushedEntries.writes.first(where: { $0.slot > chosenUpTo }) else { return false }
        return Duration.seconds(Date().timeIntervalSince1970) - Duration.milliseconds(write.stamp.rawValue) >= Self.catchUpWaitMax
    }

    private var mayChange: Bool {
        guard let key else { return true }
        return (0..<Int64(Database.count)).compactMap { Database($0) }.contains { storedTable.mayHaveUnfinishedWrite($0.stored(key)) }
    }

    // MARK: Catching up

    /// Brings the table up to date while its node is running. Only chosen entries are used, and the node soon records which are chosen.
    func catchUpWithRunningNode(since start: ContinuousClock.Instant, avoidsCopy: Bool) throws {
        self.avoidsCopy = avoidsCopy
        let firstChosen = chosenUpTo
        guard !isCurrent, let directory = replica?.directory else { return }
        _ = try Deadline(nil).wait {
            let waited = ContinuousClock.now - start
            // A snapshot may have replaced the table's file.
            let latest = try StoredReplica(directory: directory)
            replica = latest
            originalPath = latest.tablePath
            if copy == nil { try reloadStoredTable() }
            chosenUpTo = max(loggedUpTo, latest.chosenUpTo)
            let isCutOff = waited >= Self.chosenNoticeWait && chosenUpTo == firstChosen && hasOverdueWrite
            let isLate = isCutOff || waited >= Self.catchUpWaitMax
            let isQuicker =
                try !avoidsCopy && waited >= Self.idleFlushWait && chosenUpTo >= lastUnflushedWriteSlot
                && byteCount() <= Self.quickCopyBytesMax
            if !isCurrent, copy != nil || loggedUpTo < lastUnflushedWriteSlot && (isQuicker || isLate) { try replay(through: chosenUpTo) }
            chosenUpTo = max(chosenUpTo, loggedUpTo)
            return isCurrent || isLate
        }
    }

    /// Catches up with a stopped node. Like a restore, this includes entries that are not known to be chosen, since they may have been
    /// acknowledged.
    func catchUpWithStoppedNode() throws {
        if !isCurrent { try replay(through: unflushedEntries.end) }
    }

    /// Throws if the table is damaged, since the shell does not verify checksums. Reads the whole file.
    func checkForDamage() throws {
        if try manifestEntry?.isUnchanged(path) == true { return }
        try Self.addingDamageAdvice { () throws(StorageError) in try storedTable.checkPagesOrRows() }
    }

    private static func addingDamageAdvice<Result>(_ body: () throws(StorageError) -> Result) throws(StorageError) -> Result {
        do { return try body() } catch {
            guard error.kind == .damaged else { throw error }
            throw StorageError(.damaged, "\(error); ask another node or backup. decree verify says how to repair this one")
        }
    }

    /// Finishes the multi-step commands, commits the transactions in `decided`, and updates the table's SQL views to this release.
    func finish(committing decided: [TransactionID: [PreparedSlot]]) throws {
        guard hasUnfinishedCommand || !decided.isEmpty || !storedTable.hasCurrentSchema else { return }
        try modifyCopy { table in
            loggedUpTo = try table.appliedPosition().slot
            try table.settleAllButUndecidedTransactions(committing: decided)
            commits = decided
            storedTable = try StoredTable(path: table.path)
        }
        if let copyFailure, !storedTable.hasCurrentSchema { throw copyFailure }
    }

    private func replay(through end: Slot) throws {
        guard let replica, loggedUpTo < end else { return }
        try modifyCopy { table in
            let log = BackupLog(path: table.path + "-log", after: try table.appliedPosition().slot, environment: Self.environment)
            try replica.log.forEachEntryBatch(after: log.slotBeforeFirstEntry) { (entries) throws(StorageError) in
                let next = log.lastSlot.next
                try log.append(entries.enumerated().prefix { $1.slot == next.advanced(by: $0) && $1.slot <= end }.map(\.element))
            }
            try table.rollForward(log, through: log.lastSlot)
            try reloadStoredTable()
        }
    }

    /// Runs `body` on the copy, which is created if needed. If the copy can't be written, falls back to the original.
    private func modifyCopy(_ body: (BackupTable) throws -> Void) throws {
        guard copyFailure == nil else { return }
        do {
            let table = try copy ?? BackupTable(path: scratch.path(forBytes: byteCount()), environment: Self.environment)
            if exchange(&copy, with: table) == nil { try table.copy(from: originalPath) }
            try body(table)
        } catch let error as StorageError where error.kind == .full || error.kind == .inputOutput {
            copyFailure = error
            if let table = exchange(&copy, with: nil) { for suffix in ["", "-wal", "-log"] { unlink(table.path + suffix) } }
            try reloadStoredTable()
        }
    }

    private func reloadStoredTable() throws(StorageError) {
        storedTable = try StoredTable(path: path)
        loggedUpTo = storedTable.appliedUpTo
        if decidedSlot == nil, hasAllWritesDecided { decidedSlot = loggedUpTo }
    }

    private func byteCount() throws -> UInt64 {
        try [originalPath, originalPath + "-wal"].compactMap { try Self.environment.fileSystem.byteCount(of: $0) }.reduce(0, +)
    }

    // MARK: Warnings

    /// A warning for each way in which the table lacks writes that may have been acknowledged.
    var missingWriteWarnings: [String] {
        var lines: [String] = []
        let missing = unflushedEntries.writes.filter { $0.slot > loggedUpTo }
        if let first = missing.first {
            let time = Date(timeIntervalSince1970: Double(first.stamp.rawValue) / 1000).ISO8601Format()
            let cause = copyFailure?.description ?? "this node does not know what slot \(loggedUpTo.next) has chosen; ask another node"
            lines.append("\(name) is \(counted(missing.count, "write")) behind its log, from \(time) on: \(cause)")
        } else if let copyFailure, hasUnfinishedCommand {
            lines.append("\(name) shows only a part of a long command: \(copyFailure)")
        }
        if let slot = undecidedTransactions.map(\.slot).min() {
            lines.append("\(name) has not decided the transaction across shards of slot \(slot), and shows none of it")
        }
        return lines
    }

    /// Returns warnings about the ways, other than missing writes, in which the table may differ from what the node had applied.
    func caveats() throws -> [String] {
        var lines = try unchosenWritesWarning().map { [$0] } ?? []
        if avoidsCopy, copy != nil { lines.append("\(name) is read from a copy, which gets no later writes") }
        return lines
    }

    /// Returns a warning if the table has writes that are not known to be chosen. The cluster may have acknowledged or dropped them.
    func unchosenWritesWarning() throws -> String? {
        let count = unflushedEntries.writes.count { $0.slot > chosenUpTo && $0.slot <= loggedUpTo }
        guard count > 0, try replica?.intersectsEveryQuorum(with: []) == false else { return nil }
        return "\(name) shows \(counted(count, "write")) after slot \(chosenUpTo) that the cluster may not have chosen: "
            + "this node stopped before it recorded that"
    }
}
