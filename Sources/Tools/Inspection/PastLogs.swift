package import DecreeBackup
import DecreeClusterFile
import DecreePaxos
import DecreeSQLite
import DecreeStorage

/// The logs of a continuous backup or of a node's directory, each with a table to replay it on. A node's logs count as one generation.
package struct PastLogs {
    package let generations: [ContinuousBackupLogs.Generation]
    package let warnings: [String]
    /// Prevents deletion of the generations. The caller must keep the lock alive while it reads the logs.
    package let readLock: GenerationReadLock?

    /// Opens the logs that cover the commands since `time`, or else the named ones, if the source has them. Copies go into `directory`.
    package init(_ path: String, since time: UInt64?, with names: [CommandName], in directory: String) throws {
        switch try DataPath(path) {
        case .continuousBackup(let path):
            let since = try time ?? names.compactMap { try ContinuousBackupLogs.time(before: $0, in: path) }.min() ?? .max
            let logs = try ContinuousBackupLogs(in: path, since: since)
            (generations, warnings, readLock) = (logs.generations, logs.warnings, logs.readLock)
        case .node, .replica:
            let scratch = SQLScratch(in: directory)
            let source = try SQLSource(path, scratch)
            let stretches = try source.shards().withKeys.compactMap(\.replica).map { try Self.stretch(of: $0, scratch) }
            generations = [
                ContinuousBackupLogs.Generation(cluster: source.cluster, stretches: stretches, times: 0...0, isContinuation: false)
            ]
            (warnings, readLock) = ([], nil)
        case .backup, .file, .tableWithoutLog:
            throw ExitFailure.configuration("\(path) has no log: name the directory of a node, or of decree backup --follow")
        }
    }

    private static func stretch(of replica: StoredReplica, _ scratch: SQLScratch) throws -> LogStretch {
        let copy = try ReplicaLogCopy(of: replica, through: replica.chosenUpTo, at: try scratch.path())
        let oldest = BackupTable(path: try scratch.path(), environment: ScratchReplay.environment)
        let stamp = copy.log.slotBeforeFirstEntry == .none ? .zero : try copy.firstStamp ?? replica.table().lastAppliedStamp
        return LogStretch(
            shard: replica.owner.shardName, genesis: nil, log: copy.log, overlapEndSlot: nil,
            snapshotSlot: try copy.copyOldestTable(to: oldest) { _ in },
            copySnapshot: { try ScratchReplay.environment.fileSystem.rename(oldest.path, to: $0.path) }, stampBeforeLog: { stamp })
    }
}
