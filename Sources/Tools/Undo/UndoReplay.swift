import DecreeBackup
import DecreeClient
import DecreeImport
import DecreeInspection
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeSharding
import DecreeStorage

/// The part of an undo that reads the past: it finds the chosen commands, and replays their shards up to the present.
struct UndoReplay {
    let formerValues: FormerValues
    let laterWrites: LaterWrites
    let keysWithUnknownFormerValue: Set<Key>
    let commandCountsInSpan: [String: Int]
    let chosenTimeRange: ClosedRange<UInt64>?
    /// The reasons why the logs may lack some of the commands to undo, in whole or in part.
    private(set) var incompleteReasons: [String]
    /// Whether some keys count as written only because the logs lack a part of their history.
    private(set) var hasLogGap = false

    init(
        _ choice: CommandChoice, in past: PastLogs, _ tails: LogTails, _ temporaryKeys: TemporaryKeyNames, _ report: UndoReport,
        now: UInt64,
        directory: String
    )
        throws
    {
        defer { withExtendedLifetime(past.readLock) {} }
        let gaplessPeriods = ShardLog.gaplessPeriods(in: past, tails)
        var progress = ThrottledProgressLine()
        let chosen = try ChosenCommands(choice, in: gaplessPeriods.flatMap(\.self), now: now) { log, slot in
            progress.print("has searched \(log.progress(at: slot))")
            try tails.fetchNewEntries()
        }
        tails.stop(allBut: chosen.shardsToReplay)
        formerValues = FormerValues(try ValueSpool(path: "\(directory)/values", meanwhile: tails.fetchNewEntries))
        laterWrites = LaterWrites(tails, formerValues, temporaryKeys)
        keysWithUnknownFormerValue = chosen.keysWithUnknownFormerValue.filter {
            !TemporaryKeyNames.isUndoMarker($0) && !TemporaryKeyNames.isDraft($0)
        }
        commandCountsInSpan = chosen.commandCountsInSpan
        chosenTimeRange = chosen.times
        incompleteReasons =
            try past.warnings + chosen.incompleteReasons + (choice.span.map { try Self.gapMessages(in: $0.times, past, tails) } ?? [])
        let table = BackupTable(path: "\(directory)/table.sqlite", environment: ScratchReplay.environment)
        for (index, logs) in gaplessPeriods.enumerated() {
            // Treat all keys as overwritten, since any of them may have been written during a gap in the logs.
            if formerValues.markAsWritten(where: { _ in true }) { hasLogGap = true }
            for log in logs where chosen.shardsToReplay.contains(log.shard) && log.first.snapshotSlot != nil {
                try tails.fetchNewEntries(during: { [copy = log.first.copySnapshot] in try copy(table) })
                let replay = ShardReplay(of: log.shard, on: table, chosen, formerValues) { write in
                    let node = log.nodeNames[NodeID(rawValue: write.origin.session.node)]
                    let id = chosen.id(of: write.origin, in: log.shard)
                    try report.add(write, id, hasOnlyEffects: chosen.hasOnlyEffects(id), in: log.shard, from: node)
                }
                let transfers: KeyTransfers = try replay.run(log) { slot in
                    progress.print("has replayed \(log.progress(at: slot))")
                    try tails.fetchNewEntries()
                }
                for departure in transfers.all where departure.hasLeft && !chosen.isArrivalReplayed(departure, from: log.shard) {
                    if formerValues.markAsWritten(where: departure.keys.contains) { hasLogGap = true }
                }
                if index == gaplessPeriods.count - 1 { laterWrites.follow(log.shard, after: log.end, serving: transfers) }
                if replay.hasUnfinishedChosenCommand {
                    incompleteReasons.append("a chosen command has not ended yet in \(log.shard): run this again")
                }
            }
        }
    }

    /// Messages about the parts of the time span that the logs do not cover.
    private static func gapMessages(in times: ClosedRange<UInt64>, _ past: PastLogs, _ tails: LogTails) throws -> [String] {
        var gapMessages: [String] = []
        var reached: UInt64?
        for generation in past.generations {
            defer { reached = generation.times.upperBound }
            guard !generation.isContinuation, reached ?? 0 <= times.upperBound else { continue }
            guard let last = try generation.stretches.map({ try $0.stampBeforeLog().rawValue }).max(), last >= times.lowerBound else {
                continue
            }
            let missing = reached.map { "from \(TimeText.of($0)) to" } ?? "up to"
            gapMessages.append(
                "the source lacks the commands \(missing) \(TimeText.of(last)): give --since \(TimeText.of(last + 1)), or a source with an older log"
            )
        }
        guard times.upperBound > reached ?? 0 else { return gapMessages }
        return gapMessages + tails.failureReasonByShard.sorted { $0.key < $1.key }.map { "the last commands of \($0) are not known: \($1)" }
    }
}
