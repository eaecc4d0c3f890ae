package import DecreePaxos
import Synchronization

/// The leadership state that all replicas of a node share across threads: the leases of idle (quiescent) groups, which one heartbeat per
/// node renews (`NodeLeases`); the factors by which an overloaded node lengthens its timeouts; and the detection of machine pauses.
package final class SharedLeases: Sendable {
    private struct State {
        var leases: NodeLeases
        var pauses = PauseWatch()
        var pauseCount = 0
        var backoff = BackoffFactor.timeouts
        var starvation = BackoffFactor.timeouts
        var tickedAt: Instant?
        /// The node-local numbers (ordinals) of the shards that have had a replica in this process.
        var groupOrdinals: Set<Int> = []
        /// The longest delay that replicas have passed to `recordOverloadDelay` since the last tick.
        var longestDelay = TimeSpan.zero

        mutating func checkForPause(_ clocks: any Clocks) {
            guard pauses.detectPause(clocks) else { return }
            pauseCount += 1
            leases.pauseNoticed(at: clocks.now)
        }
    }

    /// How often the node has to call `tick`.
    package let tickInterval: TimeSpan
    package let absences: AbsenceWatch
    private let state: Mutex<State>
    /// A copy of the factor by which timeouts are lengthened. It is atomic so that replicas can read it for every input without the lock.
    private let backoffFactor = Atomic<Int64>(1)
    private let starvationFactor = Atomic<Int64>(1)
    /// A node whose process does not run for longer than this counts as starved: with the usual timeouts, its groups would elect other
    /// leaders.
    private let starvationThreshold: TimeSpan
    /// The longest scheduling or network delay that the usual timeouts tolerate. Longer delays make the node lengthen its timeouts.
    private let toleratedDelayMax: TimeSpan
    /// A node with at most this many groups never lengthens its timeouts under overload. Elections in so few groups are cheap, and they can
    /// move leadership to a node that is not overloaded.
    private let groupsWithoutBackoffMax: Int

    /// `process` identifies this run of the node: a random number that differs at each start.
    package init(process: UInt64, settings: Settings = Settings(), groupsWithoutBackoffMax: Int = 16) {
        self.groupsWithoutBackoffMax = groupsWithoutBackoffMax
        tickInterval = settings.heartbeatInterval
        absences = AbsenceWatch(timerInterval: settings.heartbeatInterval)
        starvationThreshold = settings.electionTimeout
        toleratedDelayMax = settings.electionTimeout / 3
        state = Mutex(State(leases: NodeLeases(process: process, settings: settings)))
    }

    /// Renews the leases of idle (quiescent) groups, and lengthens the node's timeouts if this tick came late. The output identifies groups
    /// by their shards' node-local numbers.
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

    /// The factor by which this node's replicas lengthen their timeouts, because the node is overloaded. Normally 1.
    package var backoff: Int64 { backoffFactor.load(ordering: .relaxed) }

    /// Normally 1. It is higher while this node's process is repeatedly stalled for longer than an election timeout.
    package var starvation: Int64 { starvationFactor.load(ordering: .relaxed) }

    /// Records a sign of overload that the lateness of `tick` does not show: a delay on another event loop, or in peers' replies. The next
    /// tick lengthens the timeouts accordingly.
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

    /// Checks the clocks, and returns how many pauses of the machine, as by a hypervisor, have been detected. The node counts them for all
    /// replicas, since an idle replica reads the clocks too rarely to tell a pause from drift.
    func pauseCount(_ clocks: any Clocks) -> Int {
        state.withLock { state in
            state.checkForPause(clocks)
            return state.pauseCount
        }
    }
}
