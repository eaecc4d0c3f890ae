import Commands
internal import DequeModule
import Rows
import ShardState

/// The commands that a leader has taken and its table has not applied, in the log's order (docs/protocol.md, "Scripts"). A command is staged
/// only once a script needs one of its keys. Confined to the table's thread.
///
/// This is a forecast, and safety does not rest on it: a script's effects name the rows that it has found.
final class LogTail {
    private struct Entry {
        /// `Proposal.number`.
        let number: UInt64
        let command: SessionCommand
        /// The log's time when it is applied, unless the table's own is later.
        let time: UInt64
        let keys: [Key]
        var isStaged: Bool = false
        /// Staging it takes more steps than a script may use.
        var isTooLarge: Bool = false
    }

    /// The indexes of the entries that name one key. Those that are staged come first.
    private struct KeyEntries {
        var lastStaged: Int = -1
        var unstaged: Deque<Int> = []
    }

    /// Removed elements pile up in a key that always has staged commands, and reads have to skip them. So staging begins again after this
    /// many entries, or after as many as there are, which at most doubles the work.
    private static let entriesBetweenRestartsMin: Int = 256

    let table: StagedTable = StagedTable()
    private let stepsMax: Int
    private var entries: Deque<Entry> = []
    /// The index of `entries.first`.
    private var firstIndex: Int = 0
    private var restartedAt: Int = 0
    private var byKey: [Key: KeyEntries] = [:]
    private var lastFlush: Int = -1
    /// Each session's last command that will take effect, or has been answered without an entry.
    private var lastSequences: [SessionID: UInt64] = [:]
    /// The log's time after all entries.
    private(set) var time: UInt64 = 0

    init(stepsMax: Int) { self.stepsMax = stepsMax }

    /// Whether a command will be carried out. A duplicate is not, and neither is a command behind one that is not.
    /// The leader has answered some of the session's procedures up to `unloggedUpTo` without an entry.
    func isNext(_ id: UnappliedEffects.CommandID, after previous: UInt64, answeredBelow: UInt64, unloggedUpTo: UInt64, _ sessions: Sessions)
        -> Bool
    {
        guard let kept = sessions.session(id.session)?.kept else { return false }
        let (last, base) = (lastSequences[id.session] ?? 0, max(kept.base, answeredBelow))
        guard id.sequence > last, id.sequence >= base, kept[id.sequence] == nil else { return false }
        return previous < base || previous <= max(last, unloggedUpTo) || kept[previous] != nil
    }

    /// The procedure has run, and has no effects.
    func pass(_ id: UnappliedEffects.CommandID) { lastSequences[id.session] = id.sequence }

    /// Even a command that is not carried out advances the log's time.
    func append(_ command: SessionCommand, number: UInt64, isCarriedOut: Bool) {
        time = max(time, command.time)
        guard isCarriedOut else { return }
        if command.session != .none { lastSequences[command.session] = command.sequence }
        let index = firstIndex + entries.count
        if command.mutation.isFlush { lastFlush = index }
        var keys: [Key] = []
        for key in Self.keys(of: command.mutation) where byKey[key]?.unstaged.last != index {
            byKey[key, default: KeyEntries()].unstaged.append(index)
            keys.append(key)
        }
        entries.append(Entry(number: number, command: command, time: time, keys: keys))
    }

    /// None for a command that changes no row that a script can see.
    private static func keys(of mutation: Mutation) -> [Key] {
        switch mutation {
        case .transaction(let transaction) where transaction.isReadOnly: []
        case .write, .transaction, .removeExpired: mutation.isFlush ? [] : mutation.keys.all
        case .procedure, .changeLibraries, .transfer, .watchAbsent, .openSession, .keepSession, .compareTables, .compareRows: []
        }
    }

    /// The table has applied the entries below this number.
    func forget(below number: UInt64) {
        while let entry = entries.first, entry.number < number {
            for key in entry.keys { forgetFirstEntry(of: key) }
            entries.removeFirst()
            firstIndex += 1
        }
        if firstIndex - restartedAt > max(Self.entriesBetweenRestartsMin, entries.count) { restart() }
    }

    private func forgetFirstEntry(of key: Key) {
        guard let position = byKey.index(forKey: key), byKey.values[position].lastStaged <= firstIndex else { return }
        table.forget(key)
        if byKey.values[position].unstaged.first == firstIndex { byKey.values[position].unstaged.removeFirst() }
        if byKey.values[position].unstaged.isEmpty { byKey.remove(at: position) }
    }

    private func restart() {
        table.forgetAll()
        (byKey, restartedAt) = ([:], firstIndex)
        for offset in entries.indices {
            entries[offset].isStaged = false
            for key in entries[offset].keys { byKey[key, default: KeyEntries()].unstaged.append(firstIndex + offset) }
        }
    }

    /// Whether an unapplied command may change the key.
    func concerns(_ key: Key) -> Bool { lastFlush >= firstIndex || byKey[key] != nil }

    /// Stages the entries that name the key, and the earlier ones of the other keys that those name.
    func stage(_ key: Key, _ machine: inout StateMachine) throws {
        guard lastFlush < firstIndex else { throw NeedsOwnThread() }
        var wanted: [(key: Key, through: Int)] = [(key, .max)]
        var indexes: [Int] = []
        while let (key, through) = wanted.popLast(), let position = byKey.index(forKey: key) {
            while let index = byKey.values[position].unstaged.first, index <= through {
                byKey.values[position].unstaged.removeFirst()
                byKey.values[position].lastStaged = index
                guard !entries[index - firstIndex].isStaged else { continue }
                entries[index - firstIndex].isStaged = true
                indexes.append(index)
                for other in entries[index - firstIndex].keys where other != key { wanted.append((other, index)) }
            }
        }
        // The table will soon do the same work, so the script is not charged for it.
        let (time, stepsLeft) = (table.time, table.stepsLeft)
        defer { (table.time, table.stepsLeft) = (time, stepsLeft) }
        do {
            guard !indexes.contains(where: { entries[$0 - firstIndex].isTooLarge }) else { throw NeedsOwnThread() }
            for index in indexes.sorted() { try stage(entryAt: index - firstIndex, &machine) }
        } catch {
            restart()
            throw error
        }
    }

    /// Stages the last entry without carrying it out again. It holds the effects of a script that has just run.
    func stageLast(_ changes: StagedChanges) throws {
        let offset = entries.count - 1
        // A command may name a key that it has not looked at.
        guard entries[offset].keys.allSatisfy({ byKey[$0]?.unstaged.count == 1 }) else { return }
        entries[offset].isStaged = true
        for key in entries[offset].keys { byKey[key] = KeyEntries(lastStaged: firstIndex + offset) }
        var rows = table
        rows.stepsLeft = .max / 2
        try changes.commit(to: &rows, slot: 0)
    }

    private func stage(entryAt offset: Int, _ machine: inout StateMachine) throws {
        var rows = table
        (rows.time, rows.stepsLeft) = (max(entries[offset].time, table.base.time), stepsMax)
        defer { entries[offset].isTooLarge = rows.stepsLeft < 0 }
        _ = try machine.perform(entries[offset].command, slot: 0, on: &rows)
    }
}
