package import DecreeCommands
package import DecreePaxos
package import DecreeReplica
package import DecreeRows
import DecreeSQLite
package import DecreeShardState
import Synchronization

/// A replica's table on its own executor. It applies chosen entries in memory, over the file, and answers reads. `TableWriter` writes the file on
/// another executor. So neither waits for the file, unless a write takes so long that memory fills up.
package final class TableStore: TablePort, LedgerDependent, Sendable {
    let executor: any StorageExecutor
    let handlers: StorageHandlers
    let environment: StorageEnvironment
    let table: GuardedFile<AppliedTable>
    let writer: TableWriter
    let damage: TableDamage
    private let viewReader: ViewReader
    private let reportsChanges = Atomic(false)
    private let appliedKeyCount = Atomic<UInt64>(0)
    private let hasAppliedRange: Atomic<Bool>
    /// Whether a flush for `makeDurable` is under way.
    private let isFlushing = Atomic(false)

    private let isReleasePlanned = Atomic(false)
    /// Set while the table's thread only polls for pages, and so frees the table within microseconds.
    private let isPolling = Atomic(false)

    /// How long inline reads may keep the file's locks.
    private static let releaseDelay = TimeSpan.milliseconds(5)
    /// How long an applied entry stays only in memory under light load. After a crash, the ledger replays the lost entries.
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
        damage = TableDamage(path: file.path, checksums: file.checksums, ledger: ledger, environment.fileSystem, handlers: handlers)
        let failed: @Sendable (StorageError) -> Void = damage.report
        hasAppliedRange = Atomic(table.hasRange)
        let guarded = GuardedFile(table, failed: failed)
        self.table = guarded
        writer = TableWriter(
            file, nodeDirectory: nodeDirectory, environment: environment, executor: writerExecutor, handlers: handlers, failed: failed
        ) { state in
            executor.enqueue {
                _ = guarded.perform { (table) throws(StorageError) in table.closeReader(at: state) }
                FreeMemory.giveBackSoon()
            }
        }
        // Write what the start has applied, even if nothing more comes.
        executor.enqueue { [self] in takeBacklog() }
    }

    /// The rows of all databases, as of a moment ago.
    package var keyCount: UInt64 { appliedKeyCount.load(ordering: .relaxed) }

    package var hasRange: Bool { hasAppliedRange.load(ordering: .relaxed) }

    private func noteRange(of table: borrowing AppliedTable) {
        if !hasRange, table.hasRange { hasAppliedRange.store(true, ordering: .relaxed) }
    }

    /// A table that is made again has another path.
    package var path: String { damage.path }

    /// Nil unless a write waits.
    package var stall: StorageStall? { writer.stall }

    package func apply(_ entries: [SlottedEntry]) {
        // An election alone must not give a thousand idle tables a share of the caches.
        if entries.contains(where: { if case .command = $0.entry.content { true } else { false } }) { noteUse() }
        guard !entries.isEmpty, !applyInline(entries) else { return }
        executor.enqueue { [self] in
            isPolling.store(false, ordering: .relaxed)
            runWithFollowUp { (table, after) throws(StorageError) in
                table.requestKeys(ofLater: entries)
                try perform(.apply(entries), &table, &after)
            }
        }
    }

    package func findExpired(at time: UInt64, fromStart: Bool, onlyDebt: Bool = false) {
        executor.enqueue { [self] in take(.findExpired(time, fromStart: fromStart, onlyDebt: onlyDebt)) }
    }

    package func read(_ queries: [Query], at time: ReadTime) {
        noteUse()
        guard !queries.isEmpty, !answerAllInline(queries, at: time) else { return }
        executor.enqueue { [self] in take(.read(queries, time)) }
    }

    package func dropReads(keeping count: Int) { executor.enqueue { [self] in take(.dropReads(keeping: count)) } }

    package func dropLongReads(through number: UInt64) { viewReader.drop(through: number) }

    package func answerInline(_ query: Query, at point: ReadPoint) -> Outcome? { inline { $0.inlineAnswer(query, at: point) } }

    package func lendString(of key: Key, at point: ReadPoint, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        inline { $0.lendString(of: key, at: point, to: body) ? true : nil } ?? false
    }

    package func readInline(at point: ReadPoint, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome? {
        inline { $0.readInline(at: point, read) }
    }

    private func inline<Answer: Sendable>(_ read: (inout AppliedTable) -> Answer?) -> Answer? {
        var answer: Answer?
        let isAnswered = executor.readBeside {
            answer = borrowTable(read)
            return answer != nil
        }
        // Last, since it may enqueue a review.
        if isAnswered { noteUse() }
        return answer
    }

    private func borrowTable<Answer: Sendable>(_ read: (inout AppliedTable) -> Answer?) -> Answer? {
        var holdsLocks = false
        let answer: Answer? = table.ifAvailable(mayRetry: isPolling.load(ordering: .relaxed)) { table, isCrowded in
            defer { holdsLocks = table.holdsLocks }
            // To ask the disk for a page takes as long as a whole read. The table's thread can do that while the loop serves its sockets.
            return isCrowded ? table.withoutFile(read) : read(&table)
        }
        if holdsLocks, !isReleasePlanned.exchange(true, ordering: .relaxed) {
            executor.enqueue(after: Self.releaseDelay) { [weak self] in
                self?.isReleasePlanned.store(false, ordering: .relaxed)
                self?.releaseLocks()
            }
        }
        return answer
    }

    private func releaseLocks() { _ = table.perform { (table) throws(StorageError) in try table.releaseLocks() } }

    package func run(_ job: any TableJob) {
        noteUse()
        executor.enqueue { [self] in take(.job(job)) }
    }

    package func openView() { executor.enqueue { [self] in take(.openView) } }

    /// Answers on the caller's thread if all queries are brief, and no other work waits.
    private func answerAllInline(_ queries: [Query], at time: ReadTime) -> Bool {
        guard queries.count <= AppliedTable.inlineCountMax else { return false }
        return executor.readIfIdle {
            let answers = borrowTable { table -> [Outcome]? in
                guard table.waitingReads.isEmpty, !table.backlog.hasReads else { return nil }
                var answers: [Outcome] = []
                answers.reserveCapacity(queries.count)
                for query in queries {
                    guard let answer = table.inlineAnswer(query, at: ReadPoint(time: time)) else { return nil }
                    answers.append(answer)
                }
                return answers
            }
            if let answers { handlers.completed(.answers(answers)) }
            return answers != nil
        }
    }

    /// Applies brief entries on the caller's thread if no other work waits. Two thread switches would take longer.
    private func applyInline(_ entries: [SlottedEntry]) -> Bool {
        guard entries.count <= AppliedTable.inlineCountMax, entries.commandCount <= AppliedTable.inlineCountMax else { return false }
        return executor.runIfIdle {
            let after = table.perform { (table) throws(StorageError) -> TableFollowUp? in
                guard table.fitsInline(entries) else { return nil }
                var after = TableFollowUp()
                try apply(entries, isAnswered: true, &table, &after)
                noteRange(of: table)
                // Taking a batch frees the one before, which is not brief.
                if table.isBatchDue { after.continuations.append { [self] in executor.enqueue { [self] in takeBacklog() } } }
                after.needsInterval = table.beginsInterval()
                return after
            }
            guard let after, let after else { return false }
            finish(after)
            return true
        }
    }

    package func reportChanges(_ isWanted: Bool) { reportsChanges.store(isWanted, ordering: .relaxed) }

    package func check(_ missing: MissingRows) {
        executor.enqueue { [self] in _ = table.perform { (table) throws(StorageError) in try table.check(missing) } }
    }

    package func hashRows(at slot: Slot) {
        executor.enqueue { [self] in
            let hash = table.perform { (table) throws(StorageError) in table.rowsHash(at: slot) }
            if let hash { handlers.completed(.rowsHashed(hash)) }
        }
    }

    /// Writes what is applied, and closes the file after all earlier work. A write that still waits is dropped without an answer.
    package func close() {
        table.beginClosing()
        writer.share?.end()
        viewReader.close()
        executor.enqueue { [self] in
            // If a snapshot is about to replace the table, nothing in the table is worth writing.
            let last = table.perform { (table) throws(StorageError) -> TableBatch? in
                try table.releaseLocks()
                return table.isDirty && !table.isPaused ? table.takeBatch() : nil
            }
            // The reader closes first. The writer closes last, and then empties the write-ahead log.
            table.close()
            if let last, let last { writer.write(last) {} }
            writer.close()
        }
    }

    /// Calls `then` on the writer's executor, once everything that was applied before is in the file.
    private func flush(then: @escaping @Sendable () -> Void) {
        executor.enqueue { [self] in
            runWithFollowUp { (table, _) throws(StorageError) in table.flush(then: then) }
        }
    }

    package var byteCount: Int { writer.usedBytes.load(ordering: .relaxed) }

    /// Takes a batch as soon as possible, and reports its slot. Calls `then` on the writer's executor, between that batch and the next.
    func sealSnapshot(then: @escaping @Sendable (Slot) -> Void) {
        executor.enqueue { [self] in
            runWithFollowUp { (table, _) throws(StorageError) in table.snapshotSeal = then }
        }
    }

    func lookForSuspectMark() { damage.lookForMark() }

    /// Makes the table durable while the disk is full. Then the log's rows can be deleted, which frees space. It is called repeatedly.
    func makeDurable() {
        writer.executor.enqueue { [writer] in writer.checkpointOnFullDisk() }
        guard !isFlushing.exchange(true, ordering: .relaxed) else { return }
        flush { [self] in
            isFlushing.store(false, ordering: .relaxed)
            writer.checkpointOnFullDisk()
        }
    }

    /// Call it on the executor. Work that comes while nothing can be applied has to wait, because everything is answered in order.
    func take(_ work: TableWork) {
        runWithFollowUp { (table, after) throws(StorageError) in try perform(work, &table, &after) }
    }

    /// Call it on the executor. It continues with the work that had to wait.
    func takeBacklog() {
        guard !table.isClosing else { return }
        runWithFollowUp { (table, after) throws(StorageError) in try perform(table.backlog.takeAll(), &table, &after) }
    }

    /// Runs `body`, and then its follow-up work. The handlers that it calls may enqueue more work at once.
    private func runWithFollowUp(_ body: (inout AppliedTable, inout TableFollowUp) throws(StorageError) -> Void) {
        let after = table.perform { (table) throws(StorageError) in
            var after = TableFollowUp()
            // A table that has just been opened or installed may have a clock offset.
            if let change = table.takeTimeChange() { after.events.append(.expiry(change)) }
            try body(&table, &after)
            try table.releaseLocks()
            isPolling.store(table.waitingReads.blocker == .disk || table.backlog.yield?.missing.isEmpty == false, ordering: .relaxed)
            if let parts = table.takePartChanges() { after.add(parts) }
            appliedKeyCount.store(table.keyCount, ordering: .relaxed)
            noteRange(of: table)
            after.continuations += table.takeFlushes().map { done in { [writer] in writer.executor.enqueue(done) } }
            if let batch = table.dueBatch() { after.batches = [batch] }
            if !table.isDirty, let seal = table.snapshotSeal.take() {
                let slot: Slot = table.appliedUpTo
                after.events.append(.snapshotSealed(slot))
                after.continuations.append { [writer] in writer.executor.enqueue { seal(slot) } }
            }
            // The batch does not count any more, so memory has room again.
            if !after.batches.isEmpty, !table.isWaiting {
                try perform(table.backlog.takeAll(), &table, &after)
                try table.releaseLocks()
            }
            after.needsInterval = table.beginsInterval()
            if let delay = table.planPoll() { after.continuations.append { [self] in resume(after: delay, poll) } }
            // Before `applied`, so that the leader proposes no step too many.
            if let wants = table.takeWantsStep() { after.events.insert(.wantsStep(wants), at: 0) }
            for (read, source) in table.recorder.longReads.takeAdded() {
                after.continuations.append { [self] in answer(read, from: source) }
            }
            return after
        }
        if let after { finish(after) }
    }

    private func poll() {
        runWithFollowUp { (table, after) throws(StorageError) in
            table.poll()
            if !table.isWaiting { try perform(table.backlog.takeAll(), &table, &after) }
        }
    }

    private func resume(after delay: TimeSpan, _ body: @escaping @Sendable () -> Void) {
        let work: @Sendable () -> Void = { [table] in if !table.isClosing { body() } }
        if delay == .zero { executor.enqueue(work) } else { executor.enqueue(after: delay, work) }
    }

    private func answer(_ read: LongReadViews.Read, from source: LongReadViews.Source) {
        viewReader.answer(read, from: source) { [self] error in
            executor.enqueue { [self] in
                guard !table.isClosing else { return }
                runWithFollowUp { (table, after) throws(StorageError) in
                    if let error { throw error }
                    table.recorder.longReads.firstIsDone()
                    if table.waitingReads.blocker == .longReads {
                        table.waitingReads.blocker = nil
                        try perform(.waitingReads, &table, &after)
                    }
                }
            }
        }
    }

    private func finish(_ after: TableFollowUp) {
        for event in after.events { handlers.completed(event) }
        for batch in after.batches {
            writer.write(batch) { [self] in
                // A checkpoint follows. An inline read that still sees the file as before the batch would keep it from emptying the WAL.
                releaseLocks()
                executor.enqueue { [self] in batchIsWritten() }
            }
        }
        if after.needsInterval { runInterval(environment.batchPace.beginWait(), looks: environment.limits.looksPerInterval) }
        for work in after.continuations { work() }
    }

    private func batchIsWritten() {
        runWithFollowUp { (table, after) throws(StorageError) in
            table.batchIsWritten()
            try perform(table.backlog.takeAll(), &table, &after)
        }
    }

    private func runInterval(_ wait: BatchPace.Wait, looks: Int) {
        let whole = Self.writeInterval * Int64(wait.intervalCount)
        executor.enqueue(after: TimeSpan(nanoseconds: whole.nanoseconds / Int64(environment.limits.looksPerInterval))) { [weak self] in
            self?.runWithFollowUp { (table, _) throws(StorageError) in
                if looks > 1 { table.lookForPause() } else { table.intervalsHavePassed(wait.intervalCount) }
            }
            if looks > 1 { self?.runInterval(wait, looks: looks - 1) }
        }
    }

    private func perform(_ works: [TableWork], _ table: inout AppliedTable, _ after: inout TableFollowUp) throws(StorageError) {
        for (index, work) in works.enumerated() { try perform(work, before: works[(index + 1)...], &table, &after) }
    }

    private func perform(
        _ work: TableWork, before later: ArraySlice<TableWork> = [], _ table: inout AppliedTable, _ after: inout TableFollowUp
    ) throws(StorageError) {
        if table.isFree { table.requestKeys(of: work, before: later) }
        guard table.isFree || table.letsPass(work) else { return table.backlog.append(work) }
        switch work {
        case .apply(let entries): try apply(entries, isAnswered: true, &table, &after)
        case .replay(let entries): try apply(entries, isAnswered: false, &table, &after)
        case .read(let queries, let time):
            guard !table.waitingReads.isPlanned else { return table.waitingReads.append(queries[...], at: time) }
            table.beginReadSlice()
            let count = try answer(queries, at: time, &table, &after)
            table.waitingReads.append(queries[count...], at: time)
            endReadSlice(&table, &after)
        case .waitingReads:
            table.beginReadSlice()
            while !table.isReadBudgetSpent, table.waitingReads.blocker == nil, let (queries, time) = table.waitingReads.first {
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
        case .rolledForward(let slot): after.events.append(.applied(upTo: slot, []))
        case .call(let body): after.continuations.append(body)
        }
    }

    /// Returns how many of the queries it has answered.
    private func answer(
        _ queries: [Query], at time: ReadTime, _ table: inout AppliedTable, _ after: inout TableFollowUp
    ) throws(StorageError) -> Int {
        // The replica has to know the transactions that are open at this read.
        if let parts = table.takePartChanges() { after.add(parts) }
        let answers = try table.answers(queries, at: time)
        if !answers.isEmpty { after.events.append(.answers(answers)) }
        return answers.count
    }

    /// After a long read the next ones wait too, even if they have not come yet: the executor may have hundreds of them before the next entry.
    private func endReadSlice(_ applied: inout AppliedTable, _ after: inout TableFollowUp) {
        guard let delay = applied.endReadSlice() else { return }
        after.continuations.append { [self] in resume(after: delay) { [self] in take(.waitingReads) } }
    }

    private func apply(
        _ entries: [SlottedEntry], isAnswered: Bool, _ table: inout AppliedTable, _ after: inout TableFollowUp
    ) throws(StorageError) {
        table.beginApplying(isAnswered: isAnswered, notesChanges: reportsChanges.load(ordering: .relaxed))
        // A snapshot may have replaced the table since, and may include some of the entries.
        let applied = table.appliedUpTo
        let rest = entries.drop { $0.slot <= applied }
        var outcomes: [AppliedCommand] = []
        outcomes.reserveCapacity(rest.count)
        var hashes: [TableHash] = []
        let count = try table.apply(rest, to: &outcomes, &hashes)
        if let expired = table.takeExpiredCounts(), isAnswered { environment.expiredTotals.add(expired) }
        // The replica has to know the shard's time before it acts on these outcomes.
        if let change = table.takeTimeChange() { after.events.append(.expiry(change)) }
        let waiting = rest.dropFirst(count)
        if !waiting.isEmpty { table.backlog.append(isAnswered ? .apply(Array(waiting)) : .replay(Array(waiting))) }
        guard isAnswered, let last = waiting.isEmpty ? entries.last?.slot : table.appliedUpTo else { return }
        if count > 0 || waiting.isEmpty { after.events.append(.applied(upTo: last, outcomes)) }
        after.events += hashes.map(StorageEvent.hashed)
        for line in table.recorder.takeNotices() { after.continuations.append { [handlers] in handlers.noticed(line) } }
        if let expiry = table.earlierExpiry() { after.events.append(.expiry(expiry)) }
    }
}

/// Work for a table, which is done in order.
enum TableWork: Sendable {
    case apply([SlottedEntry])
    /// Entries whose commands need no answer.
    case replay([SlottedEntry])
    case read([Query], ReadTime)
    case waitingReads
    case dropReads(keeping: Int)
    case job(any TableJob)
    case openView
    case findExpired(UInt64, fromStart: Bool, onlyDebt: Bool)
    /// Everything that a start has left is applied.
    case rolledForward(to: Slot)
    /// Reports that everything before it is done.
    case call(@Sendable () -> Void)
}

/// What is done once the table is free for other work again.
private struct TableFollowUp: Sendable {
    var events: [StorageEvent] = []
    /// One at most. An optional would make this value large, and it is copied for each entry.
    var batches: [TableBatch] = []
    var needsInterval = false
    var continuations: [@Sendable () -> Void] = []

    /// The leader has to know of a lock before its coordinator does, whose prepare may come at once.
    mutating func add(_ parts: PartChanges) {
        let start: Int = events.lastIndex { if case .parts = $0 { true } else { false } } ?? 0
        events.insert(.parts(parts), at: events[start...].firstIndex { if case .applied = $0 { true } else { false } } ?? events.count)
    }
}
