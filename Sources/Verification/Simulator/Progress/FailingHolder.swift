import DecreePaxos
import DecreeReplica
import DecreeVirtualWorld

/// The holder of a read lease fails while a client writes at the leader. Writes pause once, for at most two leases. Before the failure and
/// after it, the holder reads without a round trip.
struct FailingHolder {
    let check: ProgressCheck

    private var director: Program { check.director }
    private var simulation: Simulation { director.simulation }

    func run(milliseconds: Int) throws {
        guard let leader = simulation.leader(ofShard: 0), let id = leader.process?.shards[0].server.report.readLeaseHolders.first else {
            try director.fail("progress: all is well, and no follower has a read lease\(simulation.views)")
        }
        let holder = simulation.node(id)
        try readWithoutLeader(at: holder)
        let links = Link.between(id, check.nodes.map(\.id))
        simulation.after(director.random.milliseconds(0...500)) { [simulation] in
            switch simulation.options.seed % 3 {
            case 0: holder.stop(power: true)
            case 1: simulation.network.cut(links, .everything)
            default: simulation.network.cut(links, .entries)
            }
        }
        let pauses = try pausesOfWrites(at: leader, until: director.now + .milliseconds(Int64(milliseconds)))
        try director.expect(
            pauses.count <= 1 && pauses.allSatisfy { $0 <= Settings().lease * 2 },
            "progress: a holder fails, and writes pause for \(pauses.map { Int($0.milliseconds) }) ms")
        simulation.network.heal()
        simulation.after(.zero) { holder.start() }
        try director.sleep(.milliseconds(5_000))
        try readWithoutLeader(at: holder)
    }

    /// Writes until `end`, and returns the delay beyond a round trip of each write that took longer than jitter and disks explain.
    private func pausesOfWrites(at node: SimulatedNode, until end: Instant) throws -> [TimeSpan] {
        let connection = ClientConnection(director, at: node)
        var pauses: [TimeSpan] = []
        while director.now < end {
            let due = director.now + check.roundTrip
            try connection.demand(Request(["INCR", "a"]), by: director)
            if director.now > due + .milliseconds(100) { pauses.append(director.now - due) }
            try director.sleep(.milliseconds(20))
        }
        return pauses
    }

    private func readWithoutLeader(at node: SimulatedNode) throws {
        let connection = ClientConnection(director, at: node)
        for way in [Request.Way.plain, .transaction, .script] {
            try connection.demand(Request(["GET", "a"], way), within: .milliseconds(10), by: director)
        }
    }
}
