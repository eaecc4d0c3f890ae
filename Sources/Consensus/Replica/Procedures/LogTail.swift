import DecreeCommands
import DecreeInvariants
import DecreeRows
import DecreeShardState
import DequeModule

/// The commands that a leader has accepted and its table has not applied, in the log's order (docs/internals/scripts.md). With them, a
/// script sees the rows as they will be at its own position in the log. To stage a command is to run it in advance on an in-memory overlay
/// (`StagedTable`), which happens only once a script needs one of its keys. Confined to the table's thread.
///
/// This is only a forecast, and safety does not rest on it: a script's log entry names the rows that it has read, and fails if those
/// differ.
final class LogTail {
    /// The state that passes from one `ProcedureJob` to the next.
    struct Memory: Sendable {
        fileprivate var log = Log()
        fileprivate var table = StagedTable.Memory()

        static var empty: Memory { Memory() }
    }

    fileprivate struct Log {
        var entries: Deque<Entry> = []
        /// The index of `entries.first`. Indexes count all entries ever appended, so they stay valid when applied entries are removed.
        var firstIndex: Int = 0
        var lastRestartIndex: Int = 0
        var entriesByKey: [HashedKey: KeyEntries] = [:]
        /// The index of the last entry that is treated as writing every key: a flush, or a script's result with too many keys to index.
        var lastBarrierIndex = -1
        /// The IDs of the commands in `entries`.
        var ids: Set<CommandID> = []
        /// The commands that will probably wait for a transaction across shards.
        var lockWaiters: Set<CommandID> = []
        /// For each key, the index of the last entry that locks it for a transaction across shards: a lock request or a prepare.
        var lastLockIndexByKey: [Key: Int] = [:]
        var lastAllKeysLockIndex: Int = -1
        var time: UInt64 = 0
    }

    fileprivate struct Entry {
        /// The `Proposal.number` of the command.
        let number: UInt64
        let id: CommandID
        /// The encoded command. It is not kept decoded: few entries are ever run in advance for a script, and freeing all the decoded ones
        /// would cost the event loop time.
        let bytes: [UInt8]
        /// The time as of which the command will be applied, in Unix milliseconds: the latest one that it or an earlier entry carries. The
        /// table's own time counts instead if that is later.
        let time: UInt64
        let keys: [HashedKey]
        let lockedKeys: [Key]
        var isStaged: Bool = false
        /// Whether running this entry in advance has exceeded a script's budget of Lua steps. A script that needs its keys then has to run
        /// on its own thread.
        var isTooLarge: Bool = false
    }

    /// The indexes of the entries that write one key. They are staged (run in advance) in order, so every unstaged index follows
    /// `lastStagedIndex`.
    fileprivate struct KeyEntries {
        var lastStagedIndex: Int = -1
        var unstagedIndexes: Deque<Int> = []

        mutating func markFirstAsStaged() { lastStagedIndex = unstagedIndexes.removeFirst() }
    }

    /// The overlay of rows computed in advance is discarded each time that more than this many entries have been applied. Otherwise a
    /// collection that always has pending writes would pile up removed elements there, and reads would have to skip them. A discard also
    /// waits until those entries outnumber the unapplied ones, so that rebuilding at most doubles the cost.
    private static let entriesBetweenRestartsMin: Int = 256
    /// A script's log entry with more keys than this is treated as a write of all keys. To index each key would make the leader's table so
    /// much slower than the followers' that the leader would give up its role.
    private static let indexedKeysMax = 4096

    let table: StagedTable
    let machine: StateMachine
    /// Whether no key is locked, and none has moved to another shard. Cached, since each call on `stateMachine` would copy that struct.
    let areAllKeysFree: Bool
    private let stepsMax: Int
    private var log: Log

    init(_ memory: consuming Memory, over rows: any ReadableRows, _ machine: consuming StateMachine, stepsMax: Int) {
        areAllKeysFree = machine.areAllKeysFree
        self.machine = machine
        log = memory.log
        table = StagedTable(memory.table, over: rows)
        self.stepsMax = stepsMax
    }

    var memory: Memory { Memory(log: log, table: table.memory) }

    /// The latest time that any of the appended commands carries, in Unix milliseconds.
    var time: UInt64 { log.time }

    /// Whether the table will execute this command. It skips a duplicate, and a command whose predecessor in the session is not executed.
    func willExecute(_ id: CommandID, after previous: UInt64, answeredBelow: UInt64) -> Bool {
        guard let kept = machine.sessions.session(id.session)?.kept else { return false }
        let base: UInt64 = max(kept.base, answeredBelow)
        guard id.sequence >= base, kept[id.sequence] == nil, !log.ids.contains(id) else { return false }
        return previous < base || kept[previous] != nil || log.ids.contains(CommandID(session: id.session, sequence: previous))
    }

    /// Adds a command to the end of the tail. If the table will skip it (`isCarriedOut` is false), only its timestamp is recorded.
    func append(_ command: SessionCommand, as bytes: [UInt8], number: UInt64, isCarriedOut: Bool) {
        log.time = max(time, command.time)
        guard isCarriedOut else { return }
        if command.session != .none { log.ids.insert(command.id) }
        if command.isOrdered, !areAllKeysFree || hasUnappliedLocks, willWaitForLocks(command) { log.lockWaiters.insert(command.id) }
        let index = log.firstIndex + log.entries.count
        if Self.countsAsWriteOfAllKeys(command.mutation) { log.lastBarrierIndex = index }
        var lockedKeys: [Key] = []
        if case .twoPhase(let step) = command.mutation, case let locks = step.readWriteSet {
            if locks.usesWholeDatabase { log.lastAllKeysLockIndex = index }
            lockedKeys += locks.keys
            for key in lockedKeys { log.lastLockIndexByKey[key] = index }
        }
        var keys: [HashedKey] = []
        let named: [Key] = Self.keys(of: command.mutation)
        keys.reserveCapacity(named.count)
        for key in named.lazy.map(HashedKey.init) where log.entriesByKey[key]?.unstagedIndexes.last != index {
            log.entriesByKey[key, default: KeyEntries()].unstagedIndexes.append(index)
            keys.append(key)
        }
        log.entries.append(Entry(number: number, id: command.id, bytes: bytes, time: time, keys: keys, lockedKeys: lockedKeys))
    }

    private static func countsAsWriteOfAllKeys(_ mutation: Mutation) -> Bool {
        guard case .transaction(let effects) = mutation, effects.expected.count > indexedKeysMax else { return mutation.isFlush }
        return !effects.isReadOnly
    }

    /// The keys under which a command is indexed. Empty if it changes no row that a script can see, or counts as a write of all keys.
    private static func keys(of mutation: Mutation) -> [Key] {
        switch mutation {
        case .transaction(let transaction) where transaction.isReadOnly: []
        case .write, .shared, .transaction, .removeExpired: countsAsWriteOfAllKeys(mutation) ? [] : mutation.keys.all
        default: []
        }
    }

    /// Removes the entries whose proposal numbers are below `number`, since the table has applied them.
    func removeAppliedEntries(below number: UInt64) {
        while let entry = log.entries.first, entry.number < number {
            for key in entry.keys { forgetFirstEntry(of: key) }
            log.ids.remove(entry.id)
            if !log.lockWaiters.isEmpty { log.lockWaiters.remove(entry.id) }
            for key in entry.lockedKeys where log.lastLockIndexByKey[key] == log.firstIndex { log.lastLockIndexByKey[key] = nil }
            log.entries.removeFirst()
            log.firstIndex += 1
        }
        if log.firstIndex - log.lastRestartIndex > max(Self.entriesBetweenRestartsMin, log.entries.count) { discardStagedRows() }
    }

    private func forgetFirstEntry(of key: HashedKey) {
        guard let position = log.entriesByKey.index(forKey: key), log.entriesByKey.values[position].lastStagedIndex <= log.firstIndex else {
            return
        }
        table.unstage(key)
        if log.entriesByKey.values[position].unstagedIndexes.first == log.firstIndex {
            log.entriesByKey.values[position].unstagedIndexes.removeFirst()
        }
        if log.entriesByKey.values[position].unstagedIndexes.isEmpty { log.entriesByKey.remove(at: position) }
    }

    private func discardStagedRows() {
        table.unstageAll()
        log.entriesByKey = [:]
        log.lastRestartIndex = log.firstIndex
        for offset in log.entries.indices {
            log.entries[offset].isStaged = false
            for key in log.entries[offset].keys {
                log.entriesByKey[key, default: KeyEntries()].unstagedIndexes.append(log.firstIndex + offset)
            }
        }
    }

    var hasUnappliedLocks: Bool { !log.lastLockIndexByKey.isEmpty || log.lastAllKeysLockIndex >= log.firstIndex }

    /// Whether an unapplied entry of a transaction across shards will lock one of these keys.
    func willLock(_ readWriteSet: ReadWriteSet) -> Bool {
        guard hasUnappliedLocks, readWriteSet != ReadWriteSet() else { return false }
        return log.lastAllKeysLockIndex >= log.firstIndex || readWriteSet.usesWholeDatabase
            || readWriteSet.keys.contains { log.lastLockIndexByKey[$0] != nil }
    }

    /// Whether the command waits for a transaction across shards, or probably will once it is applied.
    func waitsForLocks(_ id: CommandID) -> Bool {
        !log.lockWaiters.isEmpty && log.lockWaiters.contains(id) || !areAllKeysFree && machine.deferred.waitsForLocks(id)
    }

    private func willWaitForLocks(_ command: SessionCommand) -> Bool {
        if let predecessor = command.orderedPredecessor, waitsForLocks(predecessor) { return true }
        let readWriteSet = ReadWriteSet(.mutation(command.mutation))
        return willLock(readWriteSet) || machine.deferred.meetsLocks(readWriteSet)
    }

    /// Whether an unapplied command may change the key.
    func mayChange(_ key: HashedKey) -> Bool { log.lastBarrierIndex >= log.firstIndex || log.entriesByKey[key] != nil }

    /// Runs the unapplied entries that write the key on `stagedTable`. These may depend on other keys, so it also runs the earlier entries
    /// of those keys.
    func stage(_ key: HashedKey) throws {
        guard log.lastBarrierIndex < log.firstIndex else { throw NeedsOwnThread() }
        guard log.entriesByKey[key]?.unstagedIndexes.isEmpty == false else { return }
        var machine: StateMachine = machine
        var wanted: [(key: HashedKey, through: Int)] = [(key, .max)]
        var indexes: [Int] = []
        while let (key, through) = wanted.popLast(), let position = log.entriesByKey.index(forKey: key) {
            while let index = log.entriesByKey.values[position].unstagedIndexes.first, index <= through {
                log.entriesByKey.values[position].markFirstAsStaged()
                guard !log.entries[index - log.firstIndex].isStaged else { continue }
                log.entries[index - log.firstIndex].isStaged = true
                indexes.append(index)
                for other in log.entries[index - log.firstIndex].keys where other != key { wanted.append((other, index)) }
            }
        }
        // Restore the script's budget afterwards. The script is not charged for running other commands in advance, since the table will
        // soon spend as much on applying them anyway.
        let time = table.time
        let stepsLeft = table.stepsLeft
        defer {
            table.time = time
            table.stepsLeft = stepsLeft
        }
        do {
            guard !indexes.contains(where: { log.entries[$0 - log.firstIndex].isTooLarge }) else { throw NeedsOwnThread() }
            for index in indexes.sorted() { try stage(entryAt: index - log.firstIndex, &machine) }
        } catch {
            discardStagedRows()
            throw error
        }
    }

    /// Applies the last entry to `stagedTable`. The entry holds the writes of the script that has just run, so copying that run's `changes`
    /// saves executing its commands again.
    func stageLast(_ changes: StagedChanges) throws {
        invariant(!log.entries.isEmpty, "a script's effects are appended before they are staged")
        let offset = log.entries.count - 1
        // Give up if an earlier entry for one of the keys has not been run in advance, since a key's entries have to run in order. That
        // happens when one of the script's commands names a key without reading it.
        guard log.entries[offset].keys.allSatisfy({ log.entriesByKey[$0]?.unstagedIndexes.count == 1 }) else { return }
        log.entries[offset].isStaged = true
        for key in log.entries[offset].keys { log.entriesByKey[key, default: KeyEntries()].markFirstAsStaged() }
        var rows = table
        rows.stepsLeft = .max / 2
        try changes.commit(to: &rows, slot: 0)
    }

    private func stage(entryAt offset: Int, _ machine: inout StateMachine) throws {
        var rows = table
        rows.time = max(machine.clockOffset.shardTime(of: log.entries[offset].time), table.base.time)
        rows.stepsLeft = stepsMax
        defer { log.entries[offset].isTooLarge = rows.stepsLeft < 0 }
        guard let command = try? SessionCommand(bytes: log.entries[offset].bytes) else { throw NeedsOwnThread() }
        _ = try machine.perform(command, slot: 0, on: &rows)
    }
}
