import DecreePaxos
import DecreeReplica
import DecreeSharding
import DecreeVirtualWorld

/// Simulates an operator who moves replicas: asks the leader for new members, and retries until the group has them.
extension Simulation {
    /// Whether the node's replica is a member, and so must hold what its group has chosen.
    func isMember(_ node: SimulatedNode, shard ordinal: Int) -> Bool {
        !options.changesMembers && !options.isWholeNode || votes[ordinal].isVoter(node.acceptors[ordinal].voter) && !isRemoved(ordinal)
    }

    func changeMembers(ofShard ordinal: Int) {
        changeMembers(ofShard: ordinal, after: 500...2_500, SeededRandom(seed: options.seed &+ UInt64(ordinal), .members))
    }

    private func ask(forMembersOf ordinal: Int, _ random: SeededRandom) {
        var random = random
        guard isUnderLoad, !(faults?.isOver ?? true) else { return }
        guard let newest = votes[ordinal].configurations.last?.configuration else { return changeMembers(ofShard: ordinal) }
        // A replica that has left the group does not join again: its files would have to be removed first.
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
        administer(.setMembers(wanted), ofShard: ordinal)
        after(.milliseconds(200)) { [self] in insist(on: wanted, ofShard: ordinal, until: end, random) }
    }

    private func changeMembers(ofShard ordinal: Int, after delay: ClosedRange<Int64> = 200...1_500, _ random: SeededRandom) {
        var random = random
        after(random.milliseconds(delay)) { [self] in ask(forMembersOf: ordinal, random) }
    }
}
