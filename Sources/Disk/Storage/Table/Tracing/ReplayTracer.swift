import DecreeCommands
import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// The rows that one write, or one step of it, has written or removed.
package struct TracedChanges {
    package let keys: [Key]
    let elements: [ElementChange]
    package let removesAllKeys: Bool
}

/// The base class for tracers, which observe a table while a tool replays a log on it. It attributes each change to the command that caused
/// it. It sees the rows that the state machine writes, so it needs no knowledge of individual commands.
package class ReplayTracer {
    /// The shard's key transfers, which tell which keys it serves now. A row alone does not, since both shards have it while a key moves.
    package private(set) var transfers = KeyTransfers()
    private(set) var currentEntry = CommandOrigin(slot: .none, stamp: .zero, of: nil)
    /// The origins of the commands that take effect at a later entry. The dictionary's key is the command's own slot if it waits or runs in
    /// steps, and the slot of the commit for a cross-shard transaction.
    private var originsBySlot: [Slot: CommandOrigin] = [:]
    private var prepareOriginByTransaction: [TransactionID: CommandOrigin] = [:]
    private var lastWritePosition: (slot: Slot, position: Int?) = (.none, nil)

    /// Called each time that the table is opened, before any entry is applied.
    func attach(to machine: StateMachine, _ rows: OverlaidRows) throws { transfers = machine.transfers }

    /// Returns the origin of the command that runs under `slot`. If that command precedes the replayed log, only its slot is known.
    final func origin(ofWriteAt slot: Slot) -> CommandOrigin {
        var origin =
            originsBySlot[slot]
            ?? (slot == currentEntry.slot ? currentEntry : CommandOrigin(slot: slot, stamp: currentEntry.stamp, of: nil))
        if lastWritePosition.slot == slot { origin.position = lastWritePosition.position }
        return origin
    }

    final func willApply(_ command: SessionCommand, at slot: Slot, _ stamp: Stamp) {
        currentEntry = CommandOrigin(slot: slot, stamp: stamp, of: command)
        guard case .twoPhase(let step) = command.mutation else { return }
        switch step {
        case .prepare(let request): prepareOriginByTransaction[request.id] = prepareOriginByTransaction[request.id] ?? currentEntry
        case .commit(let id, _): originsBySlot[slot] = prepareOriginByTransaction.removeValue(forKey: id)
        case .abort(let id): prepareOriginByTransaction[id] = nil
        default: break
        }
    }

    func willApplyWrite(_ mutation: Mutation, at slot: Slot, position: Int?, _ rows: borrowing OverlaidRows) throws {
        lastWritePosition = (slot, position)
    }

    /// Called after each step of a write. `isLast` means that the write is complete.
    func didApplyWrite(_ mutation: Mutation, at slot: Slot, isLast: Bool, isRefused: Bool, _ rows: inout OverlaidRows) throws {}

    /// Called after each entry. There is no `didApplyWrite` call for a single-entry write, so an override has to report that write first.
    func didApply(_ mutation: Mutation, _ outcome: Outcome, _ machine: borrowing StateMachine, _ rows: inout OverlaidRows) throws {
        if case .failed(.deferred) = outcome { originsBySlot[currentEntry.slot] = originsBySlot[currentEntry.slot] ?? currentEntry }
        if !originsBySlot.isEmpty, machine.deferred.isIdle { originsBySlot = [:] }
        if case .transfer = mutation { transfers = machine.transfers }
    }
}
