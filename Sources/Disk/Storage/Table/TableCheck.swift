import Rows
import SQLite
import ShardState

/// Checks a table by reading all of it.
enum TableCheck {
    /// One line for each problem; empty if the table is sound.
    static func problems(of connection: borrowing Connection, _ path: String) throws(StorageError) -> [String] {
        let verdict = try stored(path) { () throws(SQLiteError) in try connection.text("PRAGMA integrity_check(3)") ?? "" }
        if verdict != "ok" { return [verdict.split(separator: "\n").joined(separator: "; ")] }
        guard let state = try TableState.read(connection, path) else { return ["there is no state row"] }
        var problems: [String] = []
        var count: UInt64 = 0
        var largest: UInt64 = 0
        var hash: UInt64 = 0
        var others = OtherDatabases()
        var ttlCounts: TTLCounts = TTLCounts()
        try stored(path) { () throws(SQLiteError) in
            let rows = try connection.prepare("SELECT \(StoredRows.checkedColumns) FROM key_values")
            while try rows.step() {
                count += 1
                largest = max(largest, rows.unsigned(0))
                let key: Key = rows.bytes(1)
                others.add(1, of: key)
                ttlCounts.replace(nil, with: RowTTL(rows.optional(7), Collection.Kind(column: rows.integer(2)), rows.bytes(6)), of: key)
                do throws(SQLiteError) {
                    hash &+= try StoredRows.check(rows).checksum
                } catch {
                    problems.append(error.message)
                }
            }
        }
        problems += try stored(path) { () throws(SQLiteError) in try elementProblems(of: connection) }
        if count != state.keyCount { problems.append("it has \(count) keys, and its state says \(state.keyCount)") }
        if others != state.others { problems.append("its databases have '\(others)' keys, and its state says '\(state.others)'") }
        if largest > state.largestID { problems.append("its largest id is \(largest), and its state says \(state.largestID)") }
        if problems.isEmpty, hash != state.rowsHash { problems.append("its rows' hash is not what its state says") }
        if problems.isEmpty, let stated = state.ttlCounts, stated != ttlCounts {
            problems.append("its TTLs count '\(ttlCounts)', and its state says '\(stated)'")
        }
        try stored(path) { () throws(SQLiteError) in
            for (record, checksum) in try SessionRows.rows(connection) where RowChecksum.of(record) != checksum {
                problems.append("the row of session \(record.id) does not match its checksum")
            }
            if try AbsentKeyRows.rows(connection) == nil { problems.append(AbsentKeyRows.damage) }
            if try DeferredRows.rows(connection) == nil { problems.append(DeferredRows.damage) }
            if try PartRows.rows(connection) == nil { problems.append(PartRows.damage) }
            if try LibraryRows.rows(connection) == nil { problems.append(LibraryRows.damage) }
            if try TransferRows.rows(connection) == nil { problems.append(TransferRows.damage) }
        }
        return problems
    }

    /// The elements of each collection have to be those whose checksums its key's row sums up.
    private static func elementProblems(of connection: borrowing Connection) throws(SQLiteError) -> [String] {
        guard try connection.hasTable("elements") else { return [] }
        var missing: [UInt64: UInt64] = [:]
        let rows = try connection.prepare("SELECT value FROM key_values WHERE kind > 0")
        while try rows.step() {
            // Which kind it is makes no difference here.
            if let collection = Collection(kind: .set, bytes: rows.bytes(0)) { missing[collection.id] = collection.hash }
        }
        for draft in try DeferredRows.rows(connection)?.drafts ?? [] { missing[draft.id] = draft.hash }
        let isRemoved = Set(try connection.rows("SELECT collection FROM removed_collections") { $0.unsigned(0) })
        var problems: [String] = []
        let elements = try connection.prepare("SELECT collection, place, value, checksum FROM elements")
        while try elements.step(), problems.count < 3 {
            let collection = elements.unsigned(0)
            let checksum = Element.checksum(elements.bytes(1), elements.bytes(2))
            if checksum != elements.unsigned(3) { problems.append("an element of collection \(collection) does not match its checksum") }
            guard !isRemoved.contains(collection) else { continue }
            guard let hash = missing[collection] else {
                problems.append("there are elements of collection \(collection), which no key has")
                break
            }
            missing[collection] = hash &- checksum
        }
        if problems.isEmpty, let wrong = missing.first(where: { $0.value != 0 }) {
            problems.append("the elements of collection \(wrong.key) are not those that its key's row sums up")
        }
        return problems
    }
}
