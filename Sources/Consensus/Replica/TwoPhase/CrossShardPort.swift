package import DecreeCommands
package import DecreeRows
package import DecreeShardState

/// Runs a command, a transaction or a script whose keys lie in several shards, at the client's node.
package protocol CrossShardPort: ScriptPort {
    /// Runs the command on `rows`, and calls `completion` once, on the caller's thread. It gets nil if a read from `rows` has failed.
    /// A script is killed once `scriptKillCallCount` exceeds `killCalls`.
    func run(_ command: Command, rows: any CrossShardRowSource, killCalls: Int, completion: @escaping (CrossShardResult?) -> Void)
}

package struct CrossShardResult: Sendable {
    package let outcome: Outcome
    /// The writes that the command makes. Each changes one key, or is a flush.
    package let writes: [AnyWrite]
    /// For a batch of commands, the index of the command that made each of `writes`. Otherwise empty.
    package let positions: [UInt32]

    package init(outcome: Outcome, writes: [AnyWrite], positions: [UInt32] = []) {
        self.positions = positions
        self.outcome = outcome
        self.writes = writes
    }
}

/// Supplies the rows for a command across shards, which runs on its own thread. Rows from several shards may show a state that never
/// existed, so the result is valid only once the coordinator has checked that they are unchanged. The methods are called one at a time, on
/// the event loop that started the command.
package protocol CrossShardRowSource: AnyObject {
    /// The feature level under which the command runs. Some commands behave differently at different levels.
    var featureLevel: UInt16 { get }
    /// Fetches the rows of `keys`. The completion gets nil if the rows can't be read now.
    func fetchRows(_ keys: [[UInt8]], completion: @escaping ([FetchedRow]?) -> Void)
    /// Answers any query other than for a key's row: a fetched collection's elements, a list or count of all keys, the function libraries,
    /// or the versions of watched keys. The completion gets nil if the rows can't be read now.
    func answer(_ query: Query, completion: @escaping (Outcome?) -> Void)
}

package struct FetchedRow: Sendable {
    /// The key's row; nil if the key does not exist. Collection IDs are unique within a run, even if the rows come from several shards.
    package let row: FoundRow?
    /// The time by which keys expire in this key's shard, in Unix milliseconds. It is fixed when the run first reads from that shard.
    package let expiryClockMilliseconds: UInt64
    /// All elements in ascending order, if the row is a small collection that was fetched whole.
    package let prefetchedElements: [Element]?
    /// Whether the row was not read, and the key is just assumed to be absent. A dry run does that to learn which keys a script needs, and
    /// its result is discarded.
    package let isDryRunPlaceholder: Bool

    package init(row: FoundRow?, expiryClockMilliseconds: UInt64, prefetchedElements: [Element]? = nil, isDryRunPlaceholder: Bool = false) {
        self.row = row
        self.expiryClockMilliseconds = expiryClockMilliseconds
        self.prefetchedElements = prefetchedElements
        self.isDryRunPlaceholder = isDryRunPlaceholder
    }
}
