import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

extension ScriptRead {
    /// Makes a read that runs the procedure, and answers `needsEntry` unless the run qualifies as a read (docs/internals/scripts.md,
    /// "Scripts that write nothing"). Like any read, it needs a table that has applied the slot which `horizon` names for its keys.
    init(_ procedure: Procedure, port: any BudgetedProcedurePort, below horizon: ReadHorizon, level: FeatureLevel, stepsMax: Int) {
        let reached = horizon.requiredSlot(for: procedure.keys)
        self.init(procedure) { applied, machine, readTime in
            let time = max(readTime, applied.time)
            let rows = BudgetedRows(over: applied, machine, at: time, level: level, stepsMax: stepsMax)
            var usedKeys: Set<Key> = []
            var hasExpiredRow = false
            rows.onRow = { key, row in
                if reached < horizon.horizonSlot { usedKeys.insert(key) }
                if row?.hasExpiredKeyOrField(at: time) == true { hasExpiredRow = true }
            }
            let effects = try rows.run(procedure, with: port)?.effects

            // The run is no read if an undeclared key has an open write, which another replica may have shown to a client already. Nor is
            // it one if a row has expired after the log's time, since another leader might still find that row.
            usedKeys.subtract(procedure.keys)
            let missesOpenWrite = !usedKeys.isEmpty && horizon.requiredSlot(for: usedKeys) > reached
            let isRead = effects?.isReadOnly == true && !missesOpenWrite && !hasExpiredRow
            return (isRead ? .value(effects?.reply) : Self.needsEntry, stepsMax - rows.stepsLeft)
        }
    }
}

extension FoundRow {
    fileprivate func hasExpiredKeyOrField(at time: UInt64) -> Bool {
        if case .collection(let hash) = content, hash.kind == .hash, isDue(hash.details.first, at: time) { return true }
        return isDue(expiresAt, at: time)
    }
}
