import DecreeClient
import DecreeClusterFile
import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage

/// A reason why `restore --before` might not give `keys` exactly the values that they had just before the command.
package struct BoundaryDoubt {
    let shard: String
    let keys: [Key]
    package let text: String
}

/// Where each shard's log ends for a restore `--before` a command (docs/internals/backups.md, "Before a command"). A shard that the command
/// involves ends just before the command's entry. Any other shard ends at the command's timestamp.
struct CommandBoundary {
    /// The longest time between the entries that one non-transactional flush makes in different shards.
    private static let flushSpreadMilliseconds: UInt64 = 10_000
    /// The largest difference between the timestamps that one node gives to adjacent commands of a pipeline.
    private static let pipelineSpreadMilliseconds: UInt64 = 100

    private let name: CommandName
    /// Whether one clock made all timestamps. Logs don't record whose clock was used, so this is true only in a single-node cluster.
    private let shardsShareClock: Bool
    private let namedShard: TableWithLog
    private let entry: Entry
    private let time: UInt64
    /// The command in the entry that `--before` names. Nil if that entry is not a command.
    private let command: SessionCommand?
    /// For each shard that the command involves, the slot before the command's entry.
    private(set) var slotsBeforeCommand: [String: Slot] = [:]
    private(set) var ends: [Slot] = []
    private var doubts: [BoundaryDoubt] = []

    /// The command's ID, if it is a cross-shard transaction.
    var transaction: TransactionID? { command?.mutation.prepareRequest?.id }

    /// Whether the shard's log must end where it does, because a later end would restore the command. For a transaction, only the named
    /// shard is fixed: without the prepare in that shard, the transaction can't commit.
    func hasFixedEnd(in shard: String) -> Bool { shard == namedShard.name || isFlush && slotsBeforeCommand[shard] != nil }

    /// The entry's commands, up to and including the named one.
    private var commands: [LoggedCommand] { (command?.mutation.loggedCommands ?? []).filter { $0.position ?? 0 <= name.position ?? .max } }
    private var isFlush: Bool { command?.mutation.isOrPreparesFlush == true }
    private var isInPipeline: Bool { if case .shared? = command?.mutation { true } else { false } }

    init(before name: CommandName, in shards: [TableWithLog], shardsShareClock: Bool) throws {
        guard let namedShard = shards.first(where: { name.isInShard($0.name, shardCount: shards.count) }) else {
            throw ExitFailure.usage(
                "--before takes SHARD:SLOT, with a shard such as \(shards.first?.name ?? "shard1"), as the node's log says it")
        }
        guard name.slot > namedShard.start, let entry = try namedShard.log.entry(at: name.slot) else {
            throw ExitFailure.configuration(
                "\(namedShard.name) reaches only the slots behind \(namedShard.start), up to \(namedShard.log.lastSlot)")
        }
        self.name = name
        self.shardsShareClock = shardsShareClock
        self.namedShard = namedShard
        self.entry = entry
        command = entry.command
        time = namedShard.times.estimatedUnixMilliseconds(of: SlottedEntry(slot: name.slot, entry: entry))
        guard name.position == nil || commands.last?.position == name.position else {
            throw ExitFailure.configuration(
                "\(namedShard.name):\(name.slot) has no command at that position: name one as decree history prints it")
        }
        for shard in shards { ends.append(try findEnd(of: shard)) }
        guard transaction != nil, name.position ?? 0 > 0 else { return }
        let whole = CommandName(shard: namedShard.name, name.slot)
        recordDoubt(
            in: namedShard.name,
            "a node has joined it with earlier commands into one transaction across shards, and --before \(whole) leaves out all")
    }

    private mutating func recordDoubt(in shard: String, keys: [Key] = [], _ text: String) {
        doubts.append(BoundaryDoubt(shard: shard, keys: keys, text: "--before \(name) can't be exact: \(text)"))
    }

    private mutating func findEnd(of shard: TableWithLog) throws -> Slot {
        guard let part = try slotOfCommand(in: shard) else { return try endByTimestamp(of: shard) }
        guard part > shard.start else { throw shard.pointTooEarlyFailure }
        slotsBeforeCommand[shard.name] = part.previous
        return part.previous
    }

    /// Returns the slot of the command's entry in this shard, or of its first entry if it was retried. For a flush outside a transaction,
    /// that is the flush nearest in time.
    private func slotOfCommand(in shard: TableWithLog) throws(StorageError) -> Slot? {
        let own = shard.name == namedShard.name ? name.slot : nil
        guard let command, isFlush || own == nil && command.mutation.prepareRequest?.participants.contains(shard.name) == true else {
            return own
        }
        var found: [(slot: Slot, distance: UInt64, id: CommandID)] = []
        try shard.log.forEachEntryBatch(through: shard.log.lastSlot) { entries in
            for row in entries {
                guard let other = row.entry.command else { continue }
                let otherTime = shard.times.estimatedUnixMilliseconds(of: row)
                let distance = max(otherTime, time) - min(otherTime, time)
                let isPart: Bool =
                    transaction.map { other.mutation.prepareRequest?.id == $0 }
                    ?? (distance <= Self.flushSpreadMilliseconds && other.mutation == command.mutation)
                if isPart { found.append((row.slot, distance, other.id)) }
            }
        }
        let id = found.filter { $0.slot == own ?? $0.slot }.min { $0.distance < $1.distance }?.id
        return found.first { $0.id == id }?.slot
    }

    /// Returns the last slot to restore in a shard that the command does not involve. No log orders commands across shards, so this
    /// compares timestamps. It records a doubt if they come from two clocks, or if the commands may belong to one pipeline.
    private mutating func endByTimestamp(of shard: TableWithLog) throws -> Slot {
        var end = try shard.end(at: time)
        guard !isFlush, let kind = (name.position == nil ? commands.first : commands.last)?.commandNames.first else {
            return end
        }
        try shard.log.forEachEntryBatch(after: shard.start, through: shard.log.lastSlot) { entries in
            for row in entries {
                let otherTime = shard.times.estimatedUnixMilliseconds(of: row)
                let distance = max(otherTime, time) - min(otherTime, time)
                // Skip a transaction that also involves the named shard, since that shard's log already gives the order.
                guard distance <= EntryWriteTimes.clockSkewMillisecondsMax, let other = row.entry.command,
                    other.mutation.prepareRequest?.participants.contains(namedShard.name) != true
                else { continue }
                let doubtful: [LoggedCommand] = other.mutation.loggedCommands.filter {
                    guard !$0.writes.isEmpty else { return false }
                    guard shardsShareClock else { return true }
                    guard $0.commandNames.first == kind else { return distance <= Self.pipelineSpreadMilliseconds }
                    if otherTime == time { end = min(end, row.slot.previous) }
                    // If the user named an entry's first command, later commands with the same name count as the same mistake. They are
                    // left out, and raise no doubt.
                    return (name.position ?? 0 > 0 || otherTime < time) && (isInPipeline || distance <= Self.pipelineSpreadMilliseconds)
                }
                guard let first = doubtful.first else { continue }
                let otherName = CommandName(shard: shard.name, row.slot, position: first.position)
                recordDoubt(
                    in: shard.name, keys: doubtful.contains { $0.writes.contains(where: \.isFlush) } ? [] : doubtful.flatMap(\.writtenKeys),
                    "the \(first.commandNames.first ?? "write") at \(otherName) \(shardsShareClock ? "may be of the same pipeline" : "is within a second of it"), and no log has the order of the two"
                )
            }
        }
        return end
    }

    /// The commands that precede the named command in its log entry, combined into a new entry. Nil if there are none.
    var earlierCommands: (shard: TableWithLog, command: SessionCommand, stamp: Stamp)? {
        guard let command, let position = name.position, commands.count > 1 else { return nil }
        let mutation: Mutation
        switch command.mutation {
        case .shared(let shared): mutation = .shared(SharedWrites(Array(shared.writes.prefix(position))))
        case .transaction(let batch):
            mutation = .transaction(batch.withOnlyCommands(batch.commands.indices.filter { batch.positions[$0] < position }))
        default: return nil
        }
        let shorter = SessionCommand(
            session: command.session, sequence: command.sequence, answeredBelow: command.answeredBelow, previous: command.previous,
            isOrdered: command.isOrdered, mutation: mutation, time: command.time, answerBytesMax: command.answerBytesMax,
            workMax: command.workMax,
            rules: command.rules)
        return (namedShard, shorter, entry.stamp)
    }

    /// Returns the reasons why the restore may be inexact. Call this while the tables are at the cut, before their unfinished writes are
    /// settled. `isLeftOut` says whether the restore aborts a transaction that had committed.
    func doubts(at cut: BackupCut, of shards: [TableWithLog], isLeftOut: (TransactionID) throws -> Bool) throws -> [BoundaryDoubt] {
        var result = self
        // A flush raises no doubt: it conflicts with every command in flight, but none of those had been answered when the flush arrived.
        for shard in shards where !isFlush {
            guard let anchor = slotsBeforeCommand[shard.name], let part = try shard.log.entry(at: anchor.next)?.command else { continue }
            let keys = (shard.name == namedShard.name ? commands : part.mutation.loggedCommands).flatMap(\.writtenKeys)
            let used = ReadWriteSet(keys, isExclusive: false)
            var skipsWrite = false
            try shard.log.forEachEntryBatch(after: Slot(cut.slots[shard.name] ?? 0), through: anchor) { entries in
                skipsWrite =
                    skipsWrite || entries.contains { $0.entry.command.map { ReadWriteSet(.mutation($0.mutation)).overlaps(used) } == true }
            }
            let deferred = try shard.table.deferredCommands()
            let holders = deferred.parts.all.map(\.open).filter { $0.locks.overlaps(used) }.map(\.id)
            // Commands that wait for the named transaction's own locks ran after it, so they raise no doubt.
            let waits =
                try !holders.contains { $0 == transaction }
                && (deferred.hasWaitingCommand(ahead: part, using: used) || holders.contains(where: isLeftOut))
            if skipsWrite || waits {
                result.recordDoubt(in: shard.name, keys: keys, "it has waited for commands that no instant has without it")
            }
        }
        return result.doubts
    }
}
