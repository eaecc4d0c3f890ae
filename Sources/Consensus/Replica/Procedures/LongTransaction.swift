import DecreeCommands
import DecreeRows
import DecreeShardState

/// A client's transaction that the replicas have refused as too long, and that can't be applied in steps because its answer may be large
/// (docs/internals/long-commands.md). The leader runs it once, as it does a slow script, and the log gets only its writes and its outcome.
struct LongTransaction: Sendable {
    /// The command with its limit on the answer's size.
    let command: SessionCommand
    let transaction: Transaction
    /// Whether it first gets a whole attempt on the table's thread. The replicas give less to a command that arrives in a burst of long ones.
    let getsQuickAttempt: Bool

    /// `NamedRows` can't serve such a transaction, so each replica has to apply it.
    var usesWholeDatabase: Bool { ReadWriteSet(.mutation(command.mutation)).usesWholeDatabase }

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
        return try? result(on: view, view.stateMachine, limit: nil)
    }

    /// Runs the transaction on the table's thread. Nil if it has to take the slow way, and `firstError` of `rows` may then say why.
    func quickResult(on rows: BudgetedRows, _ machine: StateMachine) -> ProcedureResult? {
        guard getsQuickAttempt, !usesWholeDatabase, let workMax = command.workMax else { return nil }
        return try? result(on: rows, machine, limit: WorkLimit(Int(workMax)))
    }

    private func result(on source: some KeyedRows, _ machine: StateMachine, limit: WorkLimit?) throws -> ProcedureResult {
        let rows = try NamedRows(command.mutation.keys.all, in: source)
        let outcome: Outcome =
            try areWatchedKeysUnchanged(in: source)
            ? machine.outcome(of: transaction, under: command, over: rows, limit: limit) : .transaction(nil)
        var writes: [Command] = []
        if case .transaction(let outcomes?) = outcome {
            writes = zip(transaction.commands, outcomes).filter { $0.write != nil && !$1.isRefusal }.map(\.0)
        }
        let conditions: [WatchedKey] = outcome == .transaction(nil) ? [] : transaction.conditions
        return ProcedureResult(
            transaction: Transaction(conditions: conditions, commands: writes, reply: Procedure.reply(outcome: outcome)),
            readSet: (rows.all, source.featureLevel))
    }

    private func areWatchedKeysUnchanged(in source: some KeyedRows) throws -> Bool {
        guard case .integers(let versions) = try source.answer(.modifiedSlots(keys: transaction.conditions.map(\.key))) else {
            return false
        }
        return zip(transaction.conditions, versions).allSatisfy { $0.isUnchanged(UInt64(clamping: $1 ?? 0)) }
    }
}

/// What the quick and the slow way of running a procedure both offer.
private protocol KeyedRows {
    var time: UInt64 { get }
    var featureLevel: UInt16 { get }
    func row(of key: Key) throws -> FoundRow?
    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes?
    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element]
    func answer(_ query: Query) throws -> Outcome
}

extension ScriptTableView: KeyedRows {}

extension BudgetedRows: KeyedRows {
    fileprivate var time: UInt64 { expiryClockMilliseconds }
}

/// The rows of the keys that a transaction names.
private struct NamedRows: ReadableRows {
    private(set) var all: [ProcedureResult.KeyAndRow] = []
    private var rowsByKey: [Key: FoundRow?] = [:]
    private let view: any KeyedRows

    init(_ keys: [Key], in view: some KeyedRows) throws {
        self.view = view
        for key in keys where rowsByKey[key] == nil {
            let row: FoundRow? = try view.row(of: key).flatMap { isDue($0.expiresAt, at: view.time) ? nil : $0 }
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
