import Commands
internal import Paxos
import ShardState

/// Procedures that have met keys of deferred commands. They run again once one of those has finished. The later commands of their sessions
/// wait with them, and may be other clients'. So the wait has a limit, and after a refusal nobody waits for as long again.
struct LockedOutProcedures {
    private let timeMax: TimeSpan
    private var calls: [(call: ProcedureCall, until: Instant)] = []
    /// A procedure keeps its limit through all of its runs.
    private var limits: [CommandID: Instant] = [:]
    private var refusesUntil: Instant = .zero

    init(timeMax: TimeSpan) { self.timeMax = timeMax }

    /// The distant future if none waits.
    var deadline: Instant { calls.lazy.map(\.until).min() ?? .distantFuture }

    /// Returns false if it may not wait.
    mutating func add(_ call: ProcedureCall, at now: Instant) -> Bool {
        guard now >= refusesUntil else { return false }
        limits = limits.filter { now - $0.value < timeMax }
        // Plain writes share the session of a procedure among them.
        let until: Instant = limits[call.id] ?? now + (call.procedure.position == .amongCommands ? timeMax / 10 : timeMax)
        limits[call.id] = until
        guard now < until else {
            refusesUntil = now + timeMax
            return false
        }
        calls.append((call, until))
        return true
    }

    mutating func takeAll() -> [ProcedureCall] { exchange(&calls, with: []).map(\.call) }

    mutating func takeOverdue(at now: Instant) -> [ProcedureCall] {
        let overdue: [ProcedureCall] = calls.filter { $0.until <= now }.map(\.call)
        calls.removeAll { $0.until <= now }
        if !overdue.isEmpty { refusesUntil = now + timeMax }
        return overdue
    }
}
