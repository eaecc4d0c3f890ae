import DecreeProcesses
import DecreeRandomness
import DecreeStorageFixtures
import Foundation

/// One damage to one file or directory of a node or a backup.
struct FileDamage: Sendable, CustomStringConvertible {
    enum Kind: Equatable {
        case missing, empty, older
        /// Flips a bit in the middle of a file that is not a database.
        case bit
        /// Flips a bit in the last row of a database's table.
        case value(table: String, column: String)
    }

    /// Relative to the damaged directory.
    let path: String
    let kind: Kind

    var description: String {
        if case .value(let table, let column) = kind { "\(path): a bit of \(table).\(column)" } else { "\(path): \(kind)" }
    }

    /// All other rows depend on these tables, so each of their columns is damaged. For other tables, the seed picks one column.
    private static let centralTables = ["state", "log_segments", "key_values"]

    /// Lists the damages to try on everything in `directory`. `older` is an earlier copy of it.
    static func all(in directory: String, older: String, seed: UInt64) throws -> [FileDamage] {
        let files = FileManager.default
        var random = SplitMix64(seed: seed)
        return try files.subpathsOfDirectory(atPath: directory).sorted().flatMap { path -> [FileDamage] in
            // This is a link, so any other damage to it would be damage to the table's own file.
            if path.contains("/table.sqlite") { return [FileDamage(path: path, kind: .missing)] }
            let (own, former) = ("\(directory)/\(path)", "\(older)/\(path)")
            var kinds: [Kind] = [.missing]
            if files.contents(atPath: own)?.isEmpty != true { kinds.append(.empty) }
            if files.fileExists(atPath: former), !files.contentsEqual(atPath: own, andPath: former) { kinds.append(.older) }
            if path.hasSuffix(".sqlite") {
                for (table, columns) in try filledTables(of: own) {
                    let tried = centralTables.contains(table) ? columns : [columns[random.number(below: columns.count)]]
                    kinds += tried.map { .value(table: table, column: $0) }
                }
            } else if files.contents(atPath: own)?.isEmpty == false {
                kinds.append(.bit)
            }
            return kinds.map { FileDamage(path: path, kind: $0) }
        }
    }

    func apply(in directory: String, older: String) throws {
        let (files, own) = (FileManager.default, "\(directory)/\(path)")
        switch kind {
        case .missing: try files.removeItem(atPath: own)
        case .empty:
            guard let names = try? files.contentsOfDirectory(atPath: own) else { return try Damage.edit(own) { $0 = Data() } }
            for name in names { try files.removeItem(atPath: "\(own)/\(name)") }
        case .older:
            try files.removeItem(atPath: own)
            try files.copyItem(atPath: "\(older)/\(path)", toPath: own)
        case .bit:
            // In JSON, change a digit, so that the text still parses.
            try Damage.edit(own) { bytes in
                let middle = bytes.count / 2
                bytes[path.contains(".json") ? bytes[middle...].firstIndex { 0x30...0x39 ~= $0 } ?? middle : middle] ^= 1
            }
        case .value(let table, let column): try Self.flip(column, of: table, in: own)
        }
    }

    private static func filledTables(of file: String) throws -> [(String, [String])] {
        // If there is no write-ahead log, open the file as immutable, since a reader would leave one behind.
        let file = FileManager.default.fileExists(atPath: file + "-wal") ? file : "file:\(file)?immutable=1"
        let tables = try Program.sqlite(file, ["SELECT name FROM sqlite_schema WHERE type = 'table'"]).split(separator: "\n")
        let queries = tables.map { "SELECT '\($0)', (SELECT group_concat(name, '|') FROM pragma_table_info('\($0)')) FROM \($0) LIMIT 1" }
        return try Program.sqlite(file, queries).split(separator: "\n").map { line in
            let names = line.split(separator: "|").map(String.init)
            return (names[0], Array(names.dropFirst()))
        }
    }

    private static func flip(_ column: String, of table: String, in file: String) throws {
        func run(_ statement: String) throws -> String {
            let (ending, output) = try Program.run(
                ["sqlite3", file] + withoutTriggers + ["PRAGMA ignore_check_constraints = ON", statement])
            guard ending == .exited(0) else { throw HarnessFailure(description: "\(statement): \(output)") }
            return String(output.dropLast())
        }
        let last = "FROM \(table) ORDER BY \(table == "log_rows" ? "slot" : "1") DESC LIMIT 1"
        let columns = try run("SELECT group_concat(name) FROM pragma_table_info('\(table)')")
        let found = try run("SELECT typeof(\(column)), hex(\(column)) FROM (SELECT * \(last))").split(separator: "|")
        var value = "(ifnull(\(column), 0) | 4) - (ifnull(\(column), 0) & 4)"
        if ["text", "blob"].contains(found[0]) {
            let digits = found.count > 1 ? found[1] : "00"
            value = "CAST(x'\(digits.dropLast())\(String((digits.last?.hexDigitValue ?? 0) ^ 1, radix: 16))' AS \(found[0]))"
        }
        _ = try run("UPDATE OR REPLACE \(table) SET \(column) = \(value) WHERE (\(columns)) IS (SELECT \(columns) \(last))")
    }
}
