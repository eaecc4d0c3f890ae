package import DecreeCommands
package import DecreeRows

/// An event that the state machine reports to its owner while it applies an entry. The rows are in the state right after the event.
package enum ApplyEvent {
    /// The command at `slot` is about to start or continue this write or transaction. If the entry batches several clients' commands,
    /// `position` says which one. Reported only if the rows' `isTraced` is true.
    case willWrite(Mutation, slot: UInt64, position: Int?)
    /// A write of the command at `slot` changed some rows. `isLast` means that the write is complete, or was refused.
    case wrote(Mutation, slot: UInt64, isLast: Bool, isRefused: Bool = false)
    /// A deferred command has finished.
    case finished(CommandID, Outcome)
    /// The entry at `slot`, or some of its commands, had no effect.
    case refused(RefusedCommands, slot: UInt64)
    /// The command's reads would take too long to run while the log is being applied. A replica that needs their outcome runs them
    /// separately, on a copy of the current rows.
    case read(LongRead)
    /// This shard's part of a cross-shard transaction changed. Nil means that it was removed.
    case part(TransactionID, OpenTransaction?)
}

/// A read-only transaction, with the interpreter's state at its position in the log.
package struct LongRead: Sendable {
    package let command: SessionCommand
    let interpreter: Interpreter

    package var scope: KeyScope {
        if case .transaction(let reads) = command.mutation { KeyScope(readBy: .transaction(reads)) } else { .everything }
    }

    package func outcome(from rows: some ReadableRows) throws -> Outcome { try interpreter.answer(pipelined: command, from: rows) }
}
