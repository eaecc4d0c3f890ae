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

/// Follows a table while a tool replays a log on it, and knows which command each change belongs to. It observes the rows that the state
/// machine writes, so it needs no knowledge of individual commands. Its subclasses report what they are interested in.
package class ReplayTracer {
    /// The keys that the shard serves at the moment. While a key moves, two shards have its row.
    package private(set) var transfers = KeyTransfers()
    private(set) var currentEntry = CommandOrigin(slot: .none, stamp: .zero, of: nil)
    /// The origins of the commands that take effect later. A command that waits or runs in steps is listed under its own slot, and a
    /// cross-shard transaction under the slot of its commit.
    private var originsBySlot: [Slot: CommandOrigin] = [:]
    private var prepareByTransaction: [TransactionID: CommandOrigin] = [:]
    private var lastWrite: (slot: Slot, position: Int?) = (.none, nil)

    /// It comes each time that the table is opened.
    func attach(to machine: StateMachine, _ rows: OverlaidRows) throws { transfers = machine.transfers }

    /// The origin of the write that the command at `slot` is doing. A command from before the log keeps its slot, and has no session.
    final func origin(ofWriteAt slot: Slot) -> CommandOrigin {
        var origin =
            originsBySlot[slot]
            ?? (slot == currentEntry.slot ? currentEntry : CommandOrigin(slot: slot, stamp: currentEntry.stamp, of: nil))
        if lastWrite.slot == slot { origin.position = lastWrite.position }
        return origin
    }

    final func willApply(_ command: SessionCommand, at slot: Slot, _ stamp: Stamp) {
        currentEntry = CommandOrigin(slot: slot, stamp: stamp, of: command)
        guard case .twoPhase(let step) = command.mutation else { return }
        switch step {
        case .prepare(let request): prepareByTransaction[request.id] = prepareByTransaction[request.id] ?? currentEntry
        case .commit(let id, _): originsBySlot[slot] = prepareByTransaction.removeValue(forKey: id)
        case .abort(let id): prepareByTransaction[id] = nil
        default: break
        }
    }

    func willApplyWrite(_ mutation: Mutation, at slot: Slot, position: Int?, _ rows: borrowing OverlaidRows) throws {
        lastWrite = (slot, position)
    }

    /// With `isLast` the write is complete.
    func didApplyWrite(_ mutation: Mutation, at slot: Slot, isLast: Bool, isRefused: Bool, _ rows: inout OverlaidRows) throws {}

    /// A write that is complete within its own entry has had no `didApplyWrite`. A subclass reports it, and then calls this.
    func didApply(_ mutation: Mutation, _ outcome: Outcome, _ machine: borrowing StateMachine, _ rows: inout OverlaidRows) throws {
        if case .failed(.deferred) = outcome { originsBySlot[currentEntry.slot] = originsBySlot[currentEntry.slot] ?? currentEntry }
        if !originsBySlot.isEmpty, machine.deferred.isIdle { originsBySlot = [:] }
        if case .transfer = mutation { transfers = machine.transfers }
    }
}
