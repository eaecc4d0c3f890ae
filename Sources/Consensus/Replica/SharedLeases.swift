package import DecreePaxos
import Synchronization

/// A node's `NodeLeases`, its back-off, and its watch for pauses. The node's replicas share them, on whichever threads they run.
package final class SharedLeases: Sendable {
    private struct State {
        var leases: NodeLeases
        var pauses = PauseWatch()
        var pauseCount = 0
        var backoff = BackoffFactor.timeouts
        var tickedAt: Instant?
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
    private let state: Mutex<State>
    /// Every step of a replica reads this copy, without the lock.
    private let backoffFactor = Atomic<Int64>(1)
    /// The usual timeouts can bear delays up to this one.
    private let harmlessDelay: TimeSpan

    /// `process` is a random number that no other start of this node has.
    package init(process: UInt64, settings: Settings = Settings()) {
        interval = settings.heartbeatInterval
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
            state.backoff.recordFailure(needing: 1 + delay.nanoseconds / harmlessDelay.nanoseconds, at: now)
            backoffFactor.store(state.backoff.value(at: now), ordering: .relaxed)
            return state.leases.tick(at: now, backoff: backoff)
        }
    }

    /// How many times longer than usual this node's replicas wait, because it is overloaded.
    package var backoff: Int64 { backoffFactor.load(ordering: .relaxed) }

    /// Notes a delay that the node's own timer may not show: one on another event loop, or at its peers.
    func record(delay: TimeSpan) { state.withLock { $0.delay = max($0.delay, delay) } }

    package func received(_ message: NodeMessage, from node: NodeID, _ clocks: any Clocks) -> NodeLeases.Output {
        state.withLock { $0.leases.received(message, from: node, at: clocks.now) }
    }

    func ticket(ofShard ordinal: Int) -> GroupTicket { state.withLock { $0.leases.ticket(UInt16(ordinal)) } }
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
