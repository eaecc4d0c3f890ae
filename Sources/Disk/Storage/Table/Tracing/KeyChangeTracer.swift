import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// Reports each change of one key, for as long as the shard serves it.
package final class KeyChangeTracer: ReplayTracer {
    package struct Change {
        package let origin: CommandOrigin
        /// The slot at which the change took effect. It is later than the slot of `origin` if the command had to wait or ran in steps.
        package let appliedAt: Slot
        package let mutation: Mutation
        /// The time of the change by the clock that expires this shard's keys, in milliseconds since 1970.
        package let timeMilliseconds: UInt64
        package let changedElements: [ElementChange]
    }

    /// Receives each change of the key, with the table's rows after that change. The change is nil for the key's initial state. The rows
    /// still include expired data that has not been removed yet.
    package typealias ChangeHandler = (Change?, any ReadableRows) throws -> Void

    private let key: Key
    private let report: ChangeHandler
    private var doesShardServeKey = false
    private var hasRow = false
    private var hasReportedInitialState = false
    /// The last multi-step `FLUSHDB` of the key's database. The key is deleted only at a later entry, but that is attributed to this
    /// command.
    private var lastFlushCommand: CommandOrigin?
    /// The changes that an unfinished multi-step command has made to the key. They are reported as one change when the command completes.
    private var unfinishedLongCommandChange: (slot: Slot, elements: [ElementChange])?

    package init(_ key: Key, report: @escaping ChangeHandler) {
        self.key = key
        self.report = report
    }

    override func attach(to machine: StateMachine, _ rows: OverlaidRows) throws {
        try super.attach(to: machine, rows)
        guard !exchange(&hasReportedInitialState, with: true) else { return }
        doesShardServeKey = transfers.serves(key)
        if doesShardServeKey { try reportChange(nil, rows) }
    }

    override func didApplyWrite(_ mutation: Mutation, at slot: Slot, isLast: Bool, isRefused: Bool, _ rows: inout OverlaidRows) throws {
        if !isLast, case .write(let write) = mutation, (write.operation as? Flush)?.database == DecreeRows.Database(of: key) {
            lastFlushCommand = origin(ofWriteAt: slot)
        }
        let changes = rows.takeTracedChanges()
        if doesShardServeKey, changes.removesAllKeys || changes.keys.contains(where: key.isSame(as:)) {
            unfinishedLongCommandChange = (slot, (unfinishedLongCommandChange.take()?.elements ?? []) + changes.elements)
        }
        guard let (owner, elements) = unfinishedLongCommandChange, owner == slot, try isLast || !hasRow(in: rows) else { return }
        unfinishedLongCommandChange = nil
        try reportChange(mutation, from: origin(ofWriteAt: slot), elements, rows)
    }

    override func didApply(_ mutation: Mutation, _ outcome: Outcome, _ machine: borrowing StateMachine, _ rows: inout OverlaidRows) throws {
        let isDeferred = if case .failed(.deferred) = outcome { true } else { false }
        // Skip a multi-step command whose first step is already recorded, since the call below would report its change as complete.
        if !isDeferred || unfinishedLongCommandChange == nil {
            try didApplyWrite(mutation, at: currentEntry.slot, isLast: true, isRefused: outcome.isRefusal, &rows)
        }
        if hasRow, doesShardServeKey, !rows.memory.rowsHiddenByFlush.isEmpty, try !hasRow(in: rows) {
            try reportChange(.write(Flush(database: DecreeRows.Database(of: key))), from: lastFlushCommand ?? currentEntry, [], rows)
        }
        try super.didApply(mutation, outcome, machine, &rows)
        guard case .transfer(let command) = mutation else { return }
        let wasServed = exchange(&doesShardServeKey, with: transfers.serves(key))
        guard doesShardServeKey, !wasServed else { return }
        if case .open = command.step { try reportChange(mutation, from: currentEntry, [], rows) } else { try reportChange(nil, rows) }
    }

    private func hasRow(in rows: OverlaidRows) throws -> Bool {
        try rows.header(of: HashedKey(key)).map { !rows.memory.rowsHiddenByFlush.contains($0.id, of: key) } ?? false
    }

    private func reportChange(_ mutation: Mutation, from origin: CommandOrigin, _ elements: [ElementChange], _ rows: OverlaidRows) throws {
        try reportChange(
            Change(
                origin: origin, appliedAt: currentEntry.slot, mutation: mutation, timeMilliseconds: rows.time, changedElements: elements),
            rows)
    }

    private func reportChange(_ change: Change?, _ rows: OverlaidRows) throws {
        var all = rows
        all.clearTime()
        hasRow = try hasRow(in: rows)
        try report(change, all)
    }
}
