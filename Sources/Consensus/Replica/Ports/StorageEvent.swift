package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// A completion or a report from a replica's storage. The ports' calls return immediately, and their results come back to the replica's
/// owner as these events, in the order of the calls within each port.
package enum StorageEvent: Sendable {
    case ledgerCommitted(SyncReceipt)
    case ledgerEntries(LedgerRead, LogRows)
    case applied(upTo: Slot, [AppliedCommand])
    /// The table has computed one of its periodic hashes while it applied entries.
    case tableHashed(TableHash)
    /// Answers `hashRows`. The hash is nil if the slot has not been applied yet, or was applied too long ago.
    case rowsHashed(TableHash?)
    case answers([Outcome])
    /// The table has dropped this many of its oldest reads, which get no `answers`.
    case readsDropped(Int)
    /// The result of a read that the table has first answered with `takesLong`. These come in the order of the reads, numbered
    /// consecutively. The outcome is nil if the read was dropped.
    case longAnswer(number: UInt64, Outcome?)
    /// The outcome of a long read that went through the log. It comes after the `applied` event for its entry.
    case loggedReadAnswered(AppliedCommand)
    /// Whether the leader should propose a `Mutation.step`: the table has deferred commands, and capacity for their next step. The event
    /// comes whenever the value changes.
    case stepWantedChanged(Bool)
    /// The table's records of transactions across shards have changed. The event comes before the answers to any later read.
    case transactionRecordsChanged(TransactionRecordChanges)
    case expiry(TableExpiry)
    case jobDone
    /// Answers `openView`. The view is nil if the table's file can't be opened a second time.
    indirect case viewOpened((any RowsView)?, StateMachine)
    /// The table can't write its next batch until a reader of its file has finished. The event repeats while that lasts.
    case tableWaitsForReader
    /// The table answers nothing more, for this reason. The replica has to be closed and opened again, which checks or rebuilds the table.
    case tableDamaged(String)
    /// A checkpoint has made the table durable up to this slot. A restart no longer needs the log up to there.
    case tableDurable(upTo: Slot)
    /// The free disk space has fallen below the reserve, or is above it again.
    case freeSpaceChanged(hasFreeSpace: Bool)
    /// The slot of the snapshot that is being made is now fixed: it is this one, which the table has just applied.
    case snapshotSealed(Slot)
    /// The disk lacks the space for a snapshot. For one that was to be made here, `snapshotOffered` follows with nil. For one from a peer,
    /// the transfer waits and this event repeats.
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

/// The outcome of an applied command. Entries that are not commands have none.
package struct AppliedCommand: Hashable, Sendable {
    package enum Kind: Sendable {
        case entry
        /// The entry was a `Mutation.step`.
        case step
        /// A deferred command has finished, later than its own entry was applied.
        case deferredOutcome
        /// Not an outcome: it only carries the keys that a deferred command has changed.
        case changes
    }

    package static let step = AppliedCommand(session: .none, sequence: 0, outcome: .done, kind: .step)

    package let kind: Kind
    package let session: SessionID
    package let sequence: UInt64
    package let outcome: Outcome
    /// The keys that the command has changed. Nil if there are none, or if `reportChanges` is off.
    package let changes: KeyChanges?

    package init(session: SessionID, sequence: UInt64, outcome: Outcome, changes: KeyChanges? = nil, kind: Kind = .entry) {
        self.kind = kind
        self.session = session
        self.sequence = sequence
        self.outcome = outcome
        self.changes = changes
    }

    package init(_ id: CommandID, late outcome: Outcome) {
        self.init(session: id.session, sequence: id.sequence, outcome: outcome, kind: .deferredOutcome)
    }
    package init(_ changes: KeyChanges) { self.init(session: .none, sequence: 0, outcome: .done, changes: changes, kind: .changes) }
}

/// The table's report on expiring keys, from which the leader schedules their removal. All times are the group's time.
package struct TableExpiry: Hashable, Sendable {
    /// The log's time: the newest time in an applied entry.
    package let time: UInt64
    /// When the next key expires, or somewhat earlier. Nil if no key has a TTL.
    package let nextExpiry: UInt64?
    /// The expired keys that `findExpired` has found. Nil if the table sends this report unasked.
    package let expiredKeys: [[UInt8]]?
    /// For the hashes among `expiredKeys`: how many of their fields are to be removed.
    package var fieldCounts: [Key: Int] = [:]
    /// Whether recent writes of TTLs owe removals (`ExpiryWork`). The next search finds keys for those.
    package var hasDebt: Bool = false
    package var clockOffset: ClockOffset = .zero

    package init(time: UInt64, nextExpiry: UInt64?, expiredKeys: [[UInt8]]?) {
        self.time = time
        self.nextExpiry = nextExpiry
        self.expiredKeys = expiredKeys
    }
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

/// Changes to the records that a table keeps as a participant in transactions across shards.
package struct TransactionRecordChanges: Sendable {
    /// The new record of each changed transaction. The value is nil if the record has been removed.
    let records: [TransactionID: OpenTransaction?]
    /// Whether `records` lists all open transactions, so that any other one has ended.
    let isComplete: Bool

    package init(_ parts: [TransactionID: OpenTransaction?]) {
        self.records = parts
        isComplete = false
    }

    package init(all: [OpenTransaction]) {
        records = Dictionary(uniqueKeysWithValues: all.map { ($0.id, $0) })
        isComplete = true
    }
}
