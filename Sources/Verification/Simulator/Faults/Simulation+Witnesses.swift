import DecreePaxos
import DecreeReplica
import DecreeSharding
import DecreeVirtualWorld

extension SimulationOptions {
    /// Draws the witnesses, a minority of the shard's initial members. They may include the preferred leader, as happens while
    /// `decree apply` changes roles.
    func witnesses(among members: [NodeID], ofShard ordinal: Int) -> [NodeID] {
        guard hasWitnesses else { return [] }
        guard scenario == nil else { return members.suffix(1) }
        var random = SeededRandom(seed: seed &+ UInt64(ordinal + 1) << 48, .witnesses)
        return members.shuffled(using: &random).prefix(min(random.pick([1, 2, 2]), (members.count - 1) / 2)).sorted()
    }
}

extension Simulation {
    /// Whether the node creates its replica of the shard as a witness. Some nodes that may become members later do so too.
    func isWitness(_ node: SimulatedNode, shard ordinal: Int) -> Bool {
        if let plan { return plan.witnesses.dropFirst(ordinal).first == node.id }
        let shard = cluster.shards[ordinal]
        guard options.hasWitnesses, !cluster.nodes(of: shard).contains(node.id) else { return shard.witnesses.contains(node.id) }
        return (options.seed &+ UInt64(node.id.rawValue)).isMultiple(of: 2)
    }

    /// See `Scenario.witness`.
    func playWitness() {
        guard let leader = leader(ofShard: 0), nodes.allSatisfy({ $0.process?.shards[0].server.report.leader != nil }) else {
            return after(.milliseconds(50)) { [self] in playWitness() }
        }
        let other = nodes[leader === nodes[0] ? 1 : 0]
        let witness = nodes[2]
        witness.stop(power: false)
        // A new leader keeps no log for a witness that has never replied to it.
        leader.stop(power: false)
        leader.start()
        after(.milliseconds(2_000)) {
            other.stop(power: true)
            witness.start()
        }
        after(.milliseconds(6_000)) { [self] in
            leader.stop(power: false)
            other.start()
            after(.milliseconds(3_000)) { [self] in
                if self.leader(ofShard: 0) !== other { fail("liveness: \(other.id) has not caught up from the witness\(views)") }
            }
        }
    }
}
