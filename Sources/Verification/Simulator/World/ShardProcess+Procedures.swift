import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeVirtualWorld

/// Runs one kind of procedure, without Lua: it increments a number.
extension ShardProcess: ProcedurePort {
    var tableThreadEngine: (any BudgetedProcedurePort)? { IncrementProcedure() }

    func scriptText(of source: Procedure.Source) -> Bytes? { source.text }

    func run(_ procedure: Procedure, on view: ScriptTableView, killCalls: Int, completion: @escaping (ProcedureResult?) -> Void) {
        // Meanwhile other commands may write the key, and this replica may cease to lead.
        afterAWhile { completion(try? IncrementProcedure.result(procedure.keys[0], view.row(of: procedure.keys[0]))) }
    }

    private func afterAWhile(_ body: @escaping () -> Void) {
        let microseconds = node.random.isTrue(perMille: 100) ? 1_000...300_000 : 10...2_000 as ClosedRange<Int64>
        simulation.after(node.random.span(microseconds)) { [weak self] in
            guard let self, !isOver else { return }
            process.perform(body)
        }
    }
}

private struct IncrementProcedure: BudgetedProcedurePort {
    /// Declines every fourth procedure, so that inline and slow runs interleave on one key.
    func run(_ procedure: Procedure, rows: BudgetedRows) -> ProcedureResult? {
        guard !rows.expiryClockMilliseconds.isMultiple(of: 4) else { return nil }
        return try? Self.result(procedure.keys[0], rows.row(of: procedure.keys[0]))
    }

    static func result(_ key: Key, _ row: FoundRow?) -> ProcedureResult {
        let number = (Int64(String(decoding: (try? row?.string().bytes) ?? [], as: UTF8.self)) ?? 0) + 1
        let text = [UInt8](String(number).utf8)
        let transaction = Transaction(
            conditions: [], expected: [ExpectedRow(key: key, content: row?.content, expiresAt: row?.expiresAt)],
            commands: [.mutation(.write(Increment(key: key, by: 1)))], reply: text)
        let written = FoundRow(content: .string(text), expiresAt: row?.expiresAt)
        return ProcedureResult(transaction: transaction, writtenRows: [(key, written)])
    }
}
