/// The rows that running flushes have yet to delete. Their keys do not exist any more, like keys that have expired.
package struct FlushedRows: Hashable, Sendable {
    /// For each database the id of its last flushed row. A key that is written again gets a higher id.
    private var lastIDs: [Database: UInt64] = [:]

    package init() {}

    package var isEmpty: Bool { lastIDs.isEmpty }

    package mutating func add(_ database: Database, through id: UInt64) { lastIDs[database] = max(lastIDs[database] ?? 0, id) }

    package func contains(_ id: UInt64, of key: Key) -> Bool { !lastIDs.isEmpty && id <= lastIDs[Database(of: key)] ?? 0 }
}
