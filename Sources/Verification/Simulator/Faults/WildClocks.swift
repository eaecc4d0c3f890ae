import DecreeLinearizability
import DecreeCheckers
import DecreePaxos
import DecreeSharding
import DecreeVirtualWorld

/// Faults for runs without leases, whose reads have to be linearizable whatever the clocks do.
struct WildClocks {
    let faults: FaultSchedule

    /// In parts per million, as `NodeClock` takes it. The clock still advances by a millionth, since timers divide by its speed.
    private static let stoppedRate: Int64 = -999_999

    private var simulation: Simulation { faults.simulation }

    /// The faults to add to a run that has drawn `count` others. Half of the runs without leases get some.
    static func faults(for simulation: Simulation, besides count: Int) -> [FaultKind] {
        var random = SeededRandom(seed: simulation.options.seed, .wildClocks)
        guard !simulation.mayUseLeases, simulation.options.scenario == nil, random.isTrue(perMille: 500) else { return [] }
        return Array(repeatElement([FaultKind.wildClock, .frozenMachine], count: 1 + count / random.pick([2, 6])).joined())
    }

    /// Makes a node's clocks jump ahead, or stop, crawl or race for a while. The node keeps running.
    func disturbClock(of node: SimulatedNode) {
        let span = simulation.faultRandom.milliseconds(50...1_500)
        guard let rate = simulation.faultRandom.pick([nil, Self.stoppedRate, -900_000, -500_000, 1_000_000, 4_000_000]) else {
            node.clock.jump(by: span)
            node.process?.clockHasChanged()
            return recordSlip(span, at: node)
        }
        setRate(rate, of: node, for: span) {}
    }

    /// Pauses a machine as a hypervisor does, with its clocks and links. It is read as it resumes, before it hears from its peers.
    func freeze(_ node: SimulatedNode, shard ordinal: Int) {
        guard let process = node.activeProcess else { return }
        let length = simulation.faultRandom.number(300...1_500)
        faults.cut(Link.between(node.id, simulation.nodes.map(\.id)), .everything, for: length...length + 50)
        process.pause()
        setRate(Self.stoppedRate, of: node, for: .milliseconds(length)) { [weak process] in
            process?.resume()
            if !simulation.options.isWholeNode, node.activeProcess != nil { simulation.readRegisters(ofShard: ordinal, at: node) }
        }
    }

    private func setRate(_ rate: Int64, of node: SimulatedNode, for span: TimeSpan, then: @escaping () -> Void) {
        node.setClockRate(rate)
        recordSlip(span * abs(rate) / 1_000_000, at: node)
        simulation.after(span) {
            guard !faults.isOver else { return }
            node.setClockRate(SimulatedNode.drawnRate(&simulation.faultRandom))
            then()
        }
    }

    private func recordSlip(_ span: TimeSpan, at node: SimulatedNode) {
        simulation.clockSlip = simulation.clockSlip + span
        simulation.clockJumps(at: node.id)
    }
}

extension Simulation {
    func readRegisters(ofShard ordinal: Int, at node: SimulatedNode) {
        for key in ["r0", "r1", "r2", "c0"] { ask(ClientRequest(input: .get, key: letter(ofShard: ordinal) + ":" + key), at: node) }
        guard cluster.shards.count > 1 else { return }
        let shards = [ordinal, (ordinal + 1) % cluster.shards.count]
        for key in ["r0", "r1"] {
            _ = ask(SeveralRequest(kind: .read, keys: shards.map { letter(ofShard: $0) + ":" + key }), at: node) { _ in }
        }
    }
}
