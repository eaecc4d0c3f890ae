import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// A client's write or transaction, or a clock reset, as it is observed during the replay of a log.
package struct TracedWrite {
    package let mutation: Mutation
    package let origin: CommandOrigin
    /// The slot under which the state machine runs the command. It serves as an id, since no two running commands share it.
    package let executionSlot: Slot
    /// Whether the write was refused, and so had no effect. This is set only after its last step.
    package fileprivate(set) var isRefused = false
}

package protocol WriteObserver: AnyObject {
    /// Called before the write's first step. Calling `rows` makes a copy of the rows, so do that only if they are needed.
    func willWrite(_ write: TracedWrite, in transfers: KeyTransfers, rows: () -> any ReadableRows) throws
    /// Called after each step of the write, even if it was refused. `isLast` means that the write has ended.
    func didWrite(_ write: TracedWrite, _ changes: TracedChanges, isLast: Bool, in transfers: KeyTransfers, rows: () -> any ReadableRows)
        throws
}

/// Reports all writes in the order in which they take effect, with the rows before and after each. It does not report the removal of
/// expired keys, or the move of a key to another shard.
package final class WriteTracer: ReplayTracer {
    private let observer: any WriteObserver
    private var runningWriteSlots: Set<Slot> = []

    package init(_ observer: any WriteObserver) { self.observer = observer }

    private func write(_ mutation: Mutation, at slot: Slot) -> TracedWrite? {
        switch mutation {
        case .write, .transaction, .resetClock: TracedWrite(mutation: mutation, origin: origin(ofWriteAt: slot), executionSlot: slot)
        default: nil
        }
    }

    override func willApplyWrite(_ mutation: Mutation, at slot: Slot, position: Int?, _ rows: borrowing OverlaidRows) throws {
        try super.willApplyWrite(mutation, at: slot, position: position, rows)
        guard let write = write(mutation, at: slot), runningWriteSlots.insert(slot).inserted else { return }
        let before = copy rows
        try observer.willWrite(write, in: transfers) { before }
    }

    override func didApplyWrite(_ mutation: Mutation, at slot: Slot, isLast: Bool, isRefused: Bool, _ rows: inout OverlaidRows) throws {
        let changes = rows.takeTracedChanges()
        guard var write = write(mutation, at: slot) else { return }
        write.isRefused = isRefused
        if isLast { runningWriteSlots.remove(slot) }
        try observer.didWrite(write, changes, isLast: isLast, in: transfers) { rows }
    }

    override func didApply(_ mutation: Mutation, _ outcome: Outcome, _ machine: borrowing StateMachine, _ rows: inout OverlaidRows) throws {
        let isDeferred = if case .failed(.deferred) = outcome { true } else { false }
        if !isDeferred, runningWriteSlots.contains(currentEntry.slot) {
            try didApplyWrite(mutation, at: currentEntry.slot, isLast: true, isRefused: outcome.isRefusal, &rows)
        } else {
            _ = rows.takeTracedChanges()
        }
        if !runningWriteSlots.isEmpty, machine.deferred.isIdle { runningWriteSlots = [] }
        try super.didApply(mutation, outcome, machine, &rows)
    }
}
