package import DecreeCommands
import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// A long command or a transaction across shards writes these keys.
struct KeysLocked: Error {
    let keys: Footprint
}

/// The rows that a procedure sees on the table's thread, with plain calls and within a budget of steps. After a call has thrown, the run
/// counts for nothing.
package final class QuickRows {
    /// The group's, in milliseconds since 1970.
    package let time: UInt64
    private(set) var preconditions: Preconditions
    /// Whether an unapplied command names a key that the procedure has used.
    private(set) var usesUnapplied: Bool = false
    /// Whether a key or field that the procedure has used expires between the log's time and its own. Another leader might still find it.
    private var usesExpiry: Bool = false
    /// Whether another replica may have shown a write to something that the procedure has used.
    private var missesOpenWrite: Bool = false
    /// The table has what is chosen as of this horizon.
    private let horizon: ReadHorizon
    /// The level under which its writes enter the log.
    package let featureLevel: UInt16
    /// `NeedsOwnThread`, `KeysLocked`, or an error of the table.
    private(set) var failure: (any Error)?

    private let tail: LogTail

    /// With `showsOnlyApplied` the unapplied commands are ignored.
    init(_ tail: LogTail, at time: UInt64, level: FeatureLevel, horizon: ReadHorizon, showsOnlyApplied: Bool, stepsMax: Int) {
        featureLevel = level.rawValue
        self.horizon = horizon
        self.tail = tail
        self.time = time
        preconditions = Preconditions(time: time)
        tail.table.time = time
        tail.table.stepsLeft = stepsMax
        tail.table.showsOnlyBase = showsOnlyApplied
    }

    /// Over rows that no unapplied command concerns.
    convenience init(
        over rows: any ReadableRows, _ machine: consuming StateMachine, at time: UInt64, level: FeatureLevel, horizon: ReadHorizon,
        stepsMax: Int
    ) {
        let tail = LogTail(.empty, over: rows, machine, stepsMax: stepsMax)
        self.init(tail, at: time, level: level, horizon: horizon, showsOnlyApplied: false, stepsMax: stepsMax)
    }

    /// Over rows that belong to no group. No other replica has shown a write, and no older release has to apply one.
    package convenience init(standalone rows: any ReadableRows, _ machine: consuming StateMachine, at time: UInt64, stepsMax: Int) {
        self.init(over: rows, machine, at: time, level: .newest, horizon: ReadHorizon(), stepsMax: stepsMax)
    }

    /// A step is about one instruction of Lua.
    package func charge(_ steps: Int) throws { try noting { try tail.table.charge(steps) } }

    /// For the last steps of a read that has come to its end. To run it again would cost more than to keep its result.
    package func chargeFinished(_ steps: Int) { try? tail.table.charge(steps) }

    /// Whether a procedure that has only read applied rows needs no entry, as long as the replica has its lease.
    var isLinearizable: Bool { !usesExpiry && !missesOpenWrite && !isOpen(EmptyCollection()) }

    private func isOpen(_ keys: some Sequence<Key>) -> Bool { horizon.slot(for: keys) > horizon.chosenUpTo }

    var stepsLeft: Int { tail.table.stepsLeft }
    var isOverBudget: Bool { stepsLeft < 0 }

    /// The row may have expired at `time`.
    package func row(of key: Key) throws -> FoundRow? {
        try noting {
            guard tail.areAllKeysFree || tail.machine.transfers.serves(key) else { throw NeedsOwnThread() }
            guard tail.areAllKeysFree || !tail.machine.deferred.write(key) else {
                throw KeysLocked(keys: Footprint([key], isExclusive: true))
            }
            if isOpen(CollectionOfOne(key)) { missesOpenWrite = true }
            if !tail.table.showsOnlyBase, case let hashed = HashedKey(key), tail.concerns(hashed) {
                usesUnapplied = true
                try tail.stage(hashed)
            }
            guard let row = try tail.table.row(of: key) else { return nil }
            if isDue(row.expiresAt, at: time) { usesExpiry = true }
            if case .collection(let hash) = row.content, hash.kind == .hash, isDue(hash.details.first, at: time) { usesExpiry = true }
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
                if isOpen(keys) { missesOpenWrite = true }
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
