package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// A result or a report from a replica's storage. Calls to the ledger, the table and the snapshots return immediately. Their results come
/// back as these events, in the order of the calls to each of the three.
package enum StorageEvent: Sendable {
    case ledgerCommitted(SyncReceipt)
    case ledgerEntriesRead(LedgerReadRequest, LedgerReadResult)
    case entriesApplied(upTo: Slot, [AppliedCommand])
    /// The table has reached one of the slots at which it hashes its rows, so that replicas can compare their tables.
    case periodicTableHashReady(TableHash)
    /// Answers `TablePort.requestTableHash`. The hash is nil if the slot has not been applied yet, or is so old that its hash is no longer
    /// kept.
    case requestedTableHashReady(TableHash?)
    case readsAnswered([Outcome])
    /// The table has dropped this many of its oldest pending reads, so no `readsAnswered` event will cover them.
    case readsDropped(Int)
    /// The result of `TablePort.readOnSeparateThread`. The outcome is nil if no read-only view of the table could be opened.
    case longReadAnswered(Outcome?)
    /// The outcome of a read that was sent through the log, and took so long that it finished on another thread. It comes after the
    /// `entriesApplied` event for its entry.
    case readThroughLogAnswered(AppliedCommand)
    /// Whether the table has unfinished long commands, and is ready to continue them. The leader then proposes a `Mutation.step`, the entry
    /// that lets it do so. The event comes whenever the value changes.
    case longCommandNeedsStep(Bool)
    /// The table's records of transactions across shards have changed. The event comes before the answers to any later read.
    case transactionRecordsChanged(TransactionRecordChanges)
    case keyExpiryReported(KeyExpiryReport)
    case tableJobDone
    /// Answers `openRowsView`. The view is nil if a second SQLite connection to the table's file can't be opened.
    indirect case rowsViewOpened((any RowsView)?, StateMachine)
    /// The table can't write its next batch until another SQLite connection has finished reading its file. The event repeats while that
    /// lasts.
    case tableWriteBlockedByReader
    /// The next batch of entries to apply does not fit on the disk, because free space has shrunk since the batch was sized. The table's
    /// file is intact, and holds the entries up to this slot. Reopening the replica applies the later ones in smaller batches. The event
    /// repeats.
    case tableBatchExceedsFreeSpace(after: Slot)
    /// The table is damaged, as the text describes, and answers nothing more. The replica has to be closed and opened again, which checks
    /// or rebuilds the table.
    case fileDamaged(String)
    /// A checkpoint has made the table durable up to this slot. A restart no longer needs the log up to there.
    case tableDurable(upTo: Slot)
    /// The free disk space has fallen below the minimum that the node keeps in reserve, or has risen above it again.
    case freeSpaceChanged(hasFreeSpace: Bool)
    /// The slot of the snapshot that is being made is now fixed. The table has just applied that slot.
    case snapshotSlotDetermined(Slot)
    /// Another part of the snapshot that is being made has been copied or hashed.
    case snapshotMakingProgressed
    /// The disk lacks the space for a snapshot. If the snapshot was to be made here, `snapshotReadyToSend` follows with nil. If it comes
    /// from a peer, the transfer waits and this event repeats.
    case noDiskSpaceForSnapshot(DiskShortage)
    case snapshotReadyToSend(SnapshotDescriptor?)
    case snapshotChunkRead(SnapshotChunkRequest, SnapshotChunk?)
    /// The snapshot that is being received is stored up to the byte offset `upTo`, where an interrupted transfer would resume. After a
    /// restart it resumes from the last sync, which is at most 4 MiB earlier.
    case snapshotBytesStored(slot: Slot, upTo: UInt64)
    case snapshotInstalled(InstalledSnapshot)
    /// A received snapshot was unusable, or its transfer was abandoned, and it has been deleted. The text is for an operator.
    case snapshotRefused(slot: Slot, String)
}

/// The outcome of a command that the table has applied. Log entries that hold no command produce none.
package struct AppliedCommand: Hashable, Sendable {
    package enum Kind: Sendable {
        case ordinaryCommand
        /// The entry was a `Mutation.step`, which lets the table continue its unfinished long commands.
        case longCommandStep
        /// A command that could not finish at its own slot, because it was long or its keys were locked, has now finished.
        case deferredCommandFinished
        /// Not a command's outcome. The value only reports keys that a command, such as a long one, has changed after its own slot.
        case keyChangesOnly
    }

    package static let longCommandStep = AppliedCommand(session: .none, sequence: 0, outcome: .done, kind: .longCommandStep)

    package let kind: Kind
    package let session: SessionID
    package let sequence: UInt64
    package let outcome: Outcome
    /// The keys that the command has changed. Nil if there are none, or if `setKeyChangeReporting` is off.
    package let changes: KeyChanges?

    package init(session: SessionID, sequence: UInt64, outcome: Outcome, changes: KeyChanges? = nil, kind: Kind = .ordinaryCommand) {
        self.kind = kind
        self.session = session
        self.sequence = sequence
        self.outcome = outcome
        self.changes = changes
    }

    package init(_ id: CommandID, late outcome: Outcome) {
        self.init(session: id.session, sequence: id.sequence, outcome: outcome, kind: .deferredCommandFinished)
    }
    package init(_ changes: KeyChanges) { self.init(session: .none, sequence: 0, outcome: .done, changes: changes, kind: .keyChangesOnly) }
}

/// The table's report on expiring keys, from which the leader schedules their removal. Its times are those of `GroupClock`, in milliseconds
/// since 1970.
package struct KeyExpiryReport: Hashable, Sendable {
    /// The newest time that an applied entry has carried. The table expires keys as of this time.
    package let newestAppliedEntryTime: UInt64
    /// When the next key expires, or somewhat earlier. Nil if no key has a TTL.
    package let nextKeyExpiryTime: UInt64?
    /// The expired keys that `findExpiredKeys` has found. Nil if the table sends this report on its own, without a search.
    package let expiredKeys: [[UInt8]]?
    /// For each hash in `expiredKeys`, how many of its fields have expired and are to be removed.
    package var expiredHashFieldCounts: [Key: Int] = [:]
    /// Whether recent writes have set TTLs while expired keys awaited removal. The next search then finds extra keys, so that removal keeps
    /// up with those writes (`KeyRemovalCost`).
    package var removalsLagBehindTTLWrites: Bool = false
    package var totalClockSetback: ClockOffset = .zero

    package init(newestAppliedEntryTime: UInt64, nextKeyExpiryTime: UInt64?, expiredKeys: [[UInt8]]?) {
        self.newestAppliedEntryTime = newestAppliedEntryTime
        self.nextKeyExpiryTime = nextKeyExpiryTime
        self.expiredKeys = expiredKeys
    }
}

/// The hash of a table at one slot. If two replicas' hashes differ at the same slot, they have diverged, or a disk has corrupted data.
package struct TableHash: Hashable, Sendable {
    package let slot: Slot
    package let value: UInt64
    /// Whether the table was installed from a peer's snapshot, and no quorum has confirmed its hash since.
    package let isFromUnverifiedSnapshot: Bool

    package init(slot: Slot, value: UInt64, isFromUnverifiedSnapshot: Bool = false) {
        self.slot = slot
        self.value = value
        self.isFromUnverifiedSnapshot = isFromUnverifiedSnapshot
    }
}

/// Changes to the records that a table keeps as a participant in transactions across shards.
package struct TransactionRecordChanges: Sendable {
    /// The new record of each changed transaction. The value is nil if the record has been removed.
    let records: [TransactionID: OpenTransaction?]
    /// Whether `records` lists all open transactions, so that any other one has ended.
    let listsAllOpenTransactions: Bool

    package init(_ parts: [TransactionID: OpenTransaction?]) {
        self.records = parts
        listsAllOpenTransactions = false
    }

    package init(all: [OpenTransaction]) {
        records = Dictionary(uniqueKeysWithValues: all.map { ($0.id, $0) })
        listsAllOpenTransactions = true
    }
}
