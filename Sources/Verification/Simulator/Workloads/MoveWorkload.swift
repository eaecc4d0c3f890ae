import DecreePaxos
import DecreeRESP
import DecreeSharding
import DecreeVirtualWorld

/// A connection keeps its order while its node gets or loses a replica. Its client sends steadily, and does not wait for replies, so
/// commands are in flight at that moment. The node's streams then break, so those commands have to be sent again while later ones come.
final class MoveWorkload: NodeWorkload {
    private static let roundsMax = 40

    override func start() {
        let maps = space.run.plan.maps
        for (epoch, (before, after)) in zip(1..., zip(maps, maps.dropFirst())) {
            for shard in after.shards {
                let keys = (0..<space.run.plan.familyCount).map { space.key("\(epoch)", family: $0) }
                guard let former = before.shards.first(where: { $0.id == shard.id }) else { continue }
                guard let key = keys.first(where: { shard.keys.contains(Array($0.utf8)) }) else { continue }
                let changed = Set(before.nodes(of: former)).symmetricDifference(after.nodes(of: shard))
                for node in space.run.simulation.nodes where changed.contains(node.id) {
                    space.run.startClient(space.name) { [self] in try count(key + ":\(node.id)", at: node, in: epoch, $0) }
                    space.run.startClient(space.name) { [self] in try breakStreams(of: node, whenMoving: shard.id, in: epoch, $0) }
                }
            }
        }
    }

    private func breakStreams(of node: SimulatedNode, whenMoving shard: ShardID, in epoch: Int, _ program: Program) throws {
        let simulation = program.simulation
        var hasReplica: Bool { node.process?.shards[simulation.ordinal(of: shard)].openServer != nil }
        try program.sleep { space.run.epoch >= epoch || !simulation.isUnderLoad }
        let hadReplica = hasReplica
        while hasReplica == hadReplica, simulation.isUnderLoad { try program.sleep(.milliseconds(2)) }
        if simulation.isUnderLoad { simulation.network.breakConnections(of: node.id, drained: false) }
    }

    private func count(_ key: String, at node: SimulatedNode, in epoch: Int, _ program: Program) throws {
        let connection = space.connection(program, at: node)
        try program.sleep { space.run.epoch >= epoch || !program.simulation.isUnderLoad }
        for _ in 0..<Self.roundsMax where program.simulation.isUnderLoad {
            let areReads = (0..<50).map { _ in program.random.isTrue(perMille: 100) }
            let responses = try connection.send(areReads.map { Request([$0 ? "GET" : "INCR", key]) }, spacing: .milliseconds(10))
            var last = 0
            for (isRead, response) in zip(areReads, responses) where response.isDone {
                let count = response.value.number ?? 0
                try program.expect(
                    isRead ? count >= last : count > last, "order: a pipeline finds the rising \(key) at \(count) after \(last)")
                last = count
            }
            if last > 0 { program.simulation.count("pipeline during a move") } else { try program.sleep(.milliseconds(200)) }
        }
    }
}
