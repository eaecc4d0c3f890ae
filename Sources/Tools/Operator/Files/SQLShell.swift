package import ClusterFile
import Foundation
import Node
import Paxos
import ShardState
import Sharding
import Storage

/// `decree sql`: runs the `sqlite3` shell, read-only, with views over all shards of a node or a backup.
package struct SQLShell {
    private typealias Shard = SQLSource.Shard

    private static let views: [String] = [
        "keys", "strings", "key_sizes", "hash_fields", "set_members", "zset_members", "list_elements", "stream_fields",
    ]
    /// The limit of the usual builds of SQLite.
    private static let attachedMax: Int = 10

    /// Reading so much of the logs takes about a second.
    private static let unaskedLedgerBytesMax: UInt64 = 32 << 20

    /// Under load a node writes its tables every 5 s.
    private static let tableWait: Duration = .seconds(10)

    private let source: SQLSource
    private let needsAllKeys: Bool
    private var shards: [Shard]

    /// With `only`, the other shards are left out. With `isPartial`, a node may lack some.
    package init(_ path: String, only: [String], isPartial: Bool) throws(ExitFailure) {
        source = try failing { try SQLSource(path) }
        needsAllKeys = only.isEmpty && !isPartial
        let all: [Shard] = source.shards
        if let unknown = only.first(where: { name in !all.contains { $0.name == name } }) {
            throw .usage("\(path) has no table of '\(unknown)': it has \(NameList.text(all.map(\.name)))")
        }
        shards = all.filter { only.isEmpty || only.contains($0.name) }
        guard !shards.isEmpty else {
            throw .configuration("\(path) has no table with keys: it is a witness, or has not joined its groups yet")
        }
    }

    /// Returns the shell's exit code. `arguments` are its options and queries. With `readsLogs`, `writes` is made however long that takes.
    package mutating func run(_ arguments: [String], readsLogs: Bool) throws(ExitFailure) -> Int32 {
        let scratch: String = FileManager.default.temporaryDirectory.path + "/decree-sql-\(UUID().uuidString.prefix(8))"
        guard mkdir(scratch, 0o700) == 0 else { throw OutputFile.failure("make", scratch) }
        defer { try? FileManager.default.removeItem(atPath: scratch) }
        // Only what a query names has to be made. Queries from standard input or from a file may name anything.
        let isKnown: Bool = arguments.contains { $0.lowercased().contains("select ") } && !arguments.contains { $0.hasPrefix(".") }
        let words: Set<String> = Set(arguments.flatMap { $0.lowercased().split { !$0.isLetter && $0 != "_" } }.map(String.init))
        try failing {
            let writes: WritesFile = try WritesFile(path: "\(scratch)/writes")
            let ledgerBytes: UInt64 = try shards.compactMap(\.replica).reduce(0) {
                $0 + UInt64(try StorageMedium.operatingSystem().fileSystem.byteCount(of: $1.ledgerPath) ?? 0)
            }
            let hasWrites: Bool = readsLogs || (isKnown ? words.contains("writes") : ledgerBytes <= Self.unaskedLedgerBytesMax)
            // A query gets this name in its error.
            let hint: [String] =
                hasWrites ? [] : ["CREATE TEMP VIEW writes AS SELECT * FROM \"the logs are long: run decree sql --writes\""]
            try bringUpToDate(in: scratch)
            let filters: [String] = try filters()
            for shard in shards where hasWrites {
                guard let replica = shard.replica else { continue }
                try LoggedWrites.add(of: replica, through: try TableProgress(path: shard.path).appliedUpTo, to: writes)
            }
            let script: [String] =
                shards.count <= Self.attachedMax
                ? attaching(filters) : copying(Self.views.filter { !isKnown || words.contains($0) }, filters)
            let statements: String = (script + hint + ["PRAGMA query_only = ON"]).map { $0 + ";\n" }.joined()
            // After an error the shell would go on, and answer from the shards that it has got so far.
            let ending: String = arguments.contains { ["-bail", "--bail"].contains($0) } ? "" : ".bail off\n"
            try OutputFile.write(".bail on\n.timeout 5000\n" + statements + ending, to: "\(scratch)/views")
        }
        return try Self.spawn(["sqlite3", "-cmd", ".read '\(scratch)/views'", "\(scratch)/writes"] + arguments)
    }

    /// Replaces a table with a copy if it stays behind its log, lacks the views of this release, or has rows that a flush is deleting.
    private mutating func bringUpToDate(in scratch: String) throws {
        let tables: [CurrentTable?] = try shards.map { shard in try shard.replica.map { try CurrentTable($0) } }
        let deadline: ContinuousClock.Instant = .now + (source.isRunning ? Self.tableWait : .zero)
        for (index, table) in tables.enumerated() {
            let copy: String = "\(scratch)/\(index)"
            if let table { shards[index].path = try table.path(by: deadline, scratchPath: copy) }
            let path: String = shards[index].path
            guard try !WritesFile.isCurrent(table: path) || TableProgress.hasFlushedRows(path: path) else { continue }
            let own: BackupTable = BackupTable(path: copy, medium: .operatingSystem())
            if path != copy { try own.copy(from: path) }
            if try TableProgress.hasFlushedRows(path: copy) { try own.finishFlushes() }
            shards[index].path = copy
        }
    }

    private func attaching(_ filters: [String]) -> [String] {
        // The names of schemas have no case, and two are taken.
        var taken: Set<String> = ["main", "temp"]
        let schemas: [String] = shards.enumerated().map { taken.insert($1.name.lowercased()).inserted ? $1.name : "\($1.name).\($0)" }
        return zip(shards, schemas).map { attach($0, as: $1) }
            + Self.views.map { view in
                let parts: [String] = shards.indices.map { select(view, of: shards[$0], in: schemas[$0]) + filters[$0] }
                return "CREATE TEMP VIEW \(view) AS \(parts.joined(separator: " UNION ALL "))"
            }
    }

    private func copying(_ views: [String], _ filters: [String]) -> [String] {
        var script: [String] = ["PRAGMA synchronous = OFF"]
        for (index, shard) in shards.enumerated() {
            let copies: [String] = views.map {
                (index == 0 ? "CREATE TABLE main.\($0) AS " : "INSERT INTO main.\($0) ") + select($0, of: shard, in: "one") + filters[index]
            }
            script += [attach(shard, as: "one")] + copies + ["DETACH one"]
        }
        return script
    }

    /// A file without a write-ahead log is not in use. Opening it in the usual way would leave one behind.
    private func attach(_ shard: Shard, as schema: String) -> String {
        let path: String =
            URL(fileURLWithPath: shard.path).path.addingPercentEncoding(withAllowedCharacters: .alphanumerics.union(["/"])) ?? ""
        return
            "ATTACH 'file:\(path)?\(FileManager.default.fileExists(atPath: shard.path + "-wal") ? "mode=ro" : "immutable=1")' AS \(Self.quoted(schema))"
    }

    private func select(_ view: String, of shard: Shard, in schema: String) -> String {
        "SELECT *, \(Self.quoted(shard.name)) AS shard FROM \(Self.quoted(schema)).\(view)"
    }

    private static func quoted(_ text: String) -> String { "'\(text.replacing("'", with: "''"))'" }

    /// While keys move, two tables have their rows.
    private func filters() throws -> [String] {
        var transfers: [String: KeyTransfers] = [:]
        for shard in shards { transfers[shard.name] = try StoredKeys(backup: shard.path).transfers }
        if needsAllKeys, case let lacking = source.lacking(transfers), !lacking.isEmpty {
            throw ExitFailure.configuration(
                "this node lacks the keys of \(NameList.text(lacking)): ask a backup, or add --partial or --shard NAME before the directory"
            )
        }
        let holders: KeyHolders = KeyHolders(transfers)
        return shards.map { Self.filter(transfers[$0.name] ?? KeyTransfers(), holding: holders.ranges[$0.name] ?? []) }
    }

    private static func filter(_ transfers: KeyTransfers, holding ranges: [KeyBounds]) -> String {
        guard transfers.all.contains(where: { !$0.hasArrived && $0.stage != .finished }) else { return "" }
        func blob(_ key: [UInt8]) -> String { "x'\(key.map { String(256 + Int($0), radix: 16).dropFirst() }.joined())'" }
        let conditions: [String] = ranges.map { range in
            "CAST(key AS BLOB) >= \(blob(range.lower))" + (range.upper.map { " AND CAST(key AS BLOB) < \(blob($0))" } ?? "")
        }
        return " WHERE " + (conditions.isEmpty ? "0" : conditions.joined(separator: " OR "))
    }

    /// Ctrl-C ends a query of the shell, and must not end this process, which has to delete its files.
    private static func spawn(_ words: [String]) throws(ExitFailure) -> Int32 {
        let arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        let variables: [UnsafeMutablePointer<CChar>?] = ProcessInfo.processInfo.environment.map { strdup("\($0)=\($1)") } + [nil]
        defer { for variable in variables { free(variable) } }
        var process: pid_t = 0
        var status: Int32 = 0
        let code: Int32 = posix_spawnp(&process, words[0], nil, nil, arguments, variables)
        guard code == 0 else {
            throw .unavailable("can't run sqlite3: \(String(cString: strerror(code))); install the package of that name")
        }
        signal(SIGINT, SIG_IGN)
        while waitpid(process, &status, 0) < 0, errno == EINTR {}
        return status & 0x7F == 0 ? status >> 8 & 0xFF : 128 + status & 0x7F
    }
}
