package import DecreeClient
package import DecreeClusterFile
package import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage

/// A cluster's tables as they were at one time in the past, one for each shard that existed then.
package struct PastTables {
    package let clusterName: String
    /// The tables' paths, by shard name.
    package let paths: [String: String]
    /// The key ranges that each table owns. Nil if the tables are a plain backup's own files, which must not be moved.
    package let keys: KeyOwnership?
    /// The shards that may lack acknowledged writes.
    package let incomplete: [String]
    /// How the logs were applied to reach the instant. Nil if the source has no logs.
    package var rewind: Rewind?
    var salvagedUsers: SavedUsers?
    /// The error to exit with, after the result is written, because requested keys may lack writes. Nil if they don't, or if the user
    /// accepted that.
    var dataLossFailure: ExitFailure?
}

/// Reads the keys of `PastTables`, with one table open at a time.
package struct PastKeys: SavedKeys {
    package let clusterName: String
    private let tables: [(path: String, ranges: [KeyBounds])]
    /// The key ranges of the shards that have all acknowledged writes.
    private let completeRanges: [KeyBounds]
    private let scratch: String

    /// Calls `body` with the keys as of `point`, and returns `PastTables.dataLossFailure`. `paths` are the arguments of `--from`. Scratch files stay
    /// in `parent`, or else in a temporary directory, until `body` returns.
    package static func with(
        _ paths: [String], at point: RestorePoint, requiring requiredKeys: KeyFilter?, in parent: String? = nil,
        _ body: (PastKeys) throws -> Void
    )
        throws(ExitFailure) -> ExitFailure?
    {
        var dataLossFailure: ExitFailure?
        try mapToExitFailure {
            try ScratchDirectory.withBackup(at: paths[0]) { first in
                let source = try RestoreSource([first] + paths.dropFirst(), point: point, requiring: requiredKeys)
                try ScratchDirectory.with(in: parent) { scratch in
                    let past = try source.tables(in: scratch, report: printNow)
                    dataLossFailure = past.dataLossFailure
                    try body(try PastKeys(past, scratch: scratch))
                }
            }
        }
        return dataLossFailure
    }

    private init(_ past: PastTables, scratch: String) throws {
        let holders = try past.keys ?? KeyOwnership(past.paths.mapValues { try StoredTable(path: $0).keyTransfers })
        clusterName = past.clusterName
        tables = past.paths.sorted { $0.key < $1.key }.map { ($1, holders.ranges[$0] ?? []) }
        completeRanges = past.paths.keys.filter { !past.incomplete.contains($0) }.flatMap { holders.ranges[$0] ?? [] }
        self.scratch = scratch
    }

    package func covers(_ key: Key) -> Bool { completeRanges.contains { $0.contains(key) } }

    package func forEachKey(in filter: KeyFilter, _ body: (Key, any ReadableRows) throws -> Void) throws {
        try forEachKey(in: filter, libraries: { _ in }, body)
    }

    /// Calls `body` for each matching key, and `libraries` once per table. Every table has all function libraries, so they repeat.
    func forEachKey(in filter: KeyFilter, libraries: ([FunctionLibrary]) -> Void, _ body: (Key, any ReadableRows) throws -> Void) throws {
        for (path, ranges) in tables {
            let rows = try BackupRows(path: path, scratchPath: "\(scratch)/migrated.copy")
            libraries(rows.functionLibraries)
            // A backup taken during `restore --keys` may hold that tool's half-built value, which is not a user's key.
            try rows.forEachKey(
                where: { key in ranges.contains { $0.contains(key) } && filter.matches(key) && !TemporaryKeyNames.isDraft(key) }, body)
        }
    }
}
