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
