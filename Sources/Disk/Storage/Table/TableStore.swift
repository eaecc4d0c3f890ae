package import DecreeCommands
import DecreeInvariants
package import DecreePaxos
package import DecreeReplica
package import DecreeRows
import DecreeSQLite
package import DecreeShardState
import Synchronization

/// Runs a replica's table on its own executor: it applies chosen entries, and answers reads. A SQLite transaction for each entry would be
/// too slow, so changes collect in memory (`AppliedTable`), and `TableWriter` writes them as a *batch* on another executor. Neither entries
/// nor reads wait for that write, unless it takes so long that memory fills up. Short work runs *inline*, on the caller's thread, and work
/// that can't run yet waits in the *backlog*.
package final class TableStore: TablePort, TableMaintenanceHooks, Sendable {
    let executor: any StorageExecutor
    let readerExecutor: any StorageExecutor
    let handlers: StorageHandlers
    let environment: StorageEnvironment
    let table: GuardedFile<AppliedTable>
    let writer: TableWriter
    let damageReporter: TableDamageReporter
    private let longReadRunner: LongReadRunner
    private let reportsChangedKeys = Atomic(false)
    /// Copies of the table's `keyCount` and `knowsServedKeyRange`, which other threads read without taking the table's lock.
    private let appliedKeyCount = Atomic<UInt64>(0)
    private let cachedKnowsServedKeyRange: Atomic<Bool>
    /// Whether a write to the file that `flushAndCheckpoint` has forced is still in flight.
    private let isForcedWriteInFlight = Atomic(false)

    private let isReadTransactionEndScheduled = Atomic(false)
    /// Whether the table's thread is only polling for pages from the disk, or is about to.
    private let isPollingForDiskPages = Atomic(false)
    /// Whether a read on the event loop retries if the table's lock is taken. It does so while the lock is held only for quick disk polls.
    package var retriesLockForReads: Bool { isPollingForDiskPages.load(ordering: .relaxed) }

    /// How long reads on the event loop keep their SQLite read transaction open for reuse, and with it their locks on the file.
    private static let readTransactionEndDelay = TimeSpan.milliseconds(5)
    /// The period of the timer that triggers batches: under light load, an applied entry stays only in memory for this long. A crash loses
    /// nothing, since startup replays such entries from the ledger.
    private static let batchTimerInterval = TimeSpan.milliseconds(100)

    init(
        _ table: consuming sending AppliedTable, file: consuming sending TableFile, ledger: LedgerStore, nodeDirectory: String,
        environment: StorageEnvironment, executor: any StorageExecutor, writerExecutor: any StorageExecutor,
        readerExecutor: any StorageExecutor,
        handlers: StorageHandlers
    ) {
        self.executor = executor
        self.readerExecutor = readerExecutor
        self.handlers = handlers
        self.environment = environment
        longReadRunner = LongReadRunner(executor: readerExecutor, handlers: handlers)
        damageReporter = TableDamageReporter(
            path: file.path, checksums: file.checksums, ledger: ledger, environment.fileSystem, handlers: handlers)
        let failed = damageReporter.report
        cachedKnowsServedKeyRange = Atomic(table.knowsServedKeyRange)
        let guarded = GuardedFile(table, onFailure: failed)
        self.table = guarded
        writer = TableWriter(
            file, nodeDirectory: nodeDirectory, environment: environment, executor: writerExecutor, handlers: handlers, failed: failed
        ) { state in
            executor.enqueue {
                _ = guarded.perform { (table) throws(StorageError) in table.closeFileReader(at: state) }
                HeapTrimmer.scheduleTrim()
            }
        }
        // Apply the entries that startup has left queued, and write the replayed changes, even if no further work arrives.
        executor.enqueue { [self] in drainBacklog() }
    }

    /// The number of keys in all databases. It may lag slightly behind what has been applied.
    package var keyCount: UInt64 { appliedKeyCount.load(ordering: .relaxed) }

    package var knowsServedKeyRange: Bool { cachedKnowsServedKeyRange.load(ordering: .relaxed) }

    private func cacheKnowsServedKeyRange(of table: borrowing AppliedTable) {
        if !knowsServedKeyRange, table.knowsServedKeyRange { cachedKnowsServedKeyRange.store(true, ordering: .relaxed) }
    }

    /// The path of the table's file. It changes when the table is rebuilt or replaced by a snapshot.
    package var path: String { damageReporter.path }

    /// What blocks the write of the current batch (a file lock, a reader or a full disk), or nil if nothing does.
    package var writerStall: StorageStall? { writer.lastReportedStall }

    package func apply(_ entries: [SlottedEntry]) {
        // Only commands count as use of the table. Otherwise the no-ops of elections would give cache memory to a thousand idle tables.
        if entries.contains(where: { if case .command = $0.entry.content { true } else { false } }) { recordCacheUse() }
        guard !entries.isEmpty, !tryApplyInline(entries) else { return }
        executor.enqueue { [self] in
            isPollingForDiskPages.store(false, ordering: .relaxed)
            withTableLocked { (table, after) throws(StorageError) in
                table.requestRowsFromDisk(forLater: entries)
                try performRequests(.apply(entries), &table, &after)
            }
        }
    }

    package func findExpiredKeys(at time: UInt64, includingReported fromStart: Bool, onlyToOffsetTTLWrites onlyDebt: Bool = false) {
        executor.enqueue { [self] in performOrQueue(.findExpiredKeys(time, includingReported: fromStart, onlyToKeepUp: onlyDebt)) }
    }

    package func read(_ queries: [Query], at time: ReadTime) {
        recordCacheUse()
        guard !queries.isEmpty, !tryAnswerAllInline(queries, at: time) else { return }
        executor.enqueue { [self] in performOrQueue(.read(queries, time)) }
    }

    package func dropOldestReads(keeping count: Int) { executor.enqueue { [self] in performOrQueue(.dropOldestReads(keeping: count)) } }

    package func readOnSeparateThread(_ query: Query, at time: ReadTime) {
        executor.enqueue { [self] in performOrQueue(.readOnSeparateThread(query, time)) }
    }

    package func answerInline(_ query: Query, at point: InlineReadRequirements) -> Outcome? {
        tryInlineRead { $0.answerInline(query, at: point) }
    }

    package func withStringValue(of key: Key, at point: InlineReadRequirements, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        tryInlineRead { $0.withStringValue(of: key, at: point, to: body) ? true : nil } ?? false
    }

    package func readInline(at point: InlineReadRequirements, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome? {
        tryInlineRead { $0.readInline(at: point, read) }
    }

    private func tryInlineRead<Answer: Sendable>(_ read: (inout AppliedTable) -> Answer?) -> Answer? {
        var answer: Answer?
        let isAnswered = executor.runReadOnlyEvenIfBusy {
            answer = withTableIfLockIsFree(read)
            return answer != nil
        }
        // Record the table's use only after the read, since recording may enqueue work on the executor (`rebalanceCacheMemory`).
        if isAnswered { recordCacheUse() }
        return answer
    }

    /// Runs `read` on the caller's thread if the table's lock is free. If the read leaves a SQLite read transaction open, this schedules
    /// its end.
    private func withTableIfLockIsFree<Answer: Sendable>(_ read: (inout AppliedTable) -> Answer?) -> Answer? {
        var holdsLocks = false
        let answer: Answer? = table.performIfLockIsFree(mayRetry: retriesLockForReads) { table, isCrowded in
            defer { holdsLocks = table.holdsFileLocks }
            // If the table's lock is contended, read only from memory. Starting a disk read takes as long as a whole query, so leave that
            // to the table's thread while the event loop serves its sockets.
            if let answer = isCrowded ? table.withoutFileAccess(read) : read(&table) { return answer }
            // This read needs the disk. Let other inline reads retry the lock, so that reads of cached keys don't queue behind it.
            if table.takeDidInlineReadMissPage() { isPollingForDiskPages.store(true, ordering: .relaxed) }
            return nil
        }
        if holdsLocks, !isReadTransactionEndScheduled.exchange(true, ordering: .relaxed) {
            executor.enqueue(after: Self.readTransactionEndDelay) { [weak self] in
                self?.isReadTransactionEndScheduled.store(false, ordering: .relaxed)
                self?.endReadTransaction()
            }
        }
        return answer
    }

    private func endReadTransaction() { _ = table.perform { (table) throws(StorageError) in try table.endReadTransaction() } }

    package func run(_ job: any TableJob) {
        recordCacheUse()
        executor.enqueue { [self] in performOrQueue(.runJob(job)) }
    }

    package func openRowsView() { executor.enqueue { [self] in performOrQueue(.openRowsView) } }

    /// Answers the queries on the caller's thread if all of them are short, and no other work waits. Returns whether it has answered.
    private func tryAnswerAllInline(_ queries: [Query], at time: ReadTime) -> Bool {
        guard queries.count <= AppliedTable.inlineCommandsMax else { return false }
        return executor.runReadOnlyIfIdle {
            let answers = withTableIfLockIsFree { table -> [Outcome]? in
                guard table.waitingReads.isEmpty, !table.backlog.hasQueuedReads else { return nil }
                var answers: [Outcome] = []
                answers.reserveCapacity(queries.count)
                for query in queries {
                    guard let answer = table.answerInline(query, at: InlineReadRequirements(readTime: time)) else { return nil }
                    answers.append(answer)
                }
                return answers
            }
            if let answers { handlers.onCompletion(.readsAnswered(answers)) }
            return answers != nil
        }
    }

    /// Applies a few small entries on the caller's thread if no other work waits, since two thread switches would take longer than the
    /// work. Returns whether it has applied them.
    private func tryApplyInline(_ entries: [SlottedEntry]) -> Bool {
        guard entries.count <= AppliedTable.inlineCommandsMax, entries.commandCount <= AppliedTable.inlineCommandsMax else { return false }
        return executor.runIfIdle {
            let after = table.perform { (table) throws(StorageError) -> ActionsAfterUnlock? in
                guard table.canApplyInline(entries) else { return nil }
                var after = ActionsAfterUnlock()
                try applyEntries(entries, isAnswered: true, &table, &after)
                cacheKnowsServedKeyRange(of: table)
                // If a batch is due, let the table's thread form it. Forming it may free the previous batch, which is too slow for the
                // caller's thread.
                if table.isBatchDue { after.callbacks.append { [self] in executor.enqueue { [self] in drainBacklog() } } }
                after.mustStartBatchTimer = table.claimBatchTimerStart()
                return after
            }
            guard let after, let after else { return false }
            runActionsAfterUnlock(after)
            return true
        }
    }

    package func setKeyChangeReporting(_ isWanted: Bool) { reportsChangedKeys.store(isWanted, ordering: .relaxed) }

    package func checkForDamage(_ missing: MissingRows) {
        executor.enqueue { [self] in _ = table.perform { (table) throws(StorageError) in try table.throwIfCausedByDamage(missing) } }
    }

    package func requestTableHash(at slot: Slot) {
        executor.enqueue { [self] in
            let hash = table.perform { (table) throws(StorageError) in table.rowsHash(at: slot) }
            if let hash { handlers.onCompletion(.requestedTableHashReady(hash)) }
        }
    }

    /// Writes the applied changes, and closes the file after all earlier calls. Entries that are queued and not applied yet are dropped
    /// without an answer.
    package func close() {
        table.beginClosing()
        writer.cacheShare?.release()
        longReadRunner.close()
        executor.enqueue { [self] in
            // If a snapshot is about to replace the table, nothing in the table is worth writing.
            let last = table.perform { (table) throws(StorageError) -> TableBatch? in
                try table.endReadTransaction()
                return table.hasUnbatchedChanges && !table.isPausedForSnapshotInstall ? table.takeBatch() : nil
            }
            // Close the reading connection first. The writer's is then the last one, and empties the write-ahead log as it closes.
            table.close()
            if let last, let last { writer.write(last) {} }
            writer.close()
        }
    }

    /// Requests that all changes applied so far be written to the file, and then calls `then` on the writer's executor.
    private func writeAppliedChangesToFile(then: @escaping @Sendable () -> Void) {
        executor.enqueue { [self] in
            withTableLocked { (table, _) throws(StorageError) in table.requestWriteToFile(then: then) }
        }
    }

    package var byteCount: Int { writer.usedFileBytes.load(ordering: .relaxed) }

    /// Requests that the newest changes be written as soon as possible, for the snapshot that is being copied. The last slot of that batch
    /// becomes the snapshot's slot. `then` gets it on the writer's executor, between that batch and the next.
    func writeBatchToCompleteSnapshot(then: @escaping @Sendable (Slot) -> Void) {
        executor.enqueue { [self] in
            withTableLocked { (table, _) throws(StorageError) in table.onSnapshotBatchWritten = then }
        }
    }

    func verifyIfMarkedAsDamaged() { damageReporter.reportIfMarkedSuspect() }

    /// Writes and checkpoints the table while the disk is full, so that the ledger can compact its log and free space. The ledger calls
    /// this repeatedly, so a call starts no new write while the previous one is in flight.
    func flushAndCheckpoint() {
        writer.executor.enqueue { [writer] in writer.checkpointDespiteFullDisk() }
        guard !isForcedWriteInFlight.exchange(true, ordering: .relaxed) else { return }
        writeAppliedChangesToFile { [self] in
            isForcedWriteInFlight.store(false, ordering: .relaxed)
            writer.checkpointDespiteFullDisk()
        }
    }

    /// Performs `work` now, or queues it if the table is blocked or earlier work waits. This keeps all answers in order.
    func performOrQueue(_ work: TableRequest) {
        withTableLocked { (table, after) throws(StorageError) in try performRequests(work, &table, &after) }
    }

    /// Performs the queued entries and reads, until none are left or the table is blocked again.
    func drainBacklog() {
        guard !table.isClosing else { return }
        withTableLocked { (table, after) throws(StorageError) in try performRequests(table.backlog.takeAll(), &table, &after) }
    }

    /// Runs `body` under the table's lock, and collects the events to send, the batch to write and the timers to start. They are handled
    /// after the lock is released, since an event's handler may call the table again immediately.
    private func withTableLocked(_ body: (inout AppliedTable, inout ActionsAfterUnlock) throws(StorageError) -> Void) {
        executor.assertCallerIsOnExecutor()
        let after = table.perform { (table) throws(StorageError) in
            var after = ActionsAfterUnlock()
            // First report any jump of the clock by which keys expire. A table that was just opened or installed may have a `ClockOffset`
            // that the replica does not know yet.
            if let change = table.takeReportIfClockJumped() { after.events.append(.keyExpiryReported(change)) }
            try body(&table, &after)
            try table.endReadTransaction()
            isPollingForDiskPages.store(
                table.waitingReads.isAwaitingDisk || table.backlog.queuePause?.loadsAwaitingDisk.isEmpty == false,
                ordering: .relaxed)
            if let parts = table.takeTransactionRecordChanges() { after.insertRecordChangesEvent(parts) }
            appliedKeyCount.store(table.keyCount, ordering: .relaxed)
            cacheKnowsServedKeyRange(of: table)
            after.callbacks += table.takeReadyFileWriteWaiters().map { done in { [writer] in writer.executor.enqueue(done) } }
            if let batch = table.takeBatchIfDue() { after.batchesToWrite = [batch] }
            if !table.hasUnbatchedChanges, let seal = table.onSnapshotBatchWritten.take() {
                let slot = table.appliedUpTo
                after.events.append(.snapshotSlotDetermined(slot))
                after.callbacks.append { [writer] in writer.executor.enqueue { seal(slot) } }
            }
            // The changes in memory have just moved into a batch, so work that waited for free memory can continue.
            if !after.batchesToWrite.isEmpty, !table.mustQueueWork {
                try performRequests(table.backlog.takeAll(), &table, &after)
                try table.endReadTransaction()
            }
            after.mustStartBatchTimer = table.claimBatchTimerStart()
            if let delay = table.claimNextDiskPollDelay() {
                after.callbacks.append { [self] in enqueueUnlessClosing(after: delay, pollForRequestedPages) }
            }
            // Put this event before `entriesApplied`. Otherwise the leader would propose a needless further step for a multi-step command.
            if let wants = table.takeNeedsStepIfChanged() { after.events.insert(.longCommandNeedsStep(wants), at: 0) }
            for read in table.eventRecorder.longReadViews.takeReadsToStart() { after.callbacks.append { [self] in startLongRead(read) } }
            return after
        }
        if let after { runActionsAfterUnlock(after) }
    }

    private func pollForRequestedPages() {
        withTableLocked { (table, after) throws(StorageError) in
            table.pollForRequestedPages()
            if !table.mustQueueWork { try performRequests(table.backlog.takeAll(), &table, &after) }
        }
    }

    private func enqueueUnlessClosing(after delay: TimeSpan, _ body: @escaping @Sendable () -> Void) {
        let work: @Sendable () -> Void = { [table] in if !table.isClosing { body() } }
        if delay == .zero { executor.enqueue(work) } else { executor.enqueue(after: delay, work) }
    }

    /// Passes a long read in the log to another thread (`LongReadRunner`), and releases its view of the rows when it is done.
    private func startLongRead(_ read: LongReadViews.ReadOnView) {
        longReadRunner.answer(read) { [self] error in
            if let error { return failTable(with: error) }
            enqueueUnlessClosing(after: .zero) { [self] in
                withTableLocked { table, _ in table.eventRecorder.longReadViews.finishOldestRead() }
            }
        }
    }

    private func startLongRead(_ query: Query, at time: ReadTime, _ table: inout AppliedTable, _ after: inout ActionsAfterUnlock) {
        if let parts = table.takeTransactionRecordChanges() { after.insertRecordChangesEvent(parts) }
        if let failure = table.failureIfLocked(query, at: time) { return after.events.append(.longReadAnswered(failure)) }
        guard let view = table.openView(onFailure: { _ in }) else { return after.events.append(.longReadAnswered(nil)) }
        after.callbacks.append { [self, time = table.convertedToShardTime(time), machine = table.stateMachine] in
            longReadRunner.answer(query, at: time, machine, on: view) { [self] error in if let error { failTable(with: error) } }
        }
    }

    /// Treats an error of a read on another thread as if the table's own thread had met it.
    private func failTable(with error: StorageError) {
        enqueueUnlessClosing(after: .zero) { [self] in withTableLocked { (_, _) throws(StorageError) in throw error } }
    }

    private func runActionsAfterUnlock(_ after: ActionsAfterUnlock) {
        invariant(after.batchesToWrite.count <= 1, "one turn of the table takes at most one batch")
        for event in after.events { handlers.onCompletion(event) }
        for batch in after.batchesToWrite {
            writer.write(batch) { [self] in
                // End the SQLite read transaction that reads on the event loop have left open. It sees the file as before the batch, and
                // would keep the checkpoint that follows from emptying the write-ahead log.
                endReadTransaction()
                executor.enqueue { [self] in didWriteBatch() }
            }
        }
        if after.mustStartBatchTimer {
            scheduleBatchTimerTicks(
                environment.batchWritePacer.registerPendingBatch(), tickCount: environment.limits.writePauseChecksPerBatchDelay)
        }
        for work in after.callbacks { work() }
    }

    private func didWriteBatch() {
        withTableLocked { (table, after) throws(StorageError) in
            table.didWriteBatch()
            try performRequests(table.backlog.takeAll(), &table, &after)
        }
    }

    /// Runs one interval of the batch timer, divided into ticks. Each tick checks whether writes have paused, and the last one ends the
    /// interval.
    private func scheduleBatchTimerTicks(_ wait: BatchWritePacer.PendingBatchToken, tickCount looks: Int) {
        let whole = Self.batchTimerInterval * Int64(wait.batchDelayFactor)
        executor.enqueue(after: TimeSpan(nanoseconds: whole.nanoseconds / Int64(environment.limits.writePauseChecksPerBatchDelay))) {
            [weak self] in
            self?.withTableLocked { (table, _) throws(StorageError) in
                if looks > 1 { table.checkForPauseInWrites() } else { table.recordElapsedTimerIntervals(wait.batchDelayFactor) }
            }
            if looks > 1 { self?.scheduleBatchTimerTicks(wait, tickCount: looks - 1) }
        }
    }

    private func performRequests(_ works: [TableRequest], _ table: inout AppliedTable, _ after: inout ActionsAfterUnlock)
        throws(StorageError)
    {
        for (index, work) in works.enumerated() { try performRequests(work, before: works[(index + 1)...], &table, &after) }
    }

    private func performRequests(
        _ work: TableRequest, before later: ArraySlice<TableRequest> = [], _ table: inout AppliedTable, _ after: inout ActionsAfterUnlock
    ) throws(StorageError) {
        if table.isReadyForWork { table.requestRowsFromDisk(for: work, followedBy: later) }
        guard table.isReadyForWork || table.mayOvertakeBacklog(work) else { return table.backlog.append(work) }
        switch work {
        case .apply(let entries): try applyEntries(entries, isAnswered: true, &table, &after)
        case .replay(let entries): try applyEntries(entries, isAnswered: false, &table, &after)
        case .read(let queries, let time):
            guard !table.waitingReads.isAwaitingTimeSlice else { return table.waitingReads.append(queries[...], at: time) }
            table.beginReadTimeSlice()
            let count = try answerQueries(queries, at: time, &table, &after)
            table.waitingReads.append(queries[count...], at: time)
            endReadTimeSlice(&table, &after)
        case .resumeWaitingReads:
            table.beginReadTimeSlice()
            while !table.isReadTimeSliceUsedUp, !table.waitingReads.isAwaitingDisk,
                let (queries, time) = table.waitingReads.nextQueriesWithSameTime
            {
                let count = try answerQueries(queries, at: time, &table, &after)
                table.waitingReads.removeFirst(count)
            }
            endReadTimeSlice(&table, &after)
        case .dropOldestReads(let count):
            let droppedCount = table.waitingReads.dropOldest(keeping: count)
            if droppedCount > 0 { after.events.append(.readsDropped(droppedCount)) }
        case .runJob(let job):
            try table.run(job)
            after.events.append(.tableJobDone)
        case .readOnSeparateThread(let query, let time): startLongRead(query, at: time, &table, &after)
        case .openRowsView:
            after.events.append(.rowsViewOpened(table.openView { [weak self] in self?.failTable(with: $0) }, table.stateMachine))
        case .findExpiredKeys(let time, let fromStart, let onlyDebt):
            after.events.append(
                .keyExpiryReported(try table.findExpiredKeys(at: time, includingReported: fromStart, onlyToKeepUp: onlyDebt)))
        case .reportStartupReplayDone(let slot): after.events.append(.entriesApplied(upTo: slot, []))
        case .runCallback(let body): after.callbacks.append(body)
        }
    }

    /// Answers the queries in order, until one has to wait or the reads' time slice is used up. Returns how many it has answered.
    private func answerQueries(
        _ queries: [Query], at time: ReadTime, _ table: inout AppliedTable, _ after: inout ActionsAfterUnlock
    ) throws(StorageError) -> Int {
        // First report changes to the records of cross-shard transactions. The replica must know which are open when it gets these answers.
        if let parts = table.takeTransactionRecordChanges() { after.insertRecordChangesEvent(parts) }
        let answers = try table.answerQueries(queries, at: time)
        if !answers.isEmpty { after.events.append(.readsAnswered(answers)) }
        return answers.count
    }

    /// Ends the reads' time slice, and schedules the next one if reads are still waiting. New reads then wait for the next slice too.
    /// Otherwise hundreds of reads already queued on the executor could run before the next entry is applied.
    private func endReadTimeSlice(_ applied: inout AppliedTable, _ after: inout ActionsAfterUnlock) {
        guard let delay = applied.endReadSliceReturningDelay() else { return }
        after.callbacks.append { [self] in enqueueUnlessClosing(after: delay) { [self] in performOrQueue(.resumeWaitingReads) } }
    }

    private func applyEntries(
        _ entries: [SlottedEntry], isAnswered: Bool, _ table: inout AppliedTable, _ after: inout ActionsAfterUnlock
    ) throws(StorageError) {
        table.setApplyReporting(answersClients: isAnswered, tracksKeyChanges: reportsChangedKeys.load(ordering: .relaxed))
        // Skip entries that are already applied: a snapshot that includes them may have replaced the table since they were queued.
        let applied = table.appliedUpTo
        let rest = entries.drop { $0.slot <= applied }
        var outcomes: [AppliedCommand] = []
        outcomes.reserveCapacity(rest.count)
        var hashes: [TableHash] = []
        let count = try table.apply(rest, to: &outcomes, &hashes)
        if let expired = table.takeExpiredKeyAndFieldCounts(), isAnswered { environment.keyExpiryStatistics.add(expired) }
        // Report any jump of the expiry clock before the outcomes, since the replica needs the new time to act on those outcomes.
        if let change = table.takeReportIfClockJumped() { after.events.append(.keyExpiryReported(change)) }
        let waiting = rest.dropFirst(count)
        if !waiting.isEmpty { table.backlog.append(isAnswered ? .apply(Array(waiting)) : .replay(Array(waiting))) }
        guard isAnswered, let last = waiting.isEmpty ? entries.last?.slot : table.appliedUpTo else { return }
        if count > 0 || waiting.isEmpty { after.events.append(.entriesApplied(upTo: last, outcomes)) }
        after.events += hashes.map(StorageEvent.periodicTableHashReady)
        for line in table.eventRecorder.takeOperatorNotices() { after.callbacks.append { [handlers] in handlers.onOperatorNotice(line) } }
        if let expiry = table.takeReportIfExpiryMovedEarlier() { after.events.append(.keyExpiryReported(expiry)) }
    }
}

/// One request to a table, such as entries to apply or queries to answer. The table performs requests in the order of their arrival.
enum TableRequest: Sendable {
    case apply([SlottedEntry])
    /// Applies entries without reporting their outcomes.
    case replay([SlottedEntry])
    case read([Query], ReadTime)
    /// Continues answering the reads that had to wait (`WaitingReads`), for one more time slice.
    case resumeWaitingReads
    case dropOldestReads(keeping: Int)
    case readOnSeparateThread(Query, ReadTime)
    case runJob(any TableJob)
    case openRowsView
    case findExpiredKeys(UInt64, includingReported: Bool, onlyToKeepUp: Bool)
    /// Tells the replica that the entries that startup had left unapplied are now applied, up to this slot.
    case reportStartupReplayDone(to: Slot)
    case runCallback(@Sendable () -> Void)
}

/// What has to be sent, written or scheduled once the table's lock is released.
private struct ActionsAfterUnlock: Sendable {
    var events: [StorageEvent] = []
    /// The batch to write, if any. An array keeps this struct smaller than an optional would, and the struct is copied for each entry.
    var batchesToWrite: [TableBatch] = []
    var mustStartBatchTimer = false
    var callbacks: [@Sendable () -> Void] = []

    /// Inserts an event with changed cross-shard transaction records before the `entriesApplied` event of the entries that changed them.
    /// The leader must know of a transaction's locks before it reports them to the coordinator, whose prepare request may follow
    /// immediately.
    mutating func insertRecordChangesEvent(_ parts: TransactionRecordChanges) {
        let start = events.lastIndex { if case .transactionRecordsChanged = $0 { true } else { false } } ?? 0
        events.insert(
            .transactionRecordsChanged(parts),
            at: events[start...].firstIndex { if case .entriesApplied = $0 { true } else { false } } ?? events.count)
    }
}
