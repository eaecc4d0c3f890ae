import DecreePaxos
import Testing

/// Tests who leads while disks are slow. The first node is the preferred leader.
@Suite struct SlowDiskTests {
    private struct Run {
        var fixture: Fixture
        private var syncingSince: [NodeID: Instant] = [:]

        init() throws {
            fixture = try Fixture()
            let first = fixture.members[0]
            for index in 0..<3 { fixture.groups[index].preferredLeader = first }
            try fixture.elect(first)
            fixture.stalled = Set(fixture.members)
        }

        /// The nodes that have led, in order.
        var leaders: [UInt16] { fixture.notices.compactMap { if case .leads(let ballot) = $0 { ballot.node.rawValue } else { nil } } }

        /// `syncs` has the milliseconds that each node's syncs take.
        mutating func go(seconds: Int, syncs: [Int64], writes: Bool = true) throws {
            for _ in 0..<seconds * 20 {
                fixture.pass(.milliseconds(50))
                for (node, time) in zip(fixture.members, syncs.map(TimeSpan.milliseconds)) {
                    if let since = syncingSince[node], fixture.now - since >= time {
                        syncingSince[node] = nil
                        try fixture.sync(node, within: time)
                    }
                    if writes, syncingSince[node] == nil, fixture[node].proposalCapacity > 0 { fixture.propose(["a"], at: node) }
                    if fixture.now >= fixture[node].deadline { fixture.tick(node) }
                    try fixture.settle()
                }
                for node in fixture.members where fixture.unsynced[fixture.index(node)] != nil && syncingSince[node] == nil {
                    syncingSince[node] = fixture.now
                }
            }
        }
    }

    @Test(arguments: [100, 300, 900] as [Int64]) func leaderWithSlowDiskHandsOverUntilDiskRecovers(time: Int64) throws {
        var run = try Run()
        try run.go(seconds: 8, syncs: [time, 2, 2])
        #expect(run.leaders == [1, 2])
        try run.go(seconds: 10, syncs: [time, 2, 2])
        try run.go(seconds: 30, syncs: [time, 2, 2], writes: false)
        #expect(run.leaders == [1, 2] && run.fixture.groups[0].slowSyncTime != nil)
        try run.go(seconds: 15, syncs: [2, 2, 2], writes: false)
        #expect(run.leaders == [1, 2, 1] && run.fixture.groups[0].slowSyncTime == nil)
    }

    @Test func aLeaderStaysIfNoDiskIsMuchFaster() throws {
        var run = try Run()
        try run.go(seconds: 20, syncs: [200, 100, 150])
        #expect(run.leaders == [1])
    }

    @Test func shortBurstOfSlowSyncsCausesNoHandover() throws {
        var run = try Run()
        try run.go(seconds: 2, syncs: [200, 2, 2])
        try run.go(seconds: 10, syncs: [2, 2, 2], writes: false)
        #expect(run.leaders == [1])
    }

    @Test func leaderWithRepeatedlySlowDiskStopsRegainingLeadership() throws {
        var run = try Run()
        for _ in 0..<5 {
            try run.go(seconds: 4, syncs: [100, 2, 2])
            try run.go(seconds: 8, syncs: [2, 2, 2])
        }
        #expect(run.leaders == [1, 2, 1, 2])
    }
}
