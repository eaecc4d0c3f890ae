import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

extension ScriptRead {
    /// Makes a read that runs the procedure without a log entry (docs/internals/scripts.md, "Scripts that write nothing"). If the run
    /// writes, or can't safely count as a read, it answers `needsLogEntry`, and the node sends the script again as a write. Like any read,
    /// it has to wait until the table has applied the slot that `horizon` requires for its declared keys.
    init(_ procedure: Procedure, port: any BudgetedProcedurePort, below horizon: ReadHorizon, level: FeatureLevel, stepsMax: Int) {
        let reached = horizon.slotToAwait(for: procedure.keys)
        self.init(procedure) { applied, machine, readTime in
            let time = max(readTime, applied.time)
            let rows = BudgetedRows(over: applied, machine, at: time, level: level, stepsMax: stepsMax)
            var usedKeys: Set<Key> = []
            var hasExpiredRow = false
            rows.onRowRead = { key, row in
                if reached < horizon.lastPossiblyChosenSlot { usedKeys.insert(key) }
                if row?.hasExpiredKeyOrField(at: time) == true { hasExpiredRow = true }
            }
            let effects = try rows.run(.procedure(procedure), with: port)?.writesAndReply

            // A script that wrote nothing still needs a log entry in two cases. It used an undeclared key with an unapplied write, which
            // another replica may already have shown to a client. Or it saw a row as expired before the log recorded that time, so that a
            // later leader might still find the row.
            usedKeys.subtract(procedure.keys)
            let missesOpenWrite = !usedKeys.isEmpty && horizon.slotToAwait(for: usedKeys) > reached
            let isRead = effects?.isReadOnly == true && !missesOpenWrite && !hasExpiredRow
            return (isRead ? .value(effects?.reply) : Self.needsLogEntry, stepsMax - rows.luaStepsLeft)
        }
    }
}

extension FoundRow {
    func hasExpiredKeyOrField(at time: UInt64) -> Bool {
        if case .collection(let hash) = content, hash.kind == .hash, hasExpiryPassed(hash.details.first, at: time) { return true }
        return hasExpiryPassed(expiresAt, at: time)
    }
}
