package import DecreePaxos
import Synchronization

/// The leadership state that all replicas of a node share, on whichever threads they run. It has the leases of the quiescent groups
/// (`NodeLeases`), the factors by which an overloaded node lengthens its timeouts, and the detection of machine pauses.
package final class SharedLeases: Sendable {
    private struct State {
        var leases: NodeLeases
        var pauses = PauseWatch()
        var pauseCount = 0
        var backoff = BackoffFactor.timeouts
        var starvation = BackoffFactor.timeouts
        var tickedAt: Instant?
        /// The ordinals of the groups that have had a replica in this process.
        var groupOrdinals: Set<Int> = []
        /// The longest delay that replicas have reported since the last tick.
        var longestDelay = TimeSpan.zero

        mutating func checkForPause(_ clocks: any Clocks) {
            guard pauses.detectPause(clocks) else { return }
            pauseCount += 1
            leases.pauseNoticed(at: clocks.now)
        }
    }

    /// How often `tick` is due.
    package let tickInterval: TimeSpan
    package let absences: AbsenceWatch
    private let state: Mutex<State>
    /// A copy of the current back-off factor, which every step of a replica can read without the lock.
    private let backoffFactor = Atomic<Int64>(1)
    private let starvationFactor = Atomic<Int64>(1)
    /// A node that does not run for longer than this is starving: with the usual timeouts, its groups would elect other leaders.
    private let starvationThreshold: TimeSpan
    /// The longest delay that the usual timeouts tolerate. Longer delays raise the back-off.
    private let toleratedDelayMax: TimeSpan
    /// A node with at most this many groups does not back off. So few elections are no load, and may move leadership to a node that is on
    /// time.
    private let groupsWithoutBackoffMax: Int

    /// `process` is a random number that no other start of this node has.
    package init(process: UInt64, settings: Settings = Settings(), groupsWithoutBackoffMax: Int = 16) {
        self.groupsWithoutBackoffMax = groupsWithoutBackoffMax
        tickInterval = settings.heartbeatInterval
        absences = AbsenceWatch(timerInterval: settings.heartbeatInterval)
        starvationThreshold = settings.electionTimeout
        toleratedDelayMax = settings.electionTimeout / 3
        state = Mutex(State(leases: NodeLeases(process: process, settings: settings)))
    }

    /// Updates the back-off from this tick's lateness, and advances the quiescent groups' leases. The output names groups by their shards'
    /// ordinals.
    package func tick(_ clocks: any Clocks) -> NodeLeases.Output {
        state.withLock { state in
            state.checkForPause(clocks)
            let now: Instant = clocks.now
            let lateness: TimeSpan = now - (exchange(&state.tickedAt, with: now) ?? now) - tickInterval
            let delay: TimeSpan = max(lateness, exchange(&state.longestDelay, with: .zero))
            let needed: Int64 = 1 + delay.nanoseconds / toleratedDelayMax.nanoseconds
            absences.recordActivity(at: now)
            let absence = absences.takeAbsence()
            if state.groupOrdinals.count > groupsWithoutBackoffMax {
                state.backoff.recordFailure(needing: needed, at: now)
                if absence > starvationThreshold { state.starvation.recordFailure(at: now) }
            }
            starvationFactor.store(state.starvation.value(at: now), ordering: .relaxed)
            backoffFactor.store(state.backoff.value(at: now), ordering: .relaxed)
            return state.leases.tick(at: now, backoff: backoff, starvation: starvation)
        }
    }

    /// How many times longer than usual this node's replicas wait, because it is overloaded.
    package var backoff: Int64 { backoffFactor.load(ordering: .relaxed) }

    /// A factor that is above 1 while this node repeatedly fails to run for longer than an election timeout.
    package var starvation: Int64 { starvationFactor.load(ordering: .relaxed) }

    /// Records a delay for the back-off that the node's own timer may not show: one on another event loop, or at its peers.
    func record(delay: TimeSpan) { state.withLock { $0.longestDelay = max($0.longestDelay, delay) } }

    package func received(_ message: NodeMessage, from node: NodeID, _ clocks: any Clocks) -> NodeLeases.Output {
        state.withLock { $0.leases.received(message, from: node, at: clocks.now) }
    }

    package func ticket(ofShard ordinal: Int) -> GroupTicket {
        state.withLock { state in
            state.groupOrdinals.insert(ordinal)
            return state.leases.ticket(UInt16(ordinal))
        }
    }

    func add(_ group: Group) { state.withLock { $0.leases.add(group) } }
    func remove(_ group: inout Group) { state.withLock { $0.leases.remove(&group) } }
    func update(_ group: inout Group) { state.withLock { $0.leases.update(&group) } }

    /// Checks the clocks, and returns how many pauses of the machine have been detected. The node counts them for all replicas, since a
    /// quiescent replica reads the clocks too rarely to tell a pause from drift.
    func pauseCount(_ clocks: any Clocks) -> Int {
        state.withLock { state in
            state.checkForPause(clocks)
            return state.pauseCount
        }
    }
}
