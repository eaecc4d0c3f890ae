import DecreeRows
import DecreeSQLite
import DecreeShardState

/// Checks a table for damage by reading all of it: SQLite's own structure, each row's checksum, and the counts and hashes in its state row.
/// The result decides whether a table with suspected damage is kept, so the check has to find every change that can alter an answer
/// (docs/internals/page-sums.md).
enum TableIntegrityCheck {
    /// Returns one message for each problem, or none if the table is intact.
    static func problems(of connection: borrowing Connection, beginning: (IntegrityCheckProgress.Step) -> Void = { _ in })
        throws(StorageError)
        -> [String]
    {
        // Enlarge the cache: the check looks up each row in the index of keys, and would otherwise read the same pages again and again.
        try connection.limitPageCache(byteCount: 32 << 20)
        if let problem = try SQLiteStructureCheck.problem(of: connection, findingsMax: 3) { return [problem] }
        guard let state = try TableState.read(connection) else { return ["there is no state row"] }
        beginning(.keys)
        let (found, damagedIDs) = try recomputeTotals(connection, state)
        beginning(.elements)
        let collections = try damagedCollections(connection)
        var problems =
            damagedIDs.map { StorageError.checksumMismatchMessage(id: $0, of: "key_values") } + collections.values.sorted().prefix(3)
        if found.keyCount != state.keyCount { problems.append("it has \(found.keyCount) keys, and its state says \(state.keyCount)") }
        if found.keyCountsOfNonzeroDatabases != state.keyCountsOfNonzeroDatabases {
            problems.append(
                "its databases have '\(found.keyCountsOfNonzeroDatabases)' keys, and its state says '\(state.keyCountsOfNonzeroDatabases)'")
        }
        if found.largestRowID > state.largestRowID {
            problems.append("its largest id is \(found.largestRowID), and its state says \(state.largestRowID)")
        }
        if problems.isEmpty, found.keyRowsChecksum != state.keyRowsChecksum { problems.append("its rows' hash is not what its state says") }
        if problems.isEmpty, let stated = state.countsOfKeysWithTTL, let counted = found.countsOfKeysWithTTL, stated != counted {
            problems.append("its TTLs count '\(counted)', and its state says '\(stated)'")
        }
        for (record, checksum) in try SessionTable.readUnchecked(connection) where RowChecksum.of(record) != checksum {
            problems.append("the row of session \(record.id) does not match its checksum")
        }
        return problems + (try AuxiliaryStateTables.damageMessages(in: connection)) + (try damagedSchemaDefinitions(connection))
    }

    /// Returns a message for each damaged definition of an SQL table or view. A definition counts as damaged if it differs from Decree's
    /// own but has the same length: damage preserves the length, and a manual edit rarely does.
    private static func damagedSchemaDefinitions(_ connection: borrowing Connection) throws(StorageError) -> [String] {
        guard try connection.integer("PRAGMA user_version") == Int64(DatabaseKind.table.migrations.count) else { return [] }
        let own = try DatabaseTemplate.schemaSQLByName(.table)
        return try DatabaseTemplate.schemaSQLByName(in: connection).filter { own[$0]?.count == $1.count && own[$0] != $1 }
            .map { "the definition of \($0.key) has changed" }.sorted()
    }

    /// Recomputes the counts and the hash in the table's state row by reading all keys' rows. Returns the state row `stated` with the
    /// recomputed values, and the ids of the rows that fail their checksums.
    static func recomputeTotals(_ connection: borrowing Connection, _ stated: TableState) throws(StorageError) -> (
        state: TableState, damagedIDs: [UInt64]
    ) {
        var state = TableState(
            owner: stated.owner, incarnation: stated.incarnation, fileGeneration: stated.fileGeneration, appliedUpTo: stated.appliedUpTo,
            largestRowID: stated.largestRowID, lastAppliedStamp: stated.lastAppliedStamp,
            expiryClockMilliseconds: stated.expiryClockMilliseconds)
        var damagedIDs: [UInt64] = []
        let rows = try connection.prepare(
            "SELECT \(ReadStatements.columnsToVerifyChecksum), typeof(key) || typeof(value) = 'blobblob' FROM key_values")
        while try rows.step() {
            let key = rows.bytes(1)
            state.keyCount += 1
            state.largestRowID = max(state.largestRowID, rows.unsigned(0))
            state.keyCountsOfNonzeroDatabases.add(1, of: key)
            state.countsOfKeysWithTTL?.replace(
                nil, with: RowTTL(rows.optional(7), Collection.Kind(column: rows.integer(2)), rows.bytes(6)), of: key)
            // Check the column types too. One flipped bit turns a blob into a text with the same bytes, which passes the checksum but has
            // another sort order and length.
            if rows.integer(8) == 1, let row = try? ReadStatements.verifyChecksum(rows) {
                state.keyRowsChecksum &+= row.checksum
            } else {
                damagedIDs.append(rows.unsigned(0))
            }
        }
        return (state, damagedIDs)
    }

    /// Returns a message, by collection id, for each collection whose elements are damaged or don't add up to the hash in its key's row.
    static func damagedCollections(_ connection: borrowing Connection) throws(StorageError) -> [UInt64: String] {
        guard try connection.hasTable("elements") else { return [:] }
        var missing: [UInt64: UInt64] = [:]
        let rows = try connection.prepare("SELECT value FROM key_values WHERE kind > 0")
        while try rows.step() {
            // Decode every collection as a set, since only its id and its hash are needed here.
            if let collection = Collection(kind: .set, bytes: rows.bytes(0)) { missing[collection.id] = collection.hash }
        }
        for draft in try DeferredCommandTable.readIfIntact(connection)?.draftCollections ?? [] { missing[draft.id] = draft.hash }
        let isRemoved = Set(try connection.rows("SELECT collection FROM removed_collections") { $0.unsigned(0) })
        var problems: [UInt64: String] = [:]
        let elements = try connection.prepare(
            "SELECT collection, place, value, checksum, typeof(place) = 'blob' FROM elements ORDER BY collection, place")
        var previous: (collection: Int64, place: [UInt8])?
        while try elements.step() {
            let collection = elements.unsigned(0)
            let next = (collection: elements.integer(0), place: elements.bytes(1))
            // Check the order of the elements, since the integrity check of older SQLite versions does not. If pages were swapped, a search
            // would miss their elements.
            if let last = exchange(&previous, with: next) {
                let isInOrder =
                    last.collection == next.collection
                    ? last.place.lexicographicallyPrecedes(next.place) : last.collection < next.collection
                if !isInOrder { problems[collection] = "the elements of collection \(collection) are out of order" }
            }
            let checksum = Element.checksum(next.place, elements.bytes(2))
            if checksum != elements.unsigned(3) || elements.integer(4) != 1 {
                problems[collection] = "an element of collection \(collection) does not match its checksum"
            }
            guard !isRemoved.contains(collection), problems[collection] == nil else { continue }
            if let hash = missing[collection] {
                missing[collection] = hash &- checksum
            } else {
                problems[collection] = "there are elements of collection \(collection), which no key has"
            }
        }
        for (collection, hash) in missing where hash != 0 && problems[collection] == nil {
            problems[collection] = "the elements of collection \(collection) are not those that its key's row sums up"
        }
        return problems
    }
}
