import DecreeCommands
import DecreeRows
import DecreeShardState

/// A client's transaction that the replicas have refused as too long, and that can't be applied in steps because its answer may be large
/// (docs/internals/long-commands.md). The leader runs it once, as it does a slow script, and the log gets only its writes and its outcome.
struct LongTransaction: Sendable {
    /// The command that carries the transaction. Its limit on the answer's size has been added already.
    let command: SessionCommand
    let transaction: Transaction
    /// Whether the leader first tries the transaction on the table's thread, with the full work limit. It may fit, since replicas lower
    /// that limit during a burst of long commands.
    let getsBudgetedAttempt: Bool

    /// Whether the transaction reads or writes all keys. Conditions on all those rows would be too large to log, so the leader's run only
    /// measures its duration, and each replica then applies the transaction itself.
    var usesWholeDatabase: Bool { ReadWriteSet(.mutation(command.mutation)).usesWholeDatabase }

    /// The log entry with the original transaction, flagged so that no replica refuses it as too long. Release 0.7.0 lacks that flag, and
    /// expects the rules `.level5` instead.
    var entryWithoutLengthRefusal: [UInt8] {
        SessionCommand(
            session: command.session, sequence: command.sequence, answeredBelow: command.answeredBelow, previous: command.previous,
            isOrdered: command.isOrdered, mutation: command.mutation, answerBytesMax: command.answerBytesMax, workMax: command.workMax,
            rules: command.rules.hidesExpiredKeys ? .approvedLongTransaction : .level5
        ).bytes
    }

    /// Runs the transaction on a read-only view of the table, and then closes the view. Nil if a read has failed.
    func result(on view: ScriptTableView) -> ProcedureResult? {
        defer { view.close() }
        return try? result(on: view, wholeDatabaseView: usesWholeDatabase ? view : nil, view.stateMachine, limit: nil)
    }

    /// Runs the transaction on the table's thread, within the work limit. Nil if it has to run on the slow-script thread instead.
    /// `rows.firstError` may then say why.
    func resultOnTableThread(on rows: BudgetedRows, _ machine: StateMachine) -> ProcedureResult? {
        guard getsBudgetedAttempt, !usesWholeDatabase, let workMax = command.workMax else { return nil }
        return try? result(on: rows, wholeDatabaseView: nil, machine, limit: WorkLimit(Int(workMax)))
    }

    private func result(on source: some ProcedureRowSource, wholeDatabaseView: ScriptTableView?, _ machine: StateMachine, limit: WorkLimit?)
        throws
        -> ProcedureResult
    {
        let rows = try LongTransactionRows(command.mutation.keys.all, in: source, wholeDatabaseView: wholeDatabaseView)
        let outcome: Outcome =
            try areWatchedKeysUnchanged(in: source)
            ? machine.outcome(of: transaction, under: command, over: rows, limit: limit) : .transaction(nil)
        var writes: [Command] = []
        if case .transaction(let outcomes?) = outcome {
            writes = zip(transaction.commands, outcomes).filter { $0.write != nil && !$1.isRefusal }.map(\.0)
        }
        let conditions = outcome == .transaction(nil) ? [] : transaction.conditions
        return ProcedureResult(
            transaction: Transaction(conditions: conditions, commands: writes, reply: Procedure.reply(outcome: outcome)),
            readSet: (rows.rowsOfNamedKeys, source.featureLevel))
    }

    private func areWatchedKeysUnchanged(in source: some ProcedureRowSource) throws -> Bool {
        guard case .integers(let versions) = try source.answer(.modifiedSlots(keys: transaction.conditions.map(\.key))) else {
            return false
        }
        return zip(transaction.conditions, versions).allSatisfy { $0.isUnchanged(UInt64(clamping: $1 ?? 0)) }
    }
}
