import DecreePaxos
import DecreeRows
import DecreeShardState
import Synchronization

/// Tries procedures as reads of the applied rows, on the table's thread.
final class ReadingJob: TableJob {
    enum Verdict: Sendable {
        case reply(Bytes?)
        /// It has met a lock, an open write or a key that has just expired.
        case conflict
        /// It writes, or is slow.
        case noRead
    }

    private let procedures: [Procedure]
    private let horizon: ReadHorizon
    private let time: UInt64
    private let level: FeatureLevel
    private let port: any QuickProcedurePort
    private let stepsMax: Int
    private let result: Mutex<[Verdict]?> = Mutex(nil)

    /// `time` is the group's.
    init(
        _ procedures: [Procedure], below horizon: ReadHorizon, at time: UInt64, level: FeatureLevel, port: any QuickProcedurePort,
        stepsMax: Int
    ) {
        self.procedures = procedures
        self.horizon = horizon
        self.time = max(time, horizon.time)
        self.level = level
        self.port = port
        self.stepsMax = stepsMax
    }

    /// Nil until the job has run. Only the first procedures have one, if they have used up a budget together.
    var verdicts: [Verdict]? { result.withLock { $0 } }

    func run(on applied: any ReadableRows, _ machine: StateMachine) throws {
        let now: UInt64 = max(machine.clockOffset.shardTime(of: time), applied.time)
        var verdicts: [Verdict] = []
        var usedSteps: Int = 0
        for procedure in procedures where usedSteps < stepsMax {
            let rows = QuickRows(over: applied, machine, at: now, level: level, horizon: horizon, stepsMax: stepsMax)
            verdicts.append(try verdict(on: port.run(procedure, rows: rows), rows))
            usedSteps += stepsMax - rows.stepsLeft
        }
        result.withLock { $0 = verdicts }
    }

    private func verdict(on result: ProcedureResult?, _ rows: QuickRows) throws -> Verdict {
        if rows.failure is KeysLocked { return .conflict }
        if let failure = rows.failure, !(failure is NeedsOwnThread) { throw failure }
        guard let result, rows.failure == nil, !result.isStopped, result.effects.isReadOnly else { return .noRead }
        return rows.isLinearizable ? .reply(result.effects.reply) : .conflict
    }
}
