import DecreePaxos
import Testing

/// Tests how a group reacts to full disks.
@Suite struct RoomRuleTests {
    private func makeBench() throws -> Fixture {
        var fixture = try Fixture(leader: n1)
        try fixture.beat(n1, times: 30)
        fixture.pass(.milliseconds(1))
        return fixture
    }

    /// The followers report their disks before the leader reacts to its own.
    private func setRoom(_ hasFreeSpace: Bool, at nodes: [NodeID], _ fixture: inout Fixture) throws {
        for node in nodes { fixture.step(node, .freeSpaceChanged(hasFreeSpace: hasFreeSpace)) }
        fixture.step(n1, .leadershipCheckWanted)
        try fixture.settle()
    }

    @Test func leadershipMovesToANodeWithFreeSpace() throws {
        var fixture = try makeBench()
        for index in fixture.groups.indices { fixture.groups[index].preferredLeader = n1 }
        try setRoom(false, at: [n1, n2], &fixture)
        try fixture.live(4)
        #expect(fixture[n3].isReadable)
        // Two of the three disks are full, so a command would use up a reserve.
        #expect(fixture[n3].refusesWrites)
        try setRoom(true, at: [n2], &fixture)
        try fixture.live(60)
        #expect(fixture[n3].isReadable && !fixture[n3].refusesWrites)
        // The preferred leader has free space again.
        try setRoom(true, at: [n1], &fixture)
        try fixture.live(60)
        #expect(fixture[n1].isReadable)
    }

    @Test func leaderRefusesWritesWhenAllDisksAreFull() throws {
        var fixture = try makeBench()
        #expect(!fixture[n1].refusesWrites)
        try setRoom(false, at: fixture.members, &fixture)
        try fixture.live(4)
        #expect(fixture[n1].isReadable && fixture[n1].refusesWrites)
        try setRoom(true, at: fixture.members, &fixture)
        try fixture.live(2)
        #expect(!fixture[n1].refusesWrites)
    }

    @Test func oneFullFollowerBlocksNoWritesAndGetsNoHandover() throws {
        var fixture = try makeBench()
        try setRoom(false, at: [n2], &fixture)
        try fixture.live(4)
        #expect(fixture[n1].isReadable && !fixture[n1].refusesWrites)
        fixture.step(n1, .handoverWanted)
        try fixture.live(4)
        #expect(fixture[n3].isReadable)
    }
}
