import KeyValue
import Paxos
import RESP
import Replica
import Sharding

/// Does what `decree apply` does for each map of the plan: writes it into the map's group, and splits shards and moves replicas with the
/// commands of `DECREE`. It reads the replicas' reports in place of `DECREE STATUS`.
final class Operator {
    private unowned let program: Program
    private unowned let whole: WholeNodeRun
    private unowned let simulation: Simulation
    /// By node.
    private let connections: [ClientConnection]

    init(_ program: Program) {
        self.program = program
        whole = program.run
        simulation = program.simulation
        connections = program.simulation.nodes.map { ClientConnection(program, at: $0) }
    }

    private var map: ClusterDescription { whole.plan.maps[whole.epoch] }

    func run() throws {
        try program.sleep(milliseconds: 500...1_500)
        for step in whole.plan.steps {
            try writeNextMap()
            switch step {
            case .split(let ordinals): for ordinal in ordinals { try split(ordinal) }
            case .move(let ordinal): try move(ordinal)
            case .restore: try ClusterRestore(self, program).run()
            }
            try program.sleep(milliseconds: 0...600)
        }
        try insist("not every node has the last map") { simulation.nodes.allSatisfy { $0.epoch == whole.epoch } }
    }

    /// Tries until `attempt` returns true. Fails if that takes long although there are no faults.
    func insist(_ problem: @autoclosure () -> String, _ attempt: () throws -> Bool) throws {
        let since = program.now
        while try !attempt() {
            try program.expect(!whole.isOverdue(since: since), "liveness: all is well, and \(problem())\(simulation.views)")
            try program.sleep(.milliseconds(100))
        }
    }

    /// Sends one of Decree's own commands. Nil after any error: `decree apply` tries again, too.
    func ask(_ node: SimulatedNode, _ words: [String]) throws -> RESPValue? {
        let response = try connections[Int(node.id.rawValue) - 1].send(Request(keyless: ["DECREE"] + words).expecting("ERR", "NOTLEADER"))
        lastError = response.error
        return response.isDone ? response.value : nil
    }

    private var lastError: String?

    // MARK: The map

    /// Some nodes are told at once, some find the map by themselves, and some miss it for a while.
    private func writeNextMap() throws {
        let epoch = whole.epoch + 1
        let write = Mutation.set(key: SimulatedHost.epochKey, value: Array("\(epoch)".utf8), condition: .always, returnsPrevious: false)
        for node in simulation.nodes where program.random.isTrue(perMille: 250) {
            node.missesMapUntil = program.now + program.random.span(500...4_000, unit: 1_000_000)
        }
        try insist("the map's group takes no write") {
            guard let life = program.random.pick(simulation.nodes).life else { return false }
            var reply: ServiceReply?
            simulation.after(.zero) { [weak life] in
                life?.perform { life?.anyRouter?.map?.execute(.mutation(write), isLocal: false) { reply = $0 } }
            }
            try program.sleep { reply != nil || life.isOver }
            return if case .outcome? = reply { true } else { false }
        }
        whole.epoch = epoch
        for node in simulation.nodes where program.now >= node.missesMapUntil && program.random.isTrue(perMille: 800) {
            simulation.after(program.random.span(0...20_000)) { node.life?.perform { node.life?.host?.takeUp(epoch) } }
        }
    }

    // MARK: Splits

    private func split(_ ordinal: Int) throws {
        guard let shard = simulation.group(ordinal, in: map), let source = shard.source.map(simulation.ordinal) else { return }
        // An interrupted `decree apply` leaves a shard in the map whose split has not begun.
        if program.random.isTrue(perMille: 500) { try program.sleep(milliseconds: 300...2_000) }
        var began: Instant?
        try insist("the keys of \(shard.name) have not moved (\(lastError ?? "no error"))") {
            guard let leader = simulation.leader(ofShard: source) else { return false }
            let reply = try ask(leader, ["SPLIT", shard.name])
            if reply != nil, simulation.leader(ofShard: ordinal) != nil { began = began ?? program.now }
            return reply == .ok
        }
        let isSecond = simulation.cluster.shards[source].source != nil
        whole.meetings.add(
            isSecond ? [.split, .secondSplit] : [.split], families: whole.plan.families(in: shard.keys), from: began ?? program.now,
            to: program.now)
        simulation.count(isSecond ? "keys moved again" : "keys moved")
    }

    // MARK: Moves

    private func move(_ ordinal: Int) throws {
        guard let shard = simulation.group(ordinal, in: map), let former = simulation.group(ordinal, in: whole.plan.maps[whole.epoch - 1])
        else { return }
        let (wanted, began) = (map.nodes(of: shard).map(simulation.node), program.now)
        let leaving = map.nodes(of: former).filter { !map.nodes(of: shard).contains($0) }.map(simulation.node)
        // A script may still be running on a former leader when its replica is removed.
        let stalled = program.random.isTrue(perMille: 700) ? leaving.compactMap { $0.life?.host?.front.scriptThread } : []
        for thread in stalled { thread.isStalled = true }
        simulation.after(.milliseconds(3_000)) { for thread in stalled { thread.isStalled = false } }
        try insist("\(shard.name) has not got its members (\(lastError ?? "no error"))") {
            for node in wanted where node.life?.shards[ordinal].openServer == nil {
                _ = try ask(node, ["REPLICA", shard.witnesses.contains(node.id) ? "WITNESS" : "ADD", shard.name])
            }
            if haveSettled(wanted, ordinal) { return true }
            guard let leader = simulation.leader(ofShard: ordinal) else { return false }
            _ = try ask(leader, ["MEMBERS", shard.name] + wanted.map(\.description.name))
            return false
        }
        for node in leaving {
            try insist("\(node.id) keeps its replica of \(shard.name) (\(lastError ?? "no error"))") {
                try node.epoch == whole.epoch && ask(node, ["REPLICA", "REMOVE", shard.name]) == .ok
            }
        }
        for thread in stalled { thread.isStalled = false }
        whole.meetings.add([.move], families: whole.plan.families(in: shard.keys), from: began, to: program.now)
        simulation.count("members changed")
    }

    /// Whether each of the nodes knows that exactly they vote, and that no earlier configuration governs an open slot.
    private func haveSettled(_ nodes: [SimulatedNode], _ ordinal: Int) -> Bool {
        nodes.allSatisfy { node in
            guard let report = node.life?.shards[ordinal].openServer?.report else { return false }
            return report.members.map(\.node) == nodes.map(\.id) && report.members.allSatisfy(\.isVoter) && !report.isConfigurationPending
        }
    }
}
