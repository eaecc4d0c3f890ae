import DecreeShardState
import Synchronization

/// Bounds how long a table's reads wait behind read-only scripts. A script that has itself waited too long behind other scripts is not run.
/// Its node sends it again as a write, and reads then no longer queue behind it.
final class ReadOnlyScriptWaitLimiter: Sendable {
    /// The most Lua steps that other scripts may run while one waits for its turn: about 50 ms.
    private static let waitLimitInLuaSteps = 4_000_000

    private let luaStepsRunByAllScripts = Atomic(0)

    /// Wraps `read` so that it is skipped if other scripts have run for too long before its turn. It then answers `needsLogEntry`, and the
    /// node sends the script again as a write.
    func addingWaitLimit(_ read: ScriptRead) -> ScriptRead {
        let countAtArrival = luaStepsRunByAllScripts.load(ordering: .relaxed)
        return ScriptRead(read.procedure) { [self] rows, machine, time in
            guard luaStepsRunByAllScripts.load(ordering: .relaxed) - countAtArrival < Self.waitLimitInLuaSteps else {
                return (ScriptRead.needsLogEntry, 0)
            }
            let answer = try read.run(rows, machine, time)
            luaStepsRunByAllScripts.add(answer.stepCount, ordering: .relaxed)
            return answer
        }
    }
}
