import DecreeShardState
import Synchronization

/// Bounds how long a table's reads wait behind read-only scripts. A script that has itself waited too long behind other scripts is not run.
/// Its node sends it again as a write, and reads then no longer queue behind it.
final class ScriptReadMeter: Sendable {
    /// The most Lua steps that other scripts may run while one waits for its turn: about 50 ms.
    private static let waitStepsMax = 4_000_000

    private let stepCount = Atomic(0)

    /// Wraps `read` so that it is skipped if other scripts have run for too long before its turn. It then answers `needsEntry`, and the
    /// node sends the script again as a write.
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
