import DecreeRows

/// The waiting commands that a transaction across shards holds up, directly or through earlier ones (docs/internals/waiting.md, "Order
/// behind a lock").
///
/// Such a transaction may still read further keys, so these commands take effect only after it, and not at their slots. The later
/// commands of their connections have to wait too. Otherwise the transaction could see those without the earlier ones.
struct LockWaiters: Sendable {
    private var ids: Set<CommandID> = []
    private var readWriteSet = ReadWriteSet()

    func contains(_ id: CommandID) -> Bool { !ids.isEmpty && ids.contains(id) }

    func containsPredecessor(of command: SessionCommand) -> Bool { command.orderedPredecessor.map(contains) ?? false }

    func overlap(_ other: ReadWriteSet) -> Bool { !ids.isEmpty && readWriteSet.overlaps(other) }

    /// Takes the waiting commands in their order. Adds this one if it `meetsLock` itself, or waits behind one that was added.
    mutating func consider(_ next: DeferredCommand, meetsLock: Bool) {
        guard meetsLock || containsPredecessor(of: next.command) || overlap(next.readWriteSet) else { return }
        ids.insert(next.command.id)
        readWriteSet.formUnion(next.readWriteSet)
    }
}
