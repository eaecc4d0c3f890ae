import DecreeBackup
import DecreeClient
import DecreeCommands
import DecreeImport
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeStorage

/// Finds the keys that the cluster may have written since the replay ended. It reads the cluster's log without applying it, so a command
/// counts if it names the key, even if it was refused.
final class LaterWrites {
    private struct Shard {
        /// The shard's key transfers as of the end of the replay.
        let transfers: KeyTransfers
        var readUpTo: Slot
        /// The databases that were flushed after the replay ended. A nil element stands for all databases.
        var flushedDatabases: Set<Database?> = []
        var hasHandedKeysOver = false
    }

    private let tails: LogTails
    private let formerValues: FormerValues
    private let temporaryKeys: TemporaryKeyNames
    private var shards: [String: Shard] = [:]
    private var writtenKeys: Set<Key> = []
    /// The range of the timestamps of the log entries read so far that this undo itself wrote.
    private(set) var ownStampRange: ClosedRange<UInt64>?

    init(_ tails: LogTails, _ formerValues: FormerValues, _ temporaryKeys: TemporaryKeyNames) {
        self.tails = tails
        self.formerValues = formerValues
        self.temporaryKeys = temporaryKeys
    }

    func follow(_ shard: String, after slot: Slot, serving transfers: KeyTransfers) {
        shards[shard] = Shard(transfers: transfers, readUpTo: slot)
    }

    /// Reads every entry that these keys' shards chose before the call.
    func catchUp(for keys: [Key]) throws {
        try tails.fetchNewEntries()
        for (name, shard) in shards where keys.contains(where: shard.transfers.serves) {
            try tails.catchUp(name)
            guard let log = tails.log(of: name) else { continue }
            var shard = shard
            try log.forEachEntryBatch(after: shard.readUpTo, through: log.lastSlot) { entries in
                for row in entries { read(row.entry, &shard) }
            }
            shard.readUpTo = log.lastSlot
            shards[name] = shard
        }
    }

    func hasWritten(_ key: Key) -> Bool {
        writtenKeys.contains(key)
            || shards.values.contains { !$0.flushedDatabases.isDisjoint(with: [nil, Database(of: key)]) && $0.transfers.serves(key) }
    }

    /// Whether the key's writes may be in a log that is not being read.
    func mayHaveMissedWrites(_ key: Key) -> Bool {
        !shards.contains { !$1.hasHandedKeysOver && $1.transfers.serves(key) && tails.log(of: $0) != nil }
    }

    private func read(_ entry: Entry, _ shard: inout Shard) {
        guard let mutation = entry.command?.mutation else { return }
        if case .transfer(let command) = mutation, case .handOver = command.step { shard.hasHandedKeysOver = true }
        if case .resetClock = mutation { formerValues.markAsWritten(onlyWithTTL: true, where: shard.transfers.serves) }
        for command in mutation.loggedCommands {
            let keys = command.writtenKeys
            guard keys.last.map(temporaryKeys.isOwnMark) != true else {
                ownStampRange.extend(to: entry.stamp.rawValue)
                continue
            }
            writtenKeys.formUnion(keys.filter(formerValues.contains))
            for case let flush as Flush in command.writes.map(\.operation) { shard.flushedDatabases.insert(flush.database) }
        }
    }
}
