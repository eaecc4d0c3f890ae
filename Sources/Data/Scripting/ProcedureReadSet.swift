import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState

/// The rows that a procedure has read. Each is read from the shard on first use.
final class ProcedureReadSet: ReadableRows {
    let time: UInt64
    private let source: RowSource
    /// The keys and rows read so far. They must still be unchanged when the procedure's effects are applied from the log.
    private(set) var keysAndRows: [ProcedureResult.KeyAndRow] = []
    private var keyIndex = KeyListIndex()
    /// The databases that a flush has emptied. A nil element means all databases.
    private var flushedDatabases: Set<Database?> = []
    /// The keys that the current trial run (see `prefetchPatternKeys`) needed but found not loaded. Nil outside a trial run.
    private var keysMissedInTrialRun: [Key]?

    /// The most keys to load in one request, so that a single read does not keep a shard's table busy for long.
    private static let keysPerBatch: Int = 256

    init(at time: UInt64, source: RowSource) {
        self.time = time
        self.source = source
    }

    private func position(of key: Key) -> Int? { keyIndex.position(of: key, among: keysAndRows.count) { keysAndRows[$0].key } }

    /// Loads those of `keys` that are not known yet, in one batch.
    func loadRows(_ keys: [[UInt8]]) throws {
        try source.fetched?.fetch(keys)
        if keysAndRows.isEmpty { keysAndRows.reserveCapacity(keys.count) }
        for key in keys where position(of: key) == nil { try loadRow(key) }
    }

    @discardableResult private func loadRow(_ key: Key) throws -> FoundRow? {
        let row = try source.row(of: key).flatMap { hasExpiryPassed($0.expiresAt, at: time) ? nil : $0 }
        keysAndRows.append((key, row))
        keyIndex.update(count: keysAndRows.count) { keysAndRows[$0].key }
        return row
    }

    /// Prefetches the keys that the `BY` and `GET` patterns of a `SORT` refer to, to save a round trip for each. Two trial runs of the
    /// command collect them: the first finds the keys of the sort weights, and the second those of the results.
    func prefetchPatternKeys(of command: Command, on staged: StagedRows, _ interpreter: Interpreter) throws {
        guard command.operation?.hasKeyPatterns == true else { return }
        try loadRows(command.usedKeys)
        defer { keysMissedInTrialRun = nil }
        for _ in 0..<2 {
            keysMissedInTrialRun = []
            var copy = staged
            if let write = command.write { _ = try interpreter.perform(write, slot: 0, on: &copy) }
            if case .query(let query) = command { _ = try interpreter.answer(query, from: copy, at: copy.time) }
            let keys = keysMissedInTrialRun ?? []
            for start in stride(from: 0, to: keys.count, by: Self.keysPerBatch) {
                try loadRows(Array(keys[start...].prefix(Self.keysPerBatch)))
            }
        }
    }

    /// Empties a database, or all of them if `database` is nil. Its rows are only hidden, since staged rows can't list its keys.
    func flush(_ database: Database?, on staged: inout StagedRows) throws {
        for (key, _) in staged.changedRows where database ?? Database(of: key) == Database(of: key) { _ = try staged.remove(key) }
        flushedDatabases.insert(database)
    }

    private func row(of key: [UInt8]) throws -> FoundRow? {
        if !flushedDatabases.isEmpty, flushedDatabases.contains(nil) || flushedDatabases.contains(Database(of: key)) { return nil }
        if let position = position(of: key) { return keysAndRows[position].row }
        guard keysMissedInTrialRun == nil else {
            keysMissedInTrialRun?.append(key)
            return nil
        }
        try source.fetched?.fetch([key])
        return try loadRow(key)
    }

    func value(of key: [UInt8]) throws -> [UInt8]? { try row(of: key)?.string().bytes }

    func string(of key: Key, reading byteCount: Int) throws -> StringValue? { try row(of: key)?.string() }

    func length(of key: [UInt8]) throws -> Int? { try row(of: key)?.string().count }

    func state(of key: [UInt8]) throws -> KeyState? {
        try row(of: key).map { KeyState(modifiedSlot: 0, expiresAt: $0.expiresAt, kind: $0.content.kind) }
    }

    func collection(of key: [UInt8]) throws -> Collection? { try row(of: key)?.collection() }

    func element(at subkey: [UInt8], of collection: UInt64) throws -> [UInt8]? {
        try source.element(at: subkey, of: collection)
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        try source.elements(in: range, of: collection, limit: limit)
    }

    /// Always 0, because this type creates no collections. The `StagedRows` layered over it hold the procedure's new ones.
    var nextCollectionID: UInt64 { 0 }

    // The members below are stubs, because queries over the whole keyspace go directly to the shard's table.
    func keys(after id: UInt64, limit: Int) throws -> [(id: UInt64, key: [UInt8])] { [] }
    var count: UInt64 { 0 }
    var otherDatabaseCounts: OtherDatabaseKeyCounts { OtherDatabaseKeyCounts() }
    var largestID: UInt64 { 0 }
}
