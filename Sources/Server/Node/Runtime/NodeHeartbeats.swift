import DecreePaxos
import DecreeReplica

/// Sends and receives the heartbeats that cover all quiescent groups of a node. Confined to the transport's event loop.
final class NodeHeartbeats {
    private let leases: SharedLeases
    private let timing: LoopTiming
    private let send: (NodeMessage, NodeID) -> Void
    /// Ends the quiescence of the group with this ordinal.
    private let wake: (Int) -> Void

    init(_ leases: SharedLeases, timing: LoopTiming, send: @escaping (NodeMessage, NodeID) -> Void, wake: @escaping (Int) -> Void) {
        self.leases = leases
        self.timing = timing
        self.send = send
        self.wake = wake
        timing.onDeadline = { [unowned self] in tick() }
        timing.wake(at: timing.now)
    }

    func received(_ message: NodeMessage, from node: NodeID) { handleOutput(leases.received(message, from: node, timing)) }

    private func tick() {
        let interval = leases.tickInterval.nanoseconds
        timing.wake(at: Instant(nanoseconds: (timing.now.nanoseconds / interval + 1) * interval))
        handleOutput(leases.tick(timing))
    }

    private func handleOutput(_ output: NodeLeases.Output) {
        for (message, node) in output.messages { send(message, node) }
        for number in output.wake { wake(Int(number)) }
    }
}
