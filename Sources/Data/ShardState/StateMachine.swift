package import DecreeCommands
package import DecreeRows

/// Applies the log's commands to a shard's rows, and answers queries from them. Given the same slots and stamps, the result is the same on
/// every replica.
///
/// All errors come from `rows`, and leave the state unusable: the caller has to stop, and start again from what is durable.
package struct StateMachine: Hashable, Sendable {
    /// The maximum length of a value that a command creates: Redis's 512 MiB. A cluster's own limit is lower, and comes with the command.
    package static let valueBytesMax: Int = 512 << 20
    /// A step may spend this multiple of its `workMax` on starting waiting commands. Had they not been deferred, they would have been
    /// applied in one batch too.
    private static let waitingWorkFactor: Int = 4
    private static let prepareBytesPerWorkUnit: Int = 4

    package private(set) var sessions: Sessions
    package private(set) var deferred: DeferredCommands
    private var interpreter: Interpreter

    package init(
        sessions: Sessions = Sessions(), libraries: FunctionLibraries = FunctionLibraries(), transfers: KeyTransfers = KeyTransfers(),
        absentKeys: AbsentKeys = AbsentKeys(), deferred: DeferredCommands = DeferredCommands(),
        valueBytesMax: Int = StateMachine.valueBytesMax
    ) {
        self.sessions = sessions
        self.deferred = deferred
        interpreter = Interpreter(libraries: libraries, transfers: transfers, absentKeys: absentKeys, valueBytesMax: valueBytesMax)
        interpreter.wasClockReset = deferred.clockOffset != .zero
    }

    package var libraries: FunctionLibraries { interpreter.libraries }
    package var transfers: KeyTransfers { interpreter.transfers }
    package var absentKeys: AbsentKeys { interpreter.absentKeys }
    package var areAllKeysFree: Bool { deferred.isIdle && interpreter.transfers.servesAllKeys }
    package var clockOffset: ClockOffset { deferred.clockOffset }

    /// The sessions that changed since the last call. They have to be written in the same transaction as the rows.
    package mutating func takeSessionChanges() -> SessionChanges { sessions.takeChanges() }

    mutating func forgetSessions() { sessions = Sessions() }

    // MARK: The log

    /// Applies one log entry. `stamp` is the entry's, in milliseconds. A duplicate command changes nothing, and returns its earlier
    /// outcome.
    package mutating func apply<Base: Rows>(
        _ command: SessionCommand, slot: UInt64, stamp: UInt64, to rows: inout Base,
        report: (ApplyEvent, inout Base) throws -> Void = { _, _ in }
    ) throws -> Outcome {
        rows.advance(to: clockOffset.shardTime(of: command.time))
        if !deferred.outcomes.isEmpty { deferred.outcomes.evictExpired(at: stamp) }
        if deferred.longCommandRateLimiter?.hasEnded(at: stamp) == true { deferred.longCommandRateLimiter = nil }
        // Handle the commands that have no session first. They come from the leader, or from a backup.
        switch command.mutation {
        case .step(let workMax, let unlocksFlushes):
            if unlocksFlushes, deferred.unlockFlushes(lastID: rows.largestID) {
                rows.hideFlushedRows(deferred.flushedRows)
                // Wake the scripts that are waiting for the flush's lock.
                try report(.finished(command.id, .done), &rows)
            }
            try runDeferredCommands(workMax: workMax, continuesOne: true, slot: slot, stamp: stamp, on: &rows, report: report)
            return .done
        case .removeExpired(let keys, let skipsUsed): return try removeExpired(keys, skipsUsed: skipsUsed, command, slot: slot, on: &rows)
        case .transfer(.claim), .transfer(.restoreRanges): return try interpreter.perform(command, slot: slot, on: &rows)
        case .twoPhase(let step):
            return try applyTwoPhaseStep(Participant(step: step, command: command, slot: slot), stamp: stamp, on: &rows, report: report)
        case .cancel(let ids) where command.session == .none:
            try refuseWaitingCommands(deferred.cancel(Set(ids)), with: .failed(.conflict), stamp: stamp, &rows, report)
            return .done
        default: break
        }
        switch sessions.admit(command, stamp: stamp) {
        case .knownOutcome(let outcome):
            if command.mutation.isFromClient { try report(.refused(.all, slot: slot), &rows) }
            return outcome
        case .needsApplying(let index):
            interpreter.cancelMergesIfFlush(of: command.mutation)
            if case .transfer(let transfer) = command.mutation { try refuseLockRequests(for: transfer, stamp: stamp, &rows, report) }
            if case .cancel(let ids) = command.mutation {
                try refuseWaitingCommands(deferred.cancel(Set(ids)), with: .failed(.conflict), stamp: stamp, &rows, report)
            }
            let outcome =
                if case .shared(let shared) = command.mutation {
                    try startCommand(shared, of: command, slot: slot, on: &rows, report: report)
                } else {
                    try deferIfBlocked(command, slot: slot, at: rows.time)
                        ?? startCommand(command, slot: slot, stamp: stamp, on: &rows, report: report)
                }
            sessions.keep(outcome, of: command, at: index)
            if let refusal = RefusedCommands(of: command.mutation, outcome) { try report(.refused(refusal, slot: slot), &rows) }
            return outcome
        }
    }

    /// Defers or refuses the command if deferred commands block it, and returns that outcome. Returns nil if it can run now.
    private mutating func deferIfBlocked(_ command: SessionCommand, slot: UInt64, at time: UInt64) -> Outcome? {
        if case .transfer(let transfer) = command.mutation { return blockingFailure(to: transfer).map(Outcome.failed) }
        if case .resetClock = command.mutation { return deferClockReset(command, slot: slot, at: time) }
        guard !deferred.isIdle else { return nil }
        let readWriteSet = ReadWriteSet(.mutation(command.mutation))
        let followsWaiter = deferred.isPredecessorBlocked(of: command)
        guard followsWaiter || deferred.overlaps(readWriteSet) && interpreter.serves(command.mutation, rules: command.rules) else {
            return nil
        }
        // Refuse a script's effects instead of deferring them. If their conditions fail, the later commands must fail too, so the
        // conditions must be checked before those commands are applied.
        if case .transaction(let transaction) = command.mutation, transaction.preconditions != nil { return .failed(.outOfOrder) }
        guard followsWaiter || !deferred.parts.hasStalledLock(readWriteSet) else { return .failed(.undecided) }
        guard !deferred.isFull else { return .failed(.outOfOrder) }
        deferred.add(DeferredCommand(command, slot: slot, CommandProgress(time: time), readWriteSet: readWriteSet))
        return .failed(.deferred)
    }

    private mutating func deferClockReset(_ command: SessionCommand, slot: UInt64, at time: UInt64) -> Outcome {
        guard command.mutation != .resetClock(wallTime: 0) else { return .failed(.clocksDisagree) }
        guard ClockReset.setbackMilliseconds(of: command, after: clockOffset) != 0 else { return .integer(0) }
        guard !transfers.isMovingKeys, !deferred.hasClockReset else { return .failed(.resetBlocked) }
        deferred.add(ready: DeferredCommand(command, slot: slot, CommandProgress(time: time)))
        return .failed(.deferred)
    }

    /// When keys are handed over to another shard, refuses the lock and prepare requests that are queued for those keys. This shard has
    /// promised their transactions nothing, and they will retry.
    private mutating func refuseLockRequests<Base: Rows>(
        for transfer: TransferCommand, stamp: UInt64, _ rows: inout Base, _ report: (ApplyEvent, inout Base) throws -> Void
    ) throws {
        guard case .handOver = transfer.step, let keys = transfers[transfer.link]?.keys else { return }
        // Vote `outdated`. After a `conflict`, the coordinator would retry immediately, and lock even more keys.
        let outcome = Vote.outdated(floor: deferred.parts.floor).outcome
        try refuseWaitingCommands(deferred.takeLockRequests(in: keys), with: outcome, stamp: stamp, &rows, report)
    }

    /// Reports and records the refusal of waiting commands that were removed before they started.
    private mutating func refuseWaitingCommands<Base: Rows>(
        _ commands: [DeferredCommand], with outcome: Outcome, stamp: UInt64, _ rows: inout Base,
        _ report: (ApplyEvent, inout Base) throws -> Void
    ) throws {
        for refused in commands {
            let whole = refused.outcome(endingWith: outcome)
            try report(.finished(refused.command.id, whole), &rows)
            try report(.refused(RefusedCommands(of: refused.command.mutation, whole) ?? .all, slot: refused.slot), &rows)
            // Wake the reads that waited behind the lock request.
            if case .twoPhase(let step) = refused.command.mutation, let id = step.id {
                try report(.part(id, deferred.parts[id]?.open), &rows)
            }
        }
        deferred.outcomes.add(commands.map { .init($0.outcome(endingWith: outcome), of: $0.command.id, slot: $0.slot, stamp: stamp) })
    }

    private func blockingFailure(to command: TransferCommand) -> CommandFailure? {
        switch command {
        case .handOver, .merge(_, .handOver):
            guard let keys = transfers[command.link]?.keys, deferred.isUsing(keys) else { return nil }
            return deferred.parts.hasStalledLock(keys) ? .undecided : .locked
        // Wait for whole-database commands: a flush would delete the copied rows, and a listing of keys must not see the row count change.
        case .merge(_, .prepare), .merge(_, .clear), .merge(_, .put): return deferred.isWholeDatabaseInUse ? .locked : nil
        // Wait for a clock reset. Otherwise the copied rows would mix expiry times from before and after the reset.
        case .begin, .merge(_, .begin), .prepare: return deferred.hasClockReset ? .locked : nil
        default: return nil
        }
    }

    private mutating func startCommand<Base: Rows>(
        _ command: SessionCommand, slot: UInt64, stamp: UInt64, on rows: inout Base, report: (ApplyEvent, inout Base) throws -> Void
    ) throws -> Outcome {
        guard let workMax = command.workMax, !deferred.isFull else {
            if rows.isTraced { try report(.willWrite(command.mutation, slot: slot, position: nil), &rows) }
            return try interpreter.perform(command, slot: slot, on: &rows)
        }
        let workLeft = deferred.longCommandRateLimiter?.workLimit(of: command, usual: Int(workMax)) ?? Int(workMax)
        var run = CommandStepper(command, slot: slot, CommandProgress(time: rows.time), workLeft: workLeft)
        let outcome = try run.proceed(at: slot, &interpreter, on: &rows, report: report)
        switch outcome {
        case nil, .failed(.deferred)?, .failed(.takesLong)?: if command.rules >= .level7 { deferred.recordLongCommand(at: stamp) }
        default: break
        }
        if outcome == nil { deferred.add(DeferredCommand(command, slot: slot, run.progress)) }
        return outcome ?? .failed(.deferred)
    }

    private mutating func startCommand<Base: Rows>(
        _ shared: SharedWrites, of command: SessionCommand, slot: UInt64, on rows: inout Base,
        report: (ApplyEvent, inout Base) throws -> Void
    ) throws -> Outcome {
        if deferred.isPredecessorBlocked(of: command) {
            guard !deferred.isFull else { return .failed(.outOfOrder) }
            let outcomes = [Outcome](repeating: .failed(.deferred), count: shared.writes.count)
            deferred.add(DeferredCommand(command, slot: slot, CommandProgress(time: rows.time, outcomes: outcomes)))
            return .failed(.deferred)
        }
        let blockers = deferred.isIdle ? [:] : deferred.blockers(to: shared.keys, isOrdered: command.isOrdered)
        guard blockers.isEmpty || !deferred.isFull else { return .failed(.outOfOrder) }
        let workLeft = deferred.isFull ? Int.max : Int(command.workMax ?? .max)
        var run = SharedWritesStepper(shared, of: command, slot: slot, CommandProgress(time: rows.time), workLeft: workLeft)
        if try run.proceed(despite: blockers, &interpreter, on: &rows, report: report) { return .transaction(run.progress.outcomes) }
        let rest = DeferredCommand(command, slot: slot, run.progress)
        if deferred.canStart(rest) { deferred.add(ready: rest) } else { deferred.add(rest) }
        return .failed(.deferred)
    }

    /// Removes the expired keys that no command or lock is using. With `skipsUsed` (feature level 4), the used keys are skipped. Without it
    /// they are deferred as one command, so a key that stays locked delays all of them.
    private mutating func removeExpired(_ keys: [Key], skipsUsed: Bool, _ command: SessionCommand, slot: UInt64, on rows: inout some Rows)
        throws -> Outcome
    {
        func removal(_ keys: [Key]) -> SessionCommand {
            SessionCommand(
                session: .none, sequence: 0, answeredBelow: 0, mutation: .removeExpired(keys: keys), time: command.time,
                workMax: command.workMax)
        }
        let used = keys.filter(deferred.isUsing)
        let limit = command.workMax.map { WorkLimit(Int($0)) }
        guard !used.isEmpty else { return try interpreter.perform(command, slot: slot, on: &rows, limit: limit) }
        let outcome = try interpreter.perform(removal(keys.filter { !deferred.isUsing($0) }), slot: slot, on: &rows, limit: limit)
        // Return 0 instead of `done`, since the leader counts a removal as finished only if its outcome is not `done`.
        if skipsUsed { return outcome == .done ? .integer(0) : outcome }
        deferred.add(DeferredCommand(removal(used), slot: slot, CommandProgress(time: rows.time)))
        return .failed(.deferred)
    }

    private mutating func applyTwoPhaseStep<Base: Rows>(
        _ participant: Participant, stamp: UInt64, on rows: inout Base, report: (ApplyEvent, inout Base) throws -> Void
    ) throws -> Outcome {
        let command = participant.command
        // A command without a session is a commit or abort from a backup, which decides a transaction that was still open.
        let admission = command.session == .none ? nil : sessions.admit(command, stamp: stamp)
        if case .knownOutcome(let outcome)? = admission {
            try report(.refused(.all, slot: participant.slot), &rows)
            return outcome
        }
        interpreter.cancelMergesIfFlush(of: command.mutation)
        let hadPart = participant.step.id.map { deferred.parts[$0] != nil } ?? false
        let outcome = try participant.perform(&deferred, &interpreter, on: &rows, report: report)
        if case .needsApplying(let index)? = admission { sessions.keep(outcome, of: command, at: index) }
        if let refusal = RefusedCommands(of: command.mutation, outcome) { try report(.refused(refusal, slot: participant.slot), &rows) }
        // Start the waiting commands now. A separate step would cost them another commit.
        if hadPart {
            deferred.locksWereReleased(at: rows.time)
            try runDeferredCommands(
                workMax: command.workMax ?? .max, continuesOne: false, slot: participant.slot, stamp: stamp, on: &rows, report: report)
        }
        try reportChangedParts(&rows, report)
        return outcome
    }

    private mutating func reportChangedParts<Base: Rows>(_ rows: inout Base, _ report: (ApplyEvent, inout Base) throws -> Void) throws {
        for id in deferred.takeChangedPartIDs() { try report(.part(id, deferred.parts[id]?.open), &rows) }
    }

    private mutating func runDeferredCommands<Base: Rows>(
        workMax: UInt16, continuesOne: Bool, slot: UInt64, stamp: UInt64, on rows: inout Base,
        report: (ApplyEvent, inout Base) throws -> Void
    ) throws {
        let workMax = max(Int(workMax), 1)
        var kept = [DeferredOutcomes.StoredOutcome]()
        var workLeft = 0
        var interpreter = interpreter
        func finish(_ next: DeferredCommand, with outcome: Outcome) throws -> Bool {
            try report(.finished(next.command.id, outcome), &rows)
            if let refusal = RefusedCommands(of: next.command.mutation, outcome) { try report(.refused(refusal, slot: next.slot), &rows) }
            if next.command.session != .none { kept.append(.init(outcome, of: next.command.id, slot: next.slot, stamp: stamp)) }
            return true
        }
        let offset = clockOffset
        var finishedReset: UInt64?
        func reset(_ next: inout DeferredCommand, by milliseconds: UInt64) throws -> Bool {
            // The first step only takes the lock, so that no reset ends in `startWaitingCommands`, where commands still use the old time.
            guard exchange(&next.progress.lastStepSlot, with: slot) != 0 else { return false }
            next.progress.write.workLeft = workMax
            let isDone = try TimeShift(milliseconds: milliseconds).proceed(&next.progress.write, on: &rows)
            try report(.wrote(next.command.mutation, slot: next.slot, isLast: isDone), &rows)
            if isDone { finishedReset = milliseconds }
            return try isDone && finish(next, with: .integer(Int64(clamping: milliseconds)))
        }
        func runStep(_ next: inout DeferredCommand) throws -> Bool {
            if let milliseconds = ClockReset.setbackMilliseconds(of: next.command, after: offset) {
                return try reset(&next, by: milliseconds)
            }
            var run = CommandStepper(
                next.command, slot: next.slot, exchange(&next.progress, with: CommandProgress(time: 0)), workLeft: workMax)
            let outcome = try run.proceed(at: slot, &interpreter, on: &rows, report: report)
            // If the command is unfinished, end this step: a step advances at most one long command.
            next.progress = run.progress
            workLeft = outcome == nil ? 0 : workLeft - max(workMax - run.workLeft, 1)
            guard let outcome else { return false }
            return try outcome == .failed(.deferred) || finish(next, with: outcome)
        }
        if continuesOne { try deferred.stepOldestRunning(runStep) }
        rows.hideFlushedRows(deferred.flushedRows)
        if let finishedReset {
            rows.setTime(to: rows.time - min(finishedReset, rows.time))
            deferred.clockWasReset(by: finishedReset, to: rows.time)
            interpreter.wasClockReset = true
        }
        workLeft = Self.waitingWorkFactor * workMax
        try deferred.startWaitingCommands { next, parts, blockers in
            guard workLeft > 0 else { return nil }
            if let shared = next.sharedWrites {
                var run = SharedWritesStepper(shared, of: next.command, slot: next.slot, next.progress, workLeft: workMax)
                let isDone = try run.proceed(despite: blockers, &interpreter, on: &rows, report: report)
                next.updateSharedProgress(to: run.progress)
                workLeft -= workMax - run.workLeft
                return try isDone && finish(next, with: .transaction(run.progress.outcomes))
            }
            if parts.hasStalledLock(next.readWriteSet) { return try finish(next, with: .failed(.undecided)) }
            guard case .twoPhase(let step) = next.command.mutation else { return try runStep(&next) }
            workLeft -= Work.lookUp + Work.write + step.byteCount / Self.prepareBytesPerWorkUnit
            let participant = Participant(step: step, command: next.command, slot: slot)
            return try finish(next, with: try participant.lockOrPrepare(next.readWriteSet, in: &parts, interpreter, rows).outcome)
        }
        deferred.outcomes.add(kept)
        self.interpreter = interpreter
        try reportChangedParts(&rows, report)
    }

    // MARK: Outside of the log's order

    /// Runs a whole command without checking its session. A leader uses this to predict the effects of entries that are not applied yet.
    package mutating func perform(_ command: SessionCommand, slot: UInt64, on rows: inout some Rows) throws -> Outcome {
        try interpreter.perform(command, slot: slot, on: &rows)
    }

    /// Dry-runs a transaction under the rules and limits of `command`, and returns its outcome. Its conditions are assumed to hold.
    package func outcome(of transaction: Transaction, under command: SessionCommand, over rows: any ReadableRows, limit: WorkLimit?) throws
        -> Outcome
    {
        guard interpreter.serves(command.mutation, rules: command.rules) else { return .failed(.keysElsewhere) }
        var interpreter = interpreter
        interpreter.adoptRules(of: command)
        return try interpreter.stage(transaction, slot: 0, over: StagedRows(over: rows), limit: limit).0
    }

    /// Dry-runs up to `workMax` of a write, so that `rows` can record which elements the write reads. Does nothing if the write's keys are
    /// locked or belong to another shard, since their rows may be half changed.
    package func dryRun(_ write: AnyWrite, over rows: any ReadableRows, workMax: Int) {
        guard
            areAllKeysFree
                || interpreter.serves(.write(write), rules: .newest) && !deferred.overlaps(ReadWriteSet(.mutation(.write(write))))
        else { return }
        var staged = StagedRows(over: rows, limit: WorkLimit(workMax))
        _ = try? interpreter.perform(write, slot: 0, on: &staged)
    }

    /// Returns the shard's time at `groupTime`, for a `GET` that reads the key's row directly. Returns nil if the key is locked, or is not
    /// served here. It is `mutating` only so that the caller does not copy the state machine.
    package mutating func time(ofReading key: Key, at groupTime: UInt64) -> UInt64? {
        guard deferred.isIdle || !deferred.lock(.get(key: key)), interpreter.transfers.serves(key) else { return nil }
        return clockOffset.shardTime(of: groupTime)
    }

    /// Answers from the current rows, and throws only their errors. `DeferredCommands.lock` must not block the query. `time` is the shard's
    /// time, and is used only for remaining TTLs.
    package func answer(_ query: Query, from rows: some ReadableRows, at time: UInt64 = 0) throws -> Outcome {
        switch query {
        case .deferredOutcomes(let ids): .values(deferred.outcomes(of: ids))
        case .part(let read) where deferred.lock(read): .failed(deferred.parts.hasStalledLock(read.readWriteSet) ? .undecided : .conflict)
        case .part(let read): try read.answer(from: rows, at: time, interpreter)
        case .script(let read): try read.run(rows, self, time).outcome
        default: try interpreter.answer(query, from: rows, at: time)
        }
    }
}
