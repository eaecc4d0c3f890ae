package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState
import Synchronization

/// A fixed, read-only view of a shard, which one run of a slow script reads on its own thread while the table keeps applying entries. The
/// view records what the run has read. Once a call has thrown, the run's result is discarded.
package final class ScriptTableView: Sendable {
    enum Failure: Error {
        /// A long command or a transaction across shards has locked a key that the script needs.
        case keyLocked
        /// A transaction across shards has locked a key that the script needs, and is overdue to commit or abort.
        case lockedByUndecidedTransaction
        case keyMovedToOtherShard(Key)
        /// The leader closed the view before the script ended.
        case closed
        case unreadable
    }

    /// What the run has read so far, and so what its result depends on.
    struct ReadDependencies {
        /// The keys that the leader had reserved for the run, and all further keys that the run has used.
        var keys: ReadWriteSet
        var preconditions: Preconditions
        var includesUnclaimedKeys = false
        /// Whether the run has seen the writes of an earlier slow script that are not applied yet. Those may still fail.
        var includesUnappliedWrites = false
        /// Whether the run has seen a key or field as expired before any log entry recorded that time. A later entry may still find it.
        var includesUnloggedExpiry = false
        var failure: Failure?
    }

    /// The current time for the whole run, in Unix milliseconds. It decides which keys have expired.
    package let time: UInt64
    package let featureLevel: UInt16
    package let timeLimit: ScriptTimeLimit
    let stateMachine: StateMachine
    private let hasLockedOrMovedKeys: Bool
    private let unappliedRows: [Key: FoundRow?]
    /// `rows` is nil once the view is closed.
    private let state: Mutex<(rows: (any RowsView)?, usage: ReadDependencies)>

    /// The rows in `unappliedRows` take precedence over those in `rows`. A nil row is a deleted key.
    package init(
        _ rows: any RowsView, _ machine: StateMachine, at time: UInt64, level: FeatureLevel, timeLimit: ScriptTimeLimit,
        claimedKeys: ReadWriteSet = ReadWriteSet(), unappliedRows: [Key: FoundRow?] = [:]
    ) {
        self.time = time
        featureLevel = level.rawValue
        self.timeLimit = timeLimit
        stateMachine = machine
        hasLockedOrMovedKeys = !machine.areAllKeysFree
        self.unappliedRows = unappliedRows
        state = Mutex((rows, ReadDependencies(keys: claimedKeys, preconditions: Preconditions(time: time))))
    }

    var usage: ReadDependencies { state.withLock { $0.usage } }

    /// The view's `unappliedRows` as preconditions for a log entry. They hold only if those writes have taken effect. Sorted by key, so
    /// that simulations are deterministic.
    var unappliedRowsAsExpected: [ExpectedRow] {
        unappliedRows.sorted { $0.key.precedes($1.key) }.map {
            ExpectedRow(key: $0.key, content: $0.value?.content, expiresAt: $0.value?.expiresAt)
        }
    }

    /// Returns the key's row, or nil if it has none or has expired.
    package func row(of key: Key) throws -> FoundRow? {
        let row: FoundRow? = try withOpenView { rows, usage in
            try claimKey(key, &usage)
            let unapplied = unappliedRows.isEmpty ? nil : unappliedRows[key]
            if unapplied != nil { usage.includesUnappliedWrites = true }
            let row = try unapplied ?? rows.row(of: key)
            if row?.hasExpiredKeyOrField(at: time) == true { usage.includesUnloggedExpiry = true }
            return hasExpiryPassed(row?.expiresAt, at: time) ? nil : row
        }
        timeLimit.recordKeyRead(row)
        return row
    }

    package func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        timeLimit.recordElementReads(count: 1)
        return try withOpenView { rows, _ in try rows.element(at: subkey, of: collection) }
    }

    package func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        let elements = try withOpenView { rows, _ in try rows.elements(in: range, of: collection, limit: limit) }
        timeLimit.recordElementReads(count: elements.count)
        return elements
    }

    /// Answers a query for a list or count of all keys, for the function libraries, or for the versions of watched keys.
    package func answer(_ query: Query) throws -> Outcome {
        try withOpenView { rows, usage in
            for key in query.keys.all { try claimKey(key, &usage) }
            if Command.query(query).concernsAllKeys, usage.preconditions.keySet == nil { try claimAllKeys(of: rows, &usage) }
            let outcome = try rows.answer(query, stateMachine)
            if case .libraries = query { usage.preconditions.libraries = Preconditions.digest(of: outcome) }
            guard case .scan(_, _, _, _, let database?) = query, case .page(let next, let names) = outcome else { return outcome }
            let unexpired = try rows.withRows { try unexpiredKeys(among: names, in: database, of: $0) }
            if unexpired.count < names.count { usage.includesUnloggedExpiry = true }
            return .page(next: next, keys: unexpired)
        }
    }

    /// Leaves out the keys that have expired by the run's time. The table lists keys as of the log's time, which may be earlier.
    private func unexpiredKeys(among names: [Bytes], in database: Database, of rows: any ReadableRows) throws -> [Bytes] {
        guard rows.time < time, rows.ttlCounts.hasKeys(in: database) else { return names }
        return try names.filter { try !hasExpiryPassed(rows.state(of: database.stored($0))?.expiresAt, at: time) }
    }

    /// Gives `body` access to all rows, without recording which ones it reads. Use it only for a run whose writes are not logged.
    func withAllRows<Value: Sendable>(_ body: (any ReadableRows) throws -> Value) throws -> Value {
        try withOpenView { rows, usage in
            if usage.preconditions.keySet == nil { try claimAllKeys(of: rows, &usage) }
            return try rows.withRows(body)
        }
    }

    /// Ends the view's read transaction. Further reads throw.
    package func close() { state.withLock { $0.rows = nil } }

    private func claimKey(_ key: Key, _ usage: inout ReadDependencies) throws(Failure) {
        if !usage.keys.writes(key) {
            usage.keys.write(key)
            usage.includesUnclaimedKeys = true
        }
        guard hasLockedOrMovedKeys else { return }
        guard stateMachine.transfers.serves(key) else { throw .keyMovedToOtherShard(key) }
        guard stateMachine.deferred.isUsing(key) else { return }
        throw stateMachine.deferred.parts.hasStalledLock(ReadWriteSet([key], isExclusive: true))
            ? .lockedByUndecidedTransaction : .keyLocked
    }

    private func claimAllKeys(of rows: any RowsView, _ usage: inout ReadDependencies) throws {
        if !usage.keys.usesWholeDatabase { usage.includesUnclaimedKeys = true }
        if !unappliedRows.isEmpty { usage.includesUnappliedWrites = true }
        usage.keys = .allKeys(isExclusive: true)
        guard stateMachine.deferred.isIdle else { throw Failure.keyLocked }
        usage.preconditions.keySet = Preconditions.digest(of: try rows.answer(.keySet, stateMachine))
    }

    private func withOpenView<Value: Sendable>(_ body: (any RowsView, inout ReadDependencies) throws -> Value) throws -> Value {
        try state.withLock { state in
            do {
                guard let rows = state.rows else { throw Failure.closed }
                return try body(rows, &state.usage)
            } catch {
                state.usage.failure = state.usage.failure ?? error as? Failure ?? .unreadable
                throw error
            }
        }
    }
}
