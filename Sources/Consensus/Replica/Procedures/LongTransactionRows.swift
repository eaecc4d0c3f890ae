import DecreeCommands
import DecreeRows
import DecreeShardState

/// The rows that a procedure reads, whether it runs on the table's thread or on the slow-script thread.
protocol ProcedureRowSource {
    var time: UInt64 { get }
    var featureLevel: UInt16 { get }
    func row(of key: Key) throws -> FoundRow?
    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes?
    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element]
    func answer(_ query: Query) throws -> Outcome
}

extension ScriptTableView: ProcedureRowSource {}

extension BudgetedRows: ProcedureRowSource {
    var time: UInt64 { expiryClockMilliseconds }
}

/// The rows on which the leader runs a `LongTransaction`.
struct LongTransactionRows: ReadableRows {
    /// The rows of the keys that the transaction names. They become the conditions of its log entry.
    private(set) var rowsOfNamedKeys: [ProcedureResult.KeyAndRow] = []
    let count: UInt64
    let otherDatabaseCounts: OtherDatabaseKeyCounts
    let ttlCounts: TTLCounts
    let largestID: UInt64

    private var rowsByKey: [Key: FoundRow?] = [:]
    private let source: any ProcedureRowSource
    private let wholeDatabaseView: ScriptTableView?

    /// Reads the rows of `keys` from `source`. `wholeDatabaseView` supplies all other rows, for a transaction that uses a whole database.
    init(_ keys: [Key], in source: some ProcedureRowSource, wholeDatabaseView: ScriptTableView?) throws {
        self.source = source
        self.wholeDatabaseView = wholeDatabaseView
        (count, otherDatabaseCounts, largestID) =
            try wholeDatabaseView?.withAllRows { ($0.count, $0.otherDatabaseCounts, $0.largestID) } ?? (0, OtherDatabaseKeyCounts(), 0)
        ttlCounts = try wholeDatabaseView?.withAllRows { $0.ttlCounts } ?? TTLCounts()
        for key in keys where rowsByKey[key] == nil {
            let row = try source.row(of: key).flatMap { hasExpiryPassed($0.expiresAt, at: source.time) ? nil : $0 }
            rowsByKey[key] = .some(row)
            rowsOfNamedKeys.append((key, row))
        }
    }

    private func withAllRows<Value: Sendable>(_ body: (any ReadableRows) throws -> Value) throws -> Value {
        guard let wholeDatabaseView else { throw ScriptTableView.Failure.unreadable }
        return try wholeDatabaseView.withAllRows(body)
    }

    var time: UInt64 { source.time }
    /// Unused: the transaction's writes go to an in-memory overlay, which assigns the IDs of new collections itself.
    var nextCollectionID: UInt64 { 0 }

    func found(at key: Key, reading byteCount: Int) throws -> FoundRow? {
        try rowsByKey[key] ?? withAllRows { try $0.found(at: key, reading: byteCount) }
    }

    func value(of key: Key) throws -> Bytes? { try string(of: key, reading: .max)?.bytes }
    func string(of key: Key, reading byteCount: Int) throws -> StringValue? { try found(at: key, reading: byteCount)?.string() }
    func length(of key: Key) throws -> Int? { try string(of: key, reading: 0)?.count }
    func collection(of key: Key) throws -> Collection? { try found(at: key, reading: 0)?.collection() }

    func state(of key: Key) throws -> KeyState? {
        try found(at: key, reading: 0).map { KeyState(modifiedSlot: 0, expiresAt: $0.expiresAt, kind: $0.content.kind) }
    }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? { try source.element(at: subkey, of: collection) }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        try source.elements(in: range, of: collection, limit: limit)
    }

    func keys(after id: UInt64, limit: Int) throws -> [(id: UInt64, key: Key)] { try withAllRows { try $0.keys(after: id, limit: limit) } }

    func keys(in database: Database, after id: UInt64, limit: Int) throws -> [(id: UInt64, key: Key)] {
        try withAllRows { try $0.keys(in: database, after: id, limit: limit) }
    }

    func keys(withPrefix prefix: Bytes, limit: Int) throws -> [Key]? { try withAllRows { try $0.keys(withPrefix: prefix, limit: limit) } }
}
