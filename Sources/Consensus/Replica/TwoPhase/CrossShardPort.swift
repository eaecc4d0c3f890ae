package import DecreeCommands
import DecreeRows
package import DecreeShardState

/// Runs a command, a transaction or a script whose keys lie in several shards, at the client's node.
package protocol CrossShardPort: ScriptPort {
    /// Runs the command on `rows`, and calls `completion` once, on the caller's thread. It gets nil if a read from `rows` has failed.
    func run(_ command: Command, rows: any ProcedureRows, completion: @escaping (CrossShardResult?) -> Void)
}

package struct CrossShardResult: Sendable {
    package let outcome: Outcome
    /// The writes that the command makes. Each changes one key, or is a flush.
    package let writes: [AnyWrite]

    package init(outcome: Outcome, writes: [AnyWrite]) {
        self.outcome = outcome
        self.writes = writes
    }
}
