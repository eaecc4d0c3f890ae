import DecreeBackup
package import DecreeClient
package import DecreeClusterFile
import DecreeImport
import DecreeInspection
import DecreeRows
import DecreeSharding

/// `decree undo`: restores each key that the chosen commands changed to its value from just before (docs/internals/backups.md, "Undo").
///
/// It keeps no state. A key that already has its former value is skipped, so a run can be repeated.
package struct Undo {
    package struct Options {
        /// Whether to carry out the undo (`--yes`). Otherwise it only shows its plan.
        package var isConfirmed = false
        package var overwritesConflicts = false
        package var isJSON = false

        package init() {}
    }

    private let options: Options
    private let choice: CommandChoice
    private let target: ImportTarget
    private let report: UndoReport
    private let temporaryKeys: TemporaryKeyNames
    private let replay: UndoReplay
    /// The keys that the chosen commands changed. They are sorted, so that each shard's keys are adjacent.
    private let keys: [Key]
    /// The action for each element of `keys`.
    private var actions: [UndoAction] = []

    package static func run(_ choice: CommandChoice, from path: String, into access: NodeAccess, _ options: Options) throws(ExitFailure) {
        try mapToExitFailure {
            try ScratchDirectory.with { directory in
                let report = UndoReport(isJSON: options.isJSON)
                let target = try ImportTarget(access, waitSeconds: KeyWriter.waitSeconds)
                let logs = try PastLogs(path, since: choice.span?.times.lowerBound, with: choice.names, in: directory)
                let tails = try LogTails(after: logs.generations.last?.stretches ?? [], from: access, in: directory)
                printNow("reads \(path), and compares it with \(tails.title)")
                let temporaryKeys = TemporaryKeyNames()
                let replay = try UndoReplay(
                    choice, in: logs, tails, temporaryKeys, report, now: UInt64(clamping: target.time()), directory: directory)
                let keys = (replay.formerValues.keys + replay.keysWithUnknownFormerValue.filter { !replay.formerValues.contains($0) })
                    .sorted {
                        $0.precedes($1)
                    }
                var undo = Undo(
                    options: options, choice: choice, target: target, report: report, temporaryKeys: temporaryKeys, replay: replay,
                    keys: keys)
                try undo.run(tails)
            }
        }
    }

    private mutating func run(_ tails: LogTails) throws {
        report.printCommandCounts()
        actions = try plan(tails)
        if !keys.isEmpty { report.printPlan(keys, actions) }
        replay.incompleteReasons.forEach(report.note)
        noteOtherCommands()
        let hasChanges = actions.contains(where: \.changesKey)
        if hasChanges, options.isConfirmed { try execute() }
        let missed = unknownWritesNote(tails)
        missed.map(report.note)
        if replay.hasLogGap, actions.contains(.conflict) {
            report.note(
                "the source's logs have a gap after the chosen commands, so keys count as conflicts that may not have been written")
        }
        if hasChanges, !options.isConfirmed { report.note("NOTHING HAS CHANGED: run it again with --yes" + exactSpanOptions) }
        try report.finish(keys, actions, isDone: options.isConfirmed)
        try requireCompleteResult(hasMissedKeys: missed != nil)
    }

    private func isConflict(_ key: Key) -> Bool {
        !options.overwritesConflicts
            && (replay.formerValues.isWrittenSince(key) || replay.laterWrites.hasWritten(key)
                || replay.laterWrites.mayHaveMissedWrites(key))
    }

    private func plan(_ tails: LogTails) throws -> [UndoAction] {
        let now = try target.time()
        var comparison = KeyComparison(with: target)
        for key in keys where !replay.keysWithUnknownFormerValue.contains(key) {
            if try !comparison.add(replay.formerValues.value(of: key, now: now)) { try comparison.add(absent: key) }
            try tails.fetchNewEntries()
        }
        let needed = try comparison.finish()
        try replay.laterWrites.catchUp(for: keys)
        return keys.map { key in needed[key].map { $0 != .keep && isConflict(key) ? .conflict : UndoAction($0) } ?? .unknown }
    }

    private func noteOtherCommands() {
        let results = CommandChoice.Span.effectsOnlyCommandName
        if keys.isEmpty, !replay.commandCountsInSpan.isEmpty {
            report.note("the span has these commands: \(UndoReport.text(of: replay.commandCountsInSpan))")
        }
        guard let names = choice.span?.commandNames, !names.isEmpty, !names.contains(results), replay.commandCountsInSpan[results] != nil
        else {
            return
        }
        report.note("the span also has scripts, or commands such as RENAME across shards: only --command \(results) chooses those")
    }

    /// A note about keys that count as conflicts only because their last writes are unknown.
    private func unknownWritesNote(_ tails: LogTails) -> String? {
        let count = zip(keys, actions).count { $1 == .conflict && replay.laterWrites.mayHaveMissedWrites($0) }
        guard count > 0 else { return nil }
        let reason = tails.failureReasonByShard.min { $0.key < $1.key }.map { "\($0): \($1)" } ?? "keys move to another shard"
        return "the last writes of \(counted(count, "key")) are not known, so they count as conflicts (\(reason))"
    }

    private mutating func execute() throws {
        if choice.span != nil { printNow("if this is interrupted, run it again with --yes" + exactSpanOptions) }
        let now = try target.time()
        var lateConflicts: Set<Key> = []
        var writer = KeyWriter(target, temporaryKeys) { [self] keys in
            try replay.laterWrites.catchUp(for: keys)
            let changed = Set(keys.filter(isConflict))
            lateConflicts.formUnion(changed)
            return changed
        }
        var progress = ThrottledProgressLine()
        let count = actions.count(where: \.changesKey)
        for (index, key) in zip(keys, actions).lazy.filter(\.1.changesKey).map(\.0).enumerated() {
            if let value = try replay.formerValues.value(of: key, now: now) { try writer.write(value) } else { try writer.delete(key) }
            progress.print("has put back \(index) of \(counted(count, "key"))")
        }
        try writer.flush()
        for index in keys.indices where lateConflicts.contains(keys[index]) { actions[index] = .conflict }
        KeyPlan.lines(naming: keys.filter(lateConflicts.contains), as: UndoAction.conflict.rawValue).forEach(printNow)
        printNow(
            "has put back \(counted(actions.count { $0 == .create || $0 == .overwrite }, "key")), and deleted \(actions.count { $0 == .delete })"
        )
        try replay.laterWrites.catchUp(for: keys)
        guard let times = replay.laterWrites.ownStampRange else { return }
        report.note(
            "to undo this: --command \(CommandChoice.Span.undoCommandName) --since \(TimeText.of(times.lowerBound)) --until \(TimeText.of(times.upperBound))"
        )
    }

    /// The `--since` and `--until` options that select exactly the same commands again. A relative or open-ended time span would select
    /// different commands in the next run.
    private var exactSpanOptions: String {
        guard let span = choice.span, let times = replay.chosenTimeRange else { return "" }
        let exact = times.clamped(to: span.times)
        return " --since \(TimeText.of(exact.lowerBound)) --until \(TimeText.of(exact.upperBound))"
    }

    private func requireCompleteResult(hasMissedKeys: Bool) throws(ExitFailure) {
        let unknownCount = actions.count { $0 == .unknown }
        guard unknownCount == 0 else {
            throw .unavailable(
                "the source lacks the former value of \(counted(unknownCount, "key")): give the directory of decree backup --follow, or use decree restore --keys with an older backup"
            )
        }
        guard replay.incompleteReasons.isEmpty else { throw .unavailable("the undo is incomplete: \(replay.incompleteReasons[0])") }
        guard !keys.isEmpty else { throw .configuration("no chosen command has changed a key: look for the mistake with decree history") }
        let conflictCount = actions.count { $0 == .conflict }
        guard conflictCount > 0 else { return }
        let advice = hasMissedKeys ? "run it again once the source has caught up. --overwrite would undo" : "--overwrite undoes"
        throw .conflict(
            "\(counted(conflictCount, "key")) may have been written since, and \(conflictCount == 1 ? "is" : "are") left alone: \(advice) those writes too"
        )
    }
}
