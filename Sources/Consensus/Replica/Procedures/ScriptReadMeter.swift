import DecreeShardState
import Synchronization

/// Bounds how long a table's reads wait behind read-only scripts. A script that has waited too long is sent again as a write in its node's
/// session, where other commands can pass it.
final class ScriptReadMeter: Sendable {
    /// How many steps other scripts may run while one waits for its turn: about 50 ms.
    private static let waitStepsMax = 4_000_000

    private let stepCount = Atomic(0)

    /// Wraps `read` so that it answers `needsEntry` without running if other scripts have run for too long before its turn.
    func limitingWait(_ read: ScriptRead) -> ScriptRead {
        let countAtArrival = stepCount.load(ordering: .relaxed)
        return ScriptRead(read.procedure) { [self] rows, machine, time in
            guard stepCount.load(ordering: .relaxed) - countAtArrival < Self.waitStepsMax else { return (ScriptRead.needsEntry, 0) }
            let answer = try read.run(rows, machine, time)
            stepCount.add(answer.stepCount, ordering: .relaxed)
            return answer
        }
    }
}
