package import DecreeCommands
package import DecreeRows

/// The answer to `Query.keyCounts`: what `INFO keyspace` says of each database.
package struct KeyCounts: Hashable, Sendable {
    package struct Entry: Hashable, Sendable {
        package var keys: Int64 = 0
        package var expiringKeys: Int64 = 0
        /// The average TTL of `expiringKeys`, in milliseconds.
        package var averageTTL: Int64 = 0
        package var hashesWithExpiringFields: Int64 = 0

        fileprivate mutating func add(_ other: Entry) {
            let sum = Int128(averageTTL) * Int128(expiringKeys) &+ Int128(other.averageTTL) * Int128(other.expiringKeys)
            keys &+= other.keys
            expiringKeys &+= other.expiringKeys
            averageTTL = expiringKeys > 0 ? Int64(clamping: sum / Int128(expiringKeys)) : 0
            hashesWithExpiringFields &+= other.hashesWithExpiringFields
        }
    }

    /// Indexed by database number.
    package private(set) var entries: [Entry] = Array(repeating: Entry(), count: Database.count)

    /// The order of the counts in the outcome. The key counts of all databases come first, as in the answer to `Query.databaseSizes`.
    private static var columns: [WritableKeyPath<Entry, Int64>] { [\.keys, \.expiringKeys, \.averageTTL, \.hashesWithExpiringFields] }

    package init() {}

    /// Counts the keys that the shard serves. While keys move, the table has extra rows, so the other counts are capped at the key count.
    init(of keyspace: Keyspace<some ReadableRows>, at time: UInt64) throws {
        let counts = keyspace.rows.ttlCounts
        entries = try (0..<Int64(Database.count)).compactMap { Database($0) }.map { database in
            let size = try keyspace.size(of: database)
            func count(_ column: KeyTransfer.CopyCounts.Column) throws -> Int64 {
                min(try keyspace.transfers.size(column, in: database, of: keyspace.rows), size)
            }
            return Entry(
                keys: size, expiringKeys: try count(.expiringKeys), averageTTL: counts[database].averageTTL(at: time),
                hashesWithExpiringFields: try count(.hashesWithExpiringFields))
        }
    }

    /// Decodes the answer to `Query.keyCounts`, `Query.databaseSizes` or `Query.count`. Returns nil for any other outcome.
    package init?(_ outcome: Outcome) {
        if case .integer(let count) = outcome, count >= 0 {
            entries[0].keys = count
            return
        }
        let columns = Self.columns
        guard case .integers(let numbers) = outcome, [Database.count, Database.count * columns.count].contains(numbers.count) else {
            return nil
        }
        for (index, number) in numbers.enumerated() where number != 0 {
            entries[index % Database.count][keyPath: columns[index / Database.count]] = number ?? 0
        }
    }

    package var outcome: Outcome { .integers(Self.columns.flatMap { column -> [Int64?] in entries.map { $0[keyPath: column] } }) }

    package func keyCount(in database: Database) -> Int64 { max(0, entries[Int(database.number)].keys) }

    package var keyCount: Int64 { entries.reduce(0) { $0 &+ $1.keys } }

    package mutating func add(_ other: KeyCounts) { for index in entries.indices { entries[index].add(other.entries[index]) } }
}
