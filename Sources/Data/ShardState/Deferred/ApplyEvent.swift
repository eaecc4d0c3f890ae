package import DecreeCommands
package import DecreeRows

/// What a state machine tells its owner in the middle of an entry, while the rows are as the event has left them.
package enum ApplyEvent {
    /// The command at `slot` is about to try this write or transaction, or to go on with it. `position` names one of several clients'
    /// commands in that entry. Only rows that are `isTraced` get this event.
    case willWrite(Mutation, slot: UInt64, position: Int?)
    /// A write of the command at `slot` has changed some rows. With `isLast` that write is complete, or was refused.
    case wrote(Mutation, slot: UInt64, isLast: Bool, isRefused: Bool = false)
    /// A deferred command has finished.
    case finished(CommandID, Outcome)
    /// The entry at `slot`, or a part of it, has no effect.
    case refused(RefusedCommands, slot: UInt64)
    /// The reads of this command are too long for the log. A replica that needs their outcome answers them from a copy of the present rows.
    case read(LongRead)
    /// The shard's part of a transaction across shards has changed. Nil if it is gone.
    case part(TransactionID, OpenTransaction?)
}

/// A transaction that only reads, with the state in which the log has placed it.
package struct LongRead: Sendable {
    package let command: SessionCommand
    let interpreter: Interpreter

    package var scope: KeyScope {
        if case .transaction(let reads) = command.mutation { KeyScope(readBy: .transaction(reads)) } else { .everything }
    }

    package func outcome(from rows: some ReadableRows) throws -> Outcome { try interpreter.answer(pipelined: command, from: rows) }
}
