import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// Reports each change of one key while a tool replays a log. It observes the rows that the state machine writes, so it needs no knowledge
/// of individual commands.
package final class KeyChangeTracer {
    /// The log entry in which a command first appeared. The command can take effect at a later entry: if it runs in steps, waits for locked
    /// keys, or is a cross-shard transaction.
    package struct OriginEntry {
        package let slot: Slot
        package let stamp: Stamp
        package let session: SessionID
        /// Whether the entry holds several independent commands, as opposed to one command or one transaction.
        package let holdsIndependentCommands: Bool

        package init(slot: Slot, stamp: Stamp, of command: SessionCommand?) {
            self.slot = slot
            self.stamp = stamp
            session = command?.session ?? .none
            holdsIndependentCommands = if case .shared? = command?.mutation { true } else { false }
        }
    }

    package struct Change {
        package let originEntry: OriginEntry
        /// The slot at which the change took effect. It is later than the slot of `originEntry` if the command had to wait or ran in steps.
        package let appliedAt: Slot
        package let mutation: Mutation
        /// The time of the change by the clock that expires this shard's keys, in milliseconds since 1970.
        package let timeMilliseconds: UInt64
        package let changedElements: [ElementChange]
    }

    /// The callback that receives each change of the key, and the rows after that change. The change is nil for the key's initial state.
    /// The rows still show what has expired and has not been removed yet.
    package typealias ChangeHandler = (Change?, any ReadableRows) throws -> Void

    private let key: Key
    private let report: ChangeHandler
    private var currentEntry = OriginEntry(slot: .none, stamp: .zero, of: nil)
    /// Whether this shard serves the key. While a key moves, two shards have its row, and only the one that serves it reports changes.
    private var doesShardServeKey = false
    private var hasRow = false
    private var hasReportedInitialState = false
    /// The entries in which commands first appeared, for those that take effect later. A command that waits or runs in steps is listed
    /// under its own slot, and a cross-shard transaction under the slot of its commit.
    private var originsBySlot: [Slot: OriginEntry] = [:]
    private var prepareEntryByTransaction: [TransactionID: OriginEntry] = [:]
    /// The entry of the last `FLUSHDB` of the key's database that runs in steps. The key disappears only at a later entry, and that change
    /// is attributed to this one.
    private var lastFlushCommandEntry: OriginEntry?
    /// What a command that runs in steps has changed of the key so far. It is reported as one change when the command completes.
    private var unfinishedLongCommandChange: (slot: Slot, elements: [ElementChange])?

    package init(_ key: Key, report: @escaping ChangeHandler) {
        self.key = key
        self.report = report
    }

    func reportInitialState(_ machine: StateMachine, _ rows: OverlaidRows) throws {
        guard !exchange(&hasReportedInitialState, with: true) else { return }
        doesShardServeKey = machine.transfers.serves(key)
        if doesShardServeKey { try reportChange(nil, rows) }
    }

    func willApply(_ command: SessionCommand, at slot: Slot, _ stamp: Stamp) {
        currentEntry = OriginEntry(slot: slot, stamp: stamp, of: command)
        guard case .twoPhase(let step) = command.mutation else { return }
        switch step {
        case .prepare(let request): prepareEntryByTransaction[request.id] = prepareEntryByTransaction[request.id] ?? currentEntry
        case .commit(let id, _): originsBySlot[slot] = prepareEntryByTransaction.removeValue(forKey: id)
        case .abort(let id): prepareEntryByTransaction[id] = nil
        default: break
        }
    }

    func didApplyWrite(_ mutation: Mutation, at slot: Slot, isLast: Bool, _ rows: inout OverlaidRows) throws {
        if !isLast, case .write(let write) = mutation, (write.operation as? Flush)?.database == DecreeRows.Database(of: key) {
            lastFlushCommandEntry = originsBySlot[slot] ?? currentEntry
        }
        if let elements = rows.takeTrackedElementChanges(ifChanged: key), doesShardServeKey {
            unfinishedLongCommandChange = (slot, (unfinishedLongCommandChange.take()?.elements ?? []) + elements)
        }
        guard let (owner, elements) = unfinishedLongCommandChange, owner == slot, try isLast || !hasRow(in: rows) else { return }
        unfinishedLongCommandChange = nil
        try reportChange(mutation, from: originsBySlot[slot] ?? currentEntry, elements, rows)
    }

    func didApply(_ mutation: Mutation, _ outcome: Outcome, _ machine: borrowing StateMachine, _ rows: inout OverlaidRows) throws {
        let isDeferred = if case .failed(.deferred) = outcome { true } else { false }
        if isDeferred { originsBySlot[currentEntry.slot] = originsBySlot[currentEntry.slot] ?? currentEntry }
        // Skip a command that goes on at later entries and whose first step is already recorded, or its change would be reported as
        // complete.
        if !isDeferred || unfinishedLongCommandChange == nil { try didApplyWrite(mutation, at: currentEntry.slot, isLast: true, &rows) }
        if hasRow, doesShardServeKey, !rows.memory.rowsHiddenByFlush.isEmpty, try !hasRow(in: rows) {
            try reportChange(.write(Flush(database: DecreeRows.Database(of: key))), from: lastFlushCommandEntry ?? currentEntry, [], rows)
        }
        if !originsBySlot.isEmpty, machine.deferred.isIdle { originsBySlot = [:] }
        guard case .transfer(let command) = mutation else { return }
        let wasServed = exchange(&doesShardServeKey, with: machine.transfers.serves(key))
        guard doesShardServeKey, !wasServed else { return }
        if case .open = command.step { try reportChange(mutation, from: currentEntry, [], rows) } else { try reportChange(nil, rows) }
    }

    private func hasRow(in rows: OverlaidRows) throws -> Bool {
        try rows.header(of: HashedKey(key)).map { !rows.memory.rowsHiddenByFlush.contains($0.id, of: key) } ?? false
    }

    private func reportChange(_ mutation: Mutation, from origin: OriginEntry, _ elements: [ElementChange], _ rows: OverlaidRows) throws {
        try reportChange(
            Change(
                originEntry: origin, appliedAt: currentEntry.slot, mutation: mutation, timeMilliseconds: rows.time,
                changedElements: elements), rows)
    }

    private func reportChange(_ change: Change?, _ rows: OverlaidRows) throws {
        var all = rows
        all.forgetTime()
        hasRow = try hasRow(in: rows)
        try report(change, all)
    }
}
