package import DecreeCommands
package import DecreeRows

/// A whole shard in memory, with rows and sessions. A replica's table must be equal to it at the same slot.
package struct ReferenceTable: Hashable, Sendable {
    package private(set) var machine: StateMachine
    package private(set) var rows = MemoryRows()
    /// The last applied slot, or 0 before the first command.
    package private(set) var appliedUpTo: UInt64 = 0

    package init(machine: StateMachine = StateMachine()) { self.machine = machine }

    package var sessions: Sessions { machine.sessions }

    /// Applies a command. Slots must ascend, and those without a command are skipped.
    @discardableResult
    package mutating func apply(
        _ command: SessionCommand, slot: UInt64, stamp: UInt64, report: (ApplyEvent, inout MemoryRows) throws -> Void = { _, _ in }
    ) throws -> Outcome {
        precondition(slot > appliedUpTo, "slots are applied in their order")
        appliedUpTo = slot
        return try machine.apply(command, slot: slot, stamp: stamp, to: &rows, report: report)
    }

    /// Decodes and applies a command. `bytes` is the payload of a log entry of kind *command*.
    @discardableResult
    package mutating func apply(bytes: [UInt8], slot: UInt64, stamp: UInt64) throws -> Outcome {
        try apply(SessionCommand(bytes: bytes), slot: slot, stamp: stamp)
    }

    package func answer(_ query: Query, at time: UInt64 = 0) throws -> Outcome { try machine.answer(query, from: rows, at: time) }

    /// Drops all sessions, as a restore from a backup does.
    package mutating func forgetSessions() { machine.forgetSessions() }

    package mutating func takeSessionChanges() -> SessionChanges { machine.takeSessionChanges() }
}
