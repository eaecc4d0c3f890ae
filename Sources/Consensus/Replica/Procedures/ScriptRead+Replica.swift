import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import Synchronization

/// Bounds how long a table's reads wait behind scripts. In a session, other commands can pass those.
final class ScriptReadMeter: Sendable {
    /// About 50 ms.
    private static let waitStepsMax = 4_000_000

    private let stepCount = Atomic(0)

    /// Returns a read that needs an entry if other scripts run for too long before its turn.
    func limit(_ read: ScriptRead) -> ScriptRead {
        let countAtArrival = stepCount.load(ordering: .relaxed)
        return ScriptRead(read.procedure) { [self] rows, machine, time in
            guard stepCount.load(ordering: .relaxed) - countAtArrival < Self.waitStepsMax else { return (ScriptRead.needsEntry, 0) }
            let answer = try read.run(rows, machine, time)
            stepCount.add(answer.stepCount, ordering: .relaxed)
            return answer
        }
    }
}

extension ScriptRead {
    /// Decides whether a procedure is a read (docs/internals/scripts.md, "Scripts that write nothing"). Like any read, it needs a table that has
    /// the slot which `horizon` names for its keys.
    init(_ procedure: Procedure, port: any QuickProcedurePort, below horizon: ReadHorizon, level: FeatureLevel, stepsMax: Int) {
        let reached = horizon.slot(for: procedure.keys)
        self.init(procedure) { applied, machine, readTime in
            let time = max(readTime, applied.time)
            let rows = QuickRows(over: applied, machine, at: time, level: level, stepsMax: stepsMax)
            var usedKeys: Set<Key> = []
            var hasExpiredRow = false
            rows.onRow = { key, row in
                if reached < horizon.upTo { usedKeys.insert(key) }
                if row?.hasExpiredPart(at: time) == true { hasExpiredRow = true }
            }
            let effects = try rows.run(procedure, with: port)?.effects

            // Another replica may have shown an open write, and another leader might still find what has expired after the log's time.
            usedKeys.subtract(procedure.keys)
            let missesOpenWrite = !usedKeys.isEmpty && horizon.slot(for: usedKeys) > reached
            let isRead = effects?.isReadOnly == true && !missesOpenWrite && !hasExpiredRow
            return (isRead ? .value(effects?.reply) : Self.needsEntry, stepsMax - rows.stepsLeft)
        }
    }
}

extension FoundRow {
    fileprivate func hasExpiredPart(at time: UInt64) -> Bool {
        if case .collection(let hash) = content, hash.kind == .hash, isDue(hash.details.first, at: time) { return true }
        return isDue(expiresAt, at: time)
    }
}
