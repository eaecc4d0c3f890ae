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
    let rows: RowChanges
    /// The changes of the previous batch, which are no longer needed. Freeing them is slow, so it is left to the writer's thread.
    let obsoleteChanges: ObsoleteChanges
    let machine: StateMachineTables.Changes
    let refusals: [RefusalTable.Row]
    let state: TableState
    /// Whether the batch was formed because its changes had reached their size limit. The next one will then probably follow soon.
    let isFull: Bool
    /// The most pages that this batch may change to delete the elements of removed collections. Later transactions delete the rest.
    let removalPagesMax: Int
}

/// A table with all entries applied: the state machine, and rows whose newest changes are only in memory (ADR 11). It applies entries,
/// answers reads, and gathers its changes into a *batch*, which `TableWriter` puts into the file in one transaction. After a crash, the
/// ledger's log supplies what the file lacks. Reads run in *time slices* of limited cost, so that they take turns with entries.
struct AppliedTable: ~Copyable {
    /// Everything that applying entries changes, except the rows.
    struct Memory: Sendable {
        fileprivate(set) var state: TableState
        fileprivate(set) var machine: StateMachine
        /// The state machine as of the last batch. The next batch writes only what differs from it.
        fileprivate var writtenMachine: StateMachineTables
        fileprivate var recentHashes: [TableHash] = []
        fileprivate var rowsHashes: RowsHashHistory
        fileprivate var schedule: BatchSchedule
    }

    /// The state in memory after startup has replayed the log. It is `Sendable`, so that it can move to the table's thread.
    struct ReplayedState: Sendable {
        let memory: Memory
        fileprivate let rows: OverlaidRows.Memory
        fileprivate var refusals: [RefusalTable.Row] = []
    }

    let path: String
    private var memory: Memory
    private var rows: OverlaidRows
    /// The table's hash is computed at each slot that is a multiple of this, so that replicas can compare their tables.
    let hashEvery: UInt64
    /// Whether a batch has been handed to the writer, and is not in the file yet.
    private(set) var isBatchInFlight = false
    /// Callbacks that wait until everything applied up to a slot is in the file. They are called in order.
    private var pendingFlushes: [(slot: Slot, then: @Sendable () -> Void)] = []
    /// Set while a snapshot that is being copied waits for one more batch with the newest changes. It is called with that batch's slot.
    var onSnapshotBatch: (@Sendable (Slot) -> Void)?
    private var expiryReports = ExpiryReporter()
    var backlog = TableBacklog()
    /// Disk reads have been started for the rows of all entries up to this slot, so they are not started again.
    private var keysRequestedUpTo: Slot = .none
    /// Whether disk reads have been started for the rows that the next `TableJob` needs, so that they are not started again.
    private var areJobKeysRequested = false
    /// A buffer of key hashes that `prefetchIntoCPUCache` reuses, to save an allocation for each call.
    private var prefetchHashes: [UInt32] = []
    var waitingReads = WaitingReads()
    private let readWorkMax: Int
    private let fileSystem: any StorageFileSystem
    private(set) var recorder: ApplyRecorder
    private var reportedWantsStep: Bool = false
    /// Set while a snapshot is about to replace this table. The table then applies no entries, answers no reads, and forms no batch.
    var isPaused = false

    static let recentHashesMax = 64

    /// Creates the table over the file at `path`, which holds `state` and which the caller keeps open for writing. `isRollingForward` means
    /// that startup is about to replay the log into it, before it serves clients.
    init(
        path: String, checksums: PageChecksums, _ state: TableState, _ machine: StateMachine, isRollingForward: Bool = false,
        environment: StorageEnvironment,
        hashEvery: UInt64
    ) {
        let memory = Memory(
            state: state, machine: machine, writtenMachine: StateMachineTables(machine),
            rowsHashes: RowsHashHistory(
                state.rowsHash, at: state.appliedUpTo,
                stringBytesMax: 2 * min(environment.limits.unwrittenBytesMax, environment.writeBudget.shareBytes)),
            schedule: BatchSchedule(node: state.owner.node, environment.limits, environment.writeBudget))
        let replayed = ReplayedState(memory: memory, rows: OverlaidRows.Memory(state, machine))
        self.init(
            path: path, checksums: checksums, replayed, rest: [], isRollingForward: isRollingForward, environment: environment,
            hashEvery: hashEvery)
    }

    /// Continues from the state that startup has replayed over the same file. `rest` holds the entries that startup has left unapplied.
    /// They are applied before any other work.
    init(
        path: String, checksums: PageChecksums, _ replayed: ReplayedState, rest: [SlottedEntry], isRollingForward: Bool = false,
        environment: StorageEnvironment,
        hashEvery: UInt64
    ) {
        let isReplaying: Bool = isRollingForward || !rest.isEmpty
        self.path = path
        self.hashEvery = hashEvery
        readWorkMax = environment.limits.elementsPerReadTurnMax
        fileSystem = environment.fileSystem
        memory = replayed.memory
        let stored = FileReader(path: path, vfs: environment.vfs, checksums: checksums)
        rows = OverlaidRows(replayed.rows, over: stored, cachedBytesMax: environment.limits.cachedBytesMax)
        rows.inlinePagesMax = environment.limits.inlineReadPagesMax
        recorder = ApplyRecorder(node: replayed.memory.state.owner.node)
        recorder.refusals = replayed.refusals
        recorder.mustReportAllParts = !replayed.memory.machine.deferred.parts.all.isEmpty
        memory.schedule.start(isReplaying: isReplaying)
        fitBatchToDisk()
        guard let last = rest.last else { return }
        backlog.append(.replay(rest))
        backlog.append(.reportRolledForward(to: last.slot))
    }

    mutating func fitCaches(byteCount: Int, isIdle: Bool) throws(StorageError) {
        try releaseLocks()
        try rows.fitCaches(byteCount: byteCount)
        // The last batch normally stays in memory until the next one replaces it. To free it, an idle table replaces it with an empty
        // batch.
        if isIdle, !isDirty, !isBatchInFlight, !isPaused { _ = rows.takeBatch() }
        if isIdle { memory.rowsHashes.trim(isIdle: true) }
    }

    /// Closes the reading connection too, after the writer has closed the file of an idle table. `written` is the state of the closed file.
    /// Nothing happens if a snapshot has replaced that file since.
    func closeReader(at written: TableState) { if written.generation == memory.state.generation { rows.fileReader.close(at: written) } }

    var replayedState: ReplayedState {
        invariant(!isBatchInFlight, "what is on its way to the file is not left behind")
        return ReplayedState(memory: memory, rows: rows.memory, refusals: recorder.refusals)
    }

    var appliedUpTo: Slot { memory.state.appliedUpTo }
    var appliedStamp: Stamp { memory.state.stamp }
    var keyCount: UInt64 { rows.count }
    var deferred: DeferredCommands { memory.machine.deferred }
    /// Whether an applied entry has recorded which range of keys this shard serves.
    var hasKeyRange: Bool { memory.machine.transfers.incoming != nil }

    /// Whether there are applied changes that are in no batch yet.
    var isDirty: Bool { memory.schedule.isDirty }

    /// Whether the changes for the next batch have reached their size limit. No entry is applied until they are handed to the writer.
    var isFull: Bool {
        memory.schedule.isFull(
            keyCount: rows.count, changedCount: rows.memory.changes.changedItemCount, valueBytes: rows.memory.changes.valueBytes,
            pagedBytes: rows.memory.changes.pagedBytes)
    }

    /// Whether entries and queries have to wait in the backlog: for a snapshot's installation, for the end of a yield of the thread
    /// (`ThreadYield`), or for the writer to catch up.
    var isBlocked: Bool { isPaused || backlog.yield != nil || (isBatchInFlight && isFull) }

    /// Whether a new entry or query can run immediately: nothing blocks the table, and no earlier work is queued.
    var isReadyForWork: Bool { !isBlocked && backlog.isEmpty }

    /// Whether `work` is allowed to run ahead of the queued work. Only reads are, and only while the table has yielded its thread, for
    /// example to wait for the disk.
    func mayOvertakeBacklog(_ work: TableWork) -> Bool {
        guard backlog.yield != nil, !isPaused else { return false }
        return switch work {
        case .resumeWaitingReads: true
        case .dropReads: !backlog.hasReads
        case .read(let queries, let time): !backlog.hasReads && queries.allSatisfy { mayOvertakeBacklog($0, at: ReadPoint(time: time)) }
        default: false
        }
    }

    private func mayOvertakeBacklog(_ query: Query, at point: ReadPoint) -> Bool {
        !isPaused && backlog.mayOvertake(query, at: point, applied: appliedUpTo)
    }

    /// Makes the table report the changes of one key to `watch`. Only tools that replay the log use this.
    mutating func attach(_ watch: KeyWatch) throws(StorageError) {
        rows.setChangeTracking(true)
        recorder.keyWatch = watch
        do { try watch.reportInitialState(memory.machine, rows) } catch { throw StorageError(reading: error, path: path) }
    }

    mutating func beginApplying(isAnswered: Bool, notesChanges: Bool) {
        rows.setChangeTracking(isAnswered && notesChanges)
        recorder.isAnswering = isAnswered
    }

    /// Returns whether the leader should propose the next step of a long command. It should if such a command needs a step, and there is
    /// memory for the step's changes. Returns nil if the answer is the same as at the last call.
    mutating func takeWantsStepChange() -> Bool? {
        let wants =
            memory.machine.deferred.wantsStep
            && (!isBatchInFlight || memory.schedule.hasCapacityForSteps(valueBytes: rows.memory.changes.valueBytes))
        return exchange(&reportedWantsStep, with: wants) == wants ? nil : wants
    }

    /// Returns how this shard's records of open cross-shard transactions have changed since the last call, or nil if they have not.
    func takePartChanges() -> TransactionRecordChanges? { recorder.takePartChanges(all: memory.machine.deferred.parts.all.map(\.open)) }

    /// The most entries, commands or queries that are handled inline, on the caller's thread. For more, waking the table's thread is worth
    /// its cost.
    static let inlineCountMax = 16
    private static let inlineEntryBytesMax = 4096
    private static let inlineQueryBytesMax: Int = 2048

    /// Whether the caller's thread can apply the entries itself: no other work waits, and they take only microseconds and need no file.
    func fitsInline(_ entries: [SlottedEntry]) -> Bool { isReadyForWork && entries.allSatisfy { fitsInline($0.entry) } }

    /// Answers one query on the caller's thread, with the same result as `answerQueries`. Returns nil if other work has to come first, or
    /// if the read would take too long or wait for the disk (`InlineReadView`).
    mutating func inlineAnswer(_ query: Query, at point: ReadPoint) -> Outcome? {
        guard hasReached(point) || mayOvertakeBacklog(query, at: point), !memory.machine.deferred.lock(query) else { return nil }
        let time: ReadTime = inShardTime(point.time)
        if case .get(let key) = query {
            guard memory.machine.transfers.serves(key) else { return .failed(.keysElsewhere) }
            return rows.inlineString(of: key, until: time.time)
        }
        guard case .read(let read) = query, read.isLinear, read.byteCount <= Self.inlineQueryBytesMax else { return nil }
        return Self.readInline(at: time.time, memory.machine, &rows) { try $1.answer(query, from: $0, at: time.time) }
    }

    mutating func lendString(of key: Key, at point: ReadPoint, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        guard hasReached(point) || mayOvertakeBacklog(.get(key: key), at: point) else { return false }
        guard let time = memory.machine.time(ofReading: key, at: point.time.time) else { return false }
        return rows.lendString(of: key, until: time, to: body)
    }

    /// Runs `read` with file access turned off, so that a read on the caller's thread gives up if a row is not in memory.
    mutating func withoutFileAccess<Answer>(_ read: (inout AppliedTable) -> Answer) -> Answer {
        let pagesMax = exchange(&rows.inlinePagesMax, with: 0)
        defer { rows.inlinePagesMax = pagesMax }
        return read(&self)
    }

    /// Whether a SQLite read transaction is open. Reads on the event loop leave it open for the next ones, which saves each of them two
    /// system calls.
    var holdsFileLocks: Bool { rows.fileReader.holdsLocks }

    func releaseLocks() throws(StorageError) { try rows.fileReader.endReading() }

    private func hasReached(_ point: ReadPoint) -> Bool { memory.state.appliedUpTo >= point.slot && isReadyForWork }

    mutating func readInline(at point: ReadPoint, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome? {
        guard hasReached(point) else { return nil }
        let time: ReadTime = inShardTime(point.time)
        return Self.readInline(at: time.time, memory.machine, &rows) { read($0, $1) }
    }

    /// Runs `read` on the caller's thread. The function is static so that `machine` and `rows` are borrowed as separate parameters, and
    /// neither is copied.
    private static func readInline(
        at time: UInt64, _ machine: borrowing StateMachine, _ rows: inout OverlaidRows,
        _ read: (InlineView, StateMachine) throws -> Outcome?
    )
        -> Outcome?
    {
        rows.readInline(at: time) { try read($0, machine) } ?? nil
    }

    private func fitsInline(_ entry: Entry) -> Bool {
        guard case .command(let bytes) = entry.content else { return true }
        guard bytes.count <= Self.inlineEntryBytesMax, let command = try? SessionCommand(bytes: bytes) else { return false }
        return switch command.mutation {
        case .write(let write): fitsInline(write)
        case .shared(let shared): shared.writes.allSatisfy { fitsInline($0) }
        default: false
        }
    }

    private func fitsInline(_ write: AnyWrite) -> Bool {
        guard let key = write.operation.inlineKey else { return false }
        return rows.hasFlatStringInMemory(of: key)
    }

    // MARK: Loading rows ahead, applying entries and answering reads

    /// How many keys of upcoming commands are loaded together ahead of their use, from the disk or into the CPU cache.
    private static let lookAheadKeyCount = 128

    /// Starts disk reads for the rows that `work` and the entries queued behind it need. If some rows are still missing, the table yields
    /// its thread until they arrive.
    mutating func requestKeys(of work: TableWork, before works: ArraySlice<TableWork>) {
        guard !rows.memory.hasAllRows, !memory.state.incarnation.isWitness else { return }
        var missing: [HashedKey] = []
        switch work {
        case .job(let job) where !areJobKeysRequested:
            areJobKeysRequested = true
            missing = rows.requestFromDisk(job.keys)
        case .apply(let first) where first.last?.slot ?? .none > keysRequestedUpTo:
            guard first.commandCount <= Self.inlineCountMax || rows.fileReader.checkRecentUse() else { return }
            var entries = first
            for case .apply(let later) in works {
                guard entries.commandCount < Self.lookAheadKeyCount else { break }
                entries += later
            }
            keysRequestedUpTo = entries.last?.slot ?? .none
            prefetchRows(of: entries[...])
            for slotted in entries { slotted.entry.forEachFirstKey { rows.requestFromDisk(Key($0), missing: &missing) } }
            // A command's keys after the first are found only by decoding it again. That is worth it only if the table has to wait for the
            // disk anyway.
            if !missing.isEmpty {
                missing += rows.requestFromDisk(entries.flatMap { $0.entry.keysAfterFirst.prefix(Self.lookAheadKeyCount) })
            }
        default: return
        }
        if !missing.isEmpty { backlog.yield = TableBacklog.Yield(missingKeys: missing) }
    }

    /// Starts disk reads for these entries' rows if earlier work already waits for the disk, so that the reads run in parallel. It covers
    /// only the first key of each command.
    mutating func requestKeys(ofLater entries: [SlottedEntry]) {
        if backlog.yield?.missingKeys.isEmpty == false { _ = rows.requestFromDisk(Self.nextKeys(of: entries[...])) }
    }

    private static func nextKeys(of entries: ArraySlice<SlottedEntry>) -> [Key] {
        var keys: [Key] = []
        for slotted in entries.prefix(lookAheadKeyCount) where keys.count < lookAheadKeyCount {
            slotted.entry.forEachFirstKey { keys.append(Key($0)) }
        }
        return keys
    }

    private mutating func prefetchRows(of entries: ArraySlice<SlottedEntry>) {
        prefetchHashes.removeAll(keepingCapacity: true)
        for slotted in entries.prefix(Self.lookAheadKeyCount) where prefetchHashes.count < Self.lookAheadKeyCount {
            slotted.entry.forEachFirstKey { prefetchHashes.append(HashedKey.hash(of: $0)) }
        }
        rows.cache.prefetch(prefetchHashes)
        rows.memory.changes.prefetch(prefetchHashes)
    }

    /// Returns the delay after which the caller has to call `pollForRequestedPages`, and marks that call as scheduled. Returns nil if the
    /// table has not yielded its thread, or if a call is already scheduled.
    mutating func takePollDelay() -> TimeSpan? {
        guard let yield = backlog.yield, !yield.isPollScheduled else { return nil }
        backlog.yield?.isPollScheduled = true
        return yield.missingKeys.isEmpty ? .zero : yield.diskWait.delay
    }

    /// Checks whether the disk has delivered the pages that the queued work waits for. The wait ends if all have arrived, or if they have
    /// taken too long.
    mutating func pollDisk() {
        guard var yield = backlog.yield.take(), let last = yield.missingKeys.last else { return }
        rows.fileReader.beginReading()
        // Poll only the last key, whose page was requested last. Once that page has arrived, the look-up of every key can go one level
        // deeper in the B-tree.
        guard yield.diskWait.recordAttempt(forPageAt: rows.tryLoadingRow(of: last)) else { return }
        if yield.diskWait.isFirstAttempt { yield.missingKeys.removeAll { rows.tryLoadingRow(of: $0) == nil } }
        yield.isPollScheduled = false
        if !yield.missingKeys.isEmpty { backlog.yield = yield }
    }

    /// Loads the rows of the next entries into the row cache, and blocks on the disk to do so. Blocking is acceptable for replayed entries,
    /// since no client waits for them.
    private func fetchAhead(_ entries: ArraySlice<SlottedEntry>) {
        guard rows.fileReader.checkRecentUse(), !rows.memory.hasAllRows, !memory.state.incarnation.isWitness else { return }
        rows.fileReader.beginReading()
        // During a replay, don't read the neighbours of a missing page along with it, or startup would take longer for a larger file.
        rows.fileReader.nonblockingReads.readsAround = recorder.isAnswering
        defer { rows.fileReader.nonblockingReads.readsAround = true }
        rows.fetchAhead(Self.nextKeys(of: entries))
    }

    /// Applies entries until the next batch has reached its size limit, and returns how many it has applied.
    mutating func apply(
        _ entries: ArraySlice<SlottedEntry>, to outcomes: inout [AppliedCommand], _ hashes: inout [TableHash]
    ) throws(StorageError) -> Int {
        rows.fileReader.beginReading()
        var count = 0
        var fetchedCount = 0
        for slotted in entries {
            if isFull { break }
            // Yield the thread after an entry with a long read-only transaction. A series of them would otherwise delay the outcomes of
            // earlier entries, and other clients' reads.
            if exchange(&recorder.didApplyLongRead, with: false), count > 0 {
                backlog.yield = TableBacklog.Yield()
                break
            }
            if fetchedCount <= 0, entries.count > 1, slotted.slot > keysRequestedUpTo {
                prefetchRows(of: entries.dropFirst(count))
                fetchAhead(entries.dropFirst(count))
                fetchedCount = Self.lookAheadKeyCount
            }
            invariant(slotted.slot == memory.state.appliedUpTo.next, "entries are applied in the order of their slots, without a gap")
            if case .command(let bytes) = slotted.entry.content, !memory.state.incarnation.isWitness {
                outcomes.append(try apply(bytes, at: slotted.slot, slotted.entry.stamp))
                recorder.moveLateOutcomes(to: &outcomes)
                memory.schedule.hasCommands = true
            }
            memory.state.appliedUpTo = slotted.slot
            memory.state.stamp = slotted.entry.stamp
            memory.state.logTimeMilliseconds = rows.time
            memory.rowsHashes.append(rows.memory.rowsHash, at: slotted.slot)
            recordUnhashedRows()
            if slotted.slot.rawValue.isMultiple(of: hashEvery) { hashes.append(recordTableHash(at: slotted.slot)) }
            let commandCount = slotted.entry.commandCount
            fetchedCount -= commandCount
            rows.effort.addWrite(times: commandCount)
            memory.schedule.recordEntry(commandCount: commandCount, byteCount: slotted.entry.byteCount)
            count += 1
        }
        backlog.forgetWrites(upTo: appliedUpTo)
        try rows.fileReader.endReading()
        return count
    }

    /// Whether reads have used up their time slice (a budget of CPU cost), so that other work should come first.
    var isReadBudgetSpent: Bool { rows.effort.units >= 0 }

    /// Starts a time slice for reads, by giving them a budget of CPU cost. If reads have waited for this slice, the budget grows by the
    /// cost of the entries applied meanwhile, so that reads and entries get about equal time.
    mutating func beginReadSlice() {
        rows.effort.units = -readWorkMax - (waitingReads.isSlicePending ? rows.effort.units : 0)
        waitingReads.isSlicePending = false
        waitingReads.blocker = nil
    }

    /// Ends the reads' time slice, and returns the delay before their next one. Returns nil if no read waits, or if the first one has to
    /// wait until a long read on another thread has finished.
    mutating func endReadSlice() -> TimeSpan? {
        waitingReads.isSlicePending = isReadBudgetSpent || waitingReads.blocker != nil
        rows.effort.units = 0
        guard waitingReads.blocker == .disk else { return waitingReads.isSlicePending && waitingReads.blocker == nil ? .zero : nil }
        // Try the later queued reads too, and ignore the results. This makes the disk fetch their pages while the first read waits for its
        // own.
        if waitingReads.diskWait.isFirstAttempt {
            let queries: [Query] = waitingReads.upcomingQueries
            var keys: [Key] = []
            for query in queries where keys.count < Self.lookAheadKeyCount {
                keys += query.keys.all.prefix(Self.lookAheadKeyCount - keys.count)
            }
            _ = rows.requestFromDisk(keys)
            for query in queries.dropFirst() { if case .read = query { _ = inlineAnswer(query, at: ReadPoint()) } }
        }
        return waitingReads.diskWait.delay
    }

    /// Answers the queries in order, from the state after all applied entries. It returns fewer answers than queries if the reads' time
    /// slice is used up, or if a read has to wait, for example for the disk.
    mutating func answers(_ queries: [Query], at time: ReadTime) throws(StorageError) -> [Outcome] {
        var answers: [Outcome] = []
        answers.reserveCapacity(queries.count)
        rows.isAnswering = true
        defer { rows.isAnswering = false }
        do {
            rows.fileReader.beginReading()
            for query in queries where !isReadBudgetSpent {
                guard let answer = try answer(query, at: inShardTime(time)) else { break }
                waitingReads.diskWait = DiskWait()
                rows.effort.add(answer)
                answers.append(answer)
            }
            try rows.fileReader.endReading()
        } catch {
            throw StorageError(reading: error, path: path)
        }
        return answers
    }

    /// Answers one query. A query that takes too long for this thread is passed to another one (`LongReadViews`), and answered with
    /// `takesLong` for now. Returns nil if the query has to wait for the disk, or because too many long reads are running.
    private mutating func answer(_ query: Query, at time: ReadTime) throws -> Outcome? {
        if memory.machine.deferred.lock(query, for: time.wait) {
            return .failed(memory.machine.deferred.stall(query, for: time.wait) ? .undecided : .locked)
        }
        if query.isOfClient { rows.effort.unitsMax = rows.effort.units + Self.slicesPerReadMax * readWorkMax }
        defer { rows.effort.unitsMax = .max }
        do {
            if query.isLong { throw TooMuchWork() }
            // Try without waiting for the disk first. A wait would hold the table's lock, and so delay entries and reads of cached keys.
            rows.fileReader.forbidWaits(pagesMax: DiskWait.pagesMax)
            let attempt = Result { try rows.answer(query, at: time, memory.machine) }
            switch (rows.fileReader.allowWaits(), attempt) {
            case (nil, .success(let answer)): return answer
            case (nil, .failure(let error as TooMuchWork)): throw error
            case (.pending(let offset)?, _) where waitingReads.diskWait.recordAttempt(forPageAt: offset):
                waitingReads.blocker = .disk
                return nil
            default: break
            }
            return try rows.answer(query, at: time, memory.machine)
        } catch is TooMuchWork {
            rows.effort.unitsMax = .max
            let isAdded = try recorder.longReads.add(query, at: time, memory.machine, over: rows, slot: appliedUpTo)
            if !isAdded { waitingReads.blocker = .longReads }
            return isAdded ? .failed(.takesLong) : nil
        }
    }

    /// A client's read that costs more than this many time slices is abandoned on the table's thread, and starts again on another thread.
    private static let slicesPerReadMax: Int = 4

    /// Opens a read-only view of the current rows, for use on another thread. If that fails, the event's view is nil. The error can be
    /// dropped, since the next read of the file meets it again and reports it.
    func openView() -> StorageEvent { .viewOpened(try? TableView(rows.memory, over: rows.fileReader), memory.machine) }

    mutating func run(_ job: any TableJob) throws(StorageError) {
        areJobKeysRequested = false
        rows.isAnswering = true
        defer { rows.isAnswering = false }
        do {
            rows.fileReader.beginReading()
            try job.run(on: rows, memory.machine)
            try rows.fileReader.endReading()
        } catch {
            throw StorageError(reading: error, path: path)
        }
    }

    func check(_ missing: MissingRows) throws(StorageError) {
        do {
            rows.fileReader.beginReading()
            try rows.check(missing)
            try rows.fileReader.endReading()
        } catch {
            throw StorageError(reading: error, path: path)
        }
    }

    // MARK: Key expiry, applying one command, and table hashes

    mutating func findExpired(at time: UInt64, fromStart: Bool, onlyDebt: Bool) throws(StorageError) -> TableExpiry {
        do {
            if fromStart { rows.discardExpiryQueue() }
            return try expiryReports.search(at: time, onlyDebt: onlyDebt, &rows, memory.machine)
        } catch {
            throw StorageError(reading: error, path: path)
        }
    }

    mutating func takeExpiredCounts() -> ExpiredCounts? {
        rows.expiredCounts.isEmpty ? nil : exchange(&rows.expiredCounts, with: ExpiredCounts())
    }

    mutating func takeEarlierExpiry() -> TableExpiry? { expiryReports.takeEarlierExpiry(&rows, memory.machine) }

    mutating func takeTimeChange() -> TableExpiry? { expiryReports.takeTimeChange(&rows, memory.machine) }

    private func inShardTime(_ time: ReadTime) -> ReadTime {
        ReadTime(
            time: memory.machine.clockOffset.shardTime(of: time.time), requiresLoggedExpiry: time.requiresLoggedExpiry, wait: time.wait)
    }

    private mutating func apply(_ bytes: [UInt8], at slot: Slot, _ stamp: Stamp) throws(StorageError) -> AppliedCommand {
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
        case .compareTables(let slot, let hash): try verifyHash(memory.recentHashes.last { $0.slot == Slot(slot) }, hash)
        case .compareRows(let slot, let hash): try verifyHash(rowsHash(at: Slot(slot)), hash)
        case .transfer(let transfer):
            if case .open(_, let time, _) = transfer.step, time > rows.time { expiryReports.hasAdoptedTime = true }
        default: break
        }
        do {
            let wasBusy: Bool = !memory.machine.deferred.isIdle
            recorder.keyWatch?.willApply(command, at: slot, stamp)
            let outcome = try memory.machine.apply(command, slot: slot.rawValue, stamp: stamp.rawValue, to: &rows) { [recorder] in
                try recorder.record($0, &$1)
            }
            if case .removeExpired(let keys, true) = command.mutation { expiryReports.recordSkippedKeys(among: keys, rows, memory.machine) }
            if wasBusy { expiryReports.mayHaveFreedKeys = true }
            try recorder.keyWatch?.didApply(command.mutation, outcome, memory.machine, &rows)
            if case .step = command.mutation { return .step }
            if command.mutation.bringsFlush { recorder.recordFlushNotice(in: memory.state.owner.shardName, at: slot, outcome) }
            return AppliedCommand(
                session: command.session, sequence: command.sequence, outcome: outcome, changes: rows.takeChanges(of: command.mutation))
        } catch {
            throw StorageError(reading: error, path: path)
        }
    }

    private mutating func recordUnhashedRows() {
        if rows.memory.unhashedRows.hasChanges {
            memory.rowsHashes.amendLastHash(rows.memory.rowsHash, rows.memory.unhashedRows.takeChanges())
        }
    }

    private mutating func completeHash() {
        rows.completeHash()
        recordUnhashedRows()
        memory.rowsHashes.trim(isIdle: false)
    }

    private mutating func recordTableHash(at slot: Slot) -> TableHash {
        completeHash()
        // The hash covers all rows and the rest of the state machine.
        let value = RowChecksum.of(memory.machine, over: rows.memory.rowsHash)
        let hash = TableHash(slot: slot, value: value, isCopy: memory.state.isUnverifiedCopy)
        if memory.recentHashes.count == Self.recentHashesMax { memory.recentHashes.removeFirst() }
        memory.recentHashes.append(hash)
        return hash
    }

    /// Returns the hash that the rows had at `slot`, or nil if that slot is not applied yet or is too long ago.
    mutating func rowsHash(at slot: Slot) -> TableHash? {
        memory.rowsHashes.requestHash(at: slot).map { TableHash(slot: slot, value: $0, isCopy: memory.state.isUnverifiedCopy) }
    }

    /// Compares this table's hash with the quorum's `hash` for the same slot. A mismatch throws `damaged`, so that the table stops
    /// answering. A match marks a table that was copied from a peer as verified.
    private mutating func verifyHash(_ own: TableHash?, _ hash: UInt64) throws(StorageError) {
        guard let own else { return }
        guard own.value != hash else {
            memory.state.isUnverifiedCopy = false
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
        guard isDirty, !isBatchInFlight, !isPaused else { return false }
        return isFull || !pendingFlushes.isEmpty || onSnapshotBatch != nil
            || memory.schedule.isDue(
                pagedBytes: rows.memory.changes.pagedBytes, keyCount: rows.count, writtenKeyCount: memory.state.keyCount)
    }

    mutating func takeBatchIfDue() -> TableBatch? { isBatchDue ? takeBatch() : nil }

    /// Moves all changes since the last batch into a new one. The previous batch has to be written by now, unless the table is closing.
    mutating func takeBatch() -> TableBatch {
        let wasFull = isFull
        completeHash()
        memory.state.keyCount = rows.count
        memory.state.otherDatabaseKeyCounts = rows.others
        memory.state.ttlCounts = rows.ttlCounts
        memory.state.largestRowID = rows.largestID
        memory.state.rowsHash = rows.memory.rowsHash
        isBatchInFlight = true
        memory.schedule.didTakeBatch()
        fitBatchToDisk()
        let (changes, obsolete): (RowChanges, ObsoleteChanges) = rows.takeBatch()
        return TableBatch(
            rows: changes, obsoleteChanges: obsolete, machine: memory.writtenMachine.takeChanges(of: &memory.machine),
            refusals: exchange(&recorder.refusals, with: []), state: memory.state, isFull: wasFull,
            removalPagesMax: memory.schedule.removalPagesMax)
    }

    mutating func didWriteBatch() {
        isBatchInFlight = false
        memory.schedule.didWriteBatch()
    }

    /// Marks the batch timer as running if it is needed and not running yet. Returns true in that case; the caller then has to start it.
    mutating func beginIntervalIfNeeded() -> Bool { memory.schedule.beginIntervalIfNeeded() }

    mutating func checkForPause() { memory.schedule.checkForPause() }

    mutating func endIntervals(_ count: Int) {
        memory.schedule.endIntervals(count)
        fitBatchToDisk()
    }

    private mutating func fitBatchToDisk() {
        memory.schedule.fitToDisk(freeBytes: fileSystem.freeBytes(in: FileSystem.parentDirectory(of: path)))
    }

    /// Takes over the queued work and the waiting callbacks of `other`, the table that this one replaces. This table has no unwritten
    /// changes yet.
    mutating func takePendingWork(from other: inout AppliedTable) {
        for work in other.backlog.takeAll() { backlog.append(work) }
        waitingReads = other.waitingReads
        recorder = other.recorder
        reportedWantsStep = other.reportedWantsStep
        recorder.mustReportAllParts = true
        pendingFlushes = other.pendingFlushes
        onSnapshotBatch = other.onSnapshotBatch
        memory.schedule.adoptInterval(from: other.memory.schedule)
    }

    mutating func flush(then: @escaping @Sendable () -> Void) {
        pendingFlushes.append((memory.state.appliedUpTo, then))
        fitBatchToDisk()
    }

    /// Removes and returns the callbacks of `requestWriteToFile` whose changes are now in the file.
    mutating func takeCompletedFlushes() -> [@Sendable () -> Void] {
        guard !isBatchInFlight else { return [] }
        let done = pendingFlushes.prefix { !isDirty || $0.slot < firstUnwrittenSlot }.map(\.then)
        pendingFlushes.removeFirst(done.count)
        return done
    }

    /// The first slot that the file lacks. It is valid only while no batch is in flight, since it counts back over the entries that were
    /// applied after the last batch.
    private var firstUnwrittenSlot: Slot {
        invariant(!isBatchInFlight, "the file has all entries before those that the schedule counts")
        return Slot(memory.state.appliedUpTo.rawValue - UInt64(memory.schedule.entryCount) + 1)
    }
}

extension Entry {
    /// The keys of this entry's command except its first key, which `forFirstKeyOfEachCommand` supplies. Empty if the entry has several
    /// commands.
    fileprivate var keysAfterFirst: ArraySlice<Key> {
        guard commandCount == 1, case .command(let bytes) = content else { return [] }
        return (try? SessionCommand(bytes: bytes))?.mutation.keys.all.dropFirst() ?? []
    }

    fileprivate func forEachFirstKey(_ body: (UnsafeRawBufferPointer) -> Void) {
        if case .command(let bytes) = content { SessionCommand.forEachFirstKey(in: bytes, body) }
    }
}
