package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// The table, which holds the keys and values. It applies entries in slot order. A read sees all entries given to the table before it.
package protocol TablePort: InlineTable {
    /// The size of the table's data at its last checkpoint, which is about the size of a snapshot. 0 before the first checkpoint.
    var byteCount: Int { get }
    /// Whether the table has applied the entry that records which keys the shard serves. This turns true before the `entriesApplied` event
    /// for that entry arrives.
    var knowsServedKeyRange: Bool { get }
    /// Applies chosen entries. The event `entriesApplied` follows.
    func apply(_ entries: [SlottedEntry])
    /// Runs the queries. The event `readsAnswered` follows, with their outcomes in the same order. A read that waits behind a slow one may
    /// also see entries that the table was given after it.
    func read(_ queries: [Query], at time: ReadTime)
    /// Drops the oldest reads that have not begun, until at most `count` are left. The event `readsDropped` follows if any were dropped.
    func dropOldestReads(keeping count: Int)
    /// Runs a query that has failed with `takesLong` in `read`, on another thread and a read-only view of the rows. The event
    /// `longReadAnswered` follows. The caller has to await it before the next call.
    func readOnSeparateThread(_ query: Query, at time: ReadTime)
    /// Runs the job on the table's thread, in order with entries and reads. The event `tableJobDone` follows.
    func run(_ job: any TableJob)
    /// Opens a read-only view of the rows that includes all entries given to the table so far. The event `rowsViewOpened` follows.
    func openRowsView()
    /// Searches for keys that have expired by `time`, so that the leader can propose their removal. The event `keyExpiryReported` follows.
    /// After the first call, the table also sends that event on its own when a key will expire earlier than last reported.
    ///
    /// Each key is reported only once, unless `includingReported` is set. A new leader sets it, since the previous leader may not have
    /// deleted the reported keys. The search finds enough keys to keep up with recent writes of TTLs (`KeyRemovalCost`). Unless
    /// `onlyToOffsetTTLWrites` is set, it adds as many as one log entry can remove.
    func findExpiredKeys(at time: UInt64, includingReported fromStart: Bool, onlyToOffsetTTLWrites onlyDebt: Bool)
    /// Sets whether `entriesApplied` events list the keys that the commands have changed.
    func setKeyChangeReporting(_ isWanted: Bool)
    /// Asks for the hash that the table's rows had at this slot. The event `requestedTableHashReady` follows, in the order of the calls.
    func requestTableHash(at slot: Slot)
    /// Checks whether rows that should exist, but that a read did not find, were lost through damage to the file. If so, the table reports
    /// `fileDamaged`, and answers no later read.
    func checkForDamage(_ missing: MissingRows)
}

extension TablePort {
    package var byteCount: Int { 0 }
    package func setKeyChangeReporting(_ isWanted: Bool) {}
    package func dropOldestReads(keeping count: Int) {}

    /// Runs the queries without a clock: keys expire as of the newest time in an applied entry.
    package func read(_ queries: [Query]) { read(queries, at: ReadTime()) }
}

/// Work that runs on the table's thread and reads its rows synchronously. The job stores its own results.
package protocol TableJob: Sendable {
    /// The keys that the job will probably read. The table fetches them first.
    var keysToPrefetch: [Key] { get }

    /// Runs the job. It throws only the errors that reading `rows` throws. The job must not retain `rows`, since the table's next write
    /// would then have to copy all its in-memory data (copy-on-write).
    func run(on rows: any ReadableRows, _ machine: StateMachine) throws
}

/// A read-only view of a table's rows at one moment, usable on any thread. It keeps the table's file open.
package protocol RowsView: AnyObject, Sendable {
    func row(of key: Key) throws -> FoundRow?
    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes?
    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element]
    /// Answers a query from this view's rows. `machine` must be from the same moment. Keys expire as of the newest applied entry's time.
    func answer(_ query: Query, _ machine: StateMachine) throws -> Outcome
    /// Calls `body` with the view's rows. `body` has to be short, since closing the view waits for it.
    func withRows<Value: Sendable>(_ body: (any ReadableRows) throws -> Value) throws -> Value
}
