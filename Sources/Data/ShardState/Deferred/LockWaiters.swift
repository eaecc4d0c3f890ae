import DecreeRows

/// The waiting commands that a cross-shard transaction blocks, directly or through earlier commands (docs/internals/waiting.md, "Order
/// behind a lock").
///
/// These commands take effect after the transaction, and not at their own slots. Later commands of the same connections must wait too. The
/// transaction may still read more keys, and could otherwise see a connection's later write without its earlier one.
struct LockWaiters: Sendable {
    private var ids: Set<CommandID> = []
    private var readWriteSet = ReadWriteSet()

    func contains(_ id: CommandID) -> Bool { !ids.isEmpty && ids.contains(id) }

    func containsPredecessor(of command: SessionCommand) -> Bool { command.orderedPredecessor.map(contains) ?? false }

    func overlaps(_ other: ReadWriteSet) -> Bool { !ids.isEmpty && readWriteSet.overlaps(other) }

    /// Adds `next` if a lock blocks it directly (`isBlockedByLock`), or if it waits behind a command that was added. Call it in queue order.
    mutating func addIfBlocked(_ next: DeferredCommand, isBlockedByLock: Bool) {
        guard isBlockedByLock || containsPredecessor(of: next.command) || overlaps(next.readWriteSet) else { return }
        ids.insert(next.command.id)
        readWriteSet.formUnion(next.readWriteSet)
    }
}
