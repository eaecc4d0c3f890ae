import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage

/// Finds a key's changes in a part of a node's log that can't be replayed, because no snapshot precedes it. All commands are listed, but
/// the key's value is known only after a `SET`, a `DEL` or a flush, and until a command that depends on the time or on another key.
struct ChangesWithoutReplay {
    private typealias KeyWriteEntry = (write: LoggedWrites.Write, isCertain: Bool)

    /// The size of the largest collection whose value is tracked, since each write compares all elements.
    private static let trackedElementsMax: UInt64 = 1000

    private let key: Key
    private let table: CurrentTable
    /// In-memory rows that hold only the key. Nil while its value is unknown.
    private var rows: MemoryRows?
    private var tracker: ValueTracker

    init(of key: Key, in table: CurrentTable) {
        self.key = key
        self.table = table
        tracker = ValueTracker(key)
    }

    /// Prints the changes up to `end`. Returns whether all values are known.
    mutating func list(_ log: BackupLog, through end: Slot, _ nodeNames: [NodeID: String], to output: HistoryOutput) throws -> Bool {
        var areAllKnown = true
        for (write, isCertain) in try writesToKey(in: log, through: end) {
            // Ignore an expiry while the value is known, since only values without a TTL are tracked.
            if case .removeExpired = write.mutation, rows != nil { continue }
            var line = HistoryLine(write.mutation, of: key, in: table.name, from: write.origin, nodeNames)
            if write.mayBeAborted { line.commands.append("# unless WATCH has aborted it") }
            if isCertain, case .write(let erased) = write.mutation { line.value = try value(after: erased, at: line.slot) }
            if line.value == nil {
                rows = nil
                tracker = ValueTracker(key)
                areAllKnown = false
            }
            try output.add(line)
        }
        return areAllKnown
    }

    private func writesToKey(in log: BackupLog, through end: Slot) throws -> [KeyWriteEntry] {
        var writes = LoggedWrites(key: Database.name(of: key), try table.storedTable.refusedCommands())
        let (arrival, lastServed) = try ownershipSpan(in: log, writes.refusals)
        var writesToKey: [KeyWriteEntry] = []
        func add(_ all: [LoggedWrites.Write]) {
            let own = all.filter {
                affectsKey($0.mutation) && $0.origin.slot > arrival?.origin.slot ?? .none && $0.origin.slot <= lastServed
            }
            guard let first = own.first else { return }
            // Move the writes logged after the lock behind this transaction. Their order is uncertain, since it may have waited too.
            let count = writesToKey.reversed().prefix { $0.write.origin.slot > first.lockedAt ?? Slot(.max) }.count
            let waiting = writesToKey.suffix(count).map { ($0.write, false) }
            writesToKey.removeLast(count)
            writesToKey += own.map { ($0, count == 0 && $0.origin.slot > writes.refusals.refusalsUnknownUpTo) } + waiting
        }
        try log.forEachEntryBatch(through: end) { entries in for entry in entries { add(writes.writes(of: entry)) } }
        if end == log.lastSlot { for id in table.commits.keys { add(writes.commit(id)) } }
        guard let arrival, arrival.origin.slot <= end else { return writesToKey }
        return [(arrival, false)] + writesToKey
    }

    private func affectsKey(_ mutation: Mutation) -> Bool {
        if case .write(let write) = mutation { write.operation.writes(key) } else { mutation.keys.all.contains(key) }
    }

    /// Returns when the shard owned the key: the entry at which the key arrived, if the log has it, and the last slot at which the shard
    /// served the key. Flushes outside this range did not affect the key.
    private func ownershipSpan(in log: BackupLog, _ refusals: RefusedCommandTable) throws -> (arrival: LoggedWrites.Write?, last: Slot) {
        let transfers = table.storedTable.keyTransfers
        let links = transfers.all.filter { !$0.isInitialRange && $0.keys.contains(key) }.map(\.link)
        var ownershipSpan: (arrival: LoggedWrites.Write?, last: Slot) = (nil, transfers.serves(key) ? Slot(.max) : .none)
        try log.forEachEntryBatch(through: links.isEmpty ? .none : log.lastSlot) { entries in
            for row in entries where refusals[row.slot] == nil {
                guard case .command(let bytes) = row.entry.content, SessionCommand.isTransfer(bytes),
                    case .transfer(let command)? = try? SessionCommand(bytes: bytes).mutation, links.contains(command.link)
                else { continue }
                if case .handOver = command.step { ownershipSpan.last = max(ownershipSpan.last, row.slot) }
                guard case .open = command.step, ownershipSpan.arrival == nil else { continue }
                let origin = CommandOrigin(slot: row.slot, stamp: row.entry.stamp, of: nil)
                ownershipSpan.arrival = LoggedWrites.Write(origin: origin, mutation: .transfer(command))
            }
        }
        return ownershipSpan
    }

    private mutating func value(after write: AnyWrite, at slot: Slot) throws -> KeyValue? {
        let operation = write.operation
        if Self.ignoresPreviousValues(operation) {
            rows = MemoryRows()
        } else if operation.routedKeys.all != [key] || operation.hasKeyPatterns || operation.redisCommand.lines == nil {
            return nil
        }
        guard var own = rows.take() else { return nil }
        _ = try Interpreter().perform(write, slot: slot.rawValue, on: &own)
        let row = try own.found(at: key, reading: 0)
        guard row?.expiresAt == nil else { return nil }
        if case .collection(let collection)? = row?.content {
            let dependsOnTime = collection.kind == .stream || collection.kind == .hash && !collection.details.isEmpty
            // Which members `SPOP` removes depends on the release that created the set.
            let isRandomPop = operation.redisCommand.requests.first?.first == Bytes("SPOP".utf8)
            guard !dependsOnTime, !isRandomPop, collection.count <= Self.trackedElementsMax else { return nil }
        }
        rows = own
        return try tracker.read(from: own, changed: nil)
    }

    /// Whether the result is independent of the keys' previous values.
    private static func ignoresPreviousValues(_ operation: any WriteOperation) -> Bool {
        switch operation {
        case let set as SetString: set.condition == .always && set.timeToLive != .unchanged
        case let set as SetStrings: !set.onlyIfAbsent
        default: operation is DeleteKeys || operation is GetAndDelete || operation.isFlush
        }
    }
}
