import DecreeCommands
import DecreeRows

/// Runs one step of a command: as much of it as `workLeft` allows.
struct CommandStepper {
    private let command: SessionCommand
    /// The slot of the command's own log entry. Written keys get it as their version, even if a later entry does the work.
    private let slot: UInt64
    private(set) var progress: CommandProgress
    private(set) var workLeft: Int
    private var lastChargedKey: Key?

    init(_ command: SessionCommand, slot: UInt64, _ progress: consuming CommandProgress, workLeft: Int) {
        self.command = command
        self.slot = slot
        self.progress = progress
        self.workLeft = workLeft
    }

    /// Continues the command. Returns its outcome, or nil if it needs more steps. `step` is the slot of the current entry.
    mutating func proceed<Base: Rows>(
        at step: UInt64, _ interpreter: inout Interpreter, on rows: inout Base, report: (ApplyEvent, inout Base) throws -> Void
    ) throws -> Outcome? {
        let now = rows.time
        defer { rows.advance(to: now) }
        rows.setTime(to: progress.time)
        let isFirst = try exchange(&progress.lastStepSlot, with: step) == 0 && !isInfallibleBatch(interpreter, over: rows)
        if isFirst, rows.isTraced { try report(.willWrite(command.mutation, slot: slot, position: nil), &rows) }
        if isFirst, let outcome = try performIfShort(isAtOwnSlot: step == slot, &interpreter, on: &rows, report: report) {
            guard step != slot else { return outcome }
            if case .write(let write) = command.mutation { try chargeForLoadedString(of: write, in: rows) }
            try report(.wrote(command.mutation, slot: slot, isLast: true, isRefused: outcome.isRefusal), &rows)
            return outcome
        }
        interpreter.adoptRules(of: command)
        defer { interpreter.adoptRules(of: nil) }
        switch command.mutation {
        case .write(let write):
            let outcome = try proceed(write, &interpreter, on: &rows)
            if step != slot { try chargeForLoadedString(of: write, in: rows) }
            // Report progress only for a command that takes several steps. Most commands finish within their own entry.
            if step != slot || outcome == nil {
                try report(.wrote(command.mutation, slot: slot, isLast: outcome != nil, isRefused: outcome?.isRefusal == true), &rows)
            }
            return outcome
        case .transaction(let transaction): return try proceed(transaction, &interpreter, on: &rows, report: report)
        default: preconditionFailure("only writes and transactions take steps")
        }
    }

    /// Whether the command is a batch of several clients' commands that is sure not to be rolled back. If so, each of those commands
    /// reports its own events, as in the commit of a cross-shard transaction.
    private func isInfallibleBatch(_ interpreter: borrowing Interpreter, over rows: some Rows) throws -> Bool {
        guard case .transaction(let batch) = command.mutation, batch.isBatch, batch.reply == nil, command.workMax != nil,
            interpreter.serves(command.mutation, rules: command.rules)
        else { return false }
        if Interpreter.hasShortAnswers(batch, within: command.answerBytesMax.map(Int.init) ?? .max) { return true }
        // Only a dry run shows whether the popped elements fit into the answer.
        var trial = copy interpreter
        trial.adoptRules(of: command)
        do { return try trial.stage(batch, slot: slot, over: rows, limit: WorkLimit(workLeft)).1 != nil } catch is TooMuchWork {
            return false
        }
    }

    /// Tries to run the whole command within this step. Returns nil if it has to run in several steps. A single write that has a work limit
    /// always gets nil, since it divides its own work.
    private mutating func performIfShort<Base: Rows>(
        isAtOwnSlot: Bool, _ interpreter: inout Interpreter, on rows: inout Base, report: (ApplyEvent, inout Base) throws -> Void
    ) throws -> Outcome? {
        // A write without a work limit runs whole: either it follows the rules of an earlier release, or it is always short.
        if case .write = command.mutation, command.workMax != nil, interpreter.serves(command.mutation, rules: command.rules) { return nil }
        let limit = WorkLimit(workLeft, chargesWholeStrings: command.rules < .level4, chargesLoadedBytes: command.rules >= .level7)
        defer { workLeft = limit.workLeft - 2 * Work.lookUp - Work.write }
        guard case .transaction(let transaction) = command.mutation, command.workMax != nil else {
            return try interpreter.perform(command, slot: slot, on: &rows, limit: command.workMax == nil ? nil : limit)
        }
        let absentKeys = interpreter.absentKeys
        do {
            return try interpreter.perform(command, slot: slot, on: &rows, limit: limit)
        } catch is TooMuchWork {
            interpreter.absentKeys = absentKeys
            if transaction.isPipelinedRead {
                try report(.read(LongRead(command: command, interpreter: interpreter)), &rows)
                return .failed(.deferred)
            }
            let bytesMax = command.answerBytesMax.map(Int.init) ?? .max
            guard Interpreter.hasShortAnswers(transaction, within: bytesMax) else {
                guard command.isOrdered else { return try interpreter.perform(command, slot: slot, on: &rows) }
                // `takesLong` makes the leader run the command. That is safe only at its own slot, before later commands can be applied.
                if isAtOwnSlot, command.rules >= .level7 { return .failed(.takesLong) }
                // Use up this step's budget. Otherwise several such transactions could run back to back.
                limit.workLeft = -Int(UInt32.max)
                do {
                    return try interpreter.perform(command, slot: slot, on: &rows, limit: command.makeSingleStepWorkLimit())
                } catch is TooMuchWork {
                    interpreter.absentKeys = absentKeys
                    return .failed(.tooMuchWorkAfterWaiting)
                }
            }
            // Run the transaction in steps. Its conditions hold, and its keys are now locked. The attempt used up this step's budget.
            progress.time = transaction.preconditions?.time ?? progress.time
            return nil
        }
    }

    private mutating func proceed(_ write: AnyWrite, _ interpreter: inout Interpreter, on rows: inout some Rows) throws -> Outcome? {
        progress.write.workLeft = workLeft
        let outcome = try interpreter.proceed(write, &progress.write, slot: slot, on: &rows)
        workLeft = exchange(&progress.write.workLeft, with: 0)
        if outcome != nil { try interpreter.absentKeys.dropVersionsOfWrittenKeys(by: .write(write), in: rows) }
        return outcome
    }

    /// Deducts the cost of the string that the write loaded from `workLeft`, so that one step can't load many long strings into the table's
    /// batch. This applies from feature level 7 on, which either `isOrdered` or `rules >= .seventh` shows.
    private mutating func chargeForLoadedString(of write: AnyWrite, in rows: some ReadableRows) throws {
        guard command.isOrdered || command.rules >= .level7, exchange(&lastChargedKey, with: write.firstKey) != write.firstKey else {
            return
        }
        guard let state = try rows.state(of: write.firstKey), state.kind == nil else { return }
        workLeft -= Work.ofLoadedBytes(try rows.length(of: write.firstKey) ?? 0)
    }

    /// Continues one write of a transaction. The write is split into steps only if that can't change its effect, since a script's reply
    /// already depends on the write's result.
    private mutating func proceed(inTransaction write: AnyWrite, _ interpreter: inout Interpreter, on rows: inout some Rows) throws
        -> Outcome?
    {
        guard write.mayAnswerManyElements else { return try proceed(write, &interpreter, on: &rows) }
        if command.rules >= .level7, write.operation.hasSameEffectInSteps {
            // Running in steps estimates the answer's size differently. If it finds the answer too large, it has changed nothing, so the
            // write can still be tried whole.
            let outcome = try proceed(write, &interpreter, on: &rows)
            if outcome != .failed(.answersTooLarge) {
                workLeft -= outcome?.byteCount ?? 0
                return outcome
            }
        }
        let outcome = try interpreter.perform(write, slot: slot, on: &rows)
        // The work was not counted, so estimate it from the size of the answer.
        workLeft -= 16 * Work.write + (command.rules >= .level7 ? outcome.byteCount : 0)
        try interpreter.absentKeys.dropVersionsOfWrittenKeys(by: .write(write), in: rows)
        return outcome
    }

    private mutating func proceed<Base: Rows>(
        _ transaction: Transaction, _ interpreter: inout Interpreter, on rows: inout Base, report: (ApplyEvent, inout Base) throws -> Void
    ) throws -> Outcome? {
        for part in transaction.commands[progress.completedCommandCount...] {
            guard workLeft > 0 else { return nil }
            let outcome: Outcome?
            switch part {
            case .query(let query):
                outcome = try interpreter.answer(query, from: rows, at: rows.time)
                workLeft = workLeft - Work.lookUp
            case .mutation(.write(let write)):
                if rows.isTraced {
                    try report(
                        .willWrite(.write(write), slot: slot, position: transaction.position(ofCommandAt: progress.completedCommandCount)),
                        &rows)
                }
                outcome = try proceed(inTransaction: write, &interpreter, on: &rows)
                try chargeForLoadedString(of: write, in: rows)
                try report(.wrote(.write(write), slot: slot, isLast: outcome != nil, isRefused: outcome?.isRefusal == true), &rows)
            case .mutation: preconditionFailure("a transaction has no other mutations than writes")
            }
            guard let outcome else { return nil }
            if transaction.reply == nil { progress.outcomes.append(outcome) }
            progress.completedCommandCount = progress.completedCommandCount + 1
            progress.write = WriteProgress(workLeft: 0)
        }
        return transaction.reply.map { .value($0) } ?? .transaction(progress.outcomes)
    }
}
