package import DecreeCommands
package import DecreeRows

/// A procedure that its node expects to write nothing, and so sends as a query (docs/internals/scripts.md).
package struct ScriptRead: Sendable {
    /// A step is about one instruction of Lua.
    package typealias Answer = (outcome: Outcome, stepCount: Int)
    /// Gets the shard's time, and throws only the errors of the rows.
    package typealias Run = @Sendable (any ReadableRows, StateMachine, _ time: UInt64) throws -> Answer

    /// The answer for a procedure that can't be a read. Nothing has happened.
    package static let needsEntry: Outcome = .failed(.conflict)

    package let procedure: Procedure
    /// The replica that takes the query sets this, since a table has no Lua.
    package let run: Run

    package init(_ procedure: Procedure, run: @escaping Run = { _, _, _ in (needsEntry, 0) }) {
        self.procedure = procedure
        self.run = run
    }
}
