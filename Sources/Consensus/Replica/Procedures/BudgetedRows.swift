package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// Thrown when a procedure uses keys that a long command or a transaction across shards has locked for writing.
struct KeysLockedError: Error {
    let lockedKeys: ReadWriteSet
}

/// The rows that a procedure sees when it runs on the table's thread. Each read is synchronous, and is charged to a budget of Lua steps.
/// Once a call has thrown, all later ones throw too, and the run's result is discarded.
package final class BudgetedRows {
    /// The current time as the procedure sees it, in Unix milliseconds. It decides which keys have expired.
    package let expiryClockMilliseconds: UInt64
    private(set) var preconditions: Preconditions
    /// Whether the procedure has used a key that a proposed but unapplied command may write.
    private(set) var hasUsedKeyWithPendingWrite: Bool = false
    /// Called for each key that the procedure uses.
    var onRowRead: ((Key, FoundRow?) -> Void)?
    /// The feature level under which the procedure's writes enter the log.
    package let featureLevel: UInt16
    /// The first error that a call has thrown: `NeedsOwnThreadError`, `KeysLockedError`, or an error of the table.
    private(set) var firstError: (any Error)?

    private let logTail: LogTail

    init(_ tail: LogTail, at time: UInt64, level: FeatureLevel, stepsMax: Int) {
        featureLevel = level.rawValue
        self.logTail = tail
        self.expiryClockMilliseconds = time
        preconditions = Preconditions(time: time)
        tail.stagedTable.time = time
        tail.stagedTable.luaStepsLeft = stepsMax
    }

    /// Reads `rows` directly, without the effects of unapplied commands. Use it for a procedure whose keys no such command changes.
    package convenience init(
        over rows: any ReadableRows, _ machine: consuming StateMachine, at time: UInt64, level: FeatureLevel, stepsMax: Int
    ) {
        self.init(LogTail(.empty, over: rows, machine, luaStepBudget: stepsMax), at: time, level: level, stepsMax: stepsMax)
    }

    /// Takes Lua steps from the script's budget, and throws once it is used up. A step is about one Lua instruction.
    package func chargeLuaSteps(_ steps: Int) throws { try rememberingFirstError { try logTail.stagedTable.chargeLuaSteps(steps) } }

    /// Charges Lua steps for a read that has already finished, without throwing if they exceed the script's budget. Aborting now would
    /// repeat the read on another thread, which costs more than keeping its result.
    package func chargeLuaStepsWithoutFailing(_ steps: Int) { try? logTail.stagedTable.chargeLuaSteps(steps) }

    var luaStepsLeft: Int { logTail.stagedTable.luaStepsLeft }

    /// Runs the procedure and returns its result. Nil if it needs its own thread, has met locked keys, or was stopped. Throws the errors of
    /// the table.
    func run(_ body: ProcedureCall.Body, with port: any BudgetedProcedurePort) throws -> ProcedureResult? {
        let result: ProcedureResult? =
            switch body {
            case .procedure(let procedure): port.run(procedure, rows: self)
            case .longTransaction(let long): long.resultOnTableThread(on: self, logTail.stateMachine)
            }
        if let firstError, !(firstError is NeedsOwnThreadError || firstError is KeysLockedError) { throw firstError }
        // Discard the result of a procedure that was stopped at a limit. It may have got there only because the predicted effects of
        // unapplied commands were wrong. Nothing detects that, since an error reply is logged without checking the rows that were read.
        return firstError == nil && result?.wasInterrupted == false ? result : nil
    }

    /// Returns the key's row as it will be after all unapplied commands, or nil if it has none. The caller has to check whether the row has
    /// expired by `expiryClockMilliseconds`.
    package func row(of key: Key) throws -> FoundRow? {
        try rememberingFirstError {
            guard logTail.hasNoLockedOrMovedKeys || logTail.stateMachine.transfers.serves(key) else { throw NeedsOwnThreadError() }
            guard logTail.hasNoLockedOrMovedKeys || !logTail.stateMachine.deferred.write(key) else {
                throw KeysLockedError(lockedKeys: ReadWriteSet([key], isExclusive: true))
            }
            if case let hashed = HashedKey(key), logTail.hasUnappliedWrite(hashed) {
                hasUsedKeyWithPendingWrite = true
                try logTail.stagePendingWrites(hashed)
            }
            let row = try logTail.stagedTable.row(of: key)
            onRowRead?(key, row)
            return row
        }
    }

    /// Returns the value of one element. `collection` is the ID of a collection that `row(of:)` has returned.
    package func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        try rememberingFirstError { try logTail.stagedTable.element(at: subkey, of: collection) }
    }

    package func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        try rememberingFirstError { try logTail.stagedTable.elements(in: range, of: collection, limit: limit) }
    }

    /// Answers a query for the function libraries, or for the versions that `WATCH` compares. Throws `NeedsOwnThreadError` for any other
    /// query, and if a watched key is locked or an unapplied command may write it.
    package func answer(_ query: Query) throws -> Outcome {
        try rememberingFirstError {
            switch query {
            case .libraries:
                let outcome = try logTail.stateMachine.answer(query, from: logTail.stagedTable)
                preconditions.libraries = Preconditions.digest(of: outcome)
                return outcome
            case .modifiedSlots(let keys)
            where !keys.map(HashedKey.init).contains(where: logTail.hasUnappliedWrite) && !logTail.stateMachine.deferred.lock(query):
                return try logTail.stateMachine.answer(query, from: logTail.stagedTable)
            default: throw NeedsOwnThreadError()
            }
        }
    }

    private func rememberingFirstError<Value>(_ body: () throws -> Value) throws -> Value {
        if let firstError { throw firstError }
        do { return try body() } catch {
            firstError = error
            throw error
        }
    }
}
