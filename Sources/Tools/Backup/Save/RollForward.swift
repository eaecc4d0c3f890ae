package import DecreePaxos
import DecreeRows
import DecreeSQLite
package import DecreeShardState
package import DecreeStorage

/// Applies the logs of several shards to their snapshots up to a consistent cut, and commits or aborts the transactions that are still
/// prepared there. It contacts no node.
package struct RollForward {
    package struct Shard {
        package let name: String
        package let table: BackupTable
        let log: BackupLog
        /// The last slot in the table. The log may begin earlier.
        let start: Slot
        /// The last slot up to which the log may be applied. It lies between `start` and the last slot of `log`.
        let end: Slot

        package init(name: String, table: BackupTable, log: BackupLog, start: Slot? = nil, end: Slot) {
            (self.name, self.table, self.log, self.start) = (name, table, log, start ?? log.slotBeforeFirstEntry)
            self.end = min(max(end, self.start), log.lastSlot)
        }
    }

    package let cut: BackupCut
    private let shards: [Shard]
    /// The commits that are recorded in the snapshots. They are saved here, since applying the logs removes those records.
    private let snapshotCommits: [LoggedCommit]

    /// Finds the cut, and changes no file.
    package init(_ shards: [Shard], moves: [MoveDependency] = []) throws {
        self.shards = shards
        let snapshotCommits = try Self.commitsInSnapshots(of: shards)
        self.snapshotCommits = snapshotCommits
        let ranges = shards.map { ($0.name, $0.start.rawValue...$0.end.rawValue) }
        cut = try BackupCut(within: Dictionary(ranges) { $1 }, moves: moves) { try Self.forEachCommit(of: shards, snapshotCommits, $0) }
    }

    private static func commitsInSnapshots(of shards: [Shard]) throws(StorageError) -> [LoggedCommit] {
        var all: [LoggedCommit] = []
        for shard in shards {
            all += try shard.table.openTransactions().filter { $0.state == .committed }.map {
                LoggedCommit($0.id, in: shard.name, at: shard.start.rawValue, prepares: $0.participants)
            }
        }
        return all
    }

    /// Returns `shards` with later end slots where needed, so that the shards that the command involves keep everything before it. The
    /// other shards' ends come from timestamps, and may be too early to complete those transactions.
    static func extendingEnds(_ shards: [Shard], toKeep boundary: CommandBoundary, moves: [MoveDependency]) throws -> [Shard] {
        let snapshotCommits = try commitsInSnapshots(of: shards)
        let needed: [String: UInt64] = try BackupCut.earliestCut(by: boundary.slotsBeforeCommand.mapValues(\.rawValue), moves: moves) {
            body in
            try forEachCommit(of: shards, snapshotCommits) { if $0.id != boundary.transaction { body($0) } }
        }
        return shards.map { shard in
            let end = boundary.hasFixedEnd(in: shard.name) ? shard.end : max(shard.end, Slot(needed[shard.name] ?? 0))
            return Shard(name: shard.name, table: shard.table, log: shard.log, start: shard.start, end: end)
        }
    }

    /// Whether any snapshot or log has a commit of the transaction.
    func isCommitted(_ id: TransactionID) throws -> Bool {
        var isFound = false
        try Self.forEachCommit(of: shards, snapshotCommits) { if $0.id == id { isFound = true } }
        return isFound
    }

    /// Applies the logs up to the cut, and then adds entries that settle the unfinished writes. Returns those entries by shard name. Before
    /// they are added, `atCut` is called with the transactions that they will commit.
    package func run(atCut: (Set<TransactionID>) throws -> Void = { _ in }) throws -> [String: [SlottedEntry]] {
        var parts: [String: [OpenTransaction]] = [:]
        for shard in shards {
            try shard.table.rollForward(shard.log, through: Slot(cut.slots[shard.name] ?? 0))
            parts[shard.name] = try shard.table.openTransactions()
        }
        // Decide all transactions before applying any decision. Applying one unblocks waiting prepares, which must not count as votes.
        let commits = try cut.commits(among: parts) { try Self.forEachCommit(of: shards, snapshotCommits, $0) }
        try atCut(Set(commits.keys))
        var added: [String: [SlottedEntry]] = [:]
        for shard in shards { added[shard.name] = try shard.table.settleUnfinishedWrites(committing: commits) }
        return added
    }

    /// Calls `body` for each commit. Even a `commit` entry that its session discards counts, since it proves that all shards prepared.
    private static func forEachCommit(of shards: [Shard], _ snapshotCommits: [LoggedCommit], _ body: (LoggedCommit) -> Void) throws {
        snapshotCommits.forEach(body)
        for shard in shards {
            try shard.log.forEachEntryBatch(through: shard.log.lastSlot) { entries in
                for row in entries {
                    guard case .command(let bytes) = row.entry.content, SessionCommand.isCommit(bytes),
                        case .twoPhase(.commit(let id, let prepares))? = try? SessionCommand(bytes: bytes).mutation
                    else { continue }
                    body(LoggedCommit(id, in: shard.name, at: row.slot.rawValue, prepares: prepares))
                }
            }
        }
    }
}
