import Paxos
import Replica
import Testing

@Suite struct ElectionLimiterTests {
    private let turns = ElectionLimiter(candidatesMax: 2)
    private let other = NodeID(rawValue: 2)

    private func at(_ milliseconds: Int64) -> Instant { .zero + .milliseconds(milliseconds) }

    @Test func fewStandAtOnce() {
        for _ in 0..<2 {
            #expect(turns.mayStand(for: nil, since: .zero, at: at(1)))
            turns.changed(from: false, to: true)
        }
        turns.changed(from: true, to: true)
        #expect(!turns.mayStand(for: nil, since: .zero, at: at(1)))
        turns.changed(from: true, to: false)
        #expect(turns.mayStand(for: nil, since: .zero, at: at(1)))
    }

    /// Leadership would have to move there soon.
    @Test func otherNodesLeaveElectionsToTheOneThatIsPreferred() {
        turns.started(within: .milliseconds(1000), at: at(1000))
        #expect(!turns.mayStand(for: other, since: at(1000), at: at(1499)), "it may still be opening its files")
        #expect(turns.mayStand(for: nil, since: at(1000), at: at(1001)))
        #expect(turns.mayStand(for: other, since: at(1000), at: at(1500)))
        for time: Int64 in stride(from: 1500, to: 22_000, by: 300) {
            turns.elected(other, at: at(time))
            #expect(turns.mayStand(for: other, since: at(1000), at: at(time + 299)) == (time + 299 >= 21_000), "it does not come for ever")
        }
        #expect(turns.mayStand(for: other, since: at(22_000), at: at(23_000)), "it has not been elected for a while")
    }

    @Test func handoversBeginOneAfterTheOther() {
        let turns = ElectionLimiter()
        turns.handsOver(at: at(100))
        #expect(!turns.mayHandOver(at: at(109)) && turns.mayHandOver(at: at(110)))
    }
}
