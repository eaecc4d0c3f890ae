import Commands
import Replica
import Rows
import ShardState

/// Carries out one kind of procedure: it adds one to a number. Lua itself is not simulated.
extension ShardLife: ProcedurePort {
    func run(_ procedure: Procedure, at time: UInt64, rows: any ProcedureRows, completion: @escaping (ProcedureResult?) -> Void) {
        let key = procedure.keys[0]
        rows.find([key]) { [weak self] found in
            // Meanwhile other commands may write the key, and this replica may cease to lead.
            self?.afterAWhile {
                guard let row = found?.first else { return completion(nil) }
                let value: [UInt8] = if case .string(let value)? = row?.content { value } else { [] }
                let number = (Int64(String(decoding: value, as: UTF8.self)) ?? 0) + 1
                let text = [UInt8](String(number).utf8)
                let transaction = Transaction(
                    conditions: [], expected: [ExpectedRow(key: key, content: row?.content, expiresAt: row?.expiresAt)],
                    commands: [.mutation(.write(Increment(key: key, by: 1)))], reply: text)
                let written = FoundRow(content: .string(text), expiresAt: row?.expiresAt)
                completion(ProcedureResult(transaction: transaction, written: [(key, written)], deletesAll: false))
            }
        }
    }

    private func afterAWhile(_ body: @escaping () -> Void) {
        let microseconds = node.random.isTrue(perMille: 100) ? 1_000...300_000 : 10...2_000 as ClosedRange<Int64>
        simulation.after(node.random.span(microseconds)) { [weak self] in
            guard let self, !isOver else { return }
            life.perform(body)
        }
    }
}
