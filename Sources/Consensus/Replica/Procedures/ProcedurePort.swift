package import DecreeCommands
package import DecreeRows
package import DecreeShardState
package import DecreeSharding

/// What every interface to a node's script engine provides.
package protocol ScriptPort: AnyObject {
    var history: ScriptHistory { get }
    /// How often `SCRIPT KILL` has been called.
    var killCount: Int { get }
}

extension ScriptPort {
    package var history: ScriptHistory { ScriptHistory() }
    package var killCount: Int { 0 }
}

/// The script engine as a shard's leader uses it to run procedures.
package protocol ProcedurePort: ScriptPort {
    /// Runs procedures on the table's thread, within a budget. Nil if all of them have to go through `run`, on their own thread.
    var budgetedPort: (any BudgetedProcedurePort)? { get }
    /// Returns the script's text, from `source` or by its hash from this node's cache. Nil if neither has it. A text in `source` is cached.
    func text(of source: Procedure.Source) -> Bytes?
    /// Sets the key ranges that this shard may serve. A procedure that uses a key outside them needs another shard.
    func setServedRanges(keys: [KeyRange])
    /// Runs a procedure on a thread of its own, one at a time. `time` is the group's time, in milliseconds since 1970. Calls `completion`
    /// once, on the owner's thread. It gets nil if the rows could not be read, and the procedure has then had no effect.
    func run(_ procedure: Procedure, at time: UInt64, rows: any ProcedureRows, completion: @escaping (ProcedureResult?) -> Void)
    /// Runs `work` on the same thread as a procedure, and `completion` on the owner's.
    func encode(_ work: @escaping @Sendable () -> Bytes, completion: @escaping (Bytes) -> Void)
}

extension ProcedurePort {
    package func encode(_ work: @escaping @Sendable () -> Bytes, completion: @escaping (Bytes) -> Void) { completion(work()) }
    package func setServedRanges(keys: [KeyRange]) {}

    /// Returns the procedure with the texts of its scripts; nil if this node lacks one.
    func addingTexts(to sent: Procedure) -> Procedure? {
        var procedure = sent
        procedure.sources = sent.sources.map { Procedure.Source(hash: $0.hash, text: text(of: $0)) }
        return procedure.sources.allSatisfy { $0.text != nil } ? procedure : nil
    }
}

/// Carries out procedures on the table's thread.
package protocol BudgetedProcedurePort: Sendable {
    /// Runs the procedure and returns its result. Nil if `rows` has refused a read or a charge, and the procedure has then had no effect.
    func run(_ procedure: Procedure, rows: BudgetedRows) -> ProcedureResult?
}

/// The rows that a procedure reads when it runs on its own thread: those of the leader's shard, or those of all shards. Rows from several
/// shards may show a state that never existed, so no result counts before the coordinator has checked them. Calls come on the owner's
/// thread, one at a time.
package protocol ProcedureRows: AnyObject {
    /// The group's feature level, which decides what some commands do.
    var featureLevel: UInt16 { get }
    var threadSwitchesBeforeView: Int { get }
    /// Tracks how long the run may go beyond its time limit. Nil if it may not.
    var overtime: ScriptOvertime? { get }
    /// Fetches the rows of `keys`. The completion gets nil if the rows can't be read now.
    func find(_ keys: [[UInt8]], completion: @escaping ([FetchedRow]?) -> Void)
    /// Answers a query for the elements of a collection that `find` has returned, for all keys, for libraries or for watched keys. The
    /// completion gets nil if the rows can't be read now.
    func answer(_ query: Query, completion: @escaping (Outcome?) -> Void)
    /// Opens a view that the script reads on its own thread, instead of calling `find` and asking for elements. The completion gets nil if
    /// no view can be opened.
    func openView(completion: @escaping (ScriptView?) -> Void)
}

extension ProcedureRows {
    package var threadSwitchesBeforeView: Int { .max }
    package var overtime: ScriptOvertime? { nil }

    package func openView(completion: @escaping (ScriptView?) -> Void) { completion(nil) }
}

package struct FetchedRow: Sendable {
    /// The key's row; nil if the key does not exist. No two collections of a run have the same number, whichever shards they are from.
    package let row: FoundRow?
    /// The time of the key's shard when the run first read there.
    package let time: UInt64
    /// All elements in ascending order, if the row is a small collection that was fetched whole.
    package let elements: [Element]?
    /// Whether the row is only a guess and was not read. The run's result will then be discarded.
    package let isGuess: Bool

    package init(row: FoundRow?, time: UInt64, elements: [Element]? = nil, isGuess: Bool = false) {
        self.row = row
        self.time = time
        self.elements = elements
        self.isGuess = isGuess
    }
}

package final class ProcedureResult: Sendable {
    package typealias KeyRow = (key: Key, row: FoundRow?)

    /// The procedure's writes and reply, without the conditions from `foundRows`. `transaction` has both.
    package let effects: Transaction
    private let foundRows: (rows: [KeyRow], level: UInt16)?
    /// The rows that a run on its own thread changes, as they are afterwards. Empty after a flush.
    package let writtenRows: [KeyRow]
    /// The changed rows and elements of a budgeted run. Nil for a run on its own thread.
    let changes: StagedChanges?
    /// Whether the procedure was stopped, such as at its time limit. Its reply rests on nothing that it has read, so it is not run again.
    package let isStopped: Bool

    /// `found` has the rows that the procedure has read, which become further conditions of `transaction`, and the feature level that
    /// decides the form of those conditions.
    package init(
        transaction: Transaction, foundRows: (rows: [KeyRow], level: UInt16)? = nil, writtenRows: [KeyRow] = [],
        changes: StagedChanges? = nil,
        isStopped: Bool = false
    ) {
        effects = transaction
        self.foundRows = foundRows
        self.writtenRows = writtenRows
        self.changes = changes
        self.isStopped = isStopped
    }

    /// Whether it would take an event loop more than some milliseconds to encode or to summarize the entry.
    var isSlowToEncode: Bool { (foundRows?.rows.count ?? 0) + writtenRows.count + effects.commands.count > 4096 }

    /// The transaction for the log, with all conditions and the reply. It is built on demand, since that hashes each long value, and a
    /// procedure that only reads may need no log entry.
    package var transaction: Transaction {
        var expected: [ExpectedRow] = []
        if let (rows, level) = foundRows {
            expected = rows.map { ExpectedRow(key: $0.key, content: $0.row?.content, expiresAt: $0.row?.expiresAt, atLevel: level) }
        }
        expected += effects.expected
        return Transaction(conditions: effects.conditions, expected: expected, commands: effects.commands, reply: effects.reply)
    }
}

extension FoundRow {
    /// Decodes one item of the answer to `Query.rows`. Nil for a key that does not exist.
    package init?(_ outcome: Outcome) {
        guard case .items(let parts) = outcome, parts.count == 3, case .value(let value?) = parts[0], case .integer(let kind) = parts[1],
            case .integer(let instant) = parts[2]
        else { return nil }
        let collection = Collection.Kind(rawValue: UInt8(truncatingIfNeeded: kind)).flatMap { Collection(kind: $0, bytes: value) }
        self.init(content: collection.map { .collection($0) } ?? .string(value), expiresAt: instant > 0 ? UInt64(instant) : nil)
    }
}

extension [Element] {
    /// Decodes the answer to `Query.elements`. Nil for any other outcome.
    package init?(_ outcome: Outcome) {
        guard case .values(let found) = outcome else { return nil }
        self = stride(from: 0, to: found.count - found.count % 2, by: 2).map {
            Element(subkey: found[$0] ?? [], value: found[$0 + 1] ?? [])
        }
    }
}
