package import DecreeBackup
import DecreeClient
package import DecreeClusterFile
import DecreePaxos
import DecreeProcesses
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import Foundation

/// `decree sql`: runs the `sqlite3` shell, read-only, with views over all shards of a node or a backup.
package struct SQLShell {
    private typealias TableWithRanges = SQLTables.TableWithRanges

    /// The largest total log size for which the view `writes` is built without being requested. Reading that much takes about a second.
    private static let autoWritesViewBytesMax: UInt64 = 32 << 20

    private let source: SQLSource
    private let selectedShards: [String]
    private let allowsPartialAnswer: Bool
    private let since: UInt64

    /// Runs the `sqlite3` shell with `arguments`, and returns its exit code. A non-empty `selectedShards` omits all other shards.
    /// `allowsPartialAnswer` tolerates missing shards and writes. `readsLogs` builds the view `writes`, which starts at `since`, however
    /// long that takes.
    package static func run(
        _ arguments: [String], on path: String, at point: RestorePoint, since: UInt64, selectedShards: [String], allowsPartialAnswer: Bool,
        readsLogs: Bool
    ) throws(ExitFailure) -> Int32 {
        StandardOutput.reserveForData()
        let scratch = SQLScratch()
        let shell = SQLProcess()
        let signals = shell.watchSignals(deleting: scratch.directory)
        defer {
            ScratchDirectory.delete(scratch.directory)
            signals.release()
        }
        let source = try mapToExitFailure { try SQLSource(path, at: point, scratch) }
        return try SQLShell(source: source, selectedShards: selectedShards, allowsPartialAnswer: allowsPartialAnswer, since: since).run(
            arguments, in: shell, readsLogs: readsLogs, scratch)
    }

    private func run(_ arguments: [String], in shell: SQLProcess, readsLogs: Bool, _ scratch: SQLScratch) throws(ExitFailure) -> Int32 {
        let lookUp = SQLLookUp(arguments: arguments).flatMap { (SQLViews.keyViews + ["writes"]).contains($0.view) ? $0 : nil }
        let named = lookUp.map { [$0.view] } ?? Self.queryWords(in: arguments)
        let tables = SQLTables(source, scratch: scratch, isLongRunning: named == nil)
        let parts = try mapToExitFailure { try self.parts(for: lookUp, tables) }
        for part in parts { try mapToExitFailure { try (part.table.missingWriteWarnings + part.table.caveats()).forEach(printWarning) } }
        let (file, statements): (String?, [String]) = try mapToExitFailure {
            try buildViews(named, of: parts, key: lookUp?.key, readsLogs: readsLogs, scratch)
        }
        let script = ".timeout 5000\n" + (statements + ["PRAGMA query_only = ON"]).map { $0 + ";\n" }.joined()
        if SQLProcess.isInteractive(arguments), isatty(STDOUT_FILENO) == 1 {
            printNow("SELECT * FROM guide; lists the views. An older sqlite3 prints control bytes raw here: .mode tcl escapes them.")
        }
        let code = try shell.run(on: file ?? ":memory:", after: script, arguments)
        let moved = parts.filter { source.isRunning && $0.table.haveKeysMoved }
        for part in moved { printWarning("\(part.table.name) has moved keys meanwhile, so an answer may lack them or have them twice") }
        let short = source.restoredTables?.incomplete ?? []
        let hasUnchosenWrites = try mapToExitFailure { try parts.contains { try $0.table.unchosenWritesWarning() != nil } }
        let isExact =
            moved.isEmpty && !hasUnchosenWrites
            && parts.allSatisfy { $0.table.missingWriteWarnings.isEmpty && !short.contains($0.table.name) }
        guard code != 0 || isExact || allowsPartialAnswer else {
            throw .unavailable("the answer may be incomplete: ask again, ask another node, or accept that with --partial")
        }
        return code
    }

    /// Returns the shell's own database file, if it needs one, and the statements that create the views.
    private func buildViews(_ named: Set<String>?, of parts: [TableWithRanges], key: [UInt8]?, readsLogs: Bool, _ scratch: SQLScratch)
        throws -> (
            file: String?, statements: [String]
        )
    {
        var file: String?
        var hint: [String] = []
        if source.restoredTables != nil, source.generation == nil {
            hint = [SQLViews.failingView(of: "writes", "a node has writes only without --until and --before")]
        } else if readsLogs || named?.contains("writes") == true {
            file = try makeWritesDatabase(of: parts, key: key, scratch)
        } else if named == nil {
            do {
                if try logByteCount(of: parts) <= Self.autoWritesViewBytesMax {
                    file = try makeWritesDatabase(of: parts, key: nil, scratch)
                }
                if file == nil { hint = [SQLViews.failingView(of: "writes", "the logs are long: run decree sql --writes")] }
            } catch let error as StorageError where error.kind == .full || error.kind == .inputOutput {
                hint = [SQLViews.failingView(of: "writes", error.description)]
            }
        }
        let views = SQLViews(parts: parts)
        if file == nil, views.mustCopyRows { file = try scratch.path() }
        return (file, views.statements(for: named) + views.ledgerStatements(for: named) + hint)
    }

    /// Returns the words in the queries, so that only the views that they name need to be built. Nil if queries come from standard input or
    /// from a file, and so may name any view.
    private static func queryWords(in arguments: [String]) -> Set<String>? {
        guard arguments.contains(where: { $0.lowercased().contains("select ") }), !arguments.contains(where: { $0.hasPrefix(".") }) else {
            return nil
        }
        return Set(arguments.flatMap { $0.lowercased().split { !$0.isLetter && $0 != "_" } }.map(String.init))
    }

    private func parts(for lookUp: SQLLookUp?, _ tables: SQLTables) throws -> [TableWithRanges] {
        // `writes` needs all shards, since the logs of a key's previous shards also have writes to it.
        guard let lookUp, lookUp.view != "writes" else {
            return try tables.all(selectedShards: selectedShards, allowsPartialAnswer: allowsPartialAnswer, key: lookUp?.key)
        }
        if selectedShards.isEmpty, let holder = try tables.owningTable(of: lookUp.key) { return holder }
        let all = try tables.all(selectedShards: selectedShards, allowsPartialAnswer: allowsPartialAnswer, key: lookUp.key)
        let holders: [TableWithRanges] = all.filter { part in
            (part.ranges ?? part.table.storedTable.keyTransfers.servedRanges).contains { $0.contains(lookUp.key) }
        }
        // A view needs at least one table, even to return nothing.
        return holders.isEmpty ? Array(all.prefix(1)) : holders
    }

    private func logByteCount(of parts: [TableWithRanges]) throws -> UInt64 {
        let files = StorageEnvironment.onRealFileSystem().fileSystem
        if source.generation != nil {
            let queryWords = try FileManager.default.subpathsOfDirectory(atPath: source.path)
            return try queryWords.compactMap { try files.byteCount(of: "\(source.path)/\($0)") }.reduce(0, +)
        }
        return try parts.compactMap(\.table.replica).compactMap { try files.byteCount(of: $0.ledgerPath) }.reduce(0, +)
    }

    private func makeWritesDatabase(of parts: [TableWithRanges], key: [UInt8]?, _ scratch: SQLScratch) throws -> String {
        let view = try WritesView(key: key, since: since, scratch)
        if let rewind = source.restoredTables?.rewind, case .continuousBackup(let path) = try DataPath(source.path) {
            try view.add(
                ContinuousBackupLogs(in: path, since: since, through: source.generation), upTo: rewind, selectedShards: selectedShards)
        } else {
            try view.add(parts.map(\.table))
        }
        return view.path
    }
}
