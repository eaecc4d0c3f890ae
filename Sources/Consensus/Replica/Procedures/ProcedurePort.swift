package import DecreeCommands
package import DecreeRows
package import DecreeShardState
package import DecreeSharding

/// What all ports of a node's script engine share.
package protocol ScriptPort: AnyObject {
    var history: ScriptHistory { get }
    /// How often `SCRIPT KILL` has been called.
    var killCount: Int { get }
}

extension ScriptPort {
    package var history: ScriptHistory { ScriptHistory() }
    package var killCount: Int { 0 }
}

/// Carries out a shard's procedures.
package protocol ProcedurePort: ScriptPort {
    /// Nil if all procedures have to take the way of `run`.
    var budgeted: (any BudgetedProcedurePort)? { get }
    /// The text of a script that has come as its hash; nil if this node does not have it. A text that has come along is kept.
    func text(of source: Procedure.Source) -> Bytes?
    /// A procedure that uses another key than these needs another shard.
    func use(keys: [KeyRange])
    /// Runs a procedure on a thread of its own, one at a time. `time` is the group's, in milliseconds since 1970. Calls `completion` once, on the owner's thread. Nil if the rows could not be read,
    /// and nothing has happened.
    func run(_ procedure: Procedure, at time: UInt64, rows: any ProcedureRows, completion: @escaping (ProcedureResult?) -> Void)
    /// Runs `work` on the same thread as a procedure, and `completion` on the owner's.
    func encode(_ work: @escaping @Sendable () -> Bytes, completion: @escaping (Bytes) -> Void)
}

extension ProcedurePort {
    package func encode(_ work: @escaping @Sendable () -> Bytes, completion: @escaping (Bytes) -> Void) { completion(work()) }
    package func use(keys: [KeyRange]) {}

    /// Returns the procedure with the texts of its scripts; nil if this node lacks one.
    func addingTexts(to sent: Procedure) -> Procedure? {
        var procedure = sent
        procedure.sources = sent.sources.map { Procedure.Source(hash: $0.hash, text: text(of: $0)) }
        return procedure.sources.allSatisfy { $0.text != nil } ? procedure : nil
    }
}

/// Carries out procedures on the table's thread.
package protocol BudgetedProcedurePort: Sendable {
    /// Nil if `rows` has refused a call or a charge. Nothing has happened then.
    func run(_ procedure: Procedure, rows: BudgetedRows) -> ProcedureResult?
}

/// The rows that a run on its own thread sees: those of the leader's shard, or those of all shards. The latter may be of a state that never
/// existed, so no result counts before the coordinator has checked them. Calls come on the owner's thread, one at a time.
package protocol ProcedureRows: AnyObject {
    /// The group's level, which decides what some commands do.
    var featureLevel: UInt16 { get }
    var threadSwitchesBeforeView: Int { get }
    /// Nil if the run can earn none.
    var overtime: ScriptOvertime? { get }
    /// The completion gets nil if the rows can't be read now.
    func find(_ keys: [[UInt8]], completion: @escaping ([FetchedRow]?) -> Void)
    /// Answers for the elements of a collection that `find` has returned, for all keys, for libraries and for watched keys. Nil as for `find`.
    func answer(_ query: Query, completion: @escaping (Outcome?) -> Void)
    /// The view takes the place of `find`, and of the questions for elements. The completion gets nil if there is none.
    func openView(completion: @escaping (ScriptView?) -> Void)
}

extension ProcedureRows {
    package var threadSwitchesBeforeView: Int { .max }
    package var overtime: ScriptOvertime? { nil }

    package func openView(completion: @escaping (ScriptView?) -> Void) { completion(nil) }
}

package struct FetchedRow: Sendable {
    /// Nil if the key does not exist. No two collections of a run have the same number, whichever shards they are from.
    package let row: FoundRow?
    /// The time of the key's shard when the run first read there.
    package let time: UInt64
    /// All elements of a small collection, ascending.
    package let elements: [Element]?
    /// The row has not been read, and the run will be thrown away.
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

    /// The transaction without the rows that `found` adds.
    package let effects: Transaction
    private let found: (rows: [KeyRow], level: UInt16)?
    /// The rows that a run on its own thread changes, as they are afterwards. Empty after a flush.
    package let written: [KeyRow]
    /// The changes of a quick run, with their elements.
    let changes: StagedChanges?
    /// It was stopped, as for its time limit. Its reply rests on nothing that it has read, so it is not run again.
    package let isStopped: Bool

    /// `found` are rows that the transaction has to expect besides its own, and the feature level that decides their form.
    package init(
        transaction: Transaction, found: (rows: [KeyRow], level: UInt16)? = nil, written: [KeyRow] = [], changes: StagedChanges? = nil,
        isStopped: Bool = false
    ) {
        effects = transaction
        self.found = found
        self.written = written
        self.changes = changes
        self.isStopped = isStopped
    }

    /// Whether it would take an event loop more than some milliseconds to encode or to summarize the entry.
    var isLong: Bool { (found?.rows.count ?? 0) + written.count + effects.commands.count > 4096 }

    /// What the log gets. It holds the reply. It takes a hash of each long value, which a procedure without an entry is spared.
    package var transaction: Transaction {
        var expected: [ExpectedRow] = []
        if let (rows, level) = found {
            expected = rows.map { ExpectedRow(key: $0.key, content: $0.row?.content, expiresAt: $0.row?.expiresAt, atLevel: level) }
        }
        expected += effects.expected
        return Transaction(conditions: effects.conditions, expected: expected, commands: effects.commands, reply: effects.reply)
    }
}

extension FoundRow {
    /// Nil for a key that does not exist.
    package init?(_ outcome: Outcome) {
        guard case .items(let parts) = outcome, parts.count == 3, case .value(let value?) = parts[0], case .integer(let kind) = parts[1],
            case .integer(let instant) = parts[2]
        else { return nil }
        let collection = Collection.Kind(rawValue: UInt8(truncatingIfNeeded: kind)).flatMap { Collection(kind: $0, bytes: value) }
        self.init(content: collection.map { .collection($0) } ?? .string(value), expiresAt: instant > 0 ? UInt64(instant) : nil)
    }
}

extension [Element] {
    /// From the answer to `Query.elements`. Nil for any other outcome.
    package init?(_ outcome: Outcome) {
        guard case .values(let found) = outcome else { return nil }
        self = stride(from: 0, to: found.count - found.count % 2, by: 2).map {
            Element(subkey: found[$0] ?? [], value: found[$0 + 1] ?? [])
        }
    }
}
