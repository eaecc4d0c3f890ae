import DecreePaxos
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage

/// The contents of a replica's table as of its last commit, read over a separate connection.
struct TableContents {
    private struct Row: Hashable {
        let id: UInt64
        let key: [UInt8]
        let value: [UInt8]
        let kind: Int64
        let createdSlot: UInt64
        let modifiedSlot: UInt64
        let expiresAt: UInt64?
    }

    let appliedUpTo: Slot
    private let rows: [Row]
    private let sessions: Sessions
    private let libraries: [FunctionLibrary]
    /// By collection and subkey.
    private let elements: [[UInt8]: [UInt8]]
    /// The sizes of the rows that hold long commands and their outcomes.
    private let deferredSizes: [Int]
    private let keyCount: UInt64
    private let largestID: UInt64

    init(path: String, vfs: String) throws {
        let table = try Connection(path: path, access: .readOnly, busyTimeout: 0, vfs: vfs)
        try table.execute("BEGIN")
        appliedUpTo = Slot(UInt64(try table.integer("SELECT applied_up_to FROM state") ?? 0))
        keyCount = UInt64(try table.integer("SELECT key_count FROM state") ?? 0)
        largestID = UInt64(try table.integer("SELECT largest_id FROM state") ?? 0)
        rows = try Self.rows(table)
        sessions = try Self.sessions(table)
        libraries = try Self.libraries(table)
        elements = try Self.elements(table)
        deferredSizes = try table.rows("SELECT length(bytes) FROM deferred") { Int($0.integer(0)) }
    }

    /// Corrupts one row, chosen by `number`, and sets all checksums to match the corrupted row. Returns false if the table has no rows.
    static func spoilRow(_ number: Int, path: String, vfs: String) throws -> Bool {
        let table = try Connection(path: path, access: .readWrite, busyTimeout: 0, vfs: vfs)
        let count = Int(try table.integer("SELECT count(*) FROM key_values") ?? 0)
        guard count > 0 else { return false }
        let (row, old) = try row(at: number % count, of: table)
        let slot = row.createdSlot - 1
        let new = RowChecksum.of(
            id: row.id, key: row.key, value: row.value, kind: row.kind, createdSlot: slot, modifiedSlot: row.modifiedSlot,
            expiresAt: row.expiresAt)
        let hash = UInt64(bitPattern: try table.integer("SELECT rows_hash FROM state") ?? 0) &- old &+ new
        let transaction = try table.begin()
        try table.execute("UPDATE key_values SET created_slot = \(slot), checksum = \(Int64(bitPattern: new)) WHERE id = \(row.id)")
        try table.execute("UPDATE state SET rows_hash = \(Int64(bitPattern: hash))")
        try transaction.commit()
        return true
    }

    private static func row(at offset: Int, of table: borrowing Connection) throws -> (row: Row, checksum: UInt64) {
        let checksum = try table.integer("SELECT checksum FROM key_values ORDER BY id LIMIT 1 OFFSET \(offset)") ?? 0
        return (try rows(table)[offset], UInt64(bitPattern: checksum))
    }

    private static func rows(_ table: borrowing Connection) throws -> [Row] {
        try table.rows("SELECT id, key, value, created_slot, modified_slot, expires_at, kind FROM key_values ORDER BY id") {
            Row(
                id: $0.unsigned(0), key: $0.bytes(1), value: $0.bytes(2), kind: $0.integer(6), createdSlot: $0.unsigned(3),
                modifiedSlot: $0.unsigned(4), expiresAt: $0.optional(5))
        }
    }

    private static func sessions(_ table: borrowing Connection) throws -> Sessions {
        let records = try table.rows("SELECT session, time_to_live, last_stamp, answered_below, results FROM sessions") {
            SessionRecord(
                id: SessionID(rawValue: $0.unsigned(0)), timeToLive: $0.unsigned(1), lastStamp: $0.unsigned(2),
                answeredBelow: $0.unsigned(3), results: $0.bytes(4))
        }
        return try Sessions(records: records)
    }

    private static func elements(_ table: borrowing Connection) throws -> [[UInt8]: [UInt8]] {
        let sql = "SELECT collection, place, value FROM elements WHERE collection NOT IN (SELECT collection FROM removed_collections)"
        return Dictionary(try table.rows(sql) { (key($0.unsigned(0), $0.bytes(1)), $0.bytes(2)) }) { $1 }
    }

    private static func key(_ collection: UInt64, _ subkey: [UInt8]) -> [UInt8] { withUnsafeBytes(of: collection) { [UInt8]($0) } + subkey }

    private static func libraries(_ table: borrowing Connection) throws -> [FunctionLibrary] {
        try table.rows("SELECT name, source, functions FROM function_libraries ORDER BY name") {
            (name: $0.bytes(0), source: $0.bytes(1), functions: $0.bytes(2))
        }.map { FunctionLibrary(name: $0.name, source: $0.source, functions: try FunctionLibrary(bytes: $0.functions).functions) }
    }

    var content: FileCheck.Content {
        var content = FileCheck.Content()
        for row in rows { content.add(bytes: row.key.count * 2 + row.value.count) }
        for (key, value) in elements { content.add(bytes: key.count + value.count) }
        for size in deferredSizes { content.add(bytes: size) }
        for _ in 0..<sessions.count { content.add(bytes: FileCheck.Content.largeRowBytesMin) }
        return content
    }

    /// Compares the table with `reference`, the table that results from the log up to the same slot.
    func problems(_ reference: ReferenceTable) -> [String] {
        var problems: [String] = []
        let expected = reference.rows.rows.map {
            Row(
                id: $0.id, key: $0.key, value: $0.value, kind: Int64($0.kind?.rawValue ?? 0), createdSlot: $0.createdSlot,
                modifiedSlot: $0.modifiedSlot, expiresAt: $0.expiresAt)
        }
        if rows != expected {
            let different = zip(rows, expected).first { $0 != $1 }
            problems.append(
                "tables: \(rows.count) rows at slot \(appliedUpTo) are not the reference's \(expected.count)"
                    + (different.map { ": \($0) ought to be \($1)" } ?? ""))
        }
        var expectedElements: [[UInt8]: [UInt8]] = [:]
        for (collection, element) in reference.rows.allElements { expectedElements[Self.key(collection, element.subkey)] = element.value }
        if elements != expectedElements {
            problems.append("tables: \(elements.count) elements at slot \(appliedUpTo) are not the reference's \(expectedElements.count)")
        }
        if keyCount != reference.rows.count || largestID != reference.rows.largestID {
            problems.append("tables: \(keyCount) keys and largest id \(largestID) at slot \(appliedUpTo) are not the reference's")
        }
        if sessions != reference.sessions { problems.append("tables: the sessions at slot \(appliedUpTo) are not the reference's") }
        if libraries != reference.machine.libraries.all {
            problems.append("tables: the function libraries at slot \(appliedUpTo) are not the reference's")
        }
        return problems
    }
}
