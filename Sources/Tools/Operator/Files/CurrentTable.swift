import ClusterFile
import Foundation
import Paxos
import Storage

/// Gets `decree sql` a table with all commands that a replica's log had when it was called. The table's file and the ledger's chosen index
/// are both written after the replies.
struct CurrentTable {
    let replica: StoredReplica
    /// The last command behind the table's file.
    private let goal: Slot

    init(_ replica: StoredReplica) throws(StorageError) {
        var last: Slot = try TableProgress(path: replica.tablePath).appliedUpTo
        try replica.forEachPage(after: last) { entries in
            for row in entries { if case .command = row.entry.content { last = max(last, row.slot) } }
        }
        self.replica = replica
        goal = last
    }

    /// Waits until `deadline` for the node to write its table. If it has not, the log is applied to a copy at `scratchPath`.
    func path(by deadline: ContinuousClock.Instant, scratchPath: String) throws -> String {
        var path: String = replica.tablePath
        var progress: TableProgress = try TableProgress(path: replica.tablePath)
        while progress.appliedUpTo < goal || progress.undecided ?? goal.next <= goal, ContinuousClock.now < deadline {
            usleep(20_000)
            progress = try TableProgress(path: path)
        }
        if progress.appliedUpTo < goal {
            try replay(into: BackupTable(path: scratchPath, medium: .operatingSystem()))
            (path, progress) = (scratchPath, try TableProgress(path: scratchPath))
        }
        if let slot = progress.undecided, slot <= goal {
            printWarning("\(replica.owner.shardName) has not decided the transaction across shards of slot \(slot), and shows none of it")
        }
        return path
    }

    /// Like a restore, this includes the entries whose fate the ledger does not know, since they may have been acknowledged.
    private func replay(into table: BackupTable) throws {
        try table.copy(from: replica.tablePath)
        let log: BackupLog = BackupLog(path: table.path + "-log", after: try table.position().slot, medium: .operatingSystem())
        try replica.forEachPage(after: log.start) { (entries) throws(StorageError) in
            let next: Slot = log.last.next
            try log.append(entries.enumerated().prefix { $1.slot == next.advanced(by: $0) }.map(\.element))
        }
        guard log.last >= min(goal, replica.chosenUpTo) else {
            throw ExitFailure.inputOutput("\(replica.ledgerPath) lacks slot \(log.last.next), which its table needs: ask another node")
        }
        if log.last < goal { printWarning("\(replica.owner.shardName) is behind here: its log lacks slot \(log.last.next)") }
        try table.rollForward(log, through: log.last)
    }
}
