import DecreeCommands
import DecreeRows

/// The first turn of a shared entry, at its own slot. A write whose key is free happens now, whatever becomes of its neighbours.
///
/// The other writes are deferred together. The entry's progress then begins with one outcome for each write, which is `deferred` for those.
/// Their real outcomes are appended, so the keys that the entry locks never change.
struct SharedRun {
    /// To remove more expired fields of a hash may take steps.
    private static let dueFieldsMax = 32

    let shared: SharedWrites
    let command: SessionCommand
    let slot: UInt64

    func perform<Base: Rows>(
        _ deferred: inout DeferredCommands, _ interpreter: inout Interpreter, on rows: inout Base,
        report: (ApplyEvent, inout Base) throws -> Void
    ) throws -> Outcome {
        if deferred.isFull, shared.keys.contains(where: deferred.use) { return .failed(.outOfOrder) }
        interpreter.followRules(of: command)
        defer { interpreter.followRules(of: nil) }
        let areAllKeysFree = deferred.isIdle && interpreter.transfers.servesAll
        var progress = CommandProgress(time: rows.time)
        progress.outcomes.reserveCapacity(shared.writes.count)
        var waitingKeys: Set<Key> = []
        for write in shared.writes {
            var obstacle = areAllKeysFree ? nil : obstacle(to: write, deferred, interpreter.transfers)
            if obstacle == nil, try waitingKeys.contains(write.firstKey) || needsSteps(write, in: rows) && !deferred.isFull {
                obstacle = .deferred
            }
            if let obstacle {
                if obstacle == .deferred { waitingKeys.insert(write.firstKey) }
                progress.outcomes.append(.failed(obstacle))
                continue
            }
            progress.outcomes.append(try interpreter.perform(write, slot: slot, on: &rows))
            // A later write may delete the key again.
            try interpreter.absentKeys.forgetWritten(by: .write(write), in: rows)
            try report(.wrote(.write(write), slot: slot, isLast: true), &rows)
        }
        guard !waitingKeys.isEmpty else { return .transaction(progress.outcomes) }
        let rest = DeferredCommand(command, slot: slot, progress)
        if deferred.overlap(rest.footprint) { deferred.add(rest) } else { deferred.add(ready: rest) }
        return .failed(.deferred)
    }

    private func obstacle(to write: AnyWrite, _ deferred: borrowing DeferredCommands, _ transfers: KeyTransfers) -> CommandFailure? {
        guard transfers.serves(write.firstKey) else { return .keysElsewhere }
        guard deferred.use(write.firstKey) else { return nil }
        return deferred.parts.stall(Footprint(.mutation(.write(write)))) ? .undecided : .deferred
    }

    private func needsSteps(_ write: AnyWrite, in rows: borrowing some Rows) throws -> Bool {
        guard write.code.isCollection, let hash = write.operation.changedHash else { return false }
        return try rows.hasDueFields(of: hash, moreThan: Self.dueFieldsMax)
    }
}

extension SharedWrites {
    /// The writes that the first turn has deferred.
    func deferredWrites(in progress: CommandProgress) -> Transaction {
        let waiting = zip(writes, progress.outcomes).filter { $1 == .failed(.deferred) }
        return Transaction(conditions: [], commands: waiting.map { write, _ in .mutation(.write(write)) })
    }

    /// The outcomes of all writes. Those that have not happened get `failure`.
    func outcome(after progress: CommandProgress, failure: Outcome) -> Outcome {
        var later = progress.outcomes.dropFirst(writes.count)
        return .transaction(progress.outcomes.prefix(writes.count).map { $0 == .failed(.deferred) ? later.popFirst() ?? failure : $0 })
    }
}
