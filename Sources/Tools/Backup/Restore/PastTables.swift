package import DecreeClient
package import DecreeClusterFile
package import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage

/// The tables of a cluster as of one instant, in the shards that it had then.
package struct PastTables {
    package let clusterName: String
    /// By the names of their shards.
    package let paths: [String: String]
    /// Nil for a plain backup: its tables are not ours to move.
    package let keys: KeyHolders?
    /// The shards that may lack acknowledged writes.
    package let incomplete: [String]
    /// Nil without logs.
    package var rewind: Rewind?
    var salvagedUsers: SavedUsers?
    /// What the command ends with once it has written its result. Nil if the operator's keys lack no writes, or that is accepted.
    var loss: ExitFailure?
}

/// Reads the keys of `PastTables`, with one table open at a time.
package struct PastKeys: SavedKeys {
    package let clusterName: String
    private let tables: [(path: String, ranges: [KeyBounds])]
    /// The keys of the shards that lack no acknowledged write.
    private let complete: [KeyBounds]
    private let scratch: String

    /// `paths` are what `--from` has named. The files that it takes lie in `parent`, or else in a temporary directory, until `body` returns.
    /// Returns `PastTables.loss`.
    package static func with(
        _ paths: [String], at point: RestorePoint, requiring requiredKeys: KeyFilter?, in parent: String? = nil,
        _ body: (PastKeys) throws -> Void
    )
        throws(ExitFailure) -> ExitFailure?
    {
        var loss: ExitFailure?
        try failing {
            try ScratchDirectory.withBackup(at: paths[0]) { first in
                let source = try RestoreSource([first] + paths.dropFirst(), point: point, requiring: requiredKeys)
                try ScratchDirectory.with(in: parent) { scratch in
                    let past = try source.tables(in: scratch, report: printNow)
                    loss = past.loss
                    try body(try PastKeys(past, scratch: scratch))
                }
            }
        }
        return loss
    }

    private init(_ past: PastTables, scratch: String) throws {
        let holders = try past.keys ?? KeyHolders(past.paths.mapValues { try StoredTable(path: $0).keyTransfers })
        clusterName = past.clusterName
        tables = past.paths.sorted { $0.key < $1.key }.map { ($1, holders.ranges[$0] ?? []) }
        complete = past.paths.keys.filter { !past.incomplete.contains($0) }.flatMap { holders.ranges[$0] ?? [] }
        self.scratch = scratch
    }

    package func covers(_ key: Key) -> Bool { complete.contains { $0.contains(key) } }

    package func forEachKey(in filter: KeyFilter, _ body: (Key, any ReadableRows) throws -> Void) throws {
        try forEachKey(in: filter, libraries: { _ in }, body)
    }

    /// Every shard has all function libraries, so `libraries` gets them more than once.
    func forEachKey(in filter: KeyFilter, libraries: ([FunctionLibrary]) -> Void, _ body: (Key, any ReadableRows) throws -> Void) throws {
        for (path, ranges) in tables {
            let rows = try BackupRows(path: path, scratchPath: "\(scratch)/migrated.copy")
            libraries(rows.functionLibraries)
            // A backup that was made during a `restore --keys` may hold that tool's half-built value, which is no user's key.
            try rows.forEachKey(
                where: { key in ranges.contains { $0.contains(key) } && filter.matches(key) && !ToolKeys.isDraft(key) }, body)
        }
    }
}
