import DecreeCommands
import DecreeInvariants
import DecreeRows

/// Carries out one `TwoPhaseCommand` in a shard (docs/internals/transactions.md, "Transactions across shards").
struct Participant {
    let step: TwoPhaseCommand
    /// The entry that holds `step`.
    let command: SessionCommand
    /// The slot of the current entry. For a command that waited, it is later than the command's own slot.
    let slot: UInt64

    func perform<Base: Rows>(
        _ deferred: inout DeferredCommands, _ interpreter: inout Interpreter, on rows: inout Base,
        report: (ApplyEvent, inout Base) throws -> Void
    ) throws -> Outcome {
        switch step {
        case .lock(let id, _, _): return try lockOrDefer(id, mayWait: true, &deferred, interpreter, rows)
        case .prepare(let prepare): return try lockOrDefer(prepare.id, mayWait: prepare.mayWait, &deferred, interpreter, rows)
        case .ask(let id): return deferred.parts.vote(on: id).outcome
        case .commit(let id, let slots): return try commit(id, slots, &deferred, &interpreter, on: &rows, report: report)
        // Ignore an abort of a committed transaction. It can result from a late `ask` to a shard that had already forgotten the commit.
        case .abort(let id): if deferred.parts[id]?.open.state != .committed { deferred.parts[id] = nil }
        case .stall(let id): if deferred.parts[id]?.open.state == .prepared { deferred.parts[id]?.open.state = .stalled }
        case .forget(let ids): for id in ids where deferred.parts[id]?.open.state == .committed { deferred.parts[id] = nil }
        }
        return .done
    }

    private func lockOrDefer(
        _ id: TransactionID, mayWait: Bool, _ deferred: inout DeferredCommands, _ interpreter: Interpreter, _ rows: some Rows
    ) throws -> Outcome {
        // Release the transaction's own locks first. Commands that are queued behind those locks do not block it, and keep waiting.
        let readWriteSet = step.readWriteSet
        let held = deferred.parts.unlock(id)
        let needed = held.map(readWriteSet.subtracting) ?? readWriteSet
        let isBlocked = held.map { deferred.overlaps(needed, holding: $0) } ?? deferred.overlaps(needed)
        guard shardServesKeys(interpreter), id.number > deferred.parts.floor, isBlocked else {
            return try lockOrPrepare(readWriteSet, in: &deferred.parts, interpreter, rows).outcome
        }
        guard !deferred.parts.hasStalledLock(needed) else { return .failed(.undecided) }
        guard mayWait, held == nil, !deferred.isFull else { return Vote.conflict.outcome }
        deferred.add(DeferredCommand(command, slot: slot, CommandProgress(time: rows.time), readWriteSet: readWriteSet))
        return .failed(.deferred)
    }

    private func shardServesKeys(_ interpreter: Interpreter) -> Bool {
        // Refuse if this shard was merged into another one. It may be about to be removed, and any transaction would keep it in use.
        guard interpreter.transfers.merge?.hasLeft != true else { return false }
        guard case .prepare(let prepare) = step else { return interpreter.serves(command.mutation, rules: command.rules) }
        return interpreter.serves(.transaction(prepare.transaction), rules: command.rules) && interpreter.transfers.serves(prepare.ranges)
    }

    /// Takes the locks or prepares, and returns the vote. Requires that no other command blocks `readWriteSet`.
    func lockOrPrepare(_ readWriteSet: ReadWriteSet, in parts: inout TransactionParts, _ interpreter: Interpreter, _ rows: some Rows) throws
        -> Vote
    {
        guard let id = step.id, id.number > parts.floor else { return .outdated(floor: parts.floor) }
        if let part = parts[id], part.open.state != .locked { return .prepared(slot: part.open.slot, outcomes: nil) }
        guard shardServesKeys(interpreter) else { return .refused(.failed(.keysElsewhere)) }
        invariant(!readWriteSet.writes.contains(where: parts.locks.isUsing), "a transaction writes no key that another one has locked")
        if case .prepare(let request) = step { return try prepare(request, readWriteSet, in: &parts, interpreter, rows) }
        guard case .lock(_, _, let milliseconds) = step else { violated("only locks and prepares wait") }
        parts[id] = TransactionPart(
            open: OpenTransaction(id: id, state: .locked, slot: slot, locks: readWriteSet, milliseconds: milliseconds))
        return .locked
    }

    private func prepare(
        _ request: PrepareRequest, _ readWriteSet: ReadWriteSet, in parts: inout TransactionParts, _ interpreter: Interpreter,
        _ rows: some Rows
    ) throws -> Vote {
        let vote = try interpreter.vote(on: request.transaction, of: command, slot: slot, over: rows)
        guard case .prepared(_, let outcomes) = vote else { return vote }
        // Take exclusive locks on the keys that are only read but may expire. Otherwise another client could see such a key as expired, and
        // then miss this transaction's writes in another shard.
        var locks = readWriteSet
        // Sort for repeatable simulations: the order of reads decides what the table's cache keeps.
        for key in readWriteSet.reads.sorted(by: { $0.lexicographicallyPrecedes($1) }) where try Self.mayExpire(key, in: rows) {
            locks.write(key)
        }
        let participants = request.participants.map { PreparedSlot(shard: $0, slot: 0) }
        let whole = request.transaction
        let kept = whole.commands.indices.filter { outcomes == nil || whole.commands[$0].write != nil }
        parts[request.id] = TransactionPart(
            open: OpenTransaction(id: request.id, state: .prepared, slot: slot, participants: participants, locks: locks),
            effects: whole.withOnlyCommands(kept, reply: outcomes == nil ? nil : []), time: rows.time,
            answerBytesMax: command.answerBytesMax ?? .max, rules: command.rules)
        return vote
    }

    private static func mayExpire(_ key: Key, in rows: some ReadableRows) throws -> Bool {
        guard let state = try rows.state(of: key) else { return false }
        return try state.expiresAt != nil || state.kind == .hash && rows.collection(of: key)?.details.isEmpty == false
    }

    /// Runs this shard's commands of the transaction. They see the same rows and time as in the prepare, so they have the same results.
    private func commit<Base: Rows>(
        _ id: TransactionID, _ slots: [PreparedSlot], _ deferred: inout DeferredCommands, _ interpreter: inout Interpreter,
        on rows: inout Base, report: (ApplyEvent, inout Base) throws -> Void
    ) throws -> Outcome {
        guard let part = deferred.parts[id], part.open.isUndecided else { return .done }
        deferred.parts[id] = TransactionPart(
            open: OpenTransaction(id: id, state: .committed, slot: part.open.slot, participants: slots, locks: ReadWriteSet()))
        let workMax = command.workMax ?? .max
        let effects = SessionCommand(
            session: command.session, sequence: command.sequence, answeredBelow: 0, mutation: .transaction(part.effects), time: part.time,
            answerBytesMax: part.answerBytesMax, workMax: workMax, rules: part.rules)
        // Setting `lastStepSlot` makes the stepper run the writes one by one, each with its own events. They may come from several clients.
        var run = CommandStepper(effects, slot: slot, CommandProgress(time: part.time, lastStepSlot: slot), workLeft: Int(workMax))
        if let outcome = try run.proceed(at: slot, &interpreter, on: &rows, report: report) { return outcome }
        deferred.add(DeferredCommand(effects, slot: slot, run.progress))
        return .failed(.deferred)
    }
}
