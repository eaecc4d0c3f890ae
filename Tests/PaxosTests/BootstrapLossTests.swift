import DecreePaxos
import DecreeRandomness
import Testing

/// An initial member loses its directory while its group bootstraps. The fourth node has no replica, and the member with the lowest ID
/// waits for its answer.
@Suite struct BootstrapLossTests {
    private let fourth = NodeID(rawValue: 4)
    private var first: [NodeID] { [n1, n2, n3] }

    private func live(_ fixture: inout Fixture, fourthAnswers: Bool) throws {
        if fourthAnswers { for node in first { fixture.step(node, .hasNoReplica(fourth)) } }
        try fixture.live(60) { $0.to.node == fourth || $0.from.node == fourth }
    }

    private func waiting(thenLosing lost: NodeID...) throws -> Fixture {
        var fixture = try Fixture(4, supporting: .newest, isBootstrapped: false, drawing: Set(first), placed: first)
        try live(&fixture, fourthAnswers: false)
        try #require(first.map { fixture[$0].stage } == [.bootstrapping, .ready, .ready])
        for node in lost { fixture.wipe(node, incarnation: 900 + UInt64(node.rawValue)) }
        try live(&fixture, fourthAnswers: false)
        return fixture
    }

    @Test(arguments: 1...3 as ClosedRange<UInt16>) func majorityBootstrapsWithoutTheWipedMember(number: UInt16) throws {
        let lost = NodeID(rawValue: number)
        var fixture = try waiting(thenLosing: lost)
        try live(&fixture, fourthAnswers: true)
        #expect(first.map { fixture[$0].stage } == first.map { $0 == lost ? .notMember : .bootstrapped })
        #expect(Set(first.filter { $0 != lost }.map { fixture[$0].genesisChecksum }).count == 1)
    }

    @Test func bootstrapAfterAWipeWaitsUntilEveryNodeAnswers() throws {
        let fixture = try waiting(thenLosing: n1)
        #expect(!first.contains { fixture[$0].isBootstrapped })
    }

    @Test func minorityDoesNotBootstrap() throws {
        var fixture = try waiting(thenLosing: n1, n2)
        try live(&fixture, fourthAnswers: true)
        #expect(!first.contains { fixture[$0].isBootstrapped })
        #expect(fixture.notices.count { $0 == .cannotBootstrap(.lostMembers([n1, n2])) } == 1)
    }

    /// The explorer begins with a bootstrapped group. Here one node swaps two directories at random, while messages get lost and delayed.
    @Test func randomSchedulesNeverBootstrapTwoGroups() throws {
        var begunWithoutOne = 0
        for seed: UInt64 in 1...300 {
            var random = SplitMix64(seed: seed)
            var fixture = try Fixture(supporting: .newest, isBootstrapped: false, drawing: Set(first))
            var spare = LedgerModel(incarnation: Incarnation(rawValue: 999))
            let swapping = first[random.number(below: 3)]
            var groups: Set<UInt64> = []
            for _ in 0..<300 {
                let node = first[random.number(below: 3)]
                switch random.number(below: 40) {
                case 0:
                    swap(&spare, &fixture.ledgers[fixture.index(swapping)])
                    fixture.restart(swapping)
                case 1..<5:
                    fixture.pass(fixture.settings.introductionInterval)
                    if !fixture[node].isBootstrapped { fixture.tick(node) }
                case 5..<12: try fixture.sync(node)
                case let draw:
                    guard !fixture.mail.isEmpty else { continue }
                    let envelope = fixture.mail.remove(at: random.number(below: fixture.mail.count))
                    if draw > 15 { fixture.step(envelope.to.node, .received(envelope)) }
                }
                groups.formUnion(fixture.groups.filter(\.isBootstrapped).map(\.genesisChecksum))
            }
            #expect(groups.count <= 1, "seed \(seed)")
            let stored = [spare, fixture.ledgers[fixture.index(swapping)]].map(\.membership.genesis)
            if !groups.isEmpty, stored == [[], []] { begunWithoutOne += 1 }
        }
        #expect(begunWithoutOne > 0)
    }
}
