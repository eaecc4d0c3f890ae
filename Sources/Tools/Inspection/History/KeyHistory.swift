import DecreeBackup
import DecreeClient
package import DecreeClusterFile
import DecreePaxos
package import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeSharding
import DecreeStorage

/// `decree history`: follows a key through the shards that owned it, in the logs of a node or of a continuous backup.
package struct KeyHistory {
    private let key: Key
    private let output: HistoryOutput
    private let scratch: SQLScratch
    private let replay: ScratchReplay

    package static func print(of key: Key, from path: String, since: UInt64, asJSON: Bool) throws(ExitFailure) {
        StandardOutput.reserveForData()
        let kind = try DataPath(path)
        try mapToExitFailure {
            try ScratchDirectory.with { directory in
                let scratch = SQLScratch(in: directory)
                let output = HistoryOutput(asJSON ? HistoryJSON() : HistoryText(key), since: since)
                let history = KeyHistory(key: key, output: output, scratch: scratch, replay: try ScratchReplay(scratch))
                switch kind {
                case .continuousBackup(let directory): try history.list(ContinuousBackupLogs(in: directory, since: since))
                case .node, .replica: try history.list(SQLSource(path, scratch))
                case .backup, .file, .tableWithoutLog:
                    throw ExitFailure.configuration("\(path) has no log: name the directory of a node, or of decree backup --follow")
                }
                try output.finish()
                if output.hasGaps { throw ExitFailure.unavailable("the history is incomplete: its notes say what is missing") }
            }
        }
    }

    /// The shards that have owned the key, oldest first. Nil without a cluster file.
    private func ownerShards(in cluster: ClusterDescription?) -> [String]? {
        guard let history = cluster?.history else { return nil }
        return (history.stretches.first { $0.keys.contains(key) }?.holders ?? []).compactMap { history[$0]?.name }
    }

    private func list(_ logs: ContinuousBackupLogs) throws {
        defer { withExtendedLifetime(logs.readLock) {} }
        for (index, generation) in logs.generations.enumerated() {
            let isContinued = logs.generations.dropFirst(index + 1).first?.isContinuation == true
            for shard in ownerShards(in: generation.cluster) ?? generation.stretches.map(\.shard) {
                guard let stretch = generation.stretches.first(where: { $0.shard == shard }) else { continue }
                try stretch.copySnapshot(replay.table)
                try ReplayedChanges(
                    of: key, in: shard, overlapEndSlot: stretch.overlapEndSlot, generation.cluster?.nodeNames ?? [:], output
                )
                .list(stretch.log, in: replay, snapshotTime: generation.times.lowerBound, committing: isContinued ? nil : [:])
            }
        }
        output.note(gaps: logs.warnings)
        output.notes.append(logs.coverageMessage)
    }

    private func list(_ source: SQLSource) throws {
        let present = try source.shards().withKeys.map(\.name)
        let way = ownerShards(in: source.cluster) ?? present
        let own = way.filter(present.contains)
        guard !own.isEmpty else {
            throw ExitFailure.configuration("\(source.path) has no table of this key's shard: ask another node, or a continuous backup")
        }
        let tables = try SQLTables(source, scratch: scratch, isLongRunning: false).all(
            selectedShards: own, allowsPartialAnswer: true, key: Database.name(of: key))
        for shard in way {
            guard let table = tables.first(where: { $0.table.name == shard })?.table, let replica = table.replica else {
                let note = "this node lacks \(shard), and so the key's changes there: ask another node, or a continuous backup"
                // Report a gap only if the shard still exists. No node keeps the log of a removed shard.
                if source.cluster?.shards.contains(where: { $0.name == shard }) == true {
                    output.note(gaps: [note])
                } else {
                    output.notes.append(note)
                }
                continue
            }
            try list(replica, table)
            output.note(gaps: table.missingWriteWarnings)
            output.notes += try table.caveats()
        }
        if !tables.contains(where: { $0.table.storedTable.keyTransfers.serves(key) }) {
            output.note(gaps: ["THE KEY IS IN ANOTHER SHARD NOW, whose changes are not listed"])
        }
    }

    private func list(_ replica: StoredReplica, _ table: CurrentTable) throws {
        let copy = try ReplicaLogCopy(of: replica, through: table.loggedUpTo, at: try scratch.path())
        let log = copy.log
        let names = try replica.nodeNames()
        let base = try copy.copyOldestTable(to: replay.table) { output.notes.append($0) }
        var listed = ChangesWithoutReplay(of: key, in: table)
        let areAllKnown = try base == log.slotBeforeFirstEntry || listed.list(log, through: base ?? log.lastSlot, names, to: output)
        if base != nil {
            try ReplayedChanges(of: key, in: table.name, overlapEndSlot: nil, names, output).list(
                log, in: replay, committing: table.commits)
        }
        if !areAllKnown {
            output.notes.append("? is a value that can't be known without an older table; that command may also have changed nothing")
        }
        let coverageMessage =
            log.slotBeforeFirstEntry == .none
            ? "its beginning" : "\(TimeText.of((copy.firstStamp ?? table.storedTable.lastAppliedStamp).rawValue)) only"
        output.notes.append("the log of \(table.name) reaches back to \(coverageMessage); decree backup --follow keeps what a node drops")
    }
}
