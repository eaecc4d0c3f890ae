import DecreeSQLite
import DecreeShardState
import DecreeStorage
import Foundation

/// The statements that combine the shards' tables for `decree sql`.
///
/// SQLite resolves an unqualified name to the first attached file that has it. So every name in a table's file needs a view here, which
/// either covers all shards or fails.
struct SQLViews {
    let parts: [SQLTables.TableWithRanges]

    /// The views with the rows of keys.
    static let keyViews: [String] = mainViews + elementViews + [prefixView]

    /// The view of key prefixes. It has many rows for each key, so it is copied only for a query that names it.
    private static let prefixView = "key_prefixes"
    private static let ledgerViews = ["log_entries", "log_writes", "log_reach"]

    private static let mainViews: [String] = [
        "keys", "strings", "key_sizes", "hash_fields", "set_members", "zset_members", "list_elements", "stream_fields",
    ]
    /// The views of collection elements. They were released without a `shard` column, and keep that form.
    private static let elementViews: [String] = ["hashes", "sets", "sorted_sets", "lists", "streams"]
    private static let shardViews: [String] = [
        "key_range", "moved_keys", "open_transactions", "locks", "libraries", "open_sessions", "deferred_commands", "state", "migrations",
        "freshness",
    ]
    /// Tables and views that are not combined across shards. They use row IDs that repeat in every shard, so a join would mix up keys.
    private static let internalNames: [String] = [
        "key_values", "named_keys", "found_keys", "key_elements", "elements", "element_rows", "long_values", "removed_collections",
        "absent_keys", "sessions", "deferred", "function_libraries", "key_transfers", "transaction_parts", "transaction_locks",
        "transaction_floor", "configurations", "replicated_settings", "digits", "refusals",
    ]
    /// The limit on attached databases in the usual builds of SQLite.
    private static let attachedDatabasesMax: Int = 10

    /// Whether the rows have to be copied into the shell's own database.
    var mustCopyRows: Bool { parts.count > Self.attachedDatabasesMax }

    /// The statements that attach or copy the tables, and create the views. `named` has the words in the queries, if they are known.
    func statements(for named: Set<String>?) -> [String] {
        guard parts.count > 1 else { return attachStatements(Self.keyViews + ["guide"]) }
        let views = Self.keyViews + Self.shardViews + ["guide"]
        let refusals: [String] = Self.internalNames.map { name in
            let advice = mustCopyRows ? "" : "write SHARD.\(name), or "
            return Self.failingView(of: name, "each shard has its own \(name): \(advice)run decree sql --shard SHARD")
        }
        guard mustCopyRows else { return attachStatements(views) + refusals }
        let copied = views.filter { named?.contains($0) ?? !(Self.elementViews + [Self.prefixView]).contains($0) }
        let omitted: [String] = views.filter { !copied.contains($0) }.map {
            Self.failingView(of: $0, "with more than \(Self.attachedDatabasesMax) shards, only a query on the command line can read \($0)")
        }
        return copyStatements(copied) + omitted + refusals
    }

    /// Returns the statements that create the views of the ledgers (the replicas' logs). With several shards, the ledgers are attached only
    /// if a query names these views, since a ledger's other tables would resolve to the first shard alone.
    func ledgerStatements(for named: Set<String>?) -> [String] {
        let replicas = parts.compactMap(\.table.replica)
        guard !replicas.isEmpty, 2 * parts.count <= Self.attachedDatabasesMax,
            named.map({ !$0.isDisjoint(with: Self.ledgerViews) }) ?? (parts.count == 1)
        else {
            let advice = replicas.isEmpty ? "only a node has a ledger: ask the view writes" : "run decree sql --shard SHARD for its ledger"
            return Self.ledgerViews.map { Self.failingView(of: $0, advice) }
        }
        do throws(StorageError) {
            // Read all entries here, since the shell does not verify their checksums.
            for replica in replicas { try replica.log.forEachEntryBatch { _ in } }
        } catch {
            return Self.ledgerViews.map { Self.failingView(of: $0, error.description) }
        }
        return replicas.enumerated().map { attach($1.ledgerPath, hasWAL: $1.ledgerHasWAL, as: "ledger.\($0)") }
            + Self.ledgerViews.map { view in
                let selects = replicas.enumerated().map {
                    "SELECT *, \(Self.quoted($1.owner.shardName)) AS shard FROM 'ledger.\($0)'.\(view)"
                }
                return "CREATE TEMP VIEW \(view) AS \(selects.joined(separator: " UNION ALL "))"
            }
    }

    /// A view that fails when queried. The error shows `reason` as the name of a missing table.
    static func failingView(of view: String, _ reason: String) -> String { "CREATE TEMP VIEW \(view) AS SELECT * FROM \(quoted(reason))" }

    private func attachStatements(_ views: [String]) -> [String] {
        // Schema names are case-insensitive, and two are reserved.
        var taken: Set<String> = ["main", "temp"]
        let schemas = parts.map(\.table.name).enumerated().map { taken.insert($1.lowercased()).inserted ? $1 : "\($1).\($0)" }
        return zip(parts, schemas).map { attach($0.table, as: $1) }
            + views.map { view in
                let selects = zip(parts, schemas).prefix(view == "guide" ? 1 : .max).map { selectStatement(view, of: $0, in: $1) }
                return "CREATE TEMP VIEW \(view) AS \(selects.joined(separator: " UNION ALL "))"
            }
    }

    private func copyStatements(_ views: [String]) -> [String] {
        var script = ["PRAGMA synchronous = OFF"]
        for (index, part) in parts.enumerated() where !views.isEmpty {
            let copies: [String] = views.filter { index == 0 || $0 != "guide" }.map {
                (index == 0 ? "CREATE TABLE main.\($0) AS " : "INSERT INTO main.\($0) ") + selectStatement($0, of: part, in: "one")
            }
            script += [attach(part.table, as: "one")] + copies + ["DETACH one"]
        }
        return script
    }

    private func attach(_ table: CurrentTable, as schema: String) -> String {
        attach(table.path, hasWAL: table.storedTable.hasWAL, as: schema)
    }

    /// Returns the statement that attaches a file. A file without a WAL is not in use, and is opened as immutable so that it gets no WAL.
    private func attach(_ file: String, hasWAL: Bool, as schema: String) -> String {
        let path = URL(fileURLWithPath: file).path.addingPercentEncoding(withAllowedCharacters: .alphanumerics.union(["/"])) ?? ""
        return "ATTACH 'file:\(path)?\(hasWAL ? "mode=ro" : "immutable=1")' AS \(Self.quoted(schema))"
    }

    private func selectStatement(_ view: String, of part: SQLTables.TableWithRanges, in schema: String) -> String {
        guard view != "guide" else {
            return
                "SELECT 'writes' AS name, 'who wrote each key and when, from the logs' AS shows UNION ALL SELECT * FROM \(Self.quoted(schema)).guide"
        }
        // Don't add a `shard` column to `state` and `freshness`, which already have one.
        let shard: String =
            view == "state" || view == "freshness" || Self.elementViews.contains(view) ? "" : ", \(Self.quoted(part.table.name)) AS shard"
        return "SELECT *\(shard) FROM \(Self.quoted(schema)).\(view)"
            + (Self.keyViews.contains(view) ? Self.keyRangeCondition(part.ranges) : "")
    }

    private static func quoted(_ text: String) -> String { "'\(text.replacing("'", with: "''"))'" }

    private static func keyRangeCondition(_ ranges: [KeyBounds]?) -> String {
        guard let ranges else { return "" }
        func blob(_ key: [UInt8]) -> String { "x'\(key.map { String(256 + Int($0), radix: 16).dropFirst() }.joined())'" }
        let conditions: [String] = ranges.map { range in
            "CAST(key AS BLOB) >= \(blob(range.lower))" + (range.upper.map { " AND CAST(key AS BLOB) < \(blob($0))" } ?? "")
        }
        return " WHERE " + (conditions.isEmpty ? "0" : conditions.joined(separator: " OR "))
    }
}
