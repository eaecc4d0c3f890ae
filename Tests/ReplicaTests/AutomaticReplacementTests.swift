import DecreePaxos
import DecreeReplica
import DecreeSharding
import Testing

@Suite struct AutomaticReplacementTests {
    private func started(_ replacement: ClusterSettings.Replacement) -> World {
        var cluster = ClusterSettings()
        cluster.replacement = replacement
        let world = World(seed: 7, cluster: cluster, preferredLeader: NodeID(rawValue: 1))
        for machine in world.machines { machine.start() }
        world.run(for: .milliseconds(3000))
        return world
    }

    private func wipe(_ nodes: UInt16..., in world: World) {
        for node in nodes { world[node].wipe() }
        for node in nodes { world[node].start() }
        world.run(for: .milliseconds(8000))
    }

    private func isMember(_ node: UInt16, in world: World) -> Bool {
        world[2].life?.server.report.members.contains { $0.incarnation == world[node].life?.server.report.incarnation } == true
    }

    @Test(arguments: ClusterSettings.Replacement.allCases, [1, 3] as [UInt16])
    func emptyReplicaJoinsOnlyWithAutomaticReplacement(replacement: ClusterSettings.Replacement, node: UInt16) {
        let world = started(replacement)
        wipe(node, in: world)
        #expect(isMember(node, in: world) == (replacement == .automatic))
    }

    @Test func nothingIsReplacedWithoutAMajority() {
        let world = started(.automatic)
        wipe(1, 3, in: world)
        #expect(!isMember(1, in: world) && !isMember(3, in: world) && world.leader == nil)
    }

    /// A newcomer with an old snapshot has the same configurations as a former member, under another incarnation.
    @Test(arguments: [false, true]) func formerMembersDirectoryDoesNotRejoinUntilWiped(isNewcomer: Bool) {
        let world = started(.automatic)
        world[3].crash()
        let former = world[3].disk
        wipe(3, in: world)
        world[3].crash()
        world[3].disk = former
        if isNewcomer { world[3].disk.incarnation = Incarnation(rawValue: 77) }
        world[3].start()
        var asksToBeSetAside = false
        world[3].life?.server.onEvent = { if case .replaced = $0 { asksToBeSetAside = true } }
        world.run(for: .milliseconds(8000))
        #expect(asksToBeSetAside != isNewcomer)
        #expect(world[3].life?.server.report.role == .notMember && !isMember(3, in: world))
        wipe(3, in: world)
        #expect(isMember(3, in: world))
    }
}
