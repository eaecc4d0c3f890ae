import DecreeCommands
import DecreeHashing
package import DecreeRows

/// A shard's long-running commands, and the commands that wait for them (docs/internals/long-commands.md). This is replicated state, stored
/// alongside the rows.
///
/// Commands still take effect in log order: a command starts only when no earlier one overlaps it. The exception is the locks of a
/// cross-shard transaction: see `LockWaiters`.
package struct DeferredCommands: Sendable {
    /// A row of the SQL table `deferred`.
    package struct Record: Sendable {
        /// Four times the command's slot, plus its `RecordType`.
        package let id: UInt64
        /// Nil if the row was deleted.
        package let bytes: Bytes?
    }

    private enum RecordType: UInt64 { case command, progress, outcome, shardWide }

    /// The ids of the two records of type `shardWide`, which hold state of the whole shard.
    private static let clockOffsetRecordID: UInt64 = 3
    private static let rateLimiterRecordID: UInt64 = 7

    /// The maximum number of deferred commands. It exceeds the number that eight nodes together can have in flight.
    private static let countMax: Int = 49_152
    private static let bytesMax: Int = 256 << 20

    /// The commands that have started. No two of them overlap.
    private var running: [DeferredCommand] = []
    /// The commands that have not started, sorted by slot.
    private var waiting: [DeferredCommand] = []
    private var waitingKeys = ReadWriteSet()
    /// The waiting commands that locks block. Derived from `waiting` and the locks, so the table does not store it.
    private var lockWaiters = LockWaiters()
    private var byteCount: Int = 0
    /// Whether a waiting command may be able to start. While it is false, `startWaitingCommands` skips its scan.
    private var mayStartWaiting: Bool = false
    var outcomes = DeferredOutcomes()
    /// Limits the work of long commands that arrive in a burst. Nil unless one arrived recently.
    var longCommandRateLimiter: LongCommandRateLimiter?
    /// This shard's records of cross-shard transactions. Commands wait for those transactions' locks, as they wait for running commands.
    package internal(set) var parts = TransactionParts()
    /// The sum of all finished clock resets.
    package private(set) var clockOffset: ClockOffset = .zero

    package init() {}

    package var isIdle: Bool { running.isEmpty && waiting.isEmpty && parts.locks.isEmpty }
    package var needsStep: Bool { !running.isEmpty || mayStartWaiting && !waiting.isEmpty }
    /// The slots of the running and waiting commands, and of the prepared transactions that await their decision.
    package var unfinishedSlots: [UInt64] {
        (running + waiting).map(\.slot) + parts.all.filter { $0.open.state == .prepared }.map(\.open.slot)
    }

    package var firstSlot: UInt64? { (running + waiting.prefix(1)).map(\.slot).min() }
    var isFull: Bool { running.count + waiting.count >= Self.countMax || byteCount >= Self.bytesMax }

    /// The refused writes of the waiting `SharedWrites` entries. Such an entry reports its refusals only once all its writes are done.
    package var unreportedRefusals: [(slot: UInt64, refusal: RefusedCommands)] {
        waiting.compactMap { next in
            RefusedCommands(of: next.command.mutation, next.outcome(endingWith: .failed(.deferred))).map { (next.slot, $0) }
        }
    }

    /// Collections that are being built, and have no key yet.
    package var draftCollections: [Collection] { running.compactMap(\.progress.write.draft) }

    // MARK: Flushes

    /// The rows that running flushes have yet to delete. The table must `hideFlushedRows` these rows before it serves any read.
    package var flushedRows: FlushedRows {
        running.compactMap(\.flushedRows).reduce(into: FlushedRows()) { $0.add($1.database, through: $1.lastID) }
    }

    /// Releases the locks of the running flushes (see `DeferredCommand.unlockFlush`). Returns whether any lock was released.
    mutating func unlockFlushes(lastID: UInt64) -> Bool {
        var hasUnlocked = false
        for index in running.indices where running[index].unlockFlush(lastID: lastID) { hasUnlocked = true }
        if hasUnlocked { mayStartWaiting = true }
        return hasUnlocked
    }

    // MARK: Clock resets

    /// Whether a clock reset is running. It shifts expiry times in steps, so the keys that it has shifted may wrongly look expired.
    package var isResettingClock: Bool { running.contains(where: \.isClockReset) }
    var hasClockReset: Bool { isResettingClock || waiting.contains(where: \.isClockReset) }

    /// Records a finished clock reset. The commands that waited for the reset will start at the new `time`.
    mutating func clockWasReset(by milliseconds: UInt64, to time: UInt64) {
        clockOffset = ClockOffset(milliseconds: clockOffset.milliseconds + milliseconds)
        locksWereReleased(at: time)
    }

    // MARK: Locks

    private func contains(where isConcerned: (ReadWriteSet) -> Bool) -> Bool {
        running.contains { isConcerned($0.readWriteSet) } || isConcerned(waitingKeys)
    }

    package func overlaps(_ readWriteSet: ReadWriteSet) -> Bool {
        contains(where: readWriteSet.overlaps) || parts.locks.overlaps(readWriteSet)
    }
    func isUsing(_ range: KeyBounds) -> Bool { contains { $0.uses(range) } || parts.locks.isUsing(range) }
    var isWholeDatabaseInUse: Bool { isUsing(KeyBounds(lower: [], upper: [])) }
    package func isUsing(_ key: Key) -> Bool { !isIdle && (contains { $0.uses(key) } || parts.locks.isUsing(key)) }
    package func write(_ key: Key) -> Bool { !isIdle && (contains { $0.writes(key) } || parts.locks.write(key)) }

    /// Whether a command on these keys would wait for a cross-shard transaction, directly or behind other commands.
    package func isBlockedByLocks(_ readWriteSet: ReadWriteSet) -> Bool {
        parts.locks.overlaps(readWriteSet) || lockWaiters.overlaps(readWriteSet)
    }

    package func waitsForLocks(_ id: CommandID) -> Bool { lockWaiters.contains(id) }

    /// Whether the previous command of the same connection waits for a transaction. If so, `command` must wait too, whatever its keys.
    func isPredecessorBlocked(of command: SessionCommand) -> Bool { lockWaiters.containsPredecessor(of: command) }

    /// Whether a waiting command would take effect before `command`, which arrives now and uses `keys`.
    package func hasWaitingCommand(ahead command: SessionCommand, using keys: ReadWriteSet) -> Bool {
        waitingKeys.overlaps(keys) || isPredecessorBlocked(of: command)
    }

    /// Whether a transaction that holds the locks `held` must wait before it can use the additional keys `needed`. It need not wait for
    /// `isOrdered` commands that its own locks block. Otherwise a pipeline queued behind its locks could starve it.
    func overlaps(_ needed: ReadWriteSet, holding held: ReadWriteSet) -> Bool {
        if parts.locks.overlaps(needed) || running.contains(where: { $0.readWriteSet.overlaps(needed) }) { return true }
        guard waitingKeys.overlaps(needed) else { return false }
        var behindHeld = LockWaiters()
        for next in waiting {
            behindHeld.addIfBlocked(next, isBlockedByLock: held.overlaps(next.readWriteSet))
            if next.readWriteSet.overlaps(needed), !(next.command.isOrdered && behindHeld.contains(next.command.id)) { return true }
        }
        return false
    }

    /// Returns those keys of a `SharedWrites` entry that can't be written now. A key maps to `deferred` if its write must wait, or to
    /// `undecided` if its write must be refused. With `isOrdered`, all writes wait if any of them waits for a transaction.
    func blockers(to keys: some Sequence<Key>, isOrdered: Bool) -> [Key: CommandFailure] {
        var blockers: [Key: CommandFailure] = [:]
        for key in keys where isUsing(key) {
            blockers[key] = parts.hasStalledLock(ReadWriteSet([key], isExclusive: true)) ? .undecided : .deferred
        }
        guard isOrdered, !blockers.isEmpty, isBlockedByLocks(ReadWriteSet(keys.filter { blockers[$0] == .deferred }, isExclusive: true))
        else {
            return blockers
        }
        for key in keys where blockers[key] == nil { blockers[key] = .deferred }
        return blockers
    }

    /// Which deferred commands a read has to wait for.
    package enum ReadWaitPolicy: Sendable {
        /// Wait for all deferred commands that may change the read's answer.
        case writers
        /// Wait only for commands that have already started to write. The answer is then not a snapshot at any single slot.
        case runningWriters
    }

    /// Whether deferred commands or locks currently block the query.
    package func lock(_ query: Query, for wait: ReadWaitPolicy = .writers) -> Bool {
        guard !isIdle else { return false }
        switch query {
        case .transaction(let transaction):
            let parts = transaction.commands.compactMap { if case .query(let part) = $0 { part } else { nil } }
            return (parts + [.modifiedSlots(keys: transaction.conditions.map(\.key))]).contains { lock($0, for: wait) }
        case .rows(let keys): return keys.contains(where: write)
        case .keySet: return true
        // A scan of all databases belongs to a split, and never waits. It may see half-done work, since later changes are copied too.
        case .scan(_, _, _, _, in: nil): return false
        case .scan(_, _, _, _, let database?), .randomKey(_, let database): return mayChangeKeySet(of: database, wait)
        case .count: return mayChangeKeySet(of: .first, wait)
        case .databaseSizes, .keyCounts: return mayChangeKeySet(of: nil, wait)
        case .read(let wait as AwaitElements) where wait.isLeadersOwnRequest: return false
        case .part, .script: return false
        default:
            let readWriteSet = ReadWriteSet(.query(query))
            guard wait == .runningWriters else { return overlaps(readWriteSet) }
            return running.contains { $0.readWriteSet.overlaps(readWriteSet) } || parts.locks.overlaps(readWriteSet)
        }
    }

    /// Whether a blocked query would wait for a transaction whose decision is overdue.
    package func hasStalledLock(_ query: Query) -> Bool { parts.hasStalledLock(ReadWriteSet(.query(query))) }

    /// Whether a transaction coordinator's read must be refused. Commands queued behind that transaction's own locks do not count.
    func lock(_ read: ParticipantRead) -> Bool {
        guard !isIdle else { return false }
        guard let held = read.lockOwner.flatMap({ parts[$0]?.open }), held.state == .locked else { return overlaps(read.readWriteSet) }
        return overlaps(read.readWriteSet.subtracting(held.locks), holding: held.locks)
    }

    /// Whether a deferred command may create or delete keys in the database. Cross-shard transactions are not checked here, since the
    /// leader makes whole-database reads wait for the prepared ones (`AllKeysReads`).
    private func mayChangeKeySet(of database: Database?, _ wait: ReadWaitPolicy) -> Bool {
        guard !running.isEmpty else { return false }
        if wait == .runningWriters { return running.contains { $0.changesKeysBetweenSteps && $0.readWriteSet.writes(in: database) } }
        // Ignore commands that only add elements to a key that a running command is adding to. Otherwise a bulk load would block
        // whole-database reads until it ends.
        let growing = Set(running.compactMap(\.keyOnlyAddedTo))
        return [running, waiting].joined().contains {
            $0.readWriteSet.writes(in: database) && $0.keyOnlyAddedTo.map(growing.contains) != true
        }
    }

    // MARK: Scheduling

    mutating func recordLongCommand(at stamp: UInt64) {
        if longCommandRateLimiter == nil { longCommandRateLimiter = LongCommandRateLimiter(windowStart: stamp) }
        longCommandRateLimiter?.recordLongCommand()
    }

    mutating func add(_ command: DeferredCommand) {
        byteCount += command.command.byteCount
        enqueue(command)
    }

    /// Adds a command that nothing blocks, so that the next step may start it.
    mutating func add(ready command: DeferredCommand) {
        add(command)
        mayStartWaiting = true
    }

    private mutating func enqueue(_ command: DeferredCommand) {
        guard command.progress.lastStepSlot == 0 else { return running.append(command) }
        waiting.append(command)
        waitingKeys.formUnion(command.readWriteSet)
        updateLockWaiters(command)
    }

    /// Adds the command to `lockWaiters` if a lock blocks it. A queued lock request is always added, since its transaction will lock the
    /// keys before the commands behind it can run.
    private mutating func updateLockWaiters(_ command: DeferredCommand) {
        lockWaiters.addIfBlocked(command, isBlockedByLock: command.requestsLocks || parts.locks.overlaps(command.readWriteSet))
    }

    /// Empties the queue, so that the caller can `enqueue` the commands that are still waiting.
    private mutating func takeWaiting() -> [DeferredCommand] {
        waitingKeys = ReadWriteSet()
        lockWaiters = LockWaiters()
        return exchange(&waiting, with: [])
    }

    /// Returns the transactions whose records changed during the current entry. If there are any, it recomputes `lockWaiters`.
    mutating func takeChangedPartIDs() -> [TransactionID] {
        let touched = parts.takeChangedIDs()
        if !touched.isEmpty, !waiting.isEmpty { findLockWaiters() }
        return touched
    }

    private mutating func findLockWaiters() {
        lockWaiters = LockWaiters()
        for command in waiting { updateLockWaiters(command) }
    }

    /// Runs one step of the running command that has gone longest without a step. `runStep` returns whether the command finished.
    mutating func stepOldestRunning(_ runStep: (inout DeferredCommand) throws -> Bool) rethrows {
        let next = running.indices.min {
            (running[$0].progress.lastStepSlot, running[$0].slot) < (running[$1].progress.lastStepSlot, running[$1].slot)
        }
        guard var command = next.map({ running.remove(at: $0) }) else { return }
        guard try runStep(&command) else { return running.append(command) }
        byteCount -= command.command.byteCount
        mayStartWaiting = true
    }

    /// Starts, in log order, the waiting commands that conflict with no earlier command. `runStep` returns whether the command finished, or
    /// nil if the step's budget is used up. It is also called:
    /// - for a command that a stalled transaction blocks, so that it can refuse the command;
    /// - for a `SharedWrites` entry, with its `blockers`, as soon as any of its writes can finish.
    mutating func startWaitingCommands(_ runStep: (inout DeferredCommand, inout TransactionParts, [Key: CommandFailure]) throws -> Bool?)
        rethrows
    {
        guard exchange(&mayStartWaiting, with: false) else { return }
        var needsAnotherStep = false
        defer { mayStartWaiting = mayStartWaiting || needsAnotherStep }
        for var command in takeWaiting() {
            if !mayStartWaiting, canStart(command) || isBlockedByStalledLock(command) {
                let isOrdered = command.command.isOrdered
                let blockers = command.sharedWrites == nil ? [:] : blockers(to: command.readWriteSet.writes, isOrdered: isOrdered)
                let isFinished = try runStep(&command, &parts, blockers)
                if command.sharedWrites != nil, canStart(command) { needsAnotherStep = true }
                mayStartWaiting = isFinished == nil
                if isFinished == true {
                    byteCount -= command.command.byteCount
                    continue
                }
            }
            enqueue(command)
        }
    }

    func canStart(_ command: DeferredCommand) -> Bool {
        guard !isPredecessorBlocked(of: command.command) else { return false }
        guard command.sharedWrites != nil else { return !overlaps(command.readWriteSet) }
        return !(command.command.isOrdered && isBlockedByLocks(command.readWriteSet)) && !command.readWriteSet.writes.allSatisfy(isUsing)
    }

    /// Whether the command must be refused because a stalled transaction blocks it. False while its predecessor is blocked too. Each
    /// command names only its direct predecessor, so refusing this one early would let its successor overtake that predecessor.
    private func isBlockedByStalledLock(_ command: DeferredCommand) -> Bool {
        command.command.session != .none && parts.hasStalledLock(command.readWriteSet) && !isPredecessorBlocked(of: command.command)
    }

    /// Removes and returns the waiting lock and prepare requests that use a key in `range`. Returns none while a long command is running in
    /// the range, since the range would stay in use anyway.
    mutating func takeLockRequests(in range: KeyBounds) -> [DeferredCommand] {
        guard !running.contains(where: { $0.readWriteSet.uses(range) }) else { return [] }
        var taken: [DeferredCommand] = []
        for command in takeWaiting() {
            guard case .twoPhase(let step) = command.command.mutation, step.id != nil, command.readWriteSet.uses(range) else {
                enqueue(command)
                continue
            }
            byteCount -= command.command.byteCount
            mayStartWaiting = true
            taken.append(command)
        }
        return taken
    }

    /// The client writes that have not started. None of them has been acknowledged, so each may still be cancelled.
    package var waitingWrites: [CommandID] {
        waiting.map(\.command).filter { $0.mutation.isFromClient && $0.session != .none }.map(\.id)
    }

    /// Removes and returns those commands of `ids` that wait only for transactions. Commands that are making progress stay: those behind a
    /// running long command, and a `SharedWrites` entry that is removing a hash's expired fields step by step. The latter case can be
    /// detected only if the entry `isOrdered`.
    mutating func cancel(_ ids: Set<CommandID>) -> [DeferredCommand] {
        var cancelled: [DeferredCommand] = []
        var behindRunning = running.reduce(into: ReadWriteSet()) { $0.formUnion($1.readWriteSet) }
        let formerLockWaiters = lockWaiters
        for var command in takeWaiting() {
            let makesProgress = command.command.isOrdered && !formerLockWaiters.contains(command.command.id)
            if makesProgress { behindRunning.formUnion(command.readWriteSet) }
            guard !makesProgress, !isPredecessorBlocked(of: command.command) else {
                enqueue(command)
                continue
            }
            var blocked = command.readWriteSet
            if command.sharedWrites != nil {
                blocked = ReadWriteSet(blocked.writes.filter(behindRunning.uses), isExclusive: true)
                if ids.contains(command.command.id) { command.cancelWrites(keeping: blocked.writes) }
                mayStartWaiting = true
            }
            if behindRunning.overlaps(blocked) {
                behindRunning.formUnion(blocked)
            } else if ids.contains(command.command.id), command.command.session != .none {
                byteCount -= command.command.byteCount
                mayStartWaiting = true
                cancelled.append(command)
                continue
            }
            enqueue(command)
        }
        return cancelled
    }

    /// Call this when a transaction releases its locks. It moves the waiting commands to `time`: the transaction may have overtaken them,
    /// and time must not appear to run backwards.
    mutating func locksWereReleased(at time: UInt64) {
        for index in waiting.indices { waiting[index].progress.time = time }
        mayStartWaiting = true
    }

    /// Returns each command's encoded outcome: `deferred` if it has not finished, or nil if the shard does not know the command.
    func outcomes(of ids: [CommandID]) -> [Bytes?] {
        let pending = Outcome.failed(.deferred).bytes
        let known = (running + waiting).map { ($0.command.id, pending) } + outcomes.all.map { ($0.id, $0.outcome) }
        let byID = Dictionary(known) { $1 }
        return ids.map { byID[$0] }
    }

    // MARK: Records

    private func forEachRecord(_ body: (_ id: UInt64, _ checksum: UInt64, _ bytes: () -> Bytes) -> Void) {
        for deferred in [running, waiting].joined() {
            let progress = deferred.progress.bytes
            body(4 * deferred.slot + RecordType.command.rawValue, deferred.checksum) { deferred.command.bytes }
            body(4 * deferred.slot + RecordType.progress.rawValue, Checksum.of(progress)) { progress }
        }
        for kept in outcomes.all { body(4 * kept.slot + RecordType.outcome.rawValue, kept.checksum) { kept.bytes } }
        if clockOffset != .zero { body(Self.clockOffsetRecordID, Checksum.of(clockOffset.bytes)) { clockOffset.bytes } }
        if let bytes = longCommandRateLimiter?.bytes { body(Self.rateLimiterRecordID, Checksum.of(bytes)) { bytes } }
    }

    /// The checksum of each record's bytes, by its id.
    package var checksums: [UInt64: UInt64] {
        var all: [UInt64: UInt64] = [:]
        forEachRecord { id, checksum, _ in all[id] = checksum }
        return all
    }

    /// Returns the records that differ from the checksums in `written`, ordered by id, and updates `written`.
    package func takeChanges(since written: inout [UInt64: UInt64]) -> [Record] {
        var gone = exchange(&written, with: [:])
        var changed = [Record]()
        forEachRecord { id, checksum, bytes in
            written[id] = checksum
            if gone.removeValue(forKey: id) != checksum { changed.append(Record(id: id, bytes: bytes())) }
        }
        return (changed + gone.keys.map { Record(id: $0, bytes: nil) }).sorted { $0.id < $1.id }
    }

    /// Restores the state from all stored records, keyed by id.
    package init(records: [UInt64: Bytes]) throws(CodingError) {
        var kept: [DeferredOutcomes.StoredOutcome] = []
        for (id, bytes) in records.sorted(by: { $0.key < $1.key }) {
            switch RecordType(rawValue: id % 4) {
            case .command:
                guard let progress = records[id + RecordType.progress.rawValue] else {
                    throw .malformed("a deferred command without progress")
                }
                let command = try SessionCommand(bytes: bytes)
                let checksum = Checksum.of(bytes)
                add(DeferredCommand(command, slot: id / 4, try CommandProgress(bytes: progress), checksum: checksum))
            case .progress: break
            case .outcome: kept.append(try DeferredOutcomes.StoredOutcome(slot: id / 4, bytes: bytes))
            case .shardWide where id == Self.clockOffsetRecordID: clockOffset = try ClockOffset(bytes: bytes)
            case .shardWide where id == Self.rateLimiterRecordID: longCommandRateLimiter = try LongCommandRateLimiter(bytes: bytes)
            case .shardWide, nil: throw .malformed("a part of a deferred command")
            }
        }
        outcomes.add(kept)
        mayStartWaiting = true
    }

    /// Returns a copy with these transaction parts, which the table stores separately from the records.
    package func with(parts: TransactionParts) -> DeferredCommands {
        var whole = self
        whole.parts = parts
        whole.findLockWaiters()
        return whole
    }
}

extension DeferredCommands: Hashable {
    package static func == (left: DeferredCommands, right: DeferredCommands) -> Bool {
        left.checksums == right.checksums && left.parts == right.parts
    }
    package func hash(into hasher: inout Hasher) { hasher.combine(checksums) }
}
