import DecreeClient
import DecreeClusterFile
import DecreeCommands
package import DecreePaxos
import DecreeRows
package import DecreeSQLite
import DecreeShardState
import DecreeSharding
package import DecreeStorage

/// A shard's table, which may be changed, and a log that continues it.
package struct LoggedShard {
    package let name: String
    package let table: BackupTable
    let log: BackupLog
    /// The last entry that the table has.
    let start: Slot
    /// The table has no entry of a later time, in milliseconds since 1970.
    let time: UInt64
    let times: EntryWriteTimes

    /// `takenBy` is a time at which the table is known to have existed. `followedUntil` is that of a follower's last round.
    package init(name: String, table: BackupTable, log: BackupLog, takenBy: UInt64 = .max, followedUntil: UInt64? = nil)
        throws(StorageError)
    {
        var times: EntryWriteTimes = try log.entryWriteTimes()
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
}

/// How far a restore applies the logs.
package enum RestorePoint: Hashable, Sendable {
    case end
    /// By the clocks of the nodes, in milliseconds since 1970.
    case until(UInt64)
    /// The shard may be left out if there is only one.
    case before(shard: String?, Slot)

    /// The parts of a flush that is no transaction reach the shards within this time.
    private static let flushMilliseconds: UInt64 = 10_000

    /// The last slot of each shard that may be applied.
    package func ends(of shards: [LoggedShard]) throws -> [Slot] {
        switch self {
        case .end: return shards.map(\.log.lastSlot)
        case .until(let time): return try shards.map { try Self.end(of: $0, at: time) }
        case .before(let name, let slot):
            guard let named = shards.first(where: { $0.name == name || name == nil && shards.count == 1 }) else {
                throw ExitFailure.usage(
                    "--before takes SHARD:SLOT, with a shard such as \(shards.first?.name ?? "shard1"), as the node's log says it")
            }
            guard slot > named.start, let entry = try named.log.entry(at: slot) else {
                throw ExitFailure.configuration("\(named.name) reaches only the slots behind \(named.start), up to \(named.log.lastSlot)")
            }
            let time: UInt64 = named.times.estimatedUnixMilliseconds(of: SlottedEntry(slot: slot, entry: entry))
            return try shards.map { shard in
                if let own = entry.flush,
                    let flush = try Self.flush(in: shard, like: own, near: time, at: shard.name == named.name ? slot : nil)
                {
                    guard flush > shard.start else { throw Self.tooEarly(shard) }
                    return flush.advanced(by: -1)
                }
                return shard.name == named.name ? slot.advanced(by: -1) : try Self.end(of: shard, at: time)
            }
        }
    }

    /// Whether the shard's log has the named entry right after `end`, or its own part of the named flush.
    func namesEntry(after end: Slot?, in shard: LoggedShard) throws(StorageError) -> Bool {
        guard case .before(let name, _) = self, let end, let entry = try shard.log.entry(at: end.next) else { return false }
        return name == nil || name == shard.name || entry.flush != nil
    }

    /// The shards of a continuous backup whose logs may end before the named entry. The backup goes on with the other shards while it can't
    /// reach one, and has all writes only up to `followedUntil`.
    func shardsEndingEarlier(among shards: [LoggedShard], followedUntil: UInt64, ends: [String: Slot]) throws(StorageError) -> [String] {
        guard case .before(let name, let slot) = self, let named = shards.first(where: { name == nil || $0.name == name }),
            let entry = try named.log.entry(at: slot),
            named.times.estimatedUnixMilliseconds(of: SlottedEntry(slot: slot, entry: entry)) > followedUntil
                + EntryWriteTimes.clockSkewMillisecondsMax
        else { return [] }
        return shards.filter { ends[$0.name] == $0.log.lastSlot }.map(\.name)
    }

    /// A line for the operator if the named entry holds several commands, of which they may have meant only one.
    func sharedEntryWarning(in shards: [LoggedShard]) throws(StorageError) -> String? {
        guard case .before(let name, let slot) = self, let shard = shards.first(where: { name == nil || $0.name == name }),
            case .command(let bytes)? = try shard.log.entry(at: slot)?.content,
            case .shared(let shared)? = try? SessionCommand(bytes: bytes).mutation
        else { return nil }
        let quoting = Quoting(KeyText.quoted)
        let commands = shared.writes.map { $0.operation.text(quoting) }.joined(separator: "; ")
        return "slot \(slot) holds \(shared.writes.count) commands of one pipeline, and --before leaves out all of them: \(commands)"
    }

    private static func tooEarly(_ shard: LoggedShard) -> ExitFailure {
        .configuration(
            "\(shard.name) reaches back only to \(TimeText.of(shard.time)), slot \(shard.start): no older table has a log")
    }

    private static func end(of shard: LoggedShard, at time: UInt64) throws -> Slot {
        guard shard.time <= time else { throw tooEarly(shard) }
        var end: Slot = shard.start
        try shard.log.forEachEntryBatch(after: shard.start, through: shard.log.lastSlot) { entries in
            for row in entries where row.slot == end.next && shard.times.estimatedUnixMilliseconds(of: row) <= time { end = row.slot }
        }
        return end
    }

    /// The flush at `slot`, or else the nearest one of the same transaction or command. One that was sent again counts with its first entry.
    private static func flush(in shard: LoggedShard, like model: SessionCommand, near time: UInt64, at slot: Slot?) throws(StorageError)
        -> Slot?
    {
        func isPart(_ command: SessionCommand, _ distance: UInt64) -> Bool {
            guard case .twoPhase(let own) = command.mutation, case .twoPhase(let other) = model.mutation else {
                return command.mutation == model.mutation && distance <= flushMilliseconds
            }
            return own.id == other.id
        }
        var found: [(slot: Slot, distance: UInt64, id: CommandID)] = []
        try shard.log.forEachEntryBatch(through: shard.log.lastSlot) { entries in
            for row in entries {
                let distance: UInt64 =
                    max(shard.times.estimatedUnixMilliseconds(of: row), time) - min(shard.times.estimatedUnixMilliseconds(of: row), time)
                guard let command = row.entry.flush, isPart(command, distance) else { continue }
                found.append((row.slot, distance, CommandID(session: command.session, sequence: command.sequence)))
            }
        }
        let id: CommandID? = found.filter { $0.slot == slot ?? $0.slot }.min { $0.distance < $1.distance }?.id
        return found.first { $0.id == id }?.slot
    }
}

extension Entry {
    /// Nil unless the entry is a flush, or prepares one.
    var flush: SessionCommand? {
        guard case .command(let bytes) = content, let command = try? SessionCommand(bytes: bytes), command.mutation.bringsFlush else {
            return nil
        }
        return command
    }
}

extension BackupLog {
    func entry(at slot: Slot) throws(StorageError) -> Entry? {
        guard slot > slotBeforeFirstEntry else { return nil }
        var found: Entry?
        try forEachEntryBatch(after: slot.advanced(by: -1), through: slot) { found = $0.first?.entry }
        return found
    }
}
