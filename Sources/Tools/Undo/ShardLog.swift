import DecreeBackup
import DecreeInspection
import DecreePaxos
import DecreeSharding
import DecreeStorage

/// One shard's log without a gap: the generations of a backup, followed by the entries that only the cluster has.
struct ShardLog {
    /// The entries of `log` after `start`, up to `end`. If `log` is fetched from a running cluster, it may grow beyond `end`.
    typealias Part = (log: BackupLog, start: Slot, end: Slot)

    /// The oldest part of the log, whose snapshot the replay starts from.
    let first: LogStretch
    private(set) var parts: [Part]
    let nodeNames: [NodeID: String]

    var shard: String { first.shard }
    var end: Slot { parts[parts.count - 1].end }

    /// Splits the logs into gapless periods, oldest first. Within a period, keys move only from earlier shards in the list to later ones.
    static func gaplessPeriods(in past: PastLogs, _ tails: LogTails) -> [[ShardLog]] {
        var gaplessPeriods: [[ContinuousBackupLogs.Generation]] = []
        for generation in past.generations {
            gaplessPeriods.append(((generation.isContinuation ? gaplessPeriods.popLast() : nil) ?? []) + [generation])
        }
        var all = gaplessPeriods.map(logs)
        for (index, own) in (all.last ?? []).enumerated() {
            guard let tail = tails.log(of: own.shard) else { continue }
            all[all.count - 1][index].parts.append((tail, tail.slotBeforeFirstEntry, tail.lastSlot))
        }
        return all
    }

    private static func logs(in generations: [ContinuousBackupLogs.Generation]) -> [ShardLog] {
        let names = generations.reduce([:]) { $0.merging($1.cluster?.nodeNames ?? [:]) { $1 } }
        let order = generations.last?.cluster?.history.shards.map(\.name) ?? []
        let logs: [ShardLog] = Dictionary(grouping: generations.flatMap(\.stretches), by: \.shard).values.map { stretches in
            let parts: [Part] = stretches.enumerated().map { index, stretch in
                (stretch.log, index == 0 ? stretch.log.slotBeforeFirstEntry : stretches[index - 1].log.lastSlot, stretch.log.lastSlot)
            }
            return ShardLog(first: stretches[0], parts: parts, nodeNames: names)
        }
        return logs.sorted { (order.firstIndex(of: $0.shard) ?? -1, $0.shard) < (order.firstIndex(of: $1.shard) ?? -1, $1.shard) }
    }

    /// Calls `body` for each entry, in slot order. Every few megabytes, `meanwhile` is called with the last slot read.
    func forEachEntry(meanwhile: (ShardLog, Slot) throws -> Void, _ body: (SlottedEntry) throws -> Void) throws {
        for part in parts {
            var reached = part.start
            while let entries = try part.log.nextEntryBatch(after: reached, through: part.end) {
                try entries.forEach(body)
                reached = entries[entries.count - 1].slot
                try meanwhile(self, reached)
            }
        }
    }

    func entry(at slot: Slot) throws -> Entry? { try parts.first { $0.start < slot && slot <= $0.end }?.log.entry(at: slot) }

    /// A progress text, such as `40 % of the log of shard1`.
    func progress(at slot: Slot) -> String {
        "\(100 * parts[0].start.distance(to: slot) / max(parts[0].start.distance(to: end), 1)) % of the log of \(shard)"
    }
}
