import DecreeLinearizability
import DecreePaxos
import DecreeReplica
import DecreeVirtualWorld

/// Pauses a machine with a lease and resumes it, as a hypervisor does with a virtual machine. The machine's clocks stand still meanwhile,
/// and messages sent to it are lost.
struct ClockPauses {
    let simulation: Simulation
    /// Whether the wall clock is corrected before anything else runs on the resumed machine.
    let areCorrected: Bool
    private static var interval: TimeSpan { .milliseconds(1_500) }
    /// Long enough for another replica to become leader.
    static var length: TimeSpan { .milliseconds(900) }

    private var isActive: Bool { simulation.faults.map { !$0.isOver } ?? false }

    func begin() {
        // The pauses break leases, and the run exists to show the consequences.
        simulation.clocksKeptBoundSince = .distantFuture
        simulation.after(Self.interval) { [self] in
            guard isActive else { return }
            let leader = simulation.leader(ofShard: 0)
            let holder = leader?.process?.shards[0].server.report.readLeaseHolders.first.map(simulation.node)
            if let node = holder ?? leader, let process = node.process { pause(node, process) }
            begin()
        }
    }

    private func pause(_ node: SimulatedNode, _ process: NodeProcess) {
        let links = Link.between(node.id, simulation.nodes.map(\.id))
        let begun = simulation.now
        simulation.network.cut(links, .everything)
        process.pause()
        simulation.after(Self.length) { [self] in
            guard isActive else { return }
            simulation.network.join(links, .everything)
            node.clock.forget(since: begun, at: simulation.now)
            if areCorrected { node.stampSkew += Int64(Self.length.milliseconds) }
            process.clockHasChanged()
            process.resume()
            // These reads reach the node before any message of its peers.
            simulation.readRegisters(ofShard: 0, at: node)
        }
    }
}
