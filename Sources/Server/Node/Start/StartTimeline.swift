package import DecreePaxos
package import DecreeStatus
import Synchronization

/// Divides the time of a node's start among its phases. Replicas start in parallel, so each moment counts for the first phase of
/// `precedence` that any replica is in, and the phases add up to the whole. Replicas are keyed by their ordinals in `NodeGroups`.
package final class StartTimeline: Sendable {
    private struct State {
        var phase: StartPhase? = .process
        var phaseBeganAt: Instant
        var durations: [StartPhase: TimeSpan] = [:]
        var phaseByReplica: [Int: StartPhase] = [:]
        var replicaCounts: [StartPhase: Int] = [:]
        var progress: [StartPhase: String] = [:]

        mutating func set(_ phase: StartPhase?, of ordinal: Int) {
            if let former = exchange(&phaseByReplica[ordinal], with: phase) { replicaCounts[former, default: 0] -= 1 }
            if let phase { replicaCounts[phase, default: 0] += 1 }
        }

        mutating func advance(to now: Instant) {
            // Another thread may have read the clock later, and got here earlier.
            let now = max(now, phaseBeganAt)
            if let phase { durations[phase] = durations[phase, default: .zero] + (now - phaseBeganAt) }
            phaseBeganAt = now
        }

        mutating func updatePhase(at now: Instant) {
            advance(to: now)
            phase = StartTimeline.precedence.first { replicaCounts[$0, default: 0] > 0 }
        }
    }

    private static let precedence: [StartPhase] = [.migration, .checks, .replay, .opening, .election, .catchingUp]
    private let state: Mutex<State>

    package init(beginningAt start: Instant) { state = Mutex(State(phaseBeganAt: start)) }

    /// Ends the phase `process`. The start is over once each of these replicas has entered the phase nil.
    package func beginOpening(_ ordinals: [Int], at now: Instant) {
        state.withLock { state in
            for ordinal in ordinals { state.set(.opening, of: ordinal) }
            state.updatePhase(at: now)
        }
    }

    /// Records a replica's phase, unless its start is over. Returns true if this ends the node's start.
    @discardableResult
    package func enter(_ phase: StartPhase?, replica ordinal: Int, progress: String? = nil, at now: Instant) -> Bool {
        state.withLock { state in
            guard state.phaseByReplica[ordinal] != nil else { return false }
            state.set(phase, of: ordinal)
            if let phase { state.progress[phase] = progress }
            state.updatePhase(at: now)
            return state.phase == nil
        }
    }

    var startingReplicas: [Int] { state.withLock { Array($0.phaseByReplica.keys) } }

    package func status(unopenedCount: Int, at now: Instant) -> StatusDocument.Start {
        state.withLock { state in
            state.advance(to: now)
            return StatusDocument.Start(
                phase: state.phase, progress: state.phase.flatMap { state.progress[$0] }, unopenedCount: unopenedCount
            ) {
                state.durations[$0, default: .zero].milliseconds / 1000
            }
        }
    }
}
