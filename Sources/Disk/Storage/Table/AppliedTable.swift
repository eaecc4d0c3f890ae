import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState

/// What a batch writes into a table's file: rows, sessions and the applied slot, atomically.
struct TableBatch: Sendable {
    let rows: RowChanges
    let obsolete: ObsoleteChanges
    let sessions: SessionChanges
    let absentKeys: [(checksum: UInt64, version: UInt64?)]
    let deferred: [DeferredCommands.Record]
    let parts: TransactionParts.Changes
    /// All of them, if they have changed.
    let libraries: [FunctionLibrary]?
    /// The same.
    let transfers: [KeyTransfer]?
    let refusals: [RefusalTable.Row]
    let state: TableState
}

/// A replica's table as of everything applied: the state machine, over rows of which the newest are in memory only (ADR 11). The ledger can rebuild
/// what the file lacks.
struct AppliedTable: ~Copyable {
    /// The state that the file lacks.
    struct Memory: Sendable {
        fileprivate var state: TableState
        fileprivate var machine: StateMachine
        fileprivate var rows: OverlaidRows.Memory
        fileprivate var recentHashes: [TableHash] = []
        fileprivate var rowsHashes: RowsHashes
        /// Those in the file.
        fileprivate var writtenAbsentKeys: AbsentKeys
        fileprivate var writtenDeferred: [UInt64: UInt64]
        fileprivate var writtenParts: TransactionParts.Written
        fileprivate var writtenLibraries: FunctionLibraries
        fileprivate var writtenTransfers: KeyTransfers
        /// Applied and in no batch yet.
        fileprivate var entryCount = 0
        fileprivate var byteCount = 0
        fileprivate var refusals: [RefusalTable.Row] = []

        var appliedUpTo: Slot { state.appliedUpTo }
        var stamp: Stamp { state.stamp }
        var transfers: KeyTransfers { machine.transfers }
    }

    let path: String
    private var state: TableState
    private var machine: StateMachine
    private var rows: OverlaidRows
    /// A hash of the whole table is due at each slot that this divides.
    let hashEvery: UInt64
    private var recentHashes: [TableHash] = []
    private var rowsHashes: RowsHashes
    /// The absent keys that are in the file, or in the batch being written.
    private var writtenAbsentKeys: AbsentKeys
    private var writtenDeferred: [UInt64: UInt64]
    private var writtenParts: TransactionParts.Written
    private var writtenLibraries: FunctionLibraries
    private var writtenTransfers: KeyTransfers
    private var schedule: BatchSchedule
    /// A batch has been taken, and is not in the file yet.
    private(set) var isBatchUnderWay = false
    /// Callbacks that wait until everything applied up to a slot is in the file. They are called in order.
    private var flushes: [(slot: Slot, then: @Sendable () -> Void)] = []
    /// Set while the copy for a snapshot waits for its last batch. It gets that batch's slot.
    var snapshotSeal: (@Sendable (Slot) -> Void)?
    private var expiry: ExpiryReports = ExpiryReports()
    /// Work that arrived while nothing could be applied, in order.
    var backlog: [TableWork] = []
    var waitingReads: WaitingReads = WaitingReads()
    private let readWorkMax: Int
    private(set) var recorder: ApplyRecorder
    private var reportedWantsStep: Bool = false
    /// A snapshot is about to replace this table.
    var isPaused = false

    static let recentHashesMax = 64
    /// `state` is that of the file at `path`, which is open and stays so. With `isRollingForward`, a start has the table to itself and replays the
    /// log, so the file is memory-mapped.
    init(
        path: String, _ state: TableState, _ machine: StateMachine, isRollingForward: Bool = false, medium: StorageMedium, hashEvery: UInt64
    ) {
        let stored = StoredRows(path: path, isMapped: isRollingForward, vfs: medium.vfs)
        let memory = Memory(
            state: state, machine: machine, rows: OverlaidRows.Memory(state, machine),
            rowsHashes: RowsHashes(state.rowsHash, at: state.appliedUpTo, stringBytesMax: 2 * medium.limits.unwrittenBytesMax),
            writtenAbsentKeys: machine.absentKeys, writtenDeferred: machine.deferred.checksums,
            writtenParts: TransactionParts.Written(machine.deferred.parts), writtenLibraries: machine.libraries,
            writtenTransfers: machine.transfers)
        self.init(path: path, memory, over: stored, limits: medium.limits, hashEvery: hashEvery)
        if isRollingForward { schedule.isStarting() }
    }

    /// Continues from what a start has applied over the same file. `rest` holds the remaining entries, which are applied first.
    init(path: String, _ memory: Memory, rest: [SlottedEntry], medium: StorageMedium, hashEvery: UInt64) {
        let stored = StoredRows(path: path, isMapped: !rest.isEmpty, vfs: medium.vfs)
        self.init(path: path, memory, over: stored, limits: medium.limits, hashEvery: hashEvery)
        guard isDirty || !rest.isEmpty else { return }
        schedule.isStarting()
        if let last = rest.last { backlog = [.replay(rest), .rolledForward(to: last.slot)] }
    }

    /// Ends the look-ups of a start.
    func unmap() throws(StorageError) { try stored(path) { () throws(SQLiteError) in try rows.unmap() } }

    mutating func fitCaches(byteCount: Int, isIdle: Bool) throws(StorageError) {
        try stored(path) { () throws(SQLiteError) in try rows.fitCaches(byteCount: byteCount) }
        // The last batch stays in memory until the next one is taken, though the file has it.
        if isIdle, !isDirty, !isBatchUnderWay, !isPaused { _ = rows.takeBatch() }
        if isIdle { rowsHashes.trim(isIdle: true) }
    }

    /// `written` is the state of the file, unless a snapshot has replaced the table since.
    func closeReader(at written: TableState) { if written.generation == state.generation { rows.stored.close(at: written) } }

    private init(path: String, _ memory: Memory, over stored: StoredRows, limits: StorageLimits, hashEvery: UInt64) {
        self.path = path
        self.hashEvery = hashEvery
        readWorkMax = limits.readWorkMax
        state = memory.state
        schedule = BatchSchedule(
            node: memory.state.owner.node, entryCount: memory.entryCount, byteCount: memory.byteCount, limits)
        machine = memory.machine
        rows = OverlaidRows(memory.rows, over: stored, cachedBytesMax: limits.cachedBytesMax)
        recentHashes = memory.recentHashes
        rowsHashes = memory.rowsHashes
        writtenAbsentKeys = memory.writtenAbsentKeys
        writtenDeferred = memory.writtenDeferred
        writtenParts = memory.writtenParts
        recorder = ApplyRecorder(node: memory.state.owner.node)
        recorder.refusals = memory.refusals
        recorder.owesAllParts = !memory.machine.deferred.parts.all.isEmpty
        writtenLibraries = memory.writtenLibraries
        writtenTransfers = memory.writtenTransfers
    }

    /// Valid only while no batch is being written.
    var memory: Memory {
        invariant(!isBatchUnderWay, "what is on its way to the file is not left behind")
        return Memory(
            state: state, machine: machine, rows: rows.memory, recentHashes: recentHashes, rowsHashes: rowsHashes,
            writtenAbsentKeys: writtenAbsentKeys, writtenDeferred: writtenDeferred, writtenParts: writtenParts,
            writtenLibraries: writtenLibraries,
            writtenTransfers: writtenTransfers,
            entryCount: schedule.entryCount,
            byteCount: schedule.byteCount, refusals: recorder.refusals)
    }

    var appliedUpTo: Slot { state.appliedUpTo }
    var appliedStamp: Stamp { state.stamp }
    var keyCount: UInt64 { rows.count }
    var deferred: DeferredCommands { machine.deferred }

    /// Whether there are applied changes that are in no batch yet.
    var isDirty: Bool { schedule.isDirty }

    /// Whether memory is full until the next batch is taken.
    var isFull: Bool { schedule.isFull(keyCount: rows.count, valueBytes: rows.memory.changes.valueBytes) }

    /// Whether entries and queries have to wait in the backlog.
    var isWaiting: Bool { isPaused || (isBatchUnderWay && isFull) }

    mutating func takeBacklog() -> [TableWork] {
        defer { backlog = [] }
        return backlog
    }

    mutating func beginApplying(isAnswered: Bool, notesChanges: Bool) {
        rows.noteChanges(isAnswered && notesChanges)
        recorder.isAnswering = isAnswered
    }

    /// Whether there are deferred commands, and memory for their next step. Nil if that has not changed since the last call.
    mutating func takeWantsStep() -> Bool? {
        let wants = machine.deferred.wantsStep && (!isBatchUnderWay || schedule.hasRoomForSteps(valueBytes: rows.memory.changes.valueBytes))
        return exchange(&reportedWantsStep, with: wants) == wants ? nil : wants
    }

    /// Nil if no part of a transaction across shards has changed since the last call.
    func takePartChanges() -> PartChanges? { recorder.takePartChanges(all: machine.deferred.parts.all.map(\.open)) }

    /// More entries or queries than these are worth waking a thread.
    static let briefCountMax = 16
    private static let briefEntryBytesMax = 4096
    private static let briefQueryBytesMax: Int = 2048

    /// Whether applying the entries takes only microseconds, and needs no file.
    func isBrief(_ entries: [SlottedEntry]) -> Bool { !isWaiting && backlog.isEmpty && entries.allSatisfy { isBrief($0.entry) } }

    /// What `answers` would give. Nil if other work has to come first, or if the read is not brief (`BriefRows`).
    mutating func briefAnswer(_ query: Query, at point: ReadPoint) -> Outcome? {
        guard hasReached(point), !machine.deferred.lock(query) else { return nil }
        let time: ReadTime = inShardTime(point.time)
        if case .get(let key) = query {
            guard machine.transfers.serves(key) else { return .failed(.keysElsewhere) }
            // Only a paged value is copied, so the length does not count.
            guard let row = rows.settledRow(of: key, until: time.time), row?.value.isPaged != true else { return nil }
            return row?.kind == nil ? .value(row?.value.bytes) : .failed(.wrongKind)
        }
        guard case .read(let read) = query, read.isLinear, read.byteCount <= Self.briefQueryBytesMax else { return nil }
        return Self.briefAnswer(query, at: time.time, machine, &rows)
    }

    mutating func lendString(of key: Key, at point: ReadPoint, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        guard hasReached(point), let time = machine.time(ofReading: key, at: point.time.time) else { return false }
        return rows.lendString(of: key, until: time, to: body)
    }

    private func hasReached(_ point: ReadPoint) -> Bool { state.appliedUpTo >= point.slot && !isWaiting && backlog.isEmpty }

    mutating func briefly(at point: ReadPoint, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome? {
        guard hasReached(point) else { return nil }
        let time: ReadTime = inShardTime(point.time)
        return rows.briefly(at: time.time) { [machine] in read($0, machine) } ?? nil
    }

    /// The parameters lend the two fields separately, so that neither is copied.
    private static func briefAnswer(_ query: Query, at time: UInt64, _ machine: borrowing StateMachine, _ rows: inout OverlaidRows)
        -> Outcome?
    {
        rows.briefly(at: time) { try machine.answer(query, from: $0, at: time) }
    }

    private func isBrief(_ entry: Entry) -> Bool {
        guard case .command(let bytes) = entry.content else { return true }
        guard bytes.count <= Self.briefEntryBytesMax, let command = try? SessionCommand(bytes: bytes) else { return false }
        guard case .write(let write) = command.mutation, let key = write.operation.briefKey else { return false }
        return rows.holdsString(of: key)
    }

    // MARK: Applying

    /// Applies the next entries until memory is full, and returns how many it has applied.
    mutating func apply(
        _ entries: ArraySlice<SlottedEntry>, to outcomes: inout [AppliedCommand], _ hashes: inout [TableHash]
    ) throws(StorageError) -> Int {
        rows.beginReading()
        var count = 0
        for slotted in entries {
            if isFull { break }
            invariant(slotted.slot == state.appliedUpTo.next, "entries are applied in the order of their slots, without a gap")
            if case .command(let bytes) = slotted.entry.content, !state.incarnation.isWitness {
                outcomes.append(try apply(bytes, at: slotted.slot, slotted.entry.stamp))
                recorder.moveLate(to: &outcomes)
                schedule.hasCommands = true
            }
            state.appliedUpTo = slotted.slot
            state.stamp = slotted.entry.stamp
            state.time = rows.time
            rowsHashes.append(rows.memory.hash, at: slotted.slot)
            recordUnhashedRows()
            if slotted.slot.rawValue.isMultiple(of: hashEvery) { hashes.append(keepHash(at: slotted.slot)) }
            rows.effort.addWrite()
            schedule.applied(byteCount: slotted.entry.byteCount)
            count += 1
        }
        try stored(path) { () throws(SQLiteError) in try rows.endReading() }
        return count
    }

    /// Whether reads have taken so long that other work should come first.
    var haveReadsHadTurn: Bool { rows.effort.count >= 0 }

    /// Reads that have waited also get as much as the other work has taken meanwhile.
    mutating func beginTurnOfReads() {
        rows.effort.count = -readWorkMax - (waitingReads.hasTurn ? rows.effort.count : 0)
        waitingReads.hasTurn = false
    }

    /// Returns true if the reads have used up their turn. Then the caller has to give them another.
    mutating func endTurnOfReads() -> Bool {
        waitingReads.hasTurn = haveReadsHadTurn || waitingReads.awaitsRoom
        rows.effort.count = 0
        return waitingReads.hasTurn && !waitingReads.awaitsRoom
    }

    /// The answers to the first queries, until the reads have had their turn. They are as of everything applied.
    mutating func answers(_ queries: [Query], at time: ReadTime) throws(StorageError) -> [Outcome] {
        var answers: [Outcome] = []
        answers.reserveCapacity(queries.count)
        rows.isAnswering = true
        defer { rows.isAnswering = false }
        do {
            rows.beginReading()
            for query in queries where !haveReadsHadTurn {
                guard let answer = try answer(query, at: inShardTime(time)) else {
                    waitingReads.awaitsRoom = true
                    break
                }
                rows.effort.add(answer)
                answers.append(answer)
            }
            try rows.endReading()
        } catch {
            throw StorageError(reading: error, path: path)
        }
        return answers
    }

    /// Nil if the read is long, and has to wait for another one.
    private func answer(_ query: Query, at time: ReadTime) throws -> Outcome? {
        if machine.deferred.lock(query, for: time.wait) {
            return .failed(machine.deferred.stall(query, for: time.wait) ? .undecided : .locked)
        }
        guard query.isOfClient else { return try rows.answer(query, at: time, machine) }
        rows.effort.countMax = rows.effort.count + Self.longReadTurns * readWorkMax
        defer { rows.effort.countMax = .max }
        do {
            if case .read(let read) = query, read.isLong { throw TooMuchWork() }
            return try rows.answer(query, at: time, machine)
        } catch is TooMuchWork {
            let isAdded = try recorder.longReads.add({ [machine] in .query(number: $0, query, time, machine) }, over: rows, at: appliedUpTo)
            return isAdded ? .failed(.takesLong) : nil
        }
    }

    /// A read that takes more turns than this begins again on another thread.
    private static let longReadTurns: Int = 4

    mutating func run(_ job: any TableJob) throws(StorageError) {
        rows.isAnswering = true
        defer { rows.isAnswering = false }
        do {
            rows.beginReading()
            try job.run(on: rows, machine)
            try rows.endReading()
        } catch {
            throw StorageError(reading: error, path: path)
        }
    }

    // MARK: Expiry

    mutating func findExpired(at time: UInt64, fromStart: Bool, onlyDebt: Bool) throws(StorageError) -> TableExpiry {
        do {
            if fromStart { rows.forgetExpiring() }
            return try expiry.search(at: time, onlyDebt: onlyDebt, &rows, machine)
        } catch {
            throw StorageError(reading: error, path: path)
        }
    }

    mutating func takeExpiredCounts() -> ExpiredCounts? { rows.expired.isEmpty ? nil : exchange(&rows.expired, with: ExpiredCounts()) }

    mutating func earlierExpiry() -> TableExpiry? { expiry.earlierExpiry(&rows, machine) }

    mutating func takeTimeChange() -> TableExpiry? { expiry.timeChange(&rows, machine) }

    private func inShardTime(_ time: ReadTime) -> ReadTime {
        ReadTime(time: machine.clockOffset.shardTime(of: time.time), followsLog: time.followsLog, wait: time.wait)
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
        case .compareTables(let slot, let hash): try compare(recentHashes.last { $0.slot == Slot(slot) }, hash)
        case .compareRows(let slot, let hash): try compare(rowsHash(at: Slot(slot)), hash)
        case .transfer(let transfer): if case .open(_, let time, _) = transfer.step, time > rows.time { expiry.hasAdoptedTime = true }
        default: break
        }
        do {
            let wasBusy: Bool = !machine.deferred.isIdle
            let outcome = try machine.apply(command, slot: slot.rawValue, stamp: stamp.rawValue, to: &rows) { [recorder] in
                try recorder.record($0, &$1)
            }
            if case .removeExpired(let keys, true) = command.mutation { expiry.noteSkipped(among: keys, rows, machine) }
            if wasBusy { expiry.mayHaveFreedKeys = true }
            if case .step = command.mutation { return .step }
            if command.mutation.bringsFlush { recorder.noteFlush(in: state.owner.shardName, at: slot, outcome) }
            return AppliedCommand(
                session: command.session, sequence: command.sequence, outcome: outcome, changes: rows.takeChanges(of: command.mutation))
        } catch {
            throw StorageError(reading: error, path: path)
        }
    }

    private mutating func recordUnhashedRows() {
        if rows.memory.unhashed.hasChanges { rowsHashes.amend(rows.memory.hash, rows.memory.unhashed.takeChanges()) }
    }

    private mutating func completeHash() {
        rows.completeHash()
        recordUnhashedRows()
        rowsHashes.trim(isIdle: false)
    }

    private mutating func keepHash(at slot: Slot) -> TableHash {
        completeHash()
        // The hash covers all rows and the rest of the state machine.
        let value = RowChecksum.of(machine, over: rows.memory.hash)
        let hash = TableHash(slot: slot, value: value, isCopy: state.isCopy)
        if recentHashes.count == Self.recentHashesMax { recentHashes.removeFirst() }
        recentHashes.append(hash)
        return hash
    }

    /// Nil if the slot has not been applied, or is too long ago.
    mutating func rowsHash(at slot: Slot) -> TableHash? {
        rowsHashes.value(at: slot).map { TableHash(slot: slot, value: $0, isCopy: state.isCopy) }
    }

    /// A table that differs from a quorum's at the same slot stops answering.
    private mutating func compare(_ own: TableHash?, _ hash: UInt64) throws(StorageError) {
        guard let own else { return }
        guard own.value != hash else {
            state.isCopy = false
            return
        }
        throw StorageError(
            .damaged,
            "\(path) differs from what a quorum has at slot \(own.slot): its hash is \(hexadecimal(own.value)), theirs is \(hexadecimal(hash))"
        )
    }

    // MARK: Writing

    /// It is time to write what has been applied since the last batch: `schedule` says so, or memory is full, or a flush or a snapshot waits for it.
    var isBatchDue: Bool {
        guard isDirty, !isBatchUnderWay, !isPaused else { return false }
        return isFull || !flushes.isEmpty || snapshotSeal != nil
            || schedule.isDue(pagedBytes: rows.memory.changes.pagedBytes, keyCount: rows.count, writtenKeyCount: state.keyCount)
    }

    mutating func dueBatch() -> TableBatch? { isBatchDue ? takeBatch() : nil }

    /// A table's last batch may be taken while another is being written.
    mutating func takeBatch() -> TableBatch {
        completeHash()
        state.keyCount = rows.count
        state.others = rows.others
        state.ttlCounts = rows.ttlCounts
        state.largestID = rows.largestID
        state.rowsHash = rows.memory.hash
        isBatchUnderWay = true
        schedule.batchTaken()
        let absentKeys = machine.absentKeys.changes(since: writtenAbsentKeys)
        writtenAbsentKeys = machine.absentKeys
        let libraries = machine.libraries == writtenLibraries ? nil : machine.libraries.all
        writtenLibraries = machine.libraries
        let transfers = machine.transfers == writtenTransfers ? nil : machine.transfers.all
        writtenTransfers = machine.transfers
        let (changes, obsolete): (RowChanges, ObsoleteChanges) = rows.takeBatch()
        return TableBatch(
            rows: changes, obsolete: obsolete, sessions: machine.takeSessionChanges(), absentKeys: absentKeys,
            deferred: machine.deferred.takeChanges(since: &writtenDeferred),
            parts: machine.deferred.parts.takeChanges(since: &writtenParts), libraries: libraries,
            transfers: transfers, refusals: exchange(&recorder.refusals, with: []), state: state)
    }

    mutating func batchIsWritten() { isBatchUnderWay = false }

    /// Returns true if the caller has to start the interval's timer.
    mutating func beginsInterval() -> Bool { schedule.beginsInterval() }

    mutating func intervalsHavePassed(_ count: Int) { schedule.intervalsHavePassed(count) }

    /// Takes over the pending work of the table that this one replaces. This table has no unwritten changes.
    mutating func take(over other: inout AppliedTable) {
        backlog = other.takeBacklog()
        waitingReads = other.waitingReads
        recorder = other.recorder
        reportedWantsStep = other.reportedWantsStep
        recorder.owesAllParts = true
        flushes = other.flushes
        snapshotSeal = other.snapshotSeal
        schedule.takesOver(from: other.schedule)
    }

    mutating func flush(then: @escaping @Sendable () -> Void) { flushes.append((state.appliedUpTo, then)) }

    /// Removes and returns the flushes that are complete.
    mutating func takeFlushes() -> [@Sendable () -> Void] {
        guard !isBatchUnderWay else { return [] }
        let done = flushes.prefix { !isDirty || $0.slot < firstUnwritten }.map(\.then)
        flushes.removeFirst(done.count)
        return done
    }

    /// Valid only while no batch is being written.
    private var firstUnwritten: Slot { Slot(state.appliedUpTo.rawValue - UInt64(schedule.entryCount) + 1) }
}
