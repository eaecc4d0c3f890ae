package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// A long command or a transaction across shards writes these keys.
struct KeysLocked: Error {
    let keys: ReadWriteSet
}

/// The rows that a procedure sees on the table's thread, with plain calls and within a budget of steps. After a call has thrown, the run
/// counts for nothing.
package final class BudgetedRows {
    /// The group's, in milliseconds since 1970.
    package let time: UInt64
    private(set) var preconditions: Preconditions
    /// Whether an unapplied command names a key that the procedure has used.
    private(set) var usesUnapplied: Bool = false
    /// Called for each key that the procedure uses.
    var onRow: ((Key, FoundRow?) -> Void)?
    /// The level under which its writes enter the log.
    package let featureLevel: UInt16
    /// `NeedsOwnThread`, `KeysLocked`, or an error of the table.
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

    /// Over rows that no unapplied command concerns.
    package convenience init(
        over rows: any ReadableRows, _ machine: consuming StateMachine, at time: UInt64, level: FeatureLevel, stepsMax: Int
    ) {
        self.init(LogTail(.empty, over: rows, machine, stepsMax: stepsMax), at: time, level: level, stepsMax: stepsMax)
    }

    /// A step is about one instruction of Lua.
    package func charge(_ steps: Int) throws { try noting { try tail.table.charge(steps) } }

    /// For the last steps of a read that has come to its end. To run it again would cost more than to keep its result.
    package func chargeFinished(_ steps: Int) { try? tail.table.charge(steps) }

    var stepsLeft: Int { tail.table.stepsLeft }

    /// Returns the procedure's result; nil if it has not come to its end. Throws the errors of the table.
    func run(_ procedure: Procedure, with port: any BudgetedProcedurePort) throws -> ProcedureResult? {
        let result = port.run(procedure, rows: self)
        if let failure, !(failure is NeedsOwnThread || failure is KeysLocked) { throw failure }
        // The reply of a stopped procedure has no conditions, and a forecast must not be its cause.
        return failure == nil && result?.isStopped == false ? result : nil
    }

    /// The row may have expired at `time`.
    package func row(of key: Key) throws -> FoundRow? {
        try noting {
            guard tail.areAllKeysFree || tail.machine.transfers.serves(key) else { throw NeedsOwnThread() }
            guard tail.areAllKeysFree || !tail.machine.deferred.write(key) else {
                throw KeysLocked(keys: ReadWriteSet([key], isExclusive: true))
            }
            if case let hashed = HashedKey(key), tail.concerns(hashed) {
                usesUnapplied = true
                try tail.stage(hashed)
            }
            let row = try tail.table.row(of: key)
            onRow?(key, row)
            return row
        }
    }

    /// For a collection that `row` has returned.
    package func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        try noting { try tail.table.element(at: subkey, of: collection) }
    }

    package func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        try noting { try tail.table.elements(in: range, of: collection, limit: limit) }
    }

    /// Answers for libraries, and for watched keys that no unapplied command names.
    package func answer(_ query: Query) throws -> Outcome {
        try noting {
            switch query {
            case .libraries:
                let outcome = try tail.machine.answer(query, from: tail.table)
                preconditions.libraries = Preconditions.digest(of: outcome)
                return outcome
            case .modifiedSlots(let keys)
            where !keys.map(HashedKey.init).contains(where: tail.concerns) && !tail.machine.deferred.lock(query):
                return try tail.machine.answer(query, from: tail.table)
            default: throw NeedsOwnThread()
            }
        }
    }

    private func noting<Value>(_ body: () throws -> Value) throws -> Value {
        if let failure { throw failure }
        do { return try body() } catch {
            failure = error
            throw error
        }
    }
}
