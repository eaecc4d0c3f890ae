package import DecreeCommands
package import DecreeRows
package import DecreeShardState

/// Runs a command, a transaction or a script whose keys lie in several shards, at the client's node.
package protocol CrossShardPort: AnyObject {
    /// Calls `completion` once, on the caller's thread. Nil if `rows` has refused a read.
    func run(_ command: Command, rows: any CrossShardRows, completion: @escaping (CrossShardResult?) -> Void)
    /// How often `SCRIPT KILL` has been called.
    var killCount: Int { get }
}

extension CrossShardPort {
    package var killCount: Int { 0 }
}

/// The rows of all shards. They may be of a state that never existed, so no result counts before the coordinator has checked them. To be
/// called on the coordinator's thread. A completion gets nil if the attempt has failed.
package protocol CrossShardRows: AnyObject {
    func find(_ keys: [Key], completion: @escaping ([CrossShardRow]?) -> Void)
    /// As in `ProcedureRows`.
    func answer(_ query: Query, completion: @escaping (Outcome?) -> Void)
}

package struct CrossShardRow: Sendable {
    /// Nil if the key does not exist. No two collections of a run have the same number, whichever shards they are from.
    package let row: FoundRow?
    /// That of the key's shard when the run first read there.
    package let time: UInt64
    /// All elements of a small collection, ascending.
    package let elements: [Element]?
    /// The row has not been read, and the run will be thrown away.
    package let isGuess: Bool

    package init(row: FoundRow?, time: UInt64, elements: [Element]?, isGuess: Bool = false) {
        self.row = row
        self.time = time
        self.elements = elements
        self.isGuess = isGuess
    }
}

package struct CrossShardResult: Sendable {
    package let outcome: Outcome
    /// Each concerns one key, or is a flush.
    package let writes: [AnyWrite]

    package init(outcome: Outcome, writes: [AnyWrite]) {
        self.outcome = outcome
        self.writes = writes
    }
}
