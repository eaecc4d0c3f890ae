package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// Thrown when a procedure uses keys that a long command or a transaction across shards has locked for writing.
struct KeysLocked: Error {
    let keys: ReadWriteSet
}

/// The rows that a procedure sees when it runs on the table's thread. Each read is synchronous, and is charged to a budget of Lua steps.
/// Once a call has thrown, all later ones throw too, and the run's result is discarded.
package final class BudgetedRows {
    /// The current time as the procedure sees it, in Unix milliseconds. It decides which keys have expired.
    package let time: UInt64
    private(set) var preconditions: Preconditions
    /// Whether the procedure has used a key that a proposed but unapplied command may write.
    private(set) var usesUnappliedKeys: Bool = false
    /// Called for each key that the procedure uses.
    var onRow: ((Key, FoundRow?) -> Void)?
    /// The feature level under which the procedure's writes enter the log.
    package let featureLevel: UInt16
    /// The first error that a call has thrown: `NeedsOwnThreadError`, `KeysLockedError`, or an error of the table.
    private(set) var failure: (any Error)?

    private let tail: LogTail

    init(_ tail: LogTail, at time: UInt64, level: FeatureLevel, stepsMax: Int) {
        featureLevel = level.rawValue
        self.tail = tail
        self.time = time
        preconditions = Preconditions(time: time)
        tail.table.time = time
        tail.table.stepsLeft = stepsMax
    }

    /// Reads `rows` as they are, with no pending commands laid over them. This suits a procedure whose keys no unapplied command changes.
    package convenience init(
        over rows: any ReadableRows, _ machine: consuming StateMachine, at time: UInt64, level: FeatureLevel, stepsMax: Int
    ) {
        self.init(LogTail(.empty, over: rows, machine, stepsMax: stepsMax), at: time, level: level, stepsMax: stepsMax)
    }

    /// Takes Lua steps from the script's budget, and throws once it is used up. A step is about one Lua instruction.
    package func charge(_ steps: Int) throws { try recordingFailure { try tail.table.charge(steps) } }

    /// Charges the budget for a read that has already finished, and does not throw if that exceeds it. Aborting now would repeat the read
    /// on another thread, which costs more than keeping its result.
    package func chargeWithoutFailing(_ steps: Int) { try? tail.table.charge(steps) }

    var stepsLeft: Int { tail.table.stepsLeft }

    /// Runs the procedure and returns its result. Nil if it needs its own thread, has met locked keys, or was stopped. Throws the errors of
    /// the table.
    func run(_ procedure: Procedure, with port: any BudgetedProcedurePort) throws -> ProcedureResult? {
        let result = port.run(procedure, rows: self)
        if let failure, !(failure is NeedsOwnThread || failure is KeysLocked) { throw failure }
        // Drop the result of a procedure that was interrupted, as by a limit. A wrong forecast of the unapplied writes may have caused
        // that, and nothing would notice: its reply is logged without a check of the rows that it has read.
        return failure == nil && result?.isStopped == false ? result : nil
    }

    /// Returns the key's row as it will be after all unapplied commands, or nil if it has none. The caller has to check whether the row has
    /// expired by `expiryClockMilliseconds`.
    package func row(of key: Key) throws -> FoundRow? {
        try recordingFailure {
            guard tail.areAllKeysFree || tail.machine.transfers.serves(key) else { throw NeedsOwnThread() }
            guard tail.areAllKeysFree || !tail.machine.deferred.write(key) else {
                throw KeysLocked(keys: ReadWriteSet([key], isExclusive: true))
            }
            if case let hashed = HashedKey(key), tail.mayChange(hashed) {
                usesUnappliedKeys = true
                try tail.stage(hashed)
            }
            let row = try tail.table.row(of: key)
            onRow?(key, row)
            return row
        }
    }

    /// Returns the value of one element. `collection` is the ID of a collection that `row(of:)` has returned.
    package func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        try recordingFailure { try tail.table.element(at: subkey, of: collection) }
    }

    package func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        try recordingFailure { try tail.table.elements(in: range, of: collection, limit: limit) }
    }

    /// Answers a query for the function libraries, or for the versions that `WATCH` compares. Throws `NeedsOwnThreadError` for any other
    /// query, and if a watched key is locked or an unapplied command may write it.
    package func answer(_ query: Query) throws -> Outcome {
        try recordingFailure {
            switch query {
            case .libraries:
                let outcome = try tail.machine.answer(query, from: tail.table)
                preconditions.libraries = Preconditions.digest(of: outcome)
                return outcome
            case .modifiedSlots(let keys)
            where !keys.map(HashedKey.init).contains(where: tail.mayChange) && !tail.machine.deferred.lock(query):
                return try tail.machine.answer(query, from: tail.table)
            default: throw NeedsOwnThread()
            }
        }
    }

    private func recordingFailure<Value>(_ body: () throws -> Value) throws -> Value {
        if let failure { throw failure }
        do { return try body() } catch {
            failure = error
            throw error
        }
    }
}
