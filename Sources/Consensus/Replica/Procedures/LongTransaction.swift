import DecreeCommands
import DecreeRows
import DecreeShardState

/// A client's transaction that the replicas have refused as too long, and that can't be applied in steps because its answer may be large
/// (docs/internals/long-commands.md). The leader runs it once, as it does a slow script, and the log gets only its writes and its outcome.
struct LongTransaction: Sendable {
    /// The command with its limit on the answer's size.
    let command: SessionCommand
    let transaction: Transaction

    /// The transaction itself, under the rules of an earlier feature level. Replicas don't refuse it then, and each applies it whole.
    var unrefusableEntry: [UInt8] {
        SessionCommand(
            session: command.session, sequence: command.sequence, answeredBelow: command.answeredBelow, previous: command.previous,
            isOrdered: command.isOrdered, mutation: command.mutation, answerBytesMax: command.answerBytesMax, workMax: command.workMax,
            rules: .fifth
        ).bytes
    }

    /// Runs the transaction on the view. Nil if the view has failed.
    func result(on view: ScriptTableView) -> ProcedureResult? {
        defer { view.close() }
        guard let rows = try? NamedRows(command.mutation.keys.all, in: view), let outcome = try? outcome(over: rows, view) else {
            return nil
        }
        var writes: [Command] = []
        if case .transaction(let outcomes?) = outcome {
            writes = zip(transaction.commands, outcomes).filter { $0.write != nil && !$1.isRefusal }.map(\.0)
        }
        let conditions: [WatchedKey] = outcome == .transaction(nil) ? [] : transaction.conditions
        return ProcedureResult(
            transaction: Transaction(conditions: conditions, commands: writes, reply: Procedure.reply(outcome: outcome)),
            readSet: (rows.all, view.featureLevel))
    }

    private func outcome(over rows: NamedRows, _ view: ScriptTableView) throws -> Outcome {
        guard case .integers(let versions) = try view.answer(.modifiedSlots(keys: transaction.conditions.map(\.key))),
            zip(transaction.conditions, versions).allSatisfy({ $0.isUnchanged(UInt64(clamping: $1 ?? 0)) })
        else { return .transaction(nil) }
        return try view.stateMachine.outcome(of: transaction, under: command, over: rows)
    }
}

/// The rows of the keys that a transaction names. It uses no others, since replicas never refuse a transaction that uses a whole database.
private struct NamedRows: ReadableRows {
    private(set) var all: [ProcedureResult.KeyAndRow] = []
    private var rowsByKey: [Key: FoundRow?] = [:]
    private let view: ScriptTableView

    init(_ keys: [Key], in view: ScriptTableView) throws {
        self.view = view
        for key in keys where rowsByKey[key] == nil {
            let row: FoundRow? = try view.row(of: key)
            rowsByKey[key] = .some(row)
            all.append((key, row))
        }
    }

    var time: UInt64 { view.time }

    func found(at key: Key, reading byteCount: Int) throws -> FoundRow? {
        guard let row = rowsByKey[key] else { throw ScriptTableView.Failure.unreadable }
        return row
    }

    func value(of key: Key) throws -> Bytes? { try string(of: key, reading: .max)?.bytes }
    func string(of key: Key, reading byteCount: Int) throws -> StringValue? { try found(at: key, reading: byteCount)?.string() }
    func length(of key: Key) throws -> Int? { try string(of: key, reading: 0)?.count }
    func collection(of key: Key) throws -> Collection? { try found(at: key, reading: 0)?.collection() }

    func state(of key: Key) throws -> KeyState? {
        try found(at: key, reading: 0).map { KeyState(modifiedSlot: 0, expiresAt: $0.expiresAt, kind: $0.content.kind) }
    }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? { try view.element(at: subkey, of: collection) }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        try view.elements(in: range, of: collection, limit: limit)
    }

    // Only commands on whole databases ask for these.
    func keys(after id: UInt64, limit: Int) -> [(id: UInt64, key: Key)] { [] }
    var count: UInt64 { 0 }
    var others: OtherDatabases { OtherDatabases() }
    var largestID: UInt64 { 0 }
    var nextCollection: UInt64 { 0 }
}
