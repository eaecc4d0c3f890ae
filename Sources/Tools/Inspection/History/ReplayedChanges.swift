import DecreeBackup
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeStorage

/// Finds a key's changes in one shard, by replaying the shard's log on a snapshot.
final class ReplayedChanges {
    private let key: Key
    private let shard: String
    private let nodeNames: [NodeID: String]
    private let output: HistoryOutput
    /// The changes up to this slot were already listed.
    private let overlapEndSlot: Slot?
    private var tracker: ValueTracker
    private var expiresAt: UInt64?

    init(of key: Key, in shard: String, overlapEndSlot: Slot?, _ nodeNames: [NodeID: String], _ output: HistoryOutput) {
        self.key = key
        self.shard = shard
        self.overlapEndSlot = overlapEndSlot
        self.nodeNames = nodeNames
        self.output = output
        tracker = ValueTracker(key)
    }

    /// Replays the log, and prints the key's changes. For the last log of the history, pass `commits`: those cross-shard transactions are
    /// then committed at the end, and multi-step commands are finished.
    func list(_ log: BackupLog, in replay: ScratchReplay, snapshotTime: UInt64? = nil, committing commits: [TransactionID: [PreparedSlot]]?)
        throws
    {
        let (slot, stamp, _) = try replay.table.appliedPosition()
        // After a gap in the history, prefer the snapshot's time. A restored cluster's table may have a timestamp from before the gap.
        let time = (output.hasAnyLine ? snapshotTime : nil) ?? stamp.rawValue
        var first = overlapEndSlot == nil ? HistoryLine(shard: shard, slot: slot, time: time, cause: .snapshot) : nil
        // Omit the initial state of a shard that starts empty and receives the key later. It would wrongly show the key as absent.
        if slot == .none, output.hasAnyLine { first = nil }
        var observer = BackupTable.ReplayObserver()
        observer.tracer = KeyChangeTracer(key) { [self] change, rows in
            let value = try tracker.read(from: rows, changed: change?.changedElements)
            defer { expiresAt = value.expiresAt }
            first?.value = value
            let line = first.take()
            if let change { try add(change, value) } else if let line { try output.add(line) }
        }
        try replay.run(log, through: log.lastSlot, of: shard, observer)
        guard let commits, try StoredTable(path: replay.table.path).mayHaveUnfinishedWrite(key) else { return }
        try replay.table.settleAllButUndecidedTransactions(committing: commits, observer)
        guard try StoredTable(path: replay.table.path).mayHaveUnfinishedWrite(key) else { return }
        // Add a note, but don't count it as a gap, since the log of any busy key ends in the middle of a transaction.
        output.notes.append("a transaction across shards holds the key where the log of \(shard) ends: its change is not listed")
    }

    private func add(_ change: KeyChangeTracer.Change, _ value: KeyValue) throws {
        guard change.appliedAt > overlapEndSlot ?? .none else { return }
        var line = HistoryLine(change.mutation, of: key, in: shard, from: change.origin, nodeNames)
        line.value = value
        line.appliedAt = change.appliedAt
        // Report the expiry at the key's expiry time, not when an entry removed the row. Skip that if a clock reset has moved the time.
        if let expiresAt, expiresAt <= change.timeMilliseconds, value.expiresAt ?? .max > change.timeMilliseconds {
            try output.add(HistoryLine(shard: shard, slot: line.slot, time: min(expiresAt, line.time), cause: .expired, value: KeyValue()))
        }
        try output.add(line)
    }
}
