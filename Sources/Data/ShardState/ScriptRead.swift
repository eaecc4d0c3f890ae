package import DecreeCommands
package import DecreeRows

/// A procedure that its node expects to be read-only, and so sends as a query (docs/internals/scripts.md).
package struct ScriptRead: Sendable {
    /// The procedure's outcome, and roughly how many Lua instructions it ran.
    package typealias Answer = (outcome: Outcome, stepCount: Int)
    /// Runs the procedure at the shard's `time`. Throws only the errors of the rows.
    package typealias Run = @Sendable (any ReadableRows, StateMachine, _ time: UInt64) throws -> Answer

    /// The answer if the procedure can't run as a read, and needs a log entry. It had no effect.
    package static let needsLogEntry: Outcome = .failed(.conflict)

    package let procedure: Procedure
    /// Runs the procedure. The replica that receives the query supplies this closure, since the table has no Lua interpreter.
    package let run: Run

    package init(_ procedure: Procedure, run: @escaping Run = { _, _, _ in (needsLogEntry, 0) }) {
        self.procedure = procedure
        self.run = run
    }
}
