package import DecreePaxos
package import DecreeShardState

/// The place in a shard's log where a command first appeared. The command takes effect at a later entry if it runs in steps, waits for
/// locked keys, or is a cross-shard transaction.
package struct CommandOrigin {
    package let slot: Slot
    package let stamp: Stamp
    package let session: SessionID
    /// The command's index within a log entry that holds several clients' commands. Nil if the entry is one command or one transaction.
    package var position: Int?
    /// The id of the cross-shard transaction that the command belongs to, if any.
    package let transaction: TransactionID?

    package init(slot: Slot, stamp: Stamp, of command: SessionCommand?) {
        self.slot = slot
        self.stamp = stamp
        session = command?.session ?? .none
        transaction = if case .twoPhase(let step)? = command?.mutation { step.id } else { nil }
    }
}
