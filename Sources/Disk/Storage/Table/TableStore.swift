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
package final class TableStore: TablePort, LedgerDependent, Sendable {
    let executor: any StorageExecutor
    let handlers: StorageHandlers
    let environment: StorageEnvironment
    let table: GuardedFile<AppliedTable>
    let writer: TableWriter
    let damage: TableDamageReporter
    private let viewReader: ViewReader
    private let reportsChanges = Atomic(false)
    /// Copies of the table's `keyCount` and `hasAssignedKeyRange`, which other threads read without taking the table's lock.
    private let appliedKeyCount = Atomic<UInt64>(0)
    private let hasAppliedKeyRange: Atomic<Bool>
    /// Whether a write to the file that `makeDurable` has forced is still in flight.
    private let isFlushing = Atomic(false)

    private let isLockReleaseScheduled = Atomic(false)
    /// Set while the table's thread does nothing but poll for pages from the disk. It then holds the table's lock for mere microseconds, so
    /// a read on the event loop that finds the lock taken tries it again.
    private let isPollingDisk = Atomic(false)

    /// How long reads on the event loop keep their SQLite read transaction open for reuse, and with it their locks on the file.
    private static let lockReleaseDelay = TimeSpan.milliseconds(5)
    /// The period of the timer that triggers batches: under light load, an applied entry stays only in memory for this long. A crash loses
    /// nothing, since startup replays such entries from the ledger.
    private static let writeInterval = TimeSpan.milliseconds(100)

    init(
        _ table: consuming sending AppliedTable, file: consuming sending TableFile, ledger: LedgerStore, nodeDirectory: String,
        environment: StorageEnvironment, executor: any StorageExecutor, writerExecutor: any StorageExecutor,
        readerExecutor: any StorageExecutor,
        handlers: StorageHandlers
    ) {
        self.executor = executor
        self.handlers = handlers
        self.environment = environment
        viewReader = ViewReader(executor: readerExecutor, handlers: handlers)
        damage = TableDamageReporter(path: file.path, checksums: file.checksums, ledger: ledger, environment.fileSystem, handlers: handlers)
        let failed: @Sendable (StorageError) -> Void = damage.report
        hasAppliedKeyRange = Atomic(table.hasKeyRange)
        let guarded = GuardedFile(table, onFailure: failed)
        self.table = guarded
        writer = TableWriter(
            file, nodeDirectory: nodeDirectory, environment: environment, executor: writerExecutor, handlers: handlers, failed: failed
        ) { state in
            executor.enqueue {
                _ = guarded.perform { (table) throws(StorageError) in table.closeReader(at: state) }
                FreeMemory.giveBackSoon()
            }
        }
        // Apply the entries that startup has left queued, and write the replayed changes, even if no further work arrives.
        executor.enqueue { [self] in drainBacklog() }
    }

    /// The number of keys in all databases. It may lag slightly behind what has been applied.
    package var keyCount: UInt64 { appliedKeyCount.load(ordering: .relaxed) }

    package var hasKeyRange: Bool { hasAppliedKeyRange.load(ordering: .relaxed) }

    private func publishKeyRange(of table: borrowing AppliedTable) {
        if !hasKeyRange, table.hasKeyRange { hasAppliedKeyRange.store(true, ordering: .relaxed) }
    }

    /// The path of the table's file. It changes when the table is rebuilt or replaced by a snapshot.
    package var path: String { damage.path }

    /// What blocks the write of the current batch (a file lock, a reader or a full disk), or nil if nothing does.
    package var stall: StorageStall? { writer.stall }

    package func apply(_ entries: [SlottedEntry]) {
        // Only commands count as use of the table. Otherwise the no-ops of elections would give cache memory to a thousand idle tables.
        if entries.contains(where: { if case .command = $0.entry.content { true } else { false } }) { recordCacheUse() }
        guard !entries.isEmpty, !applyInline(entries) else { return }
        executor.enqueue { [self] in
            isPollingDisk.store(false, ordering: .relaxed)
            runWithFollowUp { (table, after) throws(StorageError) in
                table.requestKeys(ofLater: entries)
                try perform(.apply(entries), &table, &after)
            }
        }
    }

    package func findExpired(at time: UInt64, fromStart: Bool, onlyDebt: Bool = false) {
        executor.enqueue { [self] in performOrQueue(.findExpired(time, fromStart: fromStart, onlyDebt: onlyDebt)) }
    }

    package func read(_ queries: [Query], at time: ReadTime) {
        recordCacheUse()
        guard !queries.isEmpty, !answerAllInline(queries, at: time) else { return }
        executor.enqueue { [self] in performOrQueue(.read(queries, time)) }
    }

    package func dropReads(keeping count: Int) { executor.enqueue { [self] in performOrQueue(.dropReads(keeping: count)) } }

    package func dropLongReads(through number: UInt64) { viewReader.drop(through: number) }

    package func answerInline(_ query: Query, at point: ReadPoint) -> Outcome? { tryInlineRead { $0.inlineAnswer(query, at: point) } }

    package func lendString(of key: Key, at point: ReadPoint, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        tryInlineRead { $0.lendString(of: key, at: point, to: body) ? true : nil } ?? false
    }

    package func readInline(at point: ReadPoint, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome? {
        tryInlineRead { $0.readInline(at: point, read) }
    }

    private func tryInlineRead<Answer: Sendable>(_ read: (inout AppliedTable) -> Answer?) -> Answer? {
        var answer: Answer?
        let isAnswered = executor.readConcurrently {
            answer = withTableIfAvailable(read)
            return answer != nil
        }
        // Record the use only after the read, since recording may enqueue work on the executor (`rebalanceCacheMemory`).
        if isAnswered { recordCacheUse() }
        return answer
    }

    /// Runs `read` on the caller's thread if the table's lock is free. If the read leaves a SQLite read transaction open, this schedules
    /// its end.
    private func withTableIfAvailable<Answer: Sendable>(_ read: (inout AppliedTable) -> Answer?) -> Answer? {
        var holdsLocks = false
        let answer: Answer? = table.performIfAvailable(mayRetry: isPollingDisk.load(ordering: .relaxed)) { table, isCrowded in
            defer { holdsLocks = table.holdsFileLocks }
            // If threads compete for the table's lock, look only at memory. Starting a disk read takes as long as a whole query, and the
            // table's thread can do that while the event loop serves its sockets.
            return isCrowded ? table.withoutFileAccess(read) : read(&table)
        }
        if holdsLocks, !isLockReleaseScheduled.exchange(true, ordering: .relaxed) {
            executor.enqueue(after: Self.lockReleaseDelay) { [weak self] in
                self?.isLockReleaseScheduled.store(false, ordering: .relaxed)
                self?.releaseLocks()
            }
        }
        return answer
    }

    private func releaseLocks() { _ = table.perform { (table) throws(StorageError) in try table.releaseLocks() } }

    package func run(_ job: any TableJob) {
        recordCacheUse()
        executor.enqueue { [self] in performOrQueue(.job(job)) }
    }

    package func openView() { executor.enqueue { [self] in performOrQueue(.openView) } }

    /// Answers the queries on the caller's thread if all of them are short, and no other work waits. Returns whether it has answered.
    private func answerAllInline(_ queries: [Query], at time: ReadTime) -> Bool {
        guard queries.count <= AppliedTable.inlineCountMax else { return false }
        return executor.readIfIdle {
            let answers = withTableIfAvailable { table -> [Outcome]? in
                guard table.waitingReads.isEmpty, !table.backlog.hasReads else { return nil }
                var answers: [Outcome] = []
                answers.reserveCapacity(queries.count)
                for query in queries {
                    guard let answer = table.inlineAnswer(query, at: ReadPoint(time: time)) else { return nil }
                    answers.append(answer)
                }
                return answers
            }
            if let answers { handlers.onCompletion(.answers(answers)) }
            return answers != nil
        }
    }

    /// Applies a few small entries on the caller's thread if no other work waits, since two thread switches would take longer than the
    /// work. Returns whether it has applied them.
    private func applyInline(_ entries: [SlottedEntry]) -> Bool {
        guard entries.count <= AppliedTable.inlineCountMax, entries.commandCount <= AppliedTable.inlineCountMax else { return false }
        return executor.runIfIdle {
            let after = table.perform { (table) throws(StorageError) -> TableFollowUp? in
                guard table.fitsInline(entries) else { return nil }
                var after = TableFollowUp()
                try apply(entries, isAnswered: true, &table, &after)
                publishKeyRange(of: table)
                // If a batch is due, let the table's thread form it. Forming it may free the previous batch, which is too slow for the
                // caller's thread.
                if table.isBatchDue { after.continuations.append { [self] in executor.enqueue { [self] in drainBacklog() } } }
                after.needsIntervalTimer = table.beginIntervalIfNeeded()
                return after
            }
            guard let after, let after else { return false }
            runFollowUp(after)
            return true
        }
    }

    package func reportChanges(_ isWanted: Bool) { reportsChanges.store(isWanted, ordering: .relaxed) }

    package func checkForDamage(_ missing: MissingRows) {
        executor.enqueue { [self] in _ = table.perform { (table) throws(StorageError) in try table.check(missing) } }
    }

    package func hashRows(at slot: Slot) {
        executor.enqueue { [self] in
            let hash = table.perform { (table) throws(StorageError) in table.rowsHash(at: slot) }
            if let hash { handlers.onCompletion(.rowsHashed(hash)) }
        }
    }

    /// Writes the applied changes, and closes the file after all earlier calls. Entries that are queued and not applied yet are dropped
    /// without an answer.
    package func close() {
        table.beginClosing()
        writer.share?.release()
        viewReader.close()
        executor.enqueue { [self] in
            // If a snapshot is about to replace the table, nothing in the table is worth writing.
            let last = table.perform { (table) throws(StorageError) -> TableBatch? in
                try table.releaseLocks()
                return table.isDirty && !table.isPaused ? table.takeBatch() : nil
            }
            // Close the reading connection first. The writer's is then the last one, and empties the write-ahead log as it closes.
            table.close()
            if let last, let last { writer.write(last) {} }
            writer.close()
        }
    }

    /// Has everything that is applied by now written to the file, and then calls `then` on the writer's executor.
    private func flush(then: @escaping @Sendable () -> Void) {
        executor.enqueue { [self] in
            runWithFollowUp { (table, _) throws(StorageError) in table.flush(then: then) }
        }
    }

    package var byteCount: Int { writer.usedBytes.load(ordering: .relaxed) }

    /// Has the newest changes written as soon as possible, for the snapshot that is being copied. The last slot of that batch becomes the
    /// snapshot's slot. `then` gets it on the writer's executor, between that batch and the next.
    func takeSnapshotBatch(then: @escaping @Sendable (Slot) -> Void) {
        executor.enqueue { [self] in
            runWithFollowUp { (table, _) throws(StorageError) in table.onSnapshotBatch = then }
        }
    }

    func checkIfMarkedSuspect() { damage.checkForSuspectMark() }

    /// Writes and checkpoints the table while the disk is full, so that the ledger can compact its log and free space. The ledger calls
    /// this repeatedly, so a call starts no new write while the previous one is in flight.
    func makeDurable() {
        writer.executor.enqueue { [writer] in writer.checkpointOnFullDisk() }
        guard !isFlushing.exchange(true, ordering: .relaxed) else { return }
        flush { [self] in
            isFlushing.store(false, ordering: .relaxed)
            writer.checkpointOnFullDisk()
        }
    }

    /// Performs `work` now, or queues it if the table is blocked or earlier work waits. This keeps all answers in order.
    func performOrQueue(_ work: TableWork) {
        runWithFollowUp { (table, after) throws(StorageError) in try perform(work, &table, &after) }
    }

    /// Performs the queued entries and reads, until none are left or the table is blocked again.
    func drainBacklog() {
        guard !table.isClosing else { return }
        runWithFollowUp { (table, after) throws(StorageError) in try perform(table.backlog.takeAll(), &table, &after) }
    }

    /// Runs `body` under the table's lock, and collects the events to send, the batch to write and the timers to start. They are handled
    /// after the lock is released, since an event's handler may call the table again immediately.
    private func runWithFollowUp(_ body: (inout AppliedTable, inout TableFollowUp) throws(StorageError) -> Void) {
        executor.assertOwnedByCaller()
        let after = table.perform { (table) throws(StorageError) in
            var after = TableFollowUp()
            // First report any jump of the clock by which keys expire. A table that was just opened or installed may have a `ClockOffset`
            // that the replica does not know yet.
            if let change = table.takeTimeChange() { after.events.append(.expiry(change)) }
            try body(&table, &after)
            try table.releaseLocks()
            isPollingDisk.store(
                table.waitingReads.blocker == .disk || table.backlog.yield?.missingKeys.isEmpty == false, ordering: .relaxed)
            if let parts = table.takePartChanges() { after.add(parts) }
            appliedKeyCount.store(table.keyCount, ordering: .relaxed)
            publishKeyRange(of: table)
            after.continuations += table.takeCompletedFlushes().map { done in { [writer] in writer.executor.enqueue(done) } }
            if let batch = table.takeBatchIfDue() { after.batches = [batch] }
            if !table.isDirty, let seal = table.onSnapshotBatch.take() {
                let slot: Slot = table.appliedUpTo
                after.events.append(.snapshotSealed(slot))
                after.continuations.append { [writer] in writer.executor.enqueue { seal(slot) } }
            }
            // The changes in memory have just moved into a batch, so work that waited for free memory can continue.
            if !after.batches.isEmpty, !table.isBlocked {
                try perform(table.backlog.takeAll(), &table, &after)
                try table.releaseLocks()
            }
            after.needsIntervalTimer = table.beginIntervalIfNeeded()
            if let delay = table.takePollDelay() { after.continuations.append { [self] in enqueueUnlessClosing(after: delay, pollDisk) } }
            // Put this event before `applied`, or the leader would propose another step for a long command that needs none.
            if let wants = table.takeWantsStepChange() { after.events.insert(.stepWantedChanged(wants), at: 0) }
            for (read, source) in table.recorder.longReads.takeAddedReads() {
                after.continuations.append { [self] in answer(read, from: source) }
            }
            return after
        }
        if let after { runFollowUp(after) }
    }

    private func pollDisk() {
        runWithFollowUp { (table, after) throws(StorageError) in
            table.pollDisk()
            if !table.isBlocked { try perform(table.backlog.takeAll(), &table, &after) }
        }
    }

    private func enqueueUnlessClosing(after delay: TimeSpan, _ body: @escaping @Sendable () -> Void) {
        let work: @Sendable () -> Void = { [table] in if !table.isClosing { body() } }
        if delay == .zero { executor.enqueue(work) } else { executor.enqueue(after: delay, work) }
    }

    /// Passes a long read to another thread (`LongReadRunner`). When the read is done, this releases its view of the rows, and resumes the
    /// reads that waited because too many views were open.
    private func answer(_ read: LongReadViews.Read, from source: LongReadViews.Source) {
        viewReader.answer(read, from: source) { [self] error in
            executor.enqueue { [self] in
                guard !table.isClosing else { return }
                runWithFollowUp { (table, after) throws(StorageError) in
                    if let error { throw error }
                    table.recorder.longReads.finishOldestRead()
                    if table.waitingReads.blocker == .longReads {
                        table.waitingReads.blocker = nil
                        try perform(.resumeWaitingReads, &table, &after)
                    }
                }
            }
        }
    }

    private func runFollowUp(_ after: TableFollowUp) {
        invariant(after.batches.count <= 1, "one turn of the table takes at most one batch")
        for event in after.events { handlers.onCompletion(event) }
        for batch in after.batches {
            writer.write(batch) { [self] in
                // End the SQLite read transaction that reads on the event loop have left open. It sees the file as before the batch, and
                // would keep the checkpoint that follows from emptying the write-ahead log.
                releaseLocks()
                executor.enqueue { [self] in didWriteBatch() }
            }
        }
        if after.needsIntervalTimer {
            scheduleIntervalTicks(environment.batchPace.beginWait(), looks: environment.limits.pauseChecksPerInterval)
        }
        for work in after.continuations { work() }
    }

    private func didWriteBatch() {
        runWithFollowUp { (table, after) throws(StorageError) in
            table.didWriteBatch()
            try perform(table.backlog.takeAll(), &table, &after)
        }
    }

    /// Runs one interval of the batch timer, divided into ticks. Each tick checks whether writes have paused, and the last one ends the
    /// interval.
    private func scheduleIntervalTicks(_ wait: BatchPace.Wait, looks: Int) {
        let whole = Self.writeInterval * Int64(wait.intervalCount)
        executor.enqueue(after: TimeSpan(nanoseconds: whole.nanoseconds / Int64(environment.limits.pauseChecksPerInterval))) {
            [weak self] in
            self?.runWithFollowUp { (table, _) throws(StorageError) in
                if looks > 1 { table.checkForPause() } else { table.endIntervals(wait.intervalCount) }
            }
            if looks > 1 { self?.scheduleIntervalTicks(wait, looks: looks - 1) }
        }
    }

    private func perform(_ works: [TableWork], _ table: inout AppliedTable, _ after: inout TableFollowUp) throws(StorageError) {
        for (index, work) in works.enumerated() { try perform(work, before: works[(index + 1)...], &table, &after) }
    }

    private func perform(
        _ work: TableWork, before later: ArraySlice<TableWork> = [], _ table: inout AppliedTable, _ after: inout TableFollowUp
    ) throws(StorageError) {
        if table.isReadyForWork { table.requestKeys(of: work, before: later) }
        guard table.isReadyForWork || table.mayOvertakeBacklog(work) else { return table.backlog.append(work) }
        switch work {
        case .apply(let entries): try apply(entries, isAnswered: true, &table, &after)
        case .replay(let entries): try apply(entries, isAnswered: false, &table, &after)
        case .read(let queries, let time):
            guard !table.waitingReads.isSlicePending else { return table.waitingReads.append(queries[...], at: time) }
            table.beginReadSlice()
            let count = try answer(queries, at: time, &table, &after)
            table.waitingReads.append(queries[count...], at: time)
            endReadSlice(&table, &after)
        case .resumeWaitingReads:
            table.beginReadSlice()
            while !table.isReadBudgetSpent, table.waitingReads.blocker == nil, let (queries, time) = table.waitingReads.nextGroup {
                let count = try answer(queries, at: time, &table, &after)
                table.waitingReads.removeFirst(count)
            }
            endReadSlice(&table, &after)
        case .dropReads(let count):
            let droppedCount = table.waitingReads.drop(keeping: count)
            if droppedCount > 0 { after.events.append(.readsDropped(droppedCount)) }
        case .job(let job):
            try table.run(job)
            after.events.append(.jobDone)
        case .openView: after.events.append(table.openView())
        case .findExpired(let time, let fromStart, let onlyDebt):
            after.events.append(.expiry(try table.findExpired(at: time, fromStart: fromStart, onlyDebt: onlyDebt)))
        case .reportRolledForward(let slot): after.events.append(.applied(upTo: slot, []))
        case .callback(let body): after.continuations.append(body)
        }
    }

    /// Answers the queries in order, until one has to wait or the reads' time slice is used up. Returns how many it has answered.
    private func answer(
        _ queries: [Query], at time: ReadTime, _ table: inout AppliedTable, _ after: inout TableFollowUp
    ) throws(StorageError) -> Int {
        // First report changes to the records of cross-shard transactions, since the replica has to know which of them are open at this
        // read.
        if let parts = table.takePartChanges() { after.add(parts) }
        let answers = try table.answers(queries, at: time)
        if !answers.isEmpty { after.events.append(.answers(answers)) }
        return answers.count
    }

    /// Ends the reads' time slice, and schedules the next one if reads still wait. New reads then wait for that slice too. Otherwise
    /// hundreds of them, already queued on the executor, could run before the next entry is applied.
    private func endReadSlice(_ applied: inout AppliedTable, _ after: inout TableFollowUp) {
        guard let delay = applied.endReadSlice() else { return }
        after.continuations.append { [self] in enqueueUnlessClosing(after: delay) { [self] in performOrQueue(.resumeWaitingReads) } }
    }

    private func apply(
        _ entries: [SlottedEntry], isAnswered: Bool, _ table: inout AppliedTable, _ after: inout TableFollowUp
    ) throws(StorageError) {
        table.beginApplying(isAnswered: isAnswered, notesChanges: reportsChanges.load(ordering: .relaxed))
        // Skip entries that are already applied: a snapshot that includes them may have replaced the table since they were queued.
        let applied = table.appliedUpTo
        let rest = entries.drop { $0.slot <= applied }
        var outcomes: [AppliedCommand] = []
        outcomes.reserveCapacity(rest.count)
        var hashes: [TableHash] = []
        let count = try table.apply(rest, to: &outcomes, &hashes)
        if let expired = table.takeExpiredCounts(), isAnswered { environment.expiredTotals.add(expired) }
        // Report any jump of the clock by which keys expire before the outcomes, since the replica needs the new time when it acts on them.
        if let change = table.takeTimeChange() { after.events.append(.expiry(change)) }
        let waiting = rest.dropFirst(count)
        if !waiting.isEmpty { table.backlog.append(isAnswered ? .apply(Array(waiting)) : .replay(Array(waiting))) }
        guard isAnswered, let last = waiting.isEmpty ? entries.last?.slot : table.appliedUpTo else { return }
        if count > 0 || waiting.isEmpty { after.events.append(.applied(upTo: last, outcomes)) }
        after.events += hashes.map(StorageEvent.tableHashed)
        for line in table.recorder.takeNotices() { after.continuations.append { [handlers] in handlers.onNotice(line) } }
        if let expiry = table.takeEarlierExpiry() { after.events.append(.expiry(expiry)) }
    }
}

/// One request to a table, such as entries to apply or queries to answer. The table performs requests in the order of their arrival.
enum TableWork: Sendable {
    case apply([SlottedEntry])
    /// Applies entries without reporting their outcomes.
    case replay([SlottedEntry])
    case read([Query], ReadTime)
    /// Continues answering the reads that had to wait (`WaitingReads`), for one more time slice.
    case resumeWaitingReads
    case dropReads(keeping: Int)
    case job(any TableJob)
    case openView
    case findExpired(UInt64, fromStart: Bool, onlyDebt: Bool)
    /// Tells the replica that the entries that startup had left unapplied are now applied, up to this slot.
    case reportRolledForward(to: Slot)
    /// Calls the closure once all earlier work is done.
    case callback(@Sendable () -> Void)
}

/// What has to be sent, written or scheduled once the table's lock is released.
private struct TableFollowUp: Sendable {
    var events: [StorageEvent] = []
    /// The batch to write, if any. It is an array because an optional batch would make this struct large, and it is copied for each entry.
    var batches: [TableBatch] = []
    var needsIntervalTimer = false
    var continuations: [@Sendable () -> Void] = []

    /// Inserts an event with changed records of cross-shard transactions, ahead of the `applied` event of the entries that changed them.
    /// The leader has to know that a transaction has locked keys before it tells the coordinator so, since the coordinator's prepare
    /// request may follow immediately.
    mutating func add(_ parts: TransactionRecordChanges) {
        let start: Int = events.lastIndex { if case .transactionRecordsChanged = $0 { true } else { false } } ?? 0
        events.insert(
            .transactionRecordsChanged(parts),
            at: events[start...].firstIndex { if case .applied = $0 { true } else { false } } ?? events.count)
    }
}
