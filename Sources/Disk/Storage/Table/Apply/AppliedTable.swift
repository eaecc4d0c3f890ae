import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState

/// A batch: the changes of a run of applied entries, which one transaction writes into the table's file. It holds rows, sessions and the
/// applied slot.
struct TableBatch: Sendable {
    let rowChanges: RowChanges
    /// The changes of the previous batch, which are no longer needed. Freeing them is slow, so it is left to the writer's thread.
    let previousBatchToFree: ChangesToFree
    let auxiliaryStateChanges: AuxiliaryStateTables.Changes
    let refusedCommands: [RefusedCommandTable.Row]
    let state: TableState
    /// Whether the batch was formed because its changes had reached their size limit. The next one will then probably follow soon.
    let hasReachedSizeLimit: Bool
    /// The most pages that this batch may change to delete the elements of removed collections. Later transactions delete the rest.
    let elementDeletionPageBudget: Int
}

/// A table with all entries applied: the state machine, and rows whose newest changes are only in memory (ADR 11). It applies entries,
/// answers reads, and gathers its changes into a *batch*, which `TableWriter` puts into the file in one transaction. After a crash, the
/// ledger's log supplies what the file lacks. Reads run in *time slices* of limited cost, so that they take turns with entries.
struct AppliedTable: ~Copyable {
    /// Everything that applying entries changes, except the rows.
    struct NonRowState: Sendable {
        fileprivate(set) var tableState: TableState
        fileprivate(set) var machine: StateMachine
        /// The state machine's auxiliary state (all but the keys) as of the last batch. The next batch writes only the differences.
        fileprivate var auxiliaryStateAtLastBatch: AuxiliaryStateTables
        fileprivate var recentTableHashes: [TableHash] = []
        fileprivate var rowsHashHistory: RowsHashHistory
        fileprivate var batchSchedule: BatchSchedule
    }

    /// The state in memory after startup has replayed the log. It is `Sendable`, so that it can move to the table's thread.
    struct StateAfterReplay: Sendable {
        let nonRowState: NonRowState
        fileprivate let inMemoryRowState: OverlaidRows.InMemoryState
        fileprivate var refusedCommands: [RefusedCommandTable.Row] = []
    }

    let path: String
    private var nonRowState: NonRowState
    private var rows: OverlaidRows
    /// The table's hash is computed at each slot that is a multiple of this, so that replicas can compare their tables.
    let slotsPerTableHash: UInt64
    /// Whether a batch has been handed to the writer, and is not in the file yet.
    private(set) var isBatchInFlight = false
    /// Callbacks that wait until everything applied up to a slot is in the file. They are called in order.
    private var fileWriteWaiters: [(slot: Slot, then: @Sendable () -> Void)] = []
    /// The callback of a snapshot copy that waits for one more batch with the newest changes. It receives that batch's last slot.
    var onSnapshotBatchWritten: (@Sendable (Slot) -> Void)?
    private var expiryReporter = ExpiryReporter()
    var backlog = TableBacklog()
    /// Disk reads have been started for the rows of all entries up to this slot, so they are not started again.
    private var diskReadsStartedUpTo: Slot = .none
    private var elementPrefetcher = ElementPrefetcher()
    /// Whether disk reads have been started for the rows that the next `TableJob` needs, so that they are not started again.
    private var hasPrefetchedForNextJob = false
    /// A buffer of key hashes that `prefetchIntoCPUCache` reuses, to save an allocation for each call.
    private var keyHashesToPrefetch: [UInt32] = []
    var waitingReads = WaitingReads()
    private let readCostPerTimeSlice: Int
    private let fileSystem: any StorageFileSystem
    private(set) var eventRecorder: ApplyEventRecorder
    private var hasAskedForLongCommandStep: Bool = false
    /// Whether a snapshot is about to replace this table. The table then applies no entries, answers no reads, and forms no batch.
    var isPausedForSnapshotInstall = false

    static let recentTableHashesMax = 64

    /// Creates the table on top of the file at `path`, whose state row is `state`. The caller keeps the file open for writing.
    /// `isRollingForward` means that startup is about to replay the log into the table, before it serves clients.
    init(
        path: String, checksums: PageChecksums, _ state: TableState, _ machine: StateMachine, isRollingForward: Bool = false,
        environment: StorageEnvironment,
        slotsPerTableHash hashEvery: UInt64
    ) {
        let memory = NonRowState(
            tableState: state, machine: machine, auxiliaryStateAtLastBatch: AuxiliaryStateTables(machine),
            rowsHashHistory: RowsHashHistory(
                state.keyRowsChecksum, at: state.appliedUpTo,
                stringBytesMax: 2 * min(environment.limits.bytesPerBatchMax, environment.writeMemoryBudget.bytesPerReplica)),
            batchSchedule: BatchSchedule(node: state.owner.node, environment.limits, environment.writeMemoryBudget))
        let replayed = StateAfterReplay(nonRowState: memory, inMemoryRowState: OverlaidRows.InMemoryState(state, machine))
        self.init(
            path: path, checksums: checksums, replayed, rest: [], isRollingForward: isRollingForward, environment: environment,
            slotsPerTableHash: hashEvery)
    }

    /// Continues from the state that startup has replayed over the same file. `rest` holds the entries that startup has left unapplied.
    /// They are applied before any other work.
    init(
        path: String, checksums: PageChecksums, _ replayed: StateAfterReplay, rest: [SlottedEntry], isRollingForward: Bool = false,
        environment: StorageEnvironment,
        slotsPerTableHash: UInt64
    ) {
        let isReplaying = isRollingForward || !rest.isEmpty
        self.path = path
        self.slotsPerTableHash = slotsPerTableHash
        readCostPerTimeSlice = environment.limits.elementsReadBeforeYield
        fileSystem = environment.fileSystem
        nonRowState = replayed.nonRowState
        let stored = FileReader(path: path, vfs: environment.vfs, checksums: checksums)
        rows = OverlaidRows(replayed.inMemoryRowState, over: stored, cachedBytesMax: environment.limits.rowCacheBytesMax)
        rows.pagesPerInlineReadMax = environment.limits.pagesPerEventLoopReadMax
        eventRecorder = ApplyEventRecorder(localNode: replayed.nonRowState.tableState.owner.node)
        eventRecorder.refusedCommands = replayed.refusedCommands
        eventRecorder.mustReportAllOpenTransactions = !replayed.nonRowState.machine.deferred.parts.all.isEmpty
        nonRowState.batchSchedule.beginStartupPeriod(isReplaying: isReplaying)
        limitBatchToFreeDiskSpace()
        guard let last = rest.last else { return }
        backlog.append(.replay(rest))
        backlog.append(.reportStartupReplayDone(to: last.slot))
    }

    mutating func resizeCaches(byteCount: Int, isIdle: Bool) throws(StorageError) {
        try endReadTransaction()
        try rows.resizeCaches(byteCount: byteCount)
        // Free the last batch of an idle table by taking an empty batch, since a batch stays in memory until the next replaces it.
        if isIdle, !hasUnbatchedChanges, !isBatchInFlight, !isPausedForSnapshotInstall { _ = rows.takeBatch() }
        if isIdle { nonRowState.rowsHashHistory.freeOldStringVersions(isIdle: true) }
    }

    /// Returns a scan of the key index that fills the row id cache (`RowIDHints`), or nil if none is due. The caller has to run it.
    func makeHintScanIfDue() -> RowIDHintScan? {
        guard rows.rowCache.rowIDHints.claimScanIfDue(keyCount: rows.count) else { return nil }
        return RowIDHintScan(
            path: path, vfs: rows.fileReader.vfs, checksums: rows.fileReader.checksums,
            layoutVersion: rows.rowCache.rowIDHints.layoutVersion)
    }

    /// Stores the row id hints that `scan` has found. Returns false if the table's file or the hints' layout has changed since it began.
    func tryStoreRowIDHints(_ hints: [RowIDHintScan.Hint], from scan: RowIDHintScan) -> Bool {
        guard scan.path == path, scan.layoutVersion == rows.rowCache.rowIDHints.layoutVersion else { return false }
        rows.rowCache.rowIDHints.remember(hints)
        return true
    }

    /// Closes the reading connection, after the writer has closed an idle table's file. `written` is the state of the closed file. Does
    /// nothing if a snapshot has since replaced that file.
    func closeFileReader(at written: TableState) {
        if written.fileGeneration == nonRowState.tableState.fileGeneration { rows.fileReader.close(at: written) }
    }

    var stateAfterReplay: StateAfterReplay {
        invariant(!isBatchInFlight, "what is on its way to the file is not left behind")
        return StateAfterReplay(nonRowState: nonRowState, inMemoryRowState: rows.memory, refusedCommands: eventRecorder.refusedCommands)
    }

    var appliedUpTo: Slot { nonRowState.tableState.appliedUpTo }
    var appliedStamp: Stamp { nonRowState.tableState.lastAppliedStamp }
    var keyCount: UInt64 { rows.count }
    var deferredCommands: DeferredCommands { nonRowState.machine.deferred }
    /// Whether an applied entry has recorded which range of keys this shard serves.
    var knowsServedKeyRange: Bool { nonRowState.machine.transfers.initialTransfer != nil }

    var hasUnbatchedChanges: Bool { nonRowState.batchSchedule.hasUnbatchedEntries }

    /// Whether the changes for the next batch have reached their size limit. No entry is applied until they are handed to the writer.
    var isNextBatchFull: Bool {
        nonRowState.batchSchedule.isBatchFull(
            keyCount: rows.count, changedCount: rows.memory.changesSinceLastBatch.changedKeyAndElementCount,
            valueBytes: rows.memory.changesSinceLastBatch.memoryBytes,
            pagedBytes: rows.memory.changesSinceLastBatch.pagedStringBytes)
    }

    /// Whether entries and queries have to wait in the backlog: for a snapshot's installation, for the end of a pause of the queue
    /// (`QueuePause`), or for the writer to catch up.
    var mustQueueWork: Bool { isPausedForSnapshotInstall || backlog.queuePause != nil || (isBatchInFlight && isNextBatchFull) }

    /// Whether a new entry or query can run immediately: nothing blocks the table, and no earlier work is queued.
    var isReadyForWork: Bool { !mustQueueWork && backlog.isEmpty }

    /// Whether `work` may run ahead of the queued work. Only reads may, and only while the queue is paused (`QueuePause`), for example to
    /// wait for the disk.
    func mayOvertakeBacklog(_ work: TableRequest) -> Bool {
        guard backlog.queuePause != nil, !isPausedForSnapshotInstall else { return false }
        return switch work {
        case .resumeWaitingReads: true
        case .dropOldestReads: !backlog.hasQueuedReads
        case .read(let queries, let time):
            !backlog.hasQueuedReads && queries.allSatisfy { mayOvertakeBacklog($0, at: InlineReadRequirements(readTime: time)) }
        default: false
        }
    }

    private func mayOvertakeBacklog(_ query: Query, at point: InlineReadRequirements) -> Bool {
        !isPausedForSnapshotInstall && backlog.mayAnswerBeforeQueuedWork(query, at: point, applied: appliedUpTo)
    }

    /// Reports all further changes to `tracer`. Only tools that replay the log use this.
    mutating func attachTracer(_ tracer: ReplayTracer) throws(StorageError) {
        rows.setChangeTracking(true)
        rows.isTraced = true
        eventRecorder.tracer = tracer
        do { try tracer.attach(to: nonRowState.machine, rows) } catch { throw StorageError(reading: error, path: path) }
    }

    mutating func setApplyReporting(answersClients isAnswered: Bool, tracksKeyChanges notesChanges: Bool) {
        rows.setChangeTracking(isAnswered && notesChanges)
        eventRecorder.areClientsWaiting = isAnswered
    }

    /// Returns whether the leader should propose the next step of a long command (one that is applied in several steps), or nil if that is
    /// unchanged since the last call. The leader should if a step is needed and there is memory for its changes.
    mutating func takeNeedsStepIfChanged() -> Bool? {
        let wants =
            nonRowState.machine.deferred.needsStep
            && (!isBatchInFlight
                || nonRowState.batchSchedule.hasMemoryForLongCommandStep(valueBytes: rows.memory.changesSinceLastBatch.memoryBytes))
        return exchange(&hasAskedForLongCommandStep, with: wants) == wants ? nil : wants
    }

    /// Returns how this shard's records of open cross-shard transactions have changed since the last call, or nil if they have not.
    func takeTransactionRecordChanges() -> TransactionRecordChanges? {
        eventRecorder.takeTransactionRecordChanges(all: nonRowState.machine.deferred.parts.all.map(\.open))
    }

    /// The most entries, commands or queries that are handled inline, on the caller's thread. For more, waking the table's thread is worth
    /// its cost.
    static let inlineCommandsMax = 16
    private static let inlineEntryBytesMax = 4096
    private static let inlineQueryBytesMax: Int = 2048

    /// Whether the caller's thread can apply the entries itself: no other work waits, and they take only microseconds and need no file.
    func canApplyInline(_ entries: [SlottedEntry]) -> Bool { isReadyForWork && entries.allSatisfy { canApplyInline($0.entry) } }

    /// Answers one query on the caller's thread, with the same result as `answerQueries`. Returns nil if other work has to come first, or
    /// if the read would take too long or wait for the disk (`InlineReadView`).
    mutating func answerInline(_ query: Query, at point: InlineReadRequirements) -> Outcome? {
        guard meetsReadRequirements(point) || mayOvertakeBacklog(query, at: point), !nonRowState.machine.deferred.lock(query) else {
            return nil
        }
        let time = convertedToShardTime(point.readTime)
        if case .get(let key) = query {
            guard nonRowState.machine.transfers.serves(key) else { return .failed(.keysElsewhere) }
            return rows.answerGetInline(of: key, until: time.groupClockMilliseconds)
        }
        guard case .read(let read) = query, read.hasLinearCost, read.byteCount <= Self.inlineQueryBytesMax else { return nil }
        return Self.readInline(at: time.groupClockMilliseconds, nonRowState.machine, &rows) {
            try $1.answer(query, from: $0, at: time.groupClockMilliseconds)
        }
    }

    mutating func withStringValue(of key: Key, at point: InlineReadRequirements, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        guard meetsReadRequirements(point) || mayOvertakeBacklog(.get(key: key), at: point) else { return false }
        guard let time = nonRowState.machine.time(ofReading: key, at: point.readTime.groupClockMilliseconds) else { return false }
        return rows.withCachedString(of: key, until: time, to: body)
    }

    /// Runs `read` with file access turned off, so that a read on the caller's thread gives up if a row is not in memory.
    mutating func withoutFileAccess<Answer>(_ read: (inout AppliedTable) -> Answer) -> Answer {
        let pagesMax = exchange(&rows.pagesPerInlineReadMax, with: 0)
        defer { rows.pagesPerInlineReadMax = pagesMax }
        return read(&self)
    }

    /// Returns and clears the flag that the last inline read gave up because a page was still being read from the disk.
    mutating func takeDidInlineReadMissPage() -> Bool { exchange(&rows.didInlineReadMissPage, with: false) }

    /// Whether a SQLite read transaction is open. Reads on the event loop leave it open for the next ones, which saves each of them two
    /// system calls.
    var holdsFileLocks: Bool { rows.fileReader.holdsFileLocks }

    func endReadTransaction() throws(StorageError) { try rows.fileReader.endSharedTransaction() }

    private func meetsReadRequirements(_ point: InlineReadRequirements) -> Bool {
        nonRowState.tableState.appliedUpTo >= point.requiredAppliedSlot && isReadyForWork
    }

    mutating func readInline(at point: InlineReadRequirements, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome? {
        guard meetsReadRequirements(point) else { return nil }
        let time = convertedToShardTime(point.readTime)
        return Self.readInline(at: time.groupClockMilliseconds, nonRowState.machine, &rows) { read($0, $1) }
    }

    /// Runs `read` on the caller's thread. The function is static so that `machine` and `rows` are borrowed as separate parameters, and
    /// neither is copied.
    private static func readInline(
        at time: UInt64, _ machine: borrowing StateMachine, _ rows: inout OverlaidRows,
        _ read: (InlineReadView, StateMachine) throws -> Outcome?
    )
        -> Outcome?
    {
        rows.readInline(at: time) { try read($0, machine) } ?? nil
    }

    private func canApplyInline(_ entry: Entry) -> Bool {
        guard case .command(let bytes) = entry.content else { return true }
        guard bytes.count <= Self.inlineEntryBytesMax, let command = try? SessionCommand(bytes: bytes) else { return false }
        return switch command.mutation {
        case .write(let write): canApplyInline(write)
        case .shared(let shared): shared.writes.allSatisfy { canApplyInline($0) }
        default: false
        }
    }

    private func canApplyInline(_ write: AnyWrite) -> Bool {
        guard let key = write.operation.inlineKey else { return false }
        return rows.hasUnpagedStringInMemory(of: key)
    }

    // MARK: Loading rows ahead, applying entries and answering reads

    /// How many keys of upcoming commands are loaded together ahead of their use, from the disk or into the CPU cache.
    private static let lookAheadKeyCount = 128

    /// Starts disk reads for the rows that `work` and the entries queued behind it need. If some rows are not in memory yet, the table
    /// pauses its queue (`QueuePause`) until they arrive.
    mutating func requestRowsFromDisk(for work: TableRequest, followedBy works: ArraySlice<TableRequest>) {
        guard !rows.memory.hasAllRowsInMemory, !nonRowState.tableState.incarnation.isWitness else { return }
        var loads: [TableBacklog.PendingDiskRead] = []
        switch work {
        case .runJob(let job) where !hasPrefetchedForNextJob:
            hasPrefetchedForNextJob = true
            loads = rows.startDiskReads(job.keysToPrefetch).map { .row($0) }
        case .apply(let first):
            if first.last?.slot ?? .none > diskReadsStartedUpTo { loads = requestRows(of: first, followedBy: works).map { .row($0) } }
            // Request collection elements only once all rows are in memory, since looking them up needs the rows.
            if loads.isEmpty, elementPrefetcher.hasEntriesToDryRun {
                loads = elementPrefetcher.startElementDiskReads(from: rows, nonRowState.machine)
            }
        default: return
        }
        if !loads.isEmpty { backlog.queuePause = TableBacklog.QueuePause(loadsAwaitingDisk: loads) }
    }

    /// Starts disk reads for the rows that `first` and the queued entries write. Returns the keys whose rows have not arrived yet.
    private mutating func requestRows(of first: [SlottedEntry], followedBy works: ArraySlice<TableRequest>) -> [HashedKey] {
        guard first.commandCount <= Self.inlineCommandsMax || rows.fileReader.admitPrefetchIfRecentlyUsed() else { return [] }
        var entries = first
        for case .apply(let later) in works {
            guard entries.commandCount < Self.lookAheadKeyCount else { break }
            entries += later
        }
        diskReadsStartedUpTo = entries.last?.slot ?? .none
        prefetchIntoCPUCache(of: entries[...])
        var missing: [HashedKey] = []
        var mayWriteCollections = false
        for slotted in entries {
            slotted.entry.forFirstKeyOfEachCommand { if rows.startDiskReads(Key($0), missing: &missing) { mayWriteCollections = true } }
        }
        if mayWriteCollections { elementPrefetcher.enqueueIfDue(entries) }
        // Request the commands' other keys only if the table has to wait for the disk anyway, since finding those keys means decoding each
        // command again.
        guard !missing.isEmpty else { return [] }
        return missing + rows.startDiskReads(entries.flatMap { $0.entry.commandKeysExceptFirst.prefix(Self.lookAheadKeyCount) })
    }

    /// Starts disk reads for the first key of each command in these entries, but only if earlier work is already waiting for the disk. The
    /// new reads then run in parallel with that wait.
    mutating func requestRowsFromDisk(forLater entries: [SlottedEntry]) {
        if backlog.queuePause?.loadsAwaitingDisk.isEmpty == false { _ = rows.startDiskReads(Self.keysToLoadAhead(of: entries[...])) }
    }

    private static func keysToLoadAhead(of entries: ArraySlice<SlottedEntry>) -> [Key] {
        var keys: [Key] = []
        for slotted in entries.prefix(lookAheadKeyCount) where keys.count < lookAheadKeyCount {
            slotted.entry.forFirstKeyOfEachCommand { keys.append(Key($0)) }
        }
        return keys
    }

    private mutating func prefetchIntoCPUCache(of entries: ArraySlice<SlottedEntry>) {
        keyHashesToPrefetch.removeAll(keepingCapacity: true)
        for slotted in entries.prefix(Self.lookAheadKeyCount) where keyHashesToPrefetch.count < Self.lookAheadKeyCount {
            slotted.entry.forFirstKeyOfEachCommand { keyHashesToPrefetch.append(HashedKey.hash(of: $0)) }
        }
        rows.rowCache.prefetchIntoCPUCache(keyHashesToPrefetch)
        rows.memory.changesSinceLastBatch.prefetchIntoCPUCache(keyHashesToPrefetch)
    }

    /// Returns the delay after which the caller has to call `pollForRequestedPages`, and marks that call as scheduled. Returns nil if the
    /// table's queue is not paused (`QueuePause`), or if a call is already scheduled.
    mutating func claimNextDiskPollDelay() -> TimeSpan? {
        guard let yield = backlog.queuePause, !yield.isDiskPollScheduled else { return nil }
        backlog.queuePause?.isDiskPollScheduled = true
        return yield.loadsAwaitingDisk.isEmpty ? .zero : yield.diskPollBackoff.delay
    }

    /// Checks whether the disk has delivered the pages that the queued work waits for. The wait ends if all have arrived, or if they have
    /// taken too long.
    mutating func pollForRequestedPages() {
        guard var yield = backlog.queuePause.take(), let last = yield.loadsAwaitingDisk.last else { return }
        rows.fileReader.beginSharedTransaction()
        // Poll only the page that was requested last. Once it has arrived, all waiting look-ups can go one level deeper in the B-tree.
        guard yield.diskPollBackoff.tryCountPoll(forPageAt: missingPageOffset(of: last)) else { return }
        if yield.diskPollBackoff.isFirstPollForPage { yield.loadsAwaitingDisk.removeAll { missingPageOffset(of: $0) == nil } }
        yield.isDiskPollScheduled = false
        if !yield.loadsAwaitingDisk.isEmpty { backlog.queuePause = yield }
    }

    private func missingPageOffset(of load: TableBacklog.PendingDiskRead) -> Int64? {
        switch load {
        case .row(let key): rows.loadRowOrReturnPendingOffset(of: key)
        case .elements(let write): ElementPrefetcher.missingPageOffset(of: write, in: rows, nonRowState.machine)
        }
    }

    /// Loads the rows of the next entries into the row cache, and blocks on the disk to do so. Blocking is acceptable for replayed entries,
    /// since no client waits for them.
    private func loadRowsAhead(_ entries: ArraySlice<SlottedEntry>) {
        guard rows.fileReader.admitPrefetchIfRecentlyUsed(), !rows.memory.hasAllRowsInMemory, !nonRowState.tableState.incarnation.isWitness
        else {
            return
        }
        rows.fileReader.beginSharedTransaction()
        // Don't prefetch neighbouring pages during a replay, since that would make startup slower for a larger file.
        rows.fileReader.nonblockingReads.prefetchesNeighbours = eventRecorder.areClientsWaiting
        defer { rows.fileReader.nonblockingReads.prefetchesNeighbours = true }
        rows.loadRowsAhead(Self.keysToLoadAhead(of: entries))
    }

    /// Applies entries until the next batch has reached its size limit, and returns how many it has applied.
    mutating func apply(
        _ entries: ArraySlice<SlottedEntry>, to outcomes: inout [AppliedCommand], _ hashes: inout [TableHash]
    ) throws(StorageError) -> Int {
        rows.fileReader.beginSharedTransaction()
        var count = 0
        var fetchedCount = 0
        for slotted in entries {
            if isNextBatchFull { break }
            // Pause after an entry with a read that was too long for this thread. Otherwise a series of such entries would delay the
            // outcomes of earlier entries, and other clients' reads.
            if exchange(&eventRecorder.didApplyLongRead, with: false), count > 0 {
                backlog.queuePause = TableBacklog.QueuePause()
                break
            }
            if fetchedCount <= 0, entries.count > 1, slotted.slot > diskReadsStartedUpTo {
                prefetchIntoCPUCache(of: entries.dropFirst(count))
                loadRowsAhead(entries.dropFirst(count))
                fetchedCount = Self.lookAheadKeyCount
            }
            invariant(
                slotted.slot == nonRowState.tableState.appliedUpTo.next, "entries are applied in the order of their slots, without a gap")
            if case .command(let bytes) = slotted.entry.content, !nonRowState.tableState.incarnation.isWitness {
                outcomes.append(try applyCommand(bytes, at: slotted.slot, slotted.entry.stamp))
                eventRecorder.moveDeferredCommandOutcomes(to: &outcomes)
                nonRowState.batchSchedule.hasUnbatchedCommands = true
            }
            nonRowState.tableState.appliedUpTo = slotted.slot
            nonRowState.tableState.lastAppliedStamp = slotted.entry.stamp
            nonRowState.tableState.expiryClockMilliseconds = rows.time
            nonRowState.rowsHashHistory.append(rows.memory.rowsHash, at: slotted.slot)
            recordPendingChecksumChanges()
            if slotted.slot.rawValue.isMultiple(of: slotsPerTableHash) { hashes.append(recordTableHash(at: slotted.slot)) }
            let commandCount = slotted.entry.commandCount
            fetchedCount -= commandCount
            rows.costMeter.addWriteCost(times: commandCount)
            nonRowState.batchSchedule.recordAppliedEntry(commandCount: commandCount, byteCount: slotted.entry.byteCount)
            count += 1
        }
        backlog.forgetWrittenKeys(upTo: appliedUpTo)
        try rows.fileReader.endSharedTransaction()
        return count
    }

    /// Whether reads have used up their time slice (a budget of CPU cost), so that other work should come first.
    var isReadTimeSliceUsedUp: Bool { rows.costMeter.costUnits >= 0 }

    /// Starts a time slice for reads, by giving them a budget of CPU cost. If reads have waited for this slice, the budget grows by the
    /// cost of the entries applied meanwhile, so that reads and entries get about equal time.
    mutating func beginReadTimeSlice() {
        rows.costMeter.costUnits = -readCostPerTimeSlice - (waitingReads.isAwaitingTimeSlice ? rows.costMeter.costUnits : 0)
        waitingReads.isAwaitingTimeSlice = false
        waitingReads.isAwaitingDisk = false
    }

    /// Ends the reads' time slice, and returns the delay before their next one. Returns nil if no read waits.
    mutating func endReadSliceReturningDelay() -> TimeSpan? {
        waitingReads.isAwaitingTimeSlice = isReadTimeSliceUsedUp || waitingReads.isAwaitingDisk
        rows.costMeter.costUnits = 0
        guard waitingReads.isAwaitingDisk else { return waitingReads.isAwaitingTimeSlice ? .zero : nil }
        // Start the later queued reads too, and ignore their results. The disk then fetches their pages while the first read is waiting.
        if waitingReads.diskPollBackoff.isFirstPollForPage {
            let queries = waitingReads.upcomingQueries
            var keys: [Key] = []
            for query in queries where keys.count < Self.lookAheadKeyCount {
                keys += query.keys.all.prefix(Self.lookAheadKeyCount - keys.count)
            }
            _ = rows.startDiskReads(keys)
            for query in queries.dropFirst() { if case .read = query { _ = answerInline(query, at: InlineReadRequirements()) } }
        }
        return waitingReads.diskPollBackoff.delay
    }

    /// Answers the queries in order, from the state after all applied entries. It returns fewer answers than queries if the reads' time
    /// slice is used up, or if a read has to wait, for example for the disk.
    mutating func answerQueries(_ queries: [Query], at time: ReadTime) throws(StorageError) -> [Outcome] {
        var answers: [Outcome] = []
        answers.reserveCapacity(queries.count)
        rows.isRunningQueryOrJob = true
        defer { rows.isRunningQueryOrJob = false }
        do {
            rows.fileReader.beginSharedTransaction()
            for query in queries where !isReadTimeSliceUsedUp {
                guard let answer = try answer(query, at: convertedToShardTime(time)) else { break }
                waitingReads.diskPollBackoff = DiskPollBackoff()
                rows.costMeter.addAnswerCost(answer)
                answers.append(answer)
            }
            try rows.fileReader.endSharedTransaction()
        } catch {
            throw StorageError(reading: error, path: path)
        }
        return answers
    }

    /// Returns the failure with which to answer a query whose keys are locked, or nil if they are not locked.
    func failureIfLocked(_ query: Query, at time: ReadTime) -> Outcome? {
        guard nonRowState.machine.deferred.lock(query, for: time.deferredCommandsToAwait) else { return nil }
        return .failed(nonRowState.machine.deferred.hasStalledLock(query) ? .undecided : .locked)
    }

    /// Answers one query. The answer is `takesLong` if the query is too expensive for this thread, and nil if it must wait for the disk.
    private mutating func answer(_ query: Query, at time: ReadTime) throws -> Outcome? {
        if let failure = failureIfLocked(query, at: time) { return failure }
        if query.isFromClient { rows.costMeter.costUnitsMax = rows.costMeter.costUnits + Self.timeSlicesPerReadMax * readCostPerTimeSlice }
        defer { rows.costMeter.costUnitsMax = .max }
        do {
            if query.isExpensive { throw TooMuchWork() }
            // Try without waiting for the disk first. A wait would hold the table's lock, and so delay entries and reads of cached keys.
            rows.fileReader.enterNonblockingMode(pagesMax: DiskPollBackoff.nonblockingPagesPerReadMax)
            let attempt = Result { try rows.answer(query, at: time, nonRowState.machine) }
            switch (rows.fileReader.leaveNonblockingMode(), attempt) {
            case (nil, .success(let answer)): return answer
            case (nil, .failure(let error as TooMuchWork)): throw error
            case (.pending(let offset)?, _) where waitingReads.diskPollBackoff.tryCountPoll(forPageAt: offset):
                waitingReads.isAwaitingDisk = true
                return nil
            default: break
            }
            return try rows.answer(query, at: time, nonRowState.machine)
        } catch is TooMuchWork {
            return .failed(.takesLong)
        }
    }

    /// A client's read that costs more than this many time slices is abandoned on the table's thread, and starts again on another thread.
    private static let timeSlicesPerReadMax: Int = 4

    /// Opens a read-only view of the current rows for another thread. Returns nil on failure, such as a lack of file descriptors. The error
    /// is dropped: if the file is at fault, the table's next read gets the same error and reports it.
    func openView(onFailure: @escaping @Sendable (StorageError) -> Void) -> TableView? {
        try? TableView(rows.memory, over: rows.fileReader, onFailure: onFailure)
    }

    var stateMachine: StateMachine { nonRowState.machine }

    mutating func run(_ job: any TableJob) throws(StorageError) {
        hasPrefetchedForNextJob = false
        rows.isRunningQueryOrJob = true
        defer { rows.isRunningQueryOrJob = false }
        do {
            rows.fileReader.beginSharedTransaction()
            try job.run(on: rows, nonRowState.machine)
            try rows.fileReader.endSharedTransaction()
        } catch {
            throw StorageError(reading: error, path: path)
        }
    }

    func throwIfCausedByDamage(_ missing: MissingRows) throws(StorageError) {
        do {
            rows.fileReader.beginSharedTransaction()
            try rows.throwIfCausedByDamage(missing)
            try rows.fileReader.endSharedTransaction()
        } catch {
            throw StorageError(reading: error, path: path)
        }
    }

    // MARK: Key expiry, applying one command, and table hashes

    mutating func findExpiredKeys(at time: UInt64, includingReported fromStart: Bool, onlyToKeepUp onlyDebt: Bool) throws(StorageError)
        -> KeyExpiryReport
    {
        do {
            if fromStart { rows.discardExpiryQueue() }
            return try expiryReporter.findExpiredKeys(at: time, onlyToKeepUp: onlyDebt, &rows, nonRowState.machine)
        } catch {
            throw StorageError(reading: error, path: path)
        }
    }

    mutating func takeExpiredKeyAndFieldCounts() -> ExpiredCounts? {
        rows.expiredKeyAndFieldCounts.isEmpty ? nil : exchange(&rows.expiredKeyAndFieldCounts, with: ExpiredCounts())
    }

    mutating func takeReportIfExpiryMovedEarlier() -> KeyExpiryReport? {
        expiryReporter.takeReportIfExpiryMovedEarlier(&rows, nonRowState.machine)
    }

    mutating func takeReportIfClockJumped() -> KeyExpiryReport? { expiryReporter.takeReportIfClockJumped(&rows, nonRowState.machine) }

    func convertedToShardTime(_ time: ReadTime) -> ReadTime {
        ReadTime(
            groupClockMilliseconds: nonRowState.machine.clockOffset.shardTime(of: time.groupClockMilliseconds),
            failsOnUnloggedExpiry: time.failsOnUnloggedExpiry, deferredCommandsToAwait: time.deferredCommandsToAwait)
    }

    private mutating func applyCommand(_ bytes: [UInt8], at slot: Slot, _ stamp: Stamp) throws(StorageError) -> AppliedCommand {
        let command: SessionCommand
        do throws(CodingError) {
            command = try SessionCommand(bytes: bytes)
        } catch {
            throw StorageError(
                .newerVersion,
                "\(path): the log's entry \(slot) can't be applied: \(error), this decree knows version "
                    + "\(SessionCommand.version): upgrade decree")
        }
        switch command.mutation {
        case .compareTables(let slot, let hash):
            try verifyAgainstQuorumHash(nonRowState.recentTableHashes.last { $0.slot == Slot(slot) }, hash)
        case .compareRows(let slot, let hash): try verifyAgainstQuorumHash(rowsHash(at: Slot(slot)), hash)
        case .transfer(let transfer):
            if case .open(_, let time, _, _) = transfer.step, time > rows.time { expiryReporter.didKeyTransferAdvanceClock = true }
        default: break
        }
        do {
            let wasBusy = !nonRowState.machine.deferred.isIdle
            eventRecorder.tracer?.willApply(command, at: slot, stamp)
            let outcome = try nonRowState.machine.apply(command, slot: slot.rawValue, stamp: stamp.rawValue, to: &rows) { [eventRecorder] in
                try eventRecorder.record($0, &$1)
            }
            if case .removeExpired(let keys, true) = command.mutation {
                expiryReporter.recordLockedExpiredKeys(among: keys, rows, nonRowState.machine)
            }
            if wasBusy { expiryReporter.mustRecheckLockedKeys = true }
            try eventRecorder.tracer?.didApply(command.mutation, outcome, nonRowState.machine, &rows)
            if case .step = command.mutation { return .longCommandStep }
            if case .failed(.takesLong) = outcome { eventRecorder.didApplyLongRead = eventRecorder.areClientsWaiting }
            if command.mutation.isOrPreparesFlush {
                eventRecorder.queueNoticeOfFlushCommand(in: nonRowState.tableState.owner.shardName, at: slot, stamp, outcome)
            }
            return AppliedCommand(
                session: command.session, sequence: command.sequence, outcome: outcome,
                changes: rows.takeTrackedChanges(of: command.mutation))
        } catch {
            throw StorageError(reading: error, path: path)
        }
    }

    private mutating func recordPendingChecksumChanges() {
        if rows.memory.pendingChecksumRows.hasChanges {
            nonRowState.rowsHashHistory.amendLastHash(rows.memory.rowsHash, rows.memory.pendingChecksumRows.takeChanges())
        }
    }

    private mutating func computePendingChecksums() {
        rows.computePendingChecksums()
        recordPendingChecksumChanges()
        nonRowState.rowsHashHistory.freeOldStringVersions(isIdle: false)
    }

    private mutating func recordTableHash(at slot: Slot) -> TableHash {
        computePendingChecksums()
        // The hash covers all rows and the rest of the state machine.
        let value = RowChecksum.of(nonRowState.machine, addedTo: rows.memory.rowsHash)
        let hash = TableHash(slot: slot, value: value, isFromUnverifiedSnapshot: nonRowState.tableState.isUnverifiedCopyFromPeer)
        if nonRowState.recentTableHashes.count == Self.recentTableHashesMax { nonRowState.recentTableHashes.removeFirst() }
        nonRowState.recentTableHashes.append(hash)
        return hash
    }

    /// Returns the hash that the rows had at `slot`, or nil if that slot is not applied yet or is too long ago.
    mutating func rowsHash(at slot: Slot) -> TableHash? {
        nonRowState.rowsHashHistory.lookUpAndRetainHash(at: slot).map {
            TableHash(slot: slot, value: $0, isFromUnverifiedSnapshot: nonRowState.tableState.isUnverifiedCopyFromPeer)
        }
    }

    /// Compares this table's hash with the quorum's `hash` for the same slot. A mismatch throws `damaged`, so that the table stops
    /// answering. A match marks a table that was copied from a peer as verified.
    private mutating func verifyAgainstQuorumHash(_ own: TableHash?, _ hash: UInt64) throws(StorageError) {
        guard let own else { return }
        guard own.value != hash else {
            nonRowState.tableState.isUnverifiedCopyFromPeer = false
            return
        }
        throw StorageError(
            .damaged,
            "\(path) differs from what a quorum has at slot \(own.slot): its hash is \(hexadecimal(own.value)), theirs is \(hexadecimal(hash))"
        )
    }

    // MARK: Writing batches to the file

    /// Whether the next batch should go to the writer now: it is time (`BatchSchedule`), the batch has reached its size limit, or a
    /// snapshot or another caller waits for the changes to be in the file.
    var isBatchDue: Bool {
        guard hasUnbatchedChanges, !isBatchInFlight, !isPausedForSnapshotInstall else { return false }
        return isNextBatchFull || !fileWriteWaiters.isEmpty || onSnapshotBatchWritten != nil
            || nonRowState.batchSchedule.isBatchDue(
                pagedBytes: rows.memory.changesSinceLastBatch.pagedStringBytes, keyCount: rows.count,
                writtenKeyCount: nonRowState.tableState.keyCount)
    }

    mutating func takeBatchIfDue() -> TableBatch? { isBatchDue ? takeBatch() : nil }

    /// Moves all changes since the last batch into a new one. The previous batch has to be written by now, unless the table is closing.
    mutating func takeBatch() -> TableBatch {
        let wasFull = isNextBatchFull
        computePendingChecksums()
        nonRowState.tableState.keyCount = rows.count
        nonRowState.tableState.keyCountsOfNonzeroDatabases = rows.otherDatabaseCounts
        nonRowState.tableState.countsOfKeysWithTTL = rows.ttlCounts
        nonRowState.tableState.largestRowID = rows.largestID
        nonRowState.tableState.keyRowsChecksum = rows.memory.rowsHash
        isBatchInFlight = true
        nonRowState.batchSchedule.didTakeBatch()
        limitBatchToFreeDiskSpace()
        let (changes, obsolete): (RowChanges, ChangesToFree) = rows.takeBatch()
        return TableBatch(
            rowChanges: changes, previousBatchToFree: obsolete,
            auxiliaryStateChanges: nonRowState.auxiliaryStateAtLastBatch.takeChanges(of: &nonRowState.machine),
            refusedCommands: exchange(&eventRecorder.refusedCommands, with: []), state: nonRowState.tableState,
            hasReachedSizeLimit: wasFull,
            elementDeletionPageBudget: nonRowState.batchSchedule.elementDeletionPageBudget)
    }

    mutating func didWriteBatch() {
        isBatchInFlight = false
        nonRowState.batchSchedule.didWriteBatch()
    }

    /// Marks the batch timer as running if it is needed and not running yet. Returns true in that case; the caller then has to start it.
    mutating func claimBatchTimerStart() -> Bool { nonRowState.batchSchedule.claimTimerStart() }

    mutating func checkForPauseInWrites() { nonRowState.batchSchedule.checkForPauseInWrites() }

    mutating func recordElapsedTimerIntervals(_ count: Int) {
        nonRowState.batchSchedule.recordElapsedTimerIntervals(count)
        limitBatchToFreeDiskSpace()
    }

    private mutating func limitBatchToFreeDiskSpace() {
        nonRowState.batchSchedule.limitBatchToDiskSpace(freeBytes: fileSystem.freeBytes(in: FileSystem.parentDirectory(of: path)))
    }

    /// Takes over the queued work and the waiting callbacks of `other`, the table that this one replaces. This table has no unwritten
    /// changes yet.
    mutating func inheritPendingWork(from other: inout AppliedTable) {
        for work in other.backlog.takeAll() { backlog.append(work) }
        waitingReads = other.waitingReads
        eventRecorder = other.eventRecorder
        hasAskedForLongCommandStep = other.hasAskedForLongCommandStep
        eventRecorder.mustReportAllOpenTransactions = true
        fileWriteWaiters = other.fileWriteWaiters
        onSnapshotBatchWritten = other.onSnapshotBatchWritten
        nonRowState.batchSchedule.adoptRunningTimer(from: other.nonRowState.batchSchedule)
    }

    mutating func requestWriteToFile(then: @escaping @Sendable () -> Void) {
        fileWriteWaiters.append((nonRowState.tableState.appliedUpTo, then))
        limitBatchToFreeDiskSpace()
    }

    /// Removes and returns the callbacks of `requestWriteToFile` whose changes are now in the file.
    mutating func takeReadyFileWriteWaiters() -> [@Sendable () -> Void] {
        guard !isBatchInFlight else { return [] }
        let done = fileWriteWaiters.prefix { !hasUnbatchedChanges || $0.slot < firstUnwrittenSlot }.map(\.then)
        fileWriteWaiters.removeFirst(done.count)
        return done
    }

    /// The first slot that is not written to the file yet. Use it only while no batch is in flight, since it is computed by subtracting the
    /// number of unbatched entries from the applied slot.
    private var firstUnwrittenSlot: Slot {
        invariant(!isBatchInFlight, "the file has all entries before those that the schedule counts")
        return Slot(nonRowState.tableState.appliedUpTo.rawValue - UInt64(nonRowState.batchSchedule.unbatchedEntryCount) + 1)
    }
}

extension Entry {
    /// The keys of this entry's command except its first key, which `forFirstKeyOfEachCommand` supplies. Empty if the entry has several
    /// commands.
    fileprivate var commandKeysExceptFirst: ArraySlice<Key> {
        guard commandCount == 1, case .command(let bytes) = content else { return [] }
        return (try? SessionCommand(bytes: bytes))?.mutation.keys.all.dropFirst() ?? []
    }

    func forFirstKeyOfEachCommand(_ body: (UnsafeRawBufferPointer) -> Void) {
        if case .command(let bytes) = content { SessionCommand.forEachFirstKey(in: bytes, body) }
    }
}
