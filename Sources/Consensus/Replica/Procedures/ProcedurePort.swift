import DecreeRESP
package import DecreeCommands
package import DecreeRows
package import DecreeShardState
package import DecreeSharding

/// What all interfaces to a node's Lua engine have in common.
package protocol ScriptPort: AnyObject {
    var runHistory: ScriptHistory { get }
    var scriptKillCallCount: Int { get }
}

extension ScriptPort {
    package var runHistory: ScriptHistory { ScriptHistory() }
    package var scriptKillCallCount: Int { 0 }
}

/// The interface through which a shard's leader runs scripts in the Lua engine.
package protocol ProcedurePort: ScriptPort {
    /// The interface that runs short procedures on the table's thread, within a budget of Lua steps. Nil if all procedures have to go
    /// through `run`, on their own thread.
    var tableThreadEngine: (any BudgetedProcedurePort)? { get }
    /// Returns the script's text. If `source` has the text, this also adds it to the node's script cache. Otherwise it looks the hash up
    /// there, and returns nil on a miss.
    func scriptText(of source: Procedure.Source) -> Bytes?
    /// Sets the key ranges that this shard may serve. A procedure that uses a key outside them needs another shard.
    func setServedRanges(keys: [KeyRange])
    /// Runs a procedure on the shard's script thread, one at a time. Calls `completion` once, on the replica's event loop. It gets nil if a
    /// read of the view has failed, and the procedure has then had no effect. The run is killed once `scriptKillCallCount` exceeds
    /// `killCalls`.
    func run(_ procedure: Procedure, on view: ScriptTableView, killCalls: Int, completion: @escaping (ProcedureResult?) -> Void)
    /// Runs `work` on the shard's script thread, and then `completion` on the replica's event loop.
    func runOnScriptThread<Value: Sendable>(_ work: @escaping @Sendable () -> Value, completion: @escaping (Value) -> Void)
}

extension ProcedurePort {
    package func runOnScriptThread<Value: Sendable>(_ work: @escaping @Sendable () -> Value, completion: @escaping (Value) -> Void) {
        completion(work())
    }

    package func setServedRanges(keys: [KeyRange]) {}

    /// Returns the procedure with the texts of its scripts; nil if this node lacks one.
    func addingScriptTexts(to sent: Procedure) -> Procedure? {
        var procedure = sent
        procedure.sources = sent.sources.map { Procedure.Source(hash: $0.hash, text: scriptText(of: $0)) }
        return procedure.sources.allSatisfy { $0.text != nil } ? procedure : nil
    }
}

/// Runs scripts on the table's thread. A budget of Lua steps keeps each run short, since entries and reads wait for it.
package protocol BudgetedProcedurePort: Sendable {
    /// Runs the procedure and returns its result. Nil if a call on `rows` has thrown, such as when the budget ran out. The procedure has
    /// then had no effect.
    func run(_ procedure: Procedure, rows: BudgetedRows) -> ProcedureResult?
}

package final class ProcedureResult: Sendable {
    package typealias KeyAndRow = (key: Key, row: FoundRow?)

    /// The procedure's writes and reply. `transactionWithReadChecks` adds the conditions that the rows in `readSet` are unchanged.
    package let writesAndReply: Transaction
    private let readSet: (rows: [KeyAndRow], level: UInt16)?
    /// The new rows of the keys that the procedure has written. Only filled if it ran on its own thread, and has not flushed a database.
    package let writtenRows: [KeyAndRow]
    /// The rows and elements that the procedure has changed, if it ran on the table's thread. Nil for a run on its own thread.
    let stagedChanges: StagedChanges?
    /// Whether the procedure was interrupted, such as at its time limit. Its error reply does not depend on the rows that it has read, so a
    /// change of those rows causes no retry.
    package let wasInterrupted: Bool

    /// `readSet` has the rows that the procedure has read: its log entry takes effect only if they are unchanged. `level` is the feature
    /// level, which decides how that condition is encoded.
    package init(
        transaction: Transaction, readSet: (rows: [KeyAndRow], level: UInt16)? = nil, writtenRows: [KeyAndRow] = [],
        stagedChanges: StagedChanges? = nil,
        wasInterrupted: Bool = false
    ) {
        writesAndReply = transaction
        self.readSet = readSet
        self.writtenRows = writtenRows
        self.stagedChanges = stagedChanges
        self.wasInterrupted = wasInterrupted
    }

    /// Whether the result is so large that encoding its log entry, or listing its keys, would block an event loop for more than a few
    /// milliseconds.
    var isSlowToEncode: Bool { (readSet?.rows.count ?? 0) + writtenRows.count + writesAndReply.commands.count > 4096 }

    /// The new rows of the written keys, so that the next slow script can read them before they are applied. Nil if the procedure wrote a
    /// collection, whose elements are only in the table, or flushed a database, which `writtenRows` does not record.
    var writtenRowsIfAllStrings: [Key: FoundRow?]? {
        guard writesAndReply.isReadOnly || !writtenRows.isEmpty, writtenRows.allSatisfy({ $0.row?.content.kind == nil }) else { return nil }
        return Dictionary(writtenRows.map { ($0.key, $0.row) }) { $1 }
    }

    /// The transaction for the log: the writes, the reply, and the condition that the rows which were read are unchanged. It is built on
    /// demand, since building it hashes each long value, and a procedure that only reads may need no log entry.
    package var transactionWithReadChecks: Transaction {
        var expected: [ExpectedRow] = []
        if let (rows, level) = readSet {
            expected = rows.map { ExpectedRow(key: $0.key, content: $0.row?.content, expiresAt: $0.row?.expiresAt, atLevel: level) }
        }
        expected += writesAndReply.expected
        return Transaction(
            conditions: writesAndReply.conditions, expected: expected, commands: writesAndReply.commands, reply: writesAndReply.reply)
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
