import DecreeBackup
import DecreeClient
import DecreeCommands
import DecreeImport
import DecreeInspection
import DecreePaxos
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage

/// Replays one shard's log, and records the effects of its writes in `FormerValues`.
final class ShardReplay: WriteObserver {
    /// The state of a write that has begun, but has not changed anything yet. The write may still be refused.
    private struct StartedWrite {
        let isChosen: Bool
        /// If the write is to be undone: the previous values of its keys, except those that an earlier such write has changed.
        var values: [Key: FormerValues.Value] = [:]
        /// If the write is a flush that is to be undone: the keys that it is about to delete.
        var flushedKeys: [Key] = []
        /// Whether the write has been reported, because one of its steps had an effect or could have had one.
        var isReported = false
    }

    /// The commands that count as writes only if they change a key, since their reply tells the client when they did nothing. Workers send
    /// them to empty queues all the time.
    private static let queuePopCommands: Set<String> = [
        "LPOP", "RPOP", "LMPOP", "LMOVE", "ZPOPMIN", "ZPOPMAX", "ZMPOP", "SPOP", "SMOVE", "XREADGROUP", "XCLAIM", "XAUTOCLAIM",
    ]
    private static let keysPerPage = 1000

    private let shard: String
    private let table: BackupTable
    private let chosen: ChosenCommands
    private let formerValues: FormerValues
    private let onChosenChange: (TracedWrite) throws -> Void
    private var startedWrites: [Slot: StartedWrite] = [:]
    /// The first error of a callback. It is kept here, since the table's callbacks can only throw the table's error type.
    private var failure: (any Error)?

    /// `table` must hold the shard's state before the log's first entry.
    init(
        of shard: String, on table: BackupTable, _ chosen: ChosenCommands, _ formerValues: FormerValues,
        onChosenChange: @escaping (TracedWrite) throws -> Void
    ) {
        self.shard = shard
        self.table = table
        self.chosen = chosen
        self.formerValues = formerValues
        self.onChosenChange = onChosenChange
    }

    /// Whether a command to undo is still unfinished at the end of the log. Set by `run`.
    private(set) var hasUnfinishedChosenCommand = false

    /// Replays the log, and returns the shard's final key transfers. Every few megabytes, `meanwhile` gets the last slot applied.
    func run(_ log: ShardLog, meanwhile: @escaping (Slot) throws -> Void) throws -> KeyTransfers {
        var observer = BackupTable.ReplayObserver()
        observer.tracer = WriteTracer(self)
        observer.onSlotApplied = { [self] slot in try? recordingFailure { try meanwhile(slot) } }
        for part in log.parts {
            do { try table.rollForward(part.log, through: part.end, observer) } catch { throw failure ?? error }
            if let failure { throw failure }
        }
        let deferred = try table.deferredCommands()
        hasUnfinishedChosenCommand = try deferred.unfinishedSlots.contains { slot in
            try log.entry(at: Slot(slot)).map {
                chosen.contains(CommandOrigin(slot: Slot(slot), stamp: $0.stamp, of: $0.command), in: shard)
            }
                ?? false
        }
        let transfers = try table.keyTransfers()
        // An unfinished command may still write its keys.
        if !deferred.isIdle { formerValues.markAsWritten { deferred.write($0) && transfers.serves($0) } }
        return transfers
    }

    private func recordingFailure(_ body: () throws -> Void) throws {
        do { try body() } catch {
            failure = failure ?? error
            throw error
        }
    }

    func willWrite(_ write: TracedWrite, in transfers: KeyTransfers, rows: () -> any ReadableRows) throws {
        var begun = StartedWrite(isChosen: chosen.contains(write.origin, in: shard))
        if begun.isChosen { try recordingFailure { try saveFormerValues(before: write.operations, &begun, transfers, rows()) } }
        startedWrites[write.executionSlot] = begun
    }

    private func saveFormerValues(
        before operations: [any WriteOperation], _ begun: inout StartedWrite, _ transfers: KeyTransfers, _ rows: any ReadableRows
    ) throws {
        let flushed = operations.compactMap { $0 as? Flush }.map(\.database)
        func isFlushed(_ key: Key) -> Bool { flushed.contains { $0 == nil || $0 == DecreeRows.Database(of: key) } && transfers.serves(key) }
        if !flushed.isEmpty { formerValues.markAsWritten { isFlushed($0) && !chosen.flushedKeys.matches($0) } }
        var lastID: UInt64 = 0
        while !flushed.isEmpty, case let page = try rows.keys(after: lastID, limit: Self.keysPerPage), let last = page.last {
            for (_, key) in page where isFlushed(key) {
                if chosen.flushedKeys.matches(key), try rows.state(of: key) != nil { begun.flushedKeys.append(key) }
            }
            lastID = last.id
        }
        for key in [operations.flatMap(\.writtenKeys), begun.flushedKeys].joined()
        where begun.values[key] == nil && !TemporaryKeyNames.isDraft(key) {
            if !formerValues.contains(key) { begun.values[key] = try formerValues.save(key, in: rows) }
        }
    }

    func didWrite(_ write: TracedWrite, _ changes: TracedChanges, isLast: Bool, in transfers: KeyTransfers, rows: () -> any ReadableRows)
        throws
    {
        // A clock reset shifts the table's expiry times, but not those of the saved former values. So treat their keys as overwritten.
        if case .resetClock = write.mutation {
            if isLast { formerValues.markAsWritten(onlyWithTTL: true, where: transfers.serves) }
            return
        }
        // A multi-step command that started before the first entry of the log is never undone.
        var begun = startedWrites.removeValue(forKey: write.executionSlot) ?? StartedWrite(isChosen: false)
        defer { if !isLast { startedWrites[write.executionSlot] = begun } }
        guard begun.isChosen else {
            changes.keys.forEach(formerValues.markAsWritten)
            if !formerValues.isEmpty, !write.isRefused, !exchange(&begun.isReported, with: true) { markKeysAsWritten(of: write, transfers) }
            return
        }
        // A multi-step flush counts from its first step. That step hides all keys, so a client may recreate one before the last.
        let hasFlushed = changes.removesAllKeys || !isLast && write.mutation.transaction == nil
        let keys = changes.keys + (hasFlushed ? exchange(&begun.flushedKeys, with: []) : [])
        var hasChanged = false
        for key in keys {
            guard let value = begun.values.removeValue(forKey: key) else {
                hasChanged = hasChanged || formerValues.contains(key)
                continue
            }
            // Removing the row of an expired key changes nothing.
            if value.isAbsent, isLast, try rows().state(of: key) == nil { continue }
            formerValues.add(value, of: key)
            hasChanged = true
        }
        if hasChanged, !exchange(&begun.isReported, with: true) { try recordingFailure { try onChosenChange(write) } }
    }

    /// Marks a write's keys as written, even if it changed nothing: a second `DEL` still tells its client that the key is gone.
    private func markKeysAsWritten(of write: TracedWrite, _ transfers: KeyTransfers) {
        for operation in write.operations {
            if let flush = operation as? Flush {
                formerValues.markAsWritten {
                    (flush.database ?? DecreeRows.Database(of: $0)) == DecreeRows.Database(of: $0) && transfers.serves($0)
                }
            }
            let keys = operation.writtenKeys.filter { formerValues.contains($0) && !formerValues.isWrittenSince($0) }
            if !keys.isEmpty, !operation.commandNames.contains(where: Self.queuePopCommands.contains) {
                keys.forEach(formerValues.markAsWritten)
            }
        }
    }
}

extension TracedWrite {
    fileprivate var operations: [any WriteOperation] { mutation.loggedCommands.flatMap(\.writes).map(\.operation) }
}
