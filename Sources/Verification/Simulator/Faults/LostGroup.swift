import DecreePaxos
import DecreeSharding
import DecreeVirtualWorld

/// A shard that has given keys away loses all its replicas, and restarts empty. The keys of the other shards must keep their values.
///
/// This must come last in a run, since no other check allows for the loss of a shard's own keys.
struct LostGroup {
    private static let firstCount = 1000
    /// The script does not declare the counter as a key, so it begins in the shard of its first key.
    private static let increment = "return redis.call('INCR', ARGV[1])"

    let director: Program

    private var simulation: Simulation { director.simulation }
    private var plan: ClusterPlan { director.run.plan }
    private var map: ClusterDescription { plan.maps[director.run.epoch] }

    func run() throws {
        let isHealthy = simulation.nodes.allSatisfy { $0.isUpgraded && $0.damage == nil && $0.process != nil }
        let givers = map.shards.filter { !laterOwners(of: $0).isEmpty }
        guard isHealthy, let lost = givers.randomElement(using: &director.random) else { return }
        // A shard that passed some of those keys on may be lost too.
        let middle = laterOwners(of: lost).first { !laterOwners(of: $0).isEmpty && director.random.isTrue(perMille: 500) }
        let owners = laterOwners(of: middle ?? lost)
        let counters = owners.flatMap { plan.families(in: $0.keys) }.map { "\(ClusterPlan.letter($0)):survivor" }
        for key in counters { try ClientConnection(director).insist(Request(["SET", key, "\(Self.firstCount)"])) }
        try loseReplicas(of: [lost] + (middle.map { [$0] } ?? []))
        // Silence a current owner, so that the lost shard answers first, as it would if it were nearer.
        simulation.transport.lostShard = director.random.pick(owners).id
        let end = director.now + director.random.milliseconds(2_000...5_000)
        simulation.after(end - director.now) { [simulation] in simulation.transport.lostShard = nil }
        var highest: [String: Int] = [:]
        var clientCount = simulation.nodes.count
        for node in simulation.nodes {
            director.run.startClient("survivor") { program in
                defer { clientCount -= 1 }
                try count(counters, at: node, by: program, until: end + .milliseconds(1_000)) { highest[$0] = max(highest[$0] ?? 0, $1) }
            }
        }
        try director.sleep { clientCount == 0 }
        try director.sleep { simulation.nodes.allSatisfy { $0.epoch == director.run.epoch } }
        for key in counters {
            let last = try ClientConnection(director).insist(Request(["GET", key])).value.number ?? 0
            try director.expect(last >= highest[key] ?? Self.firstCount, "lost group: \(key) ends at \(last), below an acknowledged count")
        }
        guard lost.source == nil, lost.target == nil, !map.history.isMergeTarget(lost) else { return }
        for family in plan.families(in: lost.keys) { try ClientConnection(director).insist(Request(["INCR", ClusterPlan.letter(family)])) }
    }

    /// The shards that now own keys which this shard once had.
    private func laterOwners(of shard: ShardDescription) -> [ShardDescription] {
        let ids = map.history.stretches.filter { $0.holders.dropLast().contains(shard.id) }.compactMap(\.holders.last)
        return map.shards.filter { ids.contains($0.id) }
    }

    private func loseReplicas(of shards: [ShardDescription]) throws {
        let members = simulation.nodes.filter { node in shards.contains { map.nodes(of: $0).contains(node.id) } }
        for node in members {
            node.isAway = true
            node.stop(power: false)
        }
        // After this time, no message of the former group is in flight.
        try director.sleep(.milliseconds(3_000))
        for shard in shards { simulation.forget(group: simulation.ordinal(of: shard.id), after: .none, adding: []) }
        simulation.count("group lost")
        let hasOnlyNewShards = plan.steps.allSatisfy { if case .change(_, move: nil) = $0 { true } else { false } }
        let startsWithOldFile = hasOnlyNewShards && director.random.isTrue(perMille: 500)
        for node in members {
            if startsWithOldFile {
                node.epoch = 0
                node.missesMapUntil = director.now + director.random.milliseconds(0...2_500)
            }
            node.isAway = false
            simulation.after(.zero) { node.start() }
        }
    }

    private func count(_ counters: [String], at node: SimulatedNode, by program: Program, until end: Instant, _ note: (String, Int) -> Void)
        throws
    {
        while program.now < end {
            let key = program.random.pick(counters)
            let requests = [
                Request(["INCR", key]), Request(["GET", key]), Request(script: Self.increment, keys: ["a"], [key], features: [.script]),
            ]
            let response = try ClientConnection(program, at: node).send(program.random.pick(requests))
            if response.isDone {
                let count = response.value.number ?? 0
                try program.expect(
                    count >= Self.firstCount, "lost group: \(key) was \(Self.firstCount) or more, and \(node.id) answers \(count)")
                note(key, count)
            }
            try program.sleep(milliseconds: 10...100)
        }
    }
}
