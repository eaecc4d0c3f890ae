import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// A client's write or transaction, or a clock reset, as a replay carries it out.
package struct TracedWrite {
    package let mutation: Mutation
    package let origin: CommandOrigin
    /// The slot under which the state machine runs the command. No other command that has begun has the same.
    package let runsAt: Slot
    /// Known only after its last step.
    package fileprivate(set) var isRefused = false
}

package protocol WriteObserver: AnyObject {
    /// Comes before the write's first step. `rows` makes a copy, so it is asked only where needed.
    func willWrite(_ write: TracedWrite, in transfers: KeyTransfers, rows: () -> any ReadableRows) throws
    /// Comes after each step, also if the write was refused. With `isLast` it is over.
    func didWrite(_ write: TracedWrite, _ changes: TracedChanges, isLast: Bool, in transfers: KeyTransfers, rows: () -> any ReadableRows)
        throws
}

/// Reports all writes in the order of their effects, with the rows before and after each. The removal of expired keys is no write, and neither
/// is the move of a key to another shard.
package final class WriteTracer: ReplayTracer {
    private let observer: any WriteObserver
    /// The writes that have begun, and are not over.
    private var running: Set<Slot> = []

    package init(_ observer: any WriteObserver) { self.observer = observer }

    private func write(_ mutation: Mutation, at slot: Slot) -> TracedWrite? {
        switch mutation {
        case .write, .transaction, .resetClock: TracedWrite(mutation: mutation, origin: origin(ofWriteAt: slot), runsAt: slot)
        default: nil
        }
    }

    override func willApplyWrite(_ mutation: Mutation, at slot: Slot, position: Int?, _ rows: borrowing OverlaidRows) throws {
        try super.willApplyWrite(mutation, at: slot, position: position, rows)
        guard let write = write(mutation, at: slot), running.insert(slot).inserted else { return }
        let before = copy rows
        try observer.willWrite(write, in: transfers) { before }
    }

    override func didApplyWrite(_ mutation: Mutation, at slot: Slot, isLast: Bool, isRefused: Bool, _ rows: inout OverlaidRows) throws {
        let changes = rows.takeTracedChanges()
        guard var write = write(mutation, at: slot) else { return }
        write.isRefused = isRefused
        if isLast { running.remove(slot) }
        try observer.didWrite(write, changes, isLast: isLast, in: transfers) { rows }
    }

    override func didApply(_ mutation: Mutation, _ outcome: Outcome, _ machine: borrowing StateMachine, _ rows: inout OverlaidRows) throws {
        let isDeferred = if case .failed(.deferred) = outcome { true } else { false }
        if !isDeferred, running.contains(currentEntry.slot) {
            try didApplyWrite(mutation, at: currentEntry.slot, isLast: true, isRefused: outcome.isRefusal, &rows)
        } else {
            _ = rows.takeTracedChanges()
        }
        if !running.isEmpty, machine.deferred.isIdle { running = [] }
        try super.didApply(mutation, outcome, machine, &rows)
    }
}
