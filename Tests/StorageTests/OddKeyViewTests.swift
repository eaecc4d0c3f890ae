import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

/// Every view shows each key as its client has named it, and finds it under that name.
@Suite struct OddKeyViewTests {
    private let replicas = Replicas()
    private static let databases = [0, 1, 15].compactMap(Database.init)
    private static let value: [UInt8] = [0x76, 0x00, 0xFF]

    private func write(_ mutations: [Mutation]) throws {
        let replica = try replicas.open()
        let entries = [opening] + zip(2..., mutations).map { entry($0, $1, answeredBelow: $0) }
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(1), entries: entries, chosenUpTo: Slot(UInt64(entries.count))))
        replica.table.apply(entries)
        replica.close()
    }

    private func each(_ keys: [[UInt8]], _ mutation: ([UInt8], Database) -> Mutation) -> [Mutation] {
        Self.databases.flatMap { database in keys.map { mutation($0, database) } }
    }

    /// `value` is the column that has `Self.value`.
    private func expect(_ keys: [[UInt8]], in view: String, value: String? = nil, of path: String) throws {
        let connection = try Connection(path: path, access: .readOnly, busyTimeout: 0)
        func rows(_ condition: String) throws -> Set<[[UInt8]]> {
            let shown = value ?? "x'\(hex(Self.value))'"
            let query = "SELECT key, database, \(shown) FROM \(view) WHERE database NOT NULL AND typeof(key) = 'text' AND \(condition)"
            return Set(try connection.rows(query) { [$0.bytes(0), [UInt8($0.integer(1))], $0.bytes(2)] })
        }
        func rows(of key: [UInt8]) -> [[[UInt8]]] { Self.databases.map { [key, [$0.number], Self.value] } }
        let wrong = try rows("1").symmetricDifference(keys.flatMap(rows(of:)))
        #expect(wrong.map { $0.map { hex(Array($0.prefix(30))) } } == [], "\(view)")
        let missed = try keys.filter { try rows("key = CAST(x'\(hex($0))' AS TEXT)") != Set(rows(of: $0)) }
        #expect(missed.map { hex(Array($0.prefix(30))) } == [], "\(view)")
    }

    @Test(arguments: [
        ("SET ? ?", ["strings", "keys"], "value"), ("HSET ? f ?", ["hash_fields", "hashes"], "value"),
        ("SADD ? ?", ["set_members", "sets"], "member"), ("ZADD ? 1 ?", ["zset_members", "sorted_sets"], "member"),
        ("RPUSH ? ?", ["list_elements", "lists"], "value"), ("XADD ? 1-1 f ?", ["stream_fields"], "value"),
    ])
    func viewsOfEachTypeShowUnusualKeys(command: String, views: [String], column: String) throws {
        let keys = oddKeys + [longestKey]
        try write(each(keys) { .request(command, [$0], [Self.value], in: $1) })
        for view in views { try expect(keys, in: view, value: column, of: replicas.tablePath()) }
        for view in ["key_sizes", "keys"] + (command.hasPrefix("X") ? ["streams"] : []) {
            try expect(keys, in: view, of: replicas.tablePath())
        }
        try expect(keys, in: "log_writes", value: "value", of: replicas.ledgerPath)
        try expect(keys, in: "log_entries", value: command.hasPrefix("SET") ? "value" : nil, of: replicas.ledgerPath)
    }

    @Test(arguments: ["shared", "transaction", "several keys"]) func logViewsShowUnusualKeysInMultiKeyEntries(kind: String) throws {
        try write(
            Self.databases.map { database in
                let sets = oddKeys.map { SetString(key: database.stored($0), value: Self.value) }
                return switch kind {
                case "shared": .shared(SharedWrites(sets.compactMap { Command.mutation(.write($0)).write }))
                case "transaction": .transaction(Transaction(conditions: [], commands: sets.map { .mutation(.write($0)) }))
                default: .write(SetStrings(pairs: sets.map { SetStrings.Pair(key: $0.key, value: $0.value) }))
                }
            })
        try expect(oddKeys, in: "log_writes", value: "value", of: replicas.ledgerPath)
        if kind == "shared" { try expect(oddKeys, in: "log_entries", value: "value", of: replicas.ledgerPath) }
    }

    @Test func logViewShowsSourceAndDestinationOfRename() throws {
        try write(each(oddKeys) { .request("RENAME ? ?", [Self.value], [$0], in: $1) })
        let source = "CAST(x'\(hex(Self.value))' AS TEXT)"
        try expect(oddKeys, in: "(SELECT * FROM log_writes WHERE key <> \(source))", value: "value", of: replicas.ledgerPath)
        try expect(oddKeys, in: "(SELECT value AS key, database FROM log_writes WHERE key = \(source))", of: replicas.ledgerPath)
    }

    @Test(arguments: [[], [0x61], [0x61, 0x00], [0xFF]] as [[UInt8]]) func prefixViewFindsUnusualKeys(prefix: [UInt8]) throws {
        try write(each(oddKeys) { .request("SET ? ?", [$0], [Self.value], in: $1) })
        let view = "(SELECT * FROM key_prefixes WHERE prefix = CAST(x'\(hex(prefix))' AS TEXT))"
        try expect(oddKeys.filter { $0.starts(with: prefix) }, in: view, value: "value", of: replicas.tablePath())
    }

    @Test func locksViewShowsUnusualKeys() throws {
        try write([])
        let rows = Self.databases.flatMap { database in oddKeys.map { "('t', x'\(hex(database.stored($0)))', 'write')" } }
        _ = try shell(
            replicas.tablePath(),
            """
            INSERT INTO transaction_locks VALUES \(rows.joined(separator: ", "));
            DROP TABLE transaction_parts; CREATE TABLE transaction_parts AS SELECT 't' AS id, 'prepared' AS state
            """)
        try expect(oddKeys, in: "locks", of: replicas.tablePath())
    }
}
