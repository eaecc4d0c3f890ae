package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// The ports are what a replica needs from its surroundings. Calls return at once. Completions come back to the replica's owner as
/// `StorageEvent`s, in the order of the calls within each port.

/// The ledger, which holds the promise and the log. A failed write or sync ends the process; it never comes back as an event.
package protocol LedgerPort: AnyObject {
    /// Commits and syncs a write; answered by `ledgerCommitted`. At most one write is under way at a time.
    func commit(_ write: LedgerWrite)
    /// Reads rows `from` to at most `through`, without a gap and at most `byteLimit` bytes; answered by `ledgerEntries`.
    func read(_ request: LedgerRead)
    /// Says that rows up to `upTo` are not needed any more. The ledger forgets them along with later commits, or while it is idle: any
    /// number at once, but in small steps while the log is too large. It may forget only what the table holds durably (`tableDurable`).
    /// Never answered.
    func compact(upTo: Slot, durableUpTo: Slot)
    /// Lets the log exceed its limit by this many bytes, as far as the disk has ample room. Never answered.
    func extendLog(byBytes count: Int)
}

extension LedgerPort {
    package func extendLog(byBytes count: Int) {}
}

package struct LedgerRead: Hashable, Sendable {
    package let token: UInt64
    package let from: Slot
    package let through: Slot
    package let byteLimit: Int

    package init(token: UInt64, from: Slot, through: Slot, byteLimit: Int) {
        self.token = token
        self.from = from
        self.through = through
        self.byteLimit = byteLimit
    }
}

/// Short reads of a table on the caller's thread. The table refuses if it is busy or has not reached the point, if the read would wait for the disk or take more
/// than some microseconds, or if the answer would be `expiryPending`. Nothing has happened then.
package protocol InlineTable: AnyObject {
    /// Nil for a refusal.
    func answerInline(_ query: Query, at point: ReadPoint) -> Outcome?
    /// Calls `body` with a string of at most `ReadPoint.lentBytesMax`, or with nil if the key does not exist. The bytes are valid only during the
    /// call. False for a refusal, for a longer string, and for a collection.
    func lendString(of key: Key, at point: ReadPoint, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool
    /// For any work that only reads. The rows throw where the work is not short, and are valid only during the call.
    func readInline(at point: ReadPoint, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome?
}

extension InlineTable {
    package func answerInline(_ query: Query, at point: ReadPoint) -> Outcome? { nil }
    package func lendString(of key: Key, at point: ReadPoint, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool { false }
    package func readInline(at point: ReadPoint, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome? { nil }
}

/// What a read at once has to see.
package struct ReadPoint: Hashable, Sendable {
    /// The table is locked while it lends a string.
    package static let lentBytesMax: Int = 1024

    /// The table has to have applied this slot.
    package let slot: Slot
    package let time: ReadTime

    package init(slot: Slot = .none, time: ReadTime = ReadTime()) {
        self.slot = slot
        self.time = time
    }
}

/// The table: keys and values. It applies entries in slot order. A read sees everything that was applied before the read was handed over.
package protocol TablePort: InlineTable {
    /// The bytes that the table's file used at its last checkpoint, and so about those of a snapshot. 0 before the first.
    var byteCount: Int { get }
    /// Whether the applied entries say which keys the shard serves. It is true before `applied` reports the entry that does.
    var hasRange: Bool { get }
    /// Answered by `applied`.
    func apply(_ entries: [SlottedEntry])
    /// Answered by `answers`, in the order of the queries. Entries that are handed over later may pass reads that wait behind a long one.
    func read(_ queries: [Query], at time: ReadTime)
    /// Drops the oldest reads that have not begun, until at most `count` are left. Answered by `readsDropped`, if there were any.
    func dropReads(keeping count: Int)
    /// Long reads up to this number need no answer any more. Each still gets its `longAnswer`.
    func dropLongReads(through number: UInt64)
    /// Runs the job on the table's thread, in order with entries and reads; answered by `jobDone`.
    func run(_ job: any TableJob)
    /// Answered by `viewOpened`, in order with entries.
    func openView()
    /// Asks for keys that have expired at this time, for the leader to have them deleted; answered by `expiry`. Each key is named once.
    /// From the first such call on, `expiry` also reports a key that expires earlier than was said last.
    /// With `fromStart` the table names earlier keys again. Each new ballot needs that, since the last one may not have deleted them.
    /// The table names keys for its debt (`ExpiryWork`), and without `onlyDebt` for one entry more.
    func findExpired(at time: UInt64, fromStart: Bool, onlyDebt: Bool)
    /// Whether `applied` has to say which keys the commands have changed.
    func reportChanges(_ isWanted: Bool)
    /// Asks for the hash that the table's rows had at this slot; answered by `rowsHashed`, in the order of the questions.
    func hashRows(at slot: Slot)
    /// Fails as damaged if the table has lost these rows. It then answers no later read.
    func check(_ missing: MissingRows)
}

/// Work that reads a table's rows with plain calls. It keeps its own results.
package protocol TableJob: Sendable {
    /// The keys that the job will probably read. The table fetches them first.
    var keys: [Key] { get }

    /// Must not keep `rows`: the table's next write would copy all that it has in memory. Throws only the errors of `rows`.
    func run(on rows: any ReadableRows, _ machine: StateMachine) throws
}

/// A table's rows as they were at one moment, for any thread. It keeps the table's file open.
package protocol RowsView: AnyObject, Sendable {
    func row(of key: Key) throws -> FoundRow?
    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes?
    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element]
}

extension TablePort {
    package var byteCount: Int { 0 }
    package func reportChanges(_ isWanted: Bool) {}
    package func dropReads(keeping count: Int) {}
    package func dropLongReads(through number: UInt64) {}

    /// Reads as of the log's time.
    package func read(_ queries: [Query]) { read(queries, at: ReadTime()) }
}

/// The time for reads of a table, in milliseconds since 1970.
package struct ReadTime: Hashable, Sendable {
    /// The group's time. 0 where it is not known: then the log's time counts.
    package let time: UInt64
    /// If set, no answer may depend on a key that has expired after the log's time, since another leader might still find the key.
    /// Such an answer is `Outcome.failed(.expiryPending)`.
    package let followsLog: Bool
    package let wait: DeferredCommands.Wait

    package init(time: UInt64 = 0, followsLog: Bool = false, wait: DeferredCommands.Wait = .writers) {
        self.wait = wait
        self.time = time
        self.followsLog = followsLog
    }
}

/// What a leader has to know of keys that expire. Its times are the group's.
package struct TableExpiry: Hashable, Sendable {
    /// The log's time.
    package let time: UInt64
    /// When the next key expires, or somewhat earlier. Nil if none does.
    package let next: UInt64?
    /// Nil unless this answers `findExpired`.
    package let expired: [[UInt8]]?
    /// For the hashes among `expired`: how many of their fields are to be removed.
    package var fieldCounts: [Key: Int] = [:]
    /// Writes have caused a debt that the next search pays.
    package var hasDebt: Bool = false
    package var clockOffset: ClockOffset = .zero

    package init(time: UInt64, next: UInt64?, expired: [[UInt8]]?) {
        self.time = time
        self.next = next
        self.expired = expired
    }
}

/// A replica's snapshots: files that hold the table at one slot, made for others or received from them. Work on these files runs beside the
/// table's own, in small steps, so that neither applying nor reading waits for long.
package protocol SnapshotPort: AnyObject {
    /// Offers the newest snapshot at `atLeast` or above. Makes one now if there is none, or if `isFresh`. Answered by `snapshotOffered` once
    /// the snapshot is complete, with nil if none can be made (the table is below `atLeast`, or the disk lacks room).
    func offer(atLeast: Slot, isFresh: Bool)
    /// Reads a piece of a snapshot that was offered; answered by `snapshotRead`, with nil if the snapshot is not kept any more.
    func read(_ request: ChunkRequest)
    /// Stores a piece of a peer's snapshot; answered by `snapshotStored`. A sync follows every few pieces. A chunk of a different snapshot
    /// than the last one begins a new transfer.
    func store(_ chunk: SnapshotChunk)
    /// Verifies a snapshot that was received completely, makes it the table, and applies the ledger's rows after it up to `replayThrough`.
    /// Answered by `snapshotInstalled`, or by `snapshotRefused` if the snapshot was invalid and has been deleted.
    func install(slot: Slot, replayThrough: Slot)
    /// Passes on how an offered snapshot compares with the tables of a quorum. Never answered.
    func judge(_ slot: Slot, _ judgement: SnapshotJudgement)
}

package enum SnapshotJudgement: Hashable, Sendable {
    /// A quorum had the same rows at the snapshot's slot. The snapshot may replace this replica's own table.
    case isRight
    /// Other replicas' tables contradict the snapshot, or each other, and no quorum agrees. The snapshot is deleted.
    case isDisputed
    /// A quorum had other rows. The snapshot is deleted, and the table that it was made from is discarded.
    case isWrong
    /// A backup has found damaged rows in the snapshot. The replica reads them itself, and if they are damaged, checks its table.
    case isDoubted
}

package struct ChunkRequest: Hashable, Sendable {
    package let token: UInt64
    package let slot: Slot
    package let offset: UInt64

    package init(token: UInt64, slot: Slot, offset: UInt64) {
        self.token = token
        self.slot = slot
        self.offset = offset
    }
}

package struct SnapshotOffer: Hashable, Sendable {
    package let slot: Slot
    package let byteCount: UInt64
    package let hash: UInt64
    /// The hash by which its rows have to be compared with other replicas' rows; nil once a quorum has confirmed them.
    package let rows: TableHash?

    package init(slot: Slot, byteCount: UInt64, hash: UInt64, rows: TableHash? = nil) {
        self.slot = slot
        self.byteCount = byteCount
        self.hash = hash
        self.rows = rows
    }
}

/// The outcome of an applied command. Entries that are not commands have none.
package struct AppliedCommand: Hashable, Sendable {
    package enum Kind: Sendable {
        case entry
        /// The entry was a `Mutation.step`.
        case step
        /// A deferred command has finished, after its entry.
        case late
        /// A deferred command has changed keys.
        case changes
    }

    package static let step = AppliedCommand(session: .none, sequence: 0, outcome: .done, kind: .step)

    package let kind: Kind
    package let session: SessionID
    package let sequence: UInt64
    package let outcome: Outcome
    /// Nil if nothing has changed, or `reportChanges` is off.
    package let changes: KeyChanges?

    package init(session: SessionID, sequence: UInt64, outcome: Outcome, changes: KeyChanges? = nil, kind: Kind = .entry) {
        self.kind = kind
        self.session = session
        self.sequence = sequence
        self.outcome = outcome
        self.changes = changes
    }

    package init(_ id: CommandID, late outcome: Outcome) {
        self.init(session: id.session, sequence: id.sequence, outcome: outcome, kind: .late)
    }
    package init(_ changes: KeyChanges) { self.init(session: .none, sequence: 0, outcome: .done, changes: changes, kind: .changes) }
}

/// The hash of a table at one slot. Replicas that differ there have diverged, or a disk has corrupted something.
package struct TableHash: Hashable, Sendable {
    package let slot: Slot
    package let value: UInt64
    /// The table came from a peer, and no quorum has confirmed its hash since.
    package let isCopy: Bool

    package init(slot: Slot, value: UInt64, isCopy: Bool = false) {
        self.slot = slot
        self.value = value
        self.isCopy = isCopy
    }
}

/// How a table's parts of transactions across shards have changed.
package struct PartChanges: Sendable {
    /// Nil for a part that is gone.
    let parts: [TransactionID: OpenTransaction?]
    /// All others are gone.
    let isComplete: Bool

    package init(_ parts: [TransactionID: OpenTransaction?]) {
        self.parts = parts
        isComplete = false
    }

    package init(all: [OpenTransaction]) {
        parts = Dictionary(uniqueKeysWithValues: all.map { ($0.id, $0) })
        isComplete = true
    }
}

package enum StorageEvent: Sendable {
    case ledgerCommitted(SyncReceipt)
    case ledgerEntries(LedgerRead, LogRows)
    case applied(upTo: Slot, [AppliedCommand])
    /// A table hash that was due among the applied entries.
    case hashed(TableHash)
    /// Nil if the slot has not been applied yet, or was applied too long ago.
    case rowsHashed(TableHash?)
    case answers([Outcome])
    /// Takes the place of the answers to this many reads.
    case readsDropped(Int)
    /// For each answer `takesLong`, in their order. The numbers ascend by one. Without an outcome the read has been dropped.
    case longAnswer(number: UInt64, Outcome?)
    /// The outcome of long reads that stand in the log.
    case answeredLate(AppliedCommand)
    /// Whether the table has deferred commands, and room for their next step. It comes at each change.
    case wantsStep(Bool)
    /// It comes before the answers to later reads.
    case parts(PartChanges)
    case expiry(TableExpiry)
    case jobDone
    /// The view is nil if the file can't be opened once more.
    indirect case viewOpened((any RowsView)?, StateMachine)
    /// The table writes no batch until a reader of its file has left. It comes again while that lasts.
    case tableWaitsForReader
    /// The table answers nothing more, for this reason. The replica has to be closed and opened again, which checks or rebuilds the table.
    case tableDamaged(String)
    /// A checkpoint has made the table durable up to here. Its rows do not need the log any more.
    case tableDurable(upTo: Slot)
    /// The free disk space has fallen below the reserve, or is above it again.
    case freeSpaceChanged(hasFreeSpace: Bool)
    /// The snapshot that is being made will stand at this slot, which the table has just applied.
    case snapshotSealed(Slot)
    /// A snapshot is not made, and `snapshotOffered` follows. Or a peer's snapshot waits to be stored, and this event repeats.
    case snapshotLacksSpace(DiskShortage)
    case snapshotOffered(SnapshotOffer?)
    case snapshotRead(ChunkRequest, SnapshotChunk?)
    /// All bytes before `upTo` are stored, and an interrupted transfer of this snapshot continues there. After a restart it continues from
    /// the last sync, which is at most 4 MiB earlier.
    case snapshotStored(slot: Slot, upTo: UInt64)
    case snapshotInstalled(InstalledSnapshot)
    /// A received snapshot was unusable, or its transfer was abandoned, and it has been deleted. The text is for an operator.
    case snapshotRefused(slot: Slot, String)
}

/// The network to the other nodes. It may lose, duplicate, delay and reorder messages, and never blocks.
package protocol NetworkPort: AnyObject {
    /// Sends to the same shard's replica on `envelope.to.node`.
    func send(_ envelope: Envelope, shard: ShardID)
    /// Sends to the same shard's replica or client on `node`. Messages stay in order while one connection lasts.
    func send(_ message: ServiceMessage, to node: NodeID, shard: ShardID)
    /// Sends everything now, and does not wait until all that is ready has been handed over.
    func flush()
}

/// The two clocks of a machine.
package protocol Clocks: AnyObject {
    var now: Instant { get }
    /// The wall clock.
    var stamp: Stamp { get }
}

/// Time, random numbers and event loop iterations, supplied from outside.
package protocol TimingPort: Clocks {
    func random() -> UInt64
    /// Asks for one `endIteration()` after everything that is ready now has been handed over. Further calls before that change nothing.
    func requestIteration()
    /// Runs `work` once the other shards of this thread have ended their iterations too.
    func afterIterations(_ work: @escaping () -> Void)
    /// Asks for one `woke()` at about `instant`. This replaces the previous request.
    func wake(at instant: Instant)
}

extension TimingPort {
    package func afterIterations(_ work: @escaping () -> Void) { work() }
}
