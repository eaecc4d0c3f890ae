import Paxos
import Replica
import Sharding

/// Does what an operator does who moves replicas: asks the leader for other members, again and again until the group has them.
extension Simulation {
    /// Whether a replica has to hold what its group has chosen.
    func hasPlace(_ node: SimulatedNode, shard ordinal: Int) -> Bool {
        guard options.changesMembers || options.isWholeNode else { return true }
        return votes[ordinal].configurations.last?.configuration.names(node.acceptors[ordinal].voter) ?? false
    }

    func changeMembers(ofShard ordinal: Int) {
        var random = SeededRandom(seed: options.seed &+ UInt64(ordinal), .members)
        after(random.span(500...2_500, unit: 1_000_000)) { [self] in ask(forMembersOf: ordinal, random) }
    }

    private func ask(forMembersOf ordinal: Int, _ random: SeededRandom) {
        var random = random
        guard isUnderLoad, !(faults?.isOver ?? true) else { return }
        guard let newest = votes[ordinal].configurations.last?.configuration else { return changeMembers(ofShard: ordinal) }
        // A replica that has lost its place does not get another one: its files would have to be removed first.
        let former = Set(votes[ordinal].configurations.flatMap(\.configuration.members).map(\.node))
        let members = newest.members.map(\.node).shuffled(using: &random)
        let spares = nodes.map(\.id).filter { !former.contains($0) }.shuffled(using: &random)
        let added = spares.prefix(random.below(3))
        let removedMax = members.count + added.count - 1
        let wanted = (members.dropFirst(min(random.below(3), removedMax)) + added).sorted()
        note("members \(wanted) are wanted for \(cluster.shards[ordinal].name)")
        insist(on: wanted, ofShard: ordinal, until: now + .milliseconds(4_000), random)
    }

    private func insist(on wanted: [NodeID], ofShard ordinal: Int, until end: Instant, _ random: SeededRandom) {
        let newest = votes[ordinal].configurations.last?.configuration.members ?? []
        if newest.map(\.node) == wanted, newest.allSatisfy(\.isVoter) {
            count("members changed")
            return changeMembers(ofShard: ordinal, random)
        }
        guard now < end else { return changeMembers(ofShard: ordinal, random) }
        if let life = leader(ofShard: ordinal)?.life, life.canTakeCommands {
            life.perform { life.shards[ordinal].server.administer(.setMembers(wanted)) { _ in } }
        }
        after(.milliseconds(200)) { [self] in insist(on: wanted, ofShard: ordinal, until: end, random) }
    }

    private func changeMembers(ofShard ordinal: Int, _ random: SeededRandom) {
        var random = random
        after(random.span(200...1_500, unit: 1_000_000)) { [self] in ask(forMembersOf: ordinal, random) }
    }
}
