package import DecreePaxos
import Synchronization

/// A node's `NodeLeases`, its back-off, and its watch for pauses. The node's replicas share them, on whichever threads they run.
package final class SharedLeases: Sendable {
    private struct State {
        var leases: NodeLeases
        var pauses = PauseWatch()
        var pauseCount = 0
        var backoff = BackoffFactor.timeouts
        var starvation = BackoffFactor.timeouts
        var tickedAt: Instant?
        /// The ordinals of the groups that have had a replica in this process.
        var groups: Set<Int> = []
        /// The longest delay since the last tick.
        var delay = TimeSpan.zero

        mutating func watch(_ clocks: any Clocks) {
            guard pauses.hasNoticed(clocks) else { return }
            pauseCount += 1
            leases.pauseNoticed(at: clocks.now)
        }
    }

    /// How often `tick` is due.
    package let interval: TimeSpan
    package let absences: AbsenceWatch
    private let state: Mutex<State>
    /// Every step of a replica reads this copy, without the lock.
    private let backoffFactor = Atomic<Int64>(1)
    private let starvationFactor = Atomic<Int64>(1)
    /// Without its back-off, a node that does not run for this long would lose its leaders.
    private let starvingDelay: TimeSpan
    /// The usual timeouts can bear delays up to this one.
    private let harmlessDelay: TimeSpan
    /// A node with no more groups than these does not back off. Their elections are no load, and may find a leader that is not late.
    private let fewGroups: Int

    /// `process` is a random number that no other start of this node has.
    package init(process: UInt64, settings: Settings = Settings(), fewGroups: Int = 16) {
        self.fewGroups = fewGroups
        interval = settings.heartbeatInterval
        absences = AbsenceWatch(timerInterval: settings.heartbeatInterval)
        starvingDelay = settings.electionTimeout
        harmlessDelay = settings.electionTimeout / 3
        state = Mutex(State(leases: NodeLeases(process: process, settings: settings)))
    }

    /// The numbers in the output are the shards' ordinals.
    package func tick(_ clocks: any Clocks) -> NodeLeases.Output {
        state.withLock { state in
            state.watch(clocks)
            let now: Instant = clocks.now
            let lateness: TimeSpan = now - (exchange(&state.tickedAt, with: now) ?? now) - interval
            let delay: TimeSpan = max(lateness, exchange(&state.delay, with: .zero))
            let needed: Int64 = 1 + delay.nanoseconds / harmlessDelay.nanoseconds
            absences.noteActivity(at: now)
            let absence = absences.takeAbsence()
            if state.groups.count > fewGroups {
                state.backoff.recordFailure(needing: needed, at: now)
                if absence > starvingDelay { state.starvation.recordFailure(at: now) }
            }
            starvationFactor.store(state.starvation.value(at: now), ordering: .relaxed)
            backoffFactor.store(state.backoff.value(at: now), ordering: .relaxed)
            return state.leases.tick(at: now, backoff: backoff, starvation: starvation)
        }
    }

    /// How many times longer than usual this node's replicas wait, because it is overloaded.
    package var backoff: Int64 { backoffFactor.load(ordering: .relaxed) }

    /// Above 1 while this node does not run for longer than an election timeout, again and again.
    package var starvation: Int64 { starvationFactor.load(ordering: .relaxed) }

    /// Notes a delay that the node's own timer may not show: one on another event loop, or at its peers.
    func record(delay: TimeSpan) { state.withLock { $0.delay = max($0.delay, delay) } }

    package func received(_ message: NodeMessage, from node: NodeID, _ clocks: any Clocks) -> NodeLeases.Output {
        state.withLock { $0.leases.received(message, from: node, at: clocks.now) }
    }

    package func ticket(ofShard ordinal: Int) -> GroupTicket {
        state.withLock { state in
            state.groups.insert(ordinal)
            return state.leases.ticket(UInt16(ordinal))
        }
    }

    func add(_ group: Group) { state.withLock { $0.leases.add(group) } }
    func remove(_ group: inout Group) { state.withLock { $0.leases.remove(&group) } }
    func update(_ group: inout Group) { state.withLock { $0.leases.update(&group) } }

    /// How many pauses of the machine have been noticed. A quiescent replica reads the clocks too rarely to tell a pause from drift by itself.
    func pauseCount(_ clocks: any Clocks) -> Int {
        state.withLock { state in
            state.watch(clocks)
            return state.pauseCount
        }
    }
}
