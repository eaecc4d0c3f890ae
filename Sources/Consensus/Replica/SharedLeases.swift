package import DecreePaxos
import Synchronization

/// A node's `NodeLeases`, and its watch for pauses. The node's replicas share them, on whichever threads they run.
package final class SharedLeases: Sendable {
    private struct State {
        var leases: NodeLeases
        var pauses = PauseWatch()
        var pauseCount = 0

        mutating func watch(_ clocks: any Clocks) {
            guard pauses.hasNoticed(clocks) else { return }
            pauseCount += 1
            leases.pauseNoticed(at: clocks.now)
        }
    }

    /// How often `tick` is due.
    package let interval: TimeSpan
    private let state: Mutex<State>

    /// `process` is a random number that no other start of this node has.
    package init(process: UInt64, settings: Settings = Settings()) {
        interval = settings.heartbeatInterval
        state = Mutex(State(leases: NodeLeases(process: process, settings: settings)))
    }

    /// The numbers in the output are the shards' ordinals.
    package func tick(_ clocks: any Clocks) -> NodeLeases.Output {
        state.withLock { state in
            state.watch(clocks)
            return state.leases.tick(at: clocks.now)
        }
    }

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
