import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// Reports each change of one key while a tool replays a log. It goes by what the state machine writes, so it knows no command.
package final class KeyWatch {
    /// The entry with which a command has entered the log. A later one may carry it out.
    package struct Origin {
        package let slot: Slot
        package let stamp: Stamp
        package let session: SessionID
        /// The entry's writes are separate commands, and no transaction.
        package let isShared: Bool

        package init(slot: Slot, stamp: Stamp, of command: SessionCommand?) {
            self.slot = slot
            self.stamp = stamp
            session = command?.session ?? .none
            isShared = if case .shared? = command?.mutation { true } else { false }
        }
    }

    package struct Change {
        package let origin: Origin
        /// The entry that was being applied.
        package let appliedAt: Slot
        package let mutation: Mutation
        /// The shard's time.
        package let time: UInt64
        package let elements: [ElementChange]
    }

    /// The rows include what has expired and is not removed yet. The change is nil for the state with which the replay begins.
    package typealias Report = (Change?, any ReadableRows) throws -> Void

    private let key: Key
    private let report: Report
    private var entry = Origin(slot: .none, stamp: .zero, of: nil)
    /// While a key moves, only one of the two shards that have its row serves it.
    private var isServed = false
    private var hasRow = false
    private var hasBegun = false
    /// The origins of deferred commands and of commits, by their slots.
    private var origins: [Slot: Origin] = [:]
    private var prepares: [TransactionID: Origin] = [:]
    /// The last flush of the key's database that has begun to run in steps. A later entry hides its rows.
    private var flush: Origin?
    /// A command that runs in steps has changed the key, and is not complete.
    private var unfinished: (slot: Slot, elements: [ElementChange])?

    package init(_ key: Key, report: @escaping Report) {
        self.key = key
        self.report = report
    }

    func begin(_ machine: StateMachine, _ rows: OverlaidRows) throws {
        guard !exchange(&hasBegun, with: true) else { return }
        isServed = machine.transfers.serves(key)
        if isServed { try send(nil, rows) }
    }

    func willApply(_ command: SessionCommand, at slot: Slot, _ stamp: Stamp) {
        entry = Origin(slot: slot, stamp: stamp, of: command)
        guard case .twoPhase(let step) = command.mutation else { return }
        switch step {
        case .prepare(let request): prepares[request.id] = prepares[request.id] ?? entry
        case .commit(let id, _): origins[slot] = prepares.removeValue(forKey: id)
        case .abort(let id): prepares[id] = nil
        default: break
        }
    }

    func wrote(_ mutation: Mutation, at slot: Slot, isLast: Bool, _ rows: inout OverlaidRows) throws {
        if !isLast, case .write(let write) = mutation, (write.operation as? Flush)?.database == DecreeRows.Database(of: key) {
            flush = origins[slot] ?? entry
        }
        if let elements = rows.takeElements(ifChanged: key), isServed {
            unfinished = (slot, (unfinished.take()?.elements ?? []) + elements)
        }
        guard let (owner, elements) = unfinished, owner == slot, try isLast || !hasRow(in: rows) else { return }
        unfinished = nil
        try send(mutation, from: origins[slot] ?? entry, elements, rows)
    }

    func didApply(_ mutation: Mutation, _ outcome: Outcome, _ machine: borrowing StateMachine, _ rows: inout OverlaidRows) throws {
        let isDeferred = if case .failed(.deferred) = outcome { true } else { false }
        if isDeferred { origins[entry.slot] = origins[entry.slot] ?? entry }
        // A command that runs in steps has reported its first one.
        if !isDeferred || unfinished == nil { try wrote(mutation, at: entry.slot, isLast: true, &rows) }
        if hasRow, isServed, !rows.memory.flushed.isEmpty, try !hasRow(in: rows) {
            try send(.write(Flush(database: DecreeRows.Database(of: key))), from: flush ?? entry, [], rows)
        }
        if !origins.isEmpty, machine.deferred.isIdle { origins = [:] }
        guard case .transfer(let command) = mutation else { return }
        let wasServed = exchange(&isServed, with: machine.transfers.serves(key))
        guard isServed, !wasServed else { return }
        if case .open = command.step { try send(mutation, from: entry, [], rows) } else { try send(nil, rows) }
    }

    private func hasRow(in rows: OverlaidRows) throws -> Bool {
        try rows.header(of: HashedKey(key)).map { !rows.memory.flushed.contains($0.id, of: key) } ?? false
    }

    private func send(_ mutation: Mutation, from origin: Origin, _ elements: [ElementChange], _ rows: OverlaidRows) throws {
        try send(Change(origin: origin, appliedAt: entry.slot, mutation: mutation, time: rows.time, elements: elements), rows)
    }

    private func send(_ change: Change?, _ rows: OverlaidRows) throws {
        var all = rows
        all.forgetTime()
        hasRow = try hasRow(in: rows)
        try report(change, all)
    }
}
