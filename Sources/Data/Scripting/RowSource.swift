import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Where a procedure gets its rows. If a call throws, the run is discarded.
enum RowSource {
    /// The procedure runs on the thread that owns the rows, within a budget of steps.
    case budgeted(BudgetedRows)
    /// The procedure runs on a dedicated thread at the leader, on a view of the table. It has a timeout instead of a step budget.
    case view(ScriptTableView)
    /// The procedure runs at the client's node, on the rows of several shards.
    case fetched(FetchedRows)

    var budgeted: BudgetedRows? { if case .budgeted(let rows) = self { rows } else { nil } }
    var view: ScriptTableView? { if case .view(let view) = self { view } else { nil } }
    var fetched: FetchedRows? { if case .fetched(let rows) = self { rows } else { nil } }
    var isDryRun: Bool { fetched?.isDryRun ?? false }

    var featureLevel: UInt16 {
        switch self {
        case .budgeted(let rows): rows.featureLevel
        case .view(let view): view.featureLevel
        case .fetched(let rows): rows.featureLevel
        }
    }

    /// Returns the key's row, which may have expired. A cross-shard run must have fetched the key before.
    func row(of key: Key) throws -> FoundRow? {
        switch self {
        case .budgeted(let rows): try rows.row(of: key)
        case .view(let view): try view.row(of: key)
        case .fetched(let rows): rows.row(of: key)
        }
    }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        switch self {
        case .budgeted(let rows): try rows.element(at: subkey, of: collection)
        case .view(let view): try view.element(at: subkey, of: collection)
        case .fetched(let rows): try rows.element(at: subkey, of: collection)
        }
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        switch self {
        case .budgeted(let rows): try rows.elements(in: range, of: collection, limit: limit)
        case .view(let view): try view.elements(in: range, of: collection, limit: limit)
        case .fetched(let rows): try rows.elements(in: range, of: collection, limit: limit)
        }
    }

    /// Answers a query about the whole keyspace, function libraries or watched keys.
    func answer(_ query: Query) throws -> Outcome {
        switch self {
        case .budgeted(let rows): try rows.answer(query)
        case .view(let view): try view.answer(query)
        case .fetched(let rows): try rows.answer(query)
        }
    }

    func areUnchanged(_ watched: [WatchedKey]) throws -> Bool {
        guard !watched.isEmpty else { return true }
        guard case .integers(let versions) = try answer(.modifiedSlots(keys: watched.map(\.key))), versions.count == watched.count else {
            throw RowsUnavailable()
        }
        return zip(watched, versions).allSatisfy { $0.isUnchanged(UInt64(clamping: $1 ?? 0)) }
    }
}

/// Thrown when the rows can't be read now. It carries no cause, since whoever provides the rows already knows that.
struct RowsUnavailable: Error {}
