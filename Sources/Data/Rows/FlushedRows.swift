/// The rows that running flushes have yet to delete. Their keys already count as absent, like expired keys.
package struct FlushedRows: Hashable, Sendable {
    /// The id of each database's last flushed row. A key that is written again gets a higher id.
    private var lastIDs: [Database: UInt64] = [:]

    package init() {}

    package var isEmpty: Bool { lastIDs.isEmpty }

    package mutating func add(_ database: Database, through id: UInt64) { lastIDs[database] = max(lastIDs[database] ?? 0, id) }

    package func contains(_ id: UInt64, of key: Key) -> Bool { !lastIDs.isEmpty && id <= lastIDs[Database(of: key)] ?? 0 }
}
