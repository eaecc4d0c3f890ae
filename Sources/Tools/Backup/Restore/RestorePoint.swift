import DecreeClient
import DecreeClusterFile
import DecreeCommands
package import DecreePaxos
import DecreeRows
package import DecreeSQLite
import DecreeShardState
import DecreeSharding
package import DecreeStorage

/// A writable copy of a shard's table, and the log that can be replayed on it.
package struct TableWithLog {
    package let name: String
    package let table: BackupTable
    let log: BackupLog
    /// The slot of the last entry in the table.
    let start: Slot
    /// An upper bound on the times of the table's entries, in milliseconds since 1970.
    let time: UInt64
    let times: EntryWriteTimes

    /// `takenBy` is a time at which the table is known to have existed. `followedUntil` is when the continuous backup last fetched logs.
    package init(name: String, table: BackupTable, log: BackupLog, takenBy: UInt64 = .max, followedUntil: UInt64? = nil)
        throws(StorageError)
    {
        var times = try log.entryWriteTimes()
        if let followedUntil, let last = try log.entry(at: log.lastSlot) {
            times.isLastStampAheadOfNodeClocks = last.stamp.rawValue > followedUntil + EntryWriteTimes.clockSkewMillisecondsMax
        }
        self.name = name
        self.table = table
        self.log = log
        self.times = times
        let (slot, stamp, _) = try table.appliedPosition()
        guard log.slotBeforeFirstEntry <= slot, slot <= log.lastSlot else {
            throw StorageError(
                .damaged, "the table of \(name) is at slot \(slot), which its log does not continue: restore from another source")
        }
        start = slot
        time = min(stamp.rawValue, takenBy)
    }

    var pointTooEarlyFailure: ExitFailure {
        .configuration("\(name) reaches back only to \(TimeText.of(time)), slot \(start): no older table has a log")
    }

    /// The last slot before the first entry that is later than `instant`.
    func end(at instant: UInt64) throws -> Slot {
        guard time <= instant else { throw pointTooEarlyFailure }
        var end = start
        try log.forEachEntryBatch(after: start, through: log.lastSlot) { entries in
            for row in entries where row.slot == end.next && times.estimatedUnixMilliseconds(of: row) <= instant { end = row.slot }
        }
        return end
    }
}

/// How far a restore applies the logs.
package enum RestorePoint: Hashable, Sendable {
    case end
    /// A time by the nodes' clocks, in milliseconds since 1970.
    case until(UInt64)
    case before(CommandName)

    /// Whether the entry after `end` in the shard's log is the entry that `--before` names, or this shard's share of the named flush.
    func isNextEntry(after end: Slot?, in shard: TableWithLog) throws(StorageError) -> Bool {
        guard case .before(let name) = self, let end, let entry = try shard.log.entry(at: end.next) else { return false }
        return name.shard == nil || name.shard == shard.name || entry.flush != nil
    }

    /// Returns the shards whose backed-up logs may end before the entry that `--before` names. A continuous backup that can't reach one
    /// shard continues with the others, so it is complete only up to `followedUntil`.
    func shardsEndingEarlier(among shards: [TableWithLog], followedUntil: UInt64, ends: [String: Slot]) throws(StorageError) -> [String] {
        guard case .before(let name) = self, let named = shards.first(where: { name.isInShard($0.name, shardCount: shards.count) }),
            let entry = try named.log.entry(at: name.slot),
            named.times.estimatedUnixMilliseconds(of: SlottedEntry(slot: name.slot, entry: entry)) > followedUntil
                + EntryWriteTimes.clockSkewMillisecondsMax
        else { return [] }
        return shards.filter { ends[$0.name] == $0.log.lastSlot }.map(\.name)
    }

    /// Returns a warning if the entry that `--before` names has several commands, since the operator may have meant only one of them.
    func sharedEntryWarning(in shards: [TableWithLog]) throws(StorageError) -> String? {
        guard case .before(let name) = self, name.position == nil,
            let shard = shards.first(where: { name.isInShard($0.name, shardCount: shards.count) }),
            let all = try shard.log.entry(at: name.slot)?.command?.mutation.loggedCommands, all.count > 1
        else { return nil }
        let quoting = KeyQuoter(KeyText.quoted)
        let texts = all.prefix(SharedWrites.countMax).flatMap(\.writes).map { $0.operation.text(quoting) }.joined(separator: "; ")
        return "slot \(name.slot) holds \(all.count) commands of one pipeline, and --before leaves out all of them: \(texts)"
    }
}

extension Entry {
    /// The entry's command, if it is a flush or prepares one.
    var flush: SessionCommand? { command.flatMap { $0.mutation.isOrPreparesFlush ? $0 : nil } }
}

extension BackupLog {
    package func entry(at slot: Slot) throws(StorageError) -> Entry? {
        guard slot > slotBeforeFirstEntry else { return nil }
        var found: Entry?
        try forEachEntryBatch(after: slot.advanced(by: -1), through: slot) { found = $0.first?.entry }
        return found
    }
}
