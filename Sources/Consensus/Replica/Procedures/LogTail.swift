import DecreeCommands
import DecreeInvariants
import DecreeRows
import DecreeShardState
import DequeModule

/// The commands that a leader has accepted and its table has not applied, in the log's order (docs/internals/scripts.md). With them, a
/// script sees the rows as they will be at its own position in the log. To stage a command is to run it in advance on an in-memory overlay
/// (`StagedTable`), which happens only once a script needs one of its keys. Confined to the table's thread.
///
/// This is only a forecast, and safety does not rest on it: a script's log entry names the rows that it read, and fails if those differ.
final class LogTail {
    /// The state that passes from one `ProcedureJob` to the next.
    struct SavedState: Sendable {
        fileprivate var unappliedLog = UnappliedLog()
        fileprivate var stagedChanges = StagedTable.Overlay()

        static var empty: SavedState { SavedState() }
    }

    fileprivate struct UnappliedLog {
        var entries: Deque<Entry> = []
        /// The index of `entries.first`. Indexes count all entries ever appended, so they stay valid when applied entries are removed.
        var firstEntryIndex: Int = 0
        var firstIndexAtLastReset: Int = 0
        var entryIndexesByKey: [HashedKey: EntryIndexesOfKey] = [:]
        /// The index of the last entry that is treated as writing every key: a flush, or a script's result with too many keys to index.
        var lastAllKeysWriteIndex = -1
        var commandIDs: Set<CommandID> = []
        /// The commands that will probably wait for a transaction across shards.
        var commandsAwaitingLocks: Set<CommandID> = []
        /// For each key, the index of the last entry that locks it for a transaction across shards: a lock request or a prepare.
        var lastLockIndexByKey: [Key: Int] = [:]
        var lastAllKeysLockIndex: Int = -1
        var latestGroupClockMilliseconds: UInt64 = 0
    }

    fileprivate struct Entry {
        let proposalNumber: UInt64
        let commandID: CommandID
        /// The encoded command. It is not kept decoded: few entries are ever run in advance for a script, and freeing all the decoded ones
        /// would cost the event loop time.
        let encodedCommand: [UInt8]
        /// The time at which the command will be applied, in Unix milliseconds: the latest time in this or an earlier entry. If the table's
        /// time is later, that is used instead.
        let groupClockMilliseconds: UInt64
        let writtenKeys: [HashedKey]
        let lockedKeys: [Key]
        var wasRunInAdvance: Bool = false
        /// Whether running this entry in advance has exceeded a script's budget of Lua steps. A script that needs its keys then has to run
        /// on its own thread.
        var exceedsLuaStepBudget: Bool = false
    }

    /// The indexes of the entries that write one key. These entries are run in advance (staged) in order, so all `unstagedIndexes` are
    /// above `lastStagedIndex`.
    fileprivate struct EntryIndexesOfKey {
        var lastStagedIndex: Int = -1
        var unstagedIndexes: Deque<Int> = []

        mutating func markFirstAsStaged() { lastStagedIndex = unstagedIndexes.removeFirst() }
    }

    /// The rows computed in advance are discarded each time that more than this many entries have been applied. Otherwise a collection that
    /// always has pending writes would pile up deletion markers there, which reads have to skip. The applied entries must also outnumber
    /// the unapplied ones, so that recomputing at most doubles the cost.
    private static let entriesBetweenResetsMin: Int = 256
    /// A script's log entry with more keys than this is treated as a write of all keys. Indexing each key would make the leader's table so
    /// much slower than the followers' that the leader would resign.
    private static let indexedKeysPerEntryMax = 4096

    let stagedTable: StagedTable
    let stateMachine: StateMachine
    /// Whether no key is locked, and none has moved to another shard. Cached, since each call on `stateMachine` would copy that struct.
    let hasNoLockedOrMovedKeys: Bool
    private let luaStepBudget: Int
    private var unappliedLog: UnappliedLog

    init(_ memory: consuming SavedState, over rows: any ReadableRows, _ machine: consuming StateMachine, luaStepBudget: Int) {
        hasNoLockedOrMovedKeys = machine.areAllKeysFree
        self.stateMachine = machine
        unappliedLog = memory.unappliedLog
        stagedTable = StagedTable(memory.stagedChanges, over: rows)
        self.luaStepBudget = luaStepBudget
    }

    var stateForNextJob: SavedState { SavedState(unappliedLog: unappliedLog, stagedChanges: stagedTable.overlay) }

    /// The latest time that any of the appended commands carries, in Unix milliseconds.
    var latestGroupClockMilliseconds: UInt64 { unappliedLog.latestGroupClockMilliseconds }

    /// Whether the table will execute this command. It skips a duplicate, and a command whose predecessor in the session is not executed.
    func willExecute(_ id: CommandID, after previous: UInt64, answeredBelow: UInt64) -> Bool {
        guard let outcomeCache = stateMachine.sessions.session(id.session)?.outcomeCache else { return false }
        guard id.sequence >= answeredBelow, outcomeCache.isUnapplied(id.sequence), !unappliedLog.commandIDs.contains(id) else {
            return false
        }
        return previous < answeredBelow || !outcomeCache.isUnapplied(previous)
            || unappliedLog.commandIDs.contains(CommandID(session: id.session, sequence: previous))
    }

    /// Adds a command to the end of the tail. If the table will skip it (`isCarriedOut` is false), only its timestamp is recorded.
    func append(_ command: SessionCommand, as bytes: [UInt8], number: UInt64, isCarriedOut: Bool) {
        unappliedLog.latestGroupClockMilliseconds = max(latestGroupClockMilliseconds, command.time)
        guard isCarriedOut else { return }
        if command.session != .none { unappliedLog.commandIDs.insert(command.id) }
        if command.isOrdered, !hasNoLockedOrMovedKeys || hasUnappliedLocks, willWaitForLocks(command) {
            unappliedLog.commandsAwaitingLocks.insert(command.id)
        }
        let index = unappliedLog.firstEntryIndex + unappliedLog.entries.count
        if Self.countsAsWriteOfAllKeys(command.mutation) { unappliedLog.lastAllKeysWriteIndex = index }
        var lockedKeys: [Key] = []
        if case .twoPhase(let step) = command.mutation, case let locks = step.readWriteSet {
            if locks.usesWholeDatabase { unappliedLog.lastAllKeysLockIndex = index }
            lockedKeys += locks.keys
            for key in lockedKeys { unappliedLog.lastLockIndexByKey[key] = index }
        }
        var keys: [HashedKey] = []
        let named = Self.keysToIndex(of: command.mutation)
        keys.reserveCapacity(named.count)
        for key in named.lazy.map(HashedKey.init) where unappliedLog.entryIndexesByKey[key]?.unstagedIndexes.last != index {
            unappliedLog.entryIndexesByKey[key, default: EntryIndexesOfKey()].unstagedIndexes.append(index)
            keys.append(key)
        }
        unappliedLog.entries.append(
            Entry(
                proposalNumber: number, commandID: command.id, encodedCommand: bytes, groupClockMilliseconds: latestGroupClockMilliseconds,
                writtenKeys: keys, lockedKeys: lockedKeys))
    }

    private static func countsAsWriteOfAllKeys(_ mutation: Mutation) -> Bool {
        guard case .transaction(let effects) = mutation, effects.expected.count > indexedKeysPerEntryMax else { return mutation.isFlush }
        return !effects.isReadOnly
    }

    /// The keys under which a command is indexed. Empty if it changes no row that a script can see, or counts as a write of all keys.
    private static func keysToIndex(of mutation: Mutation) -> [Key] {
        switch mutation {
        case .transaction(let transaction) where transaction.isReadOnly: []
        case .write, .shared, .transaction, .removeExpired: countsAsWriteOfAllKeys(mutation) ? [] : mutation.keys.all
        default: []
        }
    }

    /// Removes the entries whose proposal numbers are below `number`, since the table has applied them.
    func removeAppliedEntries(below number: UInt64) {
        while let entry = unappliedLog.entries.first, entry.proposalNumber < number {
            for key in entry.writtenKeys { unindexOldestEntry(for: key) }
            unappliedLog.commandIDs.remove(entry.commandID)
            if !unappliedLog.commandsAwaitingLocks.isEmpty { unappliedLog.commandsAwaitingLocks.remove(entry.commandID) }
            for key in entry.lockedKeys where unappliedLog.lastLockIndexByKey[key] == unappliedLog.firstEntryIndex {
                unappliedLog.lastLockIndexByKey[key] = nil
            }
            unappliedLog.entries.removeFirst()
            unappliedLog.firstEntryIndex += 1
        }
        if unappliedLog.firstEntryIndex - unappliedLog.firstIndexAtLastReset
            > max(Self.entriesBetweenResetsMin, unappliedLog.entries.count)
        {
            discardStagedResults()
        }
    }

    private func unindexOldestEntry(for key: HashedKey) {
        guard let position = unappliedLog.entryIndexesByKey.index(forKey: key),
            unappliedLog.entryIndexesByKey.values[position].lastStagedIndex <= unappliedLog.firstEntryIndex
        else {
            return
        }
        stagedTable.discardStagedRow(key)
        if unappliedLog.entryIndexesByKey.values[position].unstagedIndexes.first == unappliedLog.firstEntryIndex {
            unappliedLog.entryIndexesByKey.values[position].unstagedIndexes.removeFirst()
        }
        if unappliedLog.entryIndexesByKey.values[position].unstagedIndexes.isEmpty { unappliedLog.entryIndexesByKey.remove(at: position) }
    }

    private func discardStagedResults() {
        stagedTable.discardAllStagedRows()
        unappliedLog.entryIndexesByKey = [:]
        unappliedLog.firstIndexAtLastReset = unappliedLog.firstEntryIndex
        for offset in unappliedLog.entries.indices {
            unappliedLog.entries[offset].wasRunInAdvance = false
            for key in unappliedLog.entries[offset].writtenKeys {
                unappliedLog.entryIndexesByKey[key, default: EntryIndexesOfKey()].unstagedIndexes.append(
                    unappliedLog.firstEntryIndex + offset)
            }
        }
    }

    var hasUnappliedLocks: Bool {
        !unappliedLog.lastLockIndexByKey.isEmpty || unappliedLog.lastAllKeysLockIndex >= unappliedLog.firstEntryIndex
    }

    /// Whether an unapplied entry of a transaction across shards will lock one of these keys.
    func willLockAnyKey(_ readWriteSet: ReadWriteSet) -> Bool {
        guard hasUnappliedLocks, readWriteSet != ReadWriteSet() else { return false }
        return unappliedLog.lastAllKeysLockIndex >= unappliedLog.firstEntryIndex || readWriteSet.usesWholeDatabase
            || readWriteSet.keys.contains { unappliedLog.lastLockIndexByKey[$0] != nil }
    }

    /// Whether the command waits for a transaction across shards, or probably will once it is applied.
    func isAwaitingLocks(_ id: CommandID) -> Bool {
        !unappliedLog.commandsAwaitingLocks.isEmpty && unappliedLog.commandsAwaitingLocks.contains(id)
            || !hasNoLockedOrMovedKeys && stateMachine.deferred.waitsForLocks(id)
    }

    private func willWaitForLocks(_ command: SessionCommand) -> Bool {
        if let predecessor = command.orderedPredecessor, isAwaitingLocks(predecessor) { return true }
        let readWriteSet = ReadWriteSet(.mutation(command.mutation))
        return willLockAnyKey(readWriteSet) || stateMachine.deferred.isBlockedByLocks(readWriteSet)
    }

    func hasUnappliedWrite(_ key: HashedKey) -> Bool {
        unappliedLog.lastAllKeysWriteIndex >= unappliedLog.firstEntryIndex || unappliedLog.entryIndexesByKey[key] != nil
    }

    /// Runs the unapplied entries that write `key` in advance, on `stagedTable`. They may depend on other keys, so the earlier entries that
    /// write those keys are run too.
    func stagePendingWrites(_ key: HashedKey) throws {
        guard unappliedLog.lastAllKeysWriteIndex < unappliedLog.firstEntryIndex else { throw NeedsOwnThreadError() }
        guard unappliedLog.entryIndexesByKey[key]?.unstagedIndexes.isEmpty == false else { return }
        var machine = stateMachine
        var wanted: [(key: HashedKey, through: Int)] = [(key, .max)]
        var indexes: [Int] = []
        while let (key, through) = wanted.popLast(), let position = unappliedLog.entryIndexesByKey.index(forKey: key) {
            while let index = unappliedLog.entryIndexesByKey.values[position].unstagedIndexes.first, index <= through {
                unappliedLog.entryIndexesByKey.values[position].markFirstAsStaged()
                guard !unappliedLog.entries[index - unappliedLog.firstEntryIndex].wasRunInAdvance else { continue }
                unappliedLog.entries[index - unappliedLog.firstEntryIndex].wasRunInAdvance = true
                indexes.append(index)
                for other in unappliedLog.entries[index - unappliedLog.firstEntryIndex].writtenKeys where other != key {
                    wanted.append((other, index))
                }
            }
        }
        // Restore the script's budget afterwards. The script is not charged for running other commands in advance, since the table will
        // soon spend as much on applying them anyway.
        let time = stagedTable.time
        let stepsLeft = stagedTable.luaStepsLeft
        defer {
            stagedTable.time = time
            stagedTable.luaStepsLeft = stepsLeft
        }
        do {
            guard !indexes.contains(where: { unappliedLog.entries[$0 - unappliedLog.firstEntryIndex].exceedsLuaStepBudget }) else {
                throw NeedsOwnThreadError()
            }
            for index in indexes.sorted() { try applyToStagedTable(entryAt: index - unappliedLog.firstEntryIndex, &machine) }
        } catch {
            discardStagedResults()
            throw error
        }
    }

    /// Copies `changes`, the writes of the script that has just run, to `stagedTable`. That saves executing the script's log entry, which
    /// must be the last one appended.
    func stageLastEntry(_ changes: StagedChanges) throws {
        invariant(!unappliedLog.entries.isEmpty, "a script's effects are appended before they are staged")
        let offset = unappliedLog.entries.count - 1
        // Give up if an earlier entry for one of the keys has not been run in advance, since a key's entries have to run in order. Such an
        // entry is left if one of the script's commands names the key without reading it.
        guard unappliedLog.entries[offset].writtenKeys.allSatisfy({ unappliedLog.entryIndexesByKey[$0]?.unstagedIndexes.count == 1 }) else {
            return
        }
        unappliedLog.entries[offset].wasRunInAdvance = true
        for key in unappliedLog.entries[offset].writtenKeys {
            unappliedLog.entryIndexesByKey[key, default: EntryIndexesOfKey()].markFirstAsStaged()
        }
        var rows = stagedTable
        rows.luaStepsLeft = .max / 2
        try changes.commit(to: &rows, slot: 0)
    }

    private func applyToStagedTable(entryAt offset: Int, _ machine: inout StateMachine) throws {
        var rows = stagedTable
        rows.time = max(
            machine.clockOffset.shardTime(of: unappliedLog.entries[offset].groupClockMilliseconds), stagedTable.appliedRows.time)
        rows.luaStepsLeft = luaStepBudget
        defer { unappliedLog.entries[offset].exceedsLuaStepBudget = rows.luaStepsLeft < 0 }
        guard let command = try? SessionCommand(bytes: unappliedLog.entries[offset].encodedCommand) else { throw NeedsOwnThreadError() }
        _ = try machine.perform(command, slot: 0, on: &rows)
    }
}
