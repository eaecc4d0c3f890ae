package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// The table, which holds the keys and values. It applies entries in slot order. A read sees all entries that the table was given before
/// it.
package protocol TablePort: InlineTable {
    /// The size of the table's data at its last checkpoint, which is about the size of a snapshot. 0 before the first checkpoint.
    var byteCount: Int { get }
    /// Whether an applied entry has recorded which keys the shard serves. This turns true before the `applied` event for that entry
    /// arrives.
    var hasKeyRange: Bool { get }
    /// Applies chosen entries; answered by `applied`.
    func apply(_ entries: [SlottedEntry])
    /// Runs the queries; answered by `answers`, in the same order. While reads wait behind a long one, the table may apply later entries
    /// first.
    func read(_ queries: [Query], at time: ReadTime)
    /// Drops the oldest reads that have not begun, until at most `count` are left. Answered by `readsDropped`, if there were any.
    func dropReads(keeping count: Int)
    /// Lets the table skip the long reads up to this number. Each still gets its `longAnswer`, which has no outcome if it was skipped.
    func dropLongReads(through number: UInt64)
    /// Runs the job on the table's thread, in order with entries and reads; answered by `jobDone`.
    func run(_ job: any TableJob)
    /// Opens a `RowsView` that includes all entries given so far; answered by `viewOpened`.
    func openView()
    /// Searches for keys that have expired by `time`, so that the leader can propose their removal; answered by `expiry`. After the first
    /// call, `expiry` also comes unasked when a key will expire earlier than last reported.
    ///
    /// Each key is reported once, unless `fromStart` is set. A new ballot needs that, since the previous leader may not have deleted its
    /// keys. The search finds as many keys as recent writes owe (their debt, see `ExpiryWork`), and one entry's worth more unless
    /// `onlyDebt` is set.
    func findExpired(at time: UInt64, fromStart: Bool, onlyDebt: Bool)
    /// Sets whether `applied` events list the keys that the commands have changed.
    func reportChanges(_ isWanted: Bool)
    /// Asks for the hash that the table's rows had at this slot; answered by `rowsHashed`, in the order of the calls.
    func hashRows(at slot: Slot)
    /// Checks whether rows that a reader has missed were lost to damage. If so, the table reports `tableDamaged`, and answers no later
    /// read.
    func checkForDamage(_ missing: MissingRows)
}

extension TablePort {
    package var byteCount: Int { 0 }
    package func reportChanges(_ isWanted: Bool) {}
    package func dropReads(keeping count: Int) {}
    package func dropLongReads(through number: UInt64) {}

    /// Reads as of the log's time.
    package func read(_ queries: [Query]) { read(queries, at: ReadTime()) }
}

/// Work that runs on the table's thread and reads its rows synchronously. The job stores its own results.
package protocol TableJob: Sendable {
    /// The keys that the job will probably read. The table fetches them first.
    var keys: [Key] { get }

    /// Does the work, and throws only the errors of `rows`. The job must not retain `rows`, or the table's next write would copy all that
    /// the table has in memory.
    func run(on rows: any ReadableRows, _ machine: StateMachine) throws
}

/// A read-only view of a table's rows at one moment, usable on any thread. It keeps the table's file open.
package protocol RowsView: AnyObject, Sendable {
    func row(of key: Key) throws -> FoundRow?
    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes?
    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element]
}
