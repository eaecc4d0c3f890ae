import DecreePaxos
import Testing

struct CatchUpPaceTests {
    /// Clients offer ten writes per heartbeat, and n3's table applies up to `speed`. Returns the number of writes proposed at each
    /// heartbeat.
    private func run(_ fixture: inout Fixture, speed: Int, beats: Int) throws -> [Int] {
        fixture.stuck = [n3]
        return try (0..<beats).map { _ in
            let count = min(10, fixture[n1].proposalCapacity)
            fixture.propose(Array(repeating: "a", count: count), at: n1)
            fixture.step(n3, .applied(upTo: min(fixture[n3].queuedForApplyUpTo, fixture[n3].appliedUpTo.advanced(by: speed))))
            try fixture.beat(n1, times: 1)
            return count
        }
    }

    @Test func writesSlowDownUntilASlowerFollowerHasCaughtUp() throws {
        var fixture = try Fixture(leader: n1)
        _ = try run(&fixture, speed: 0, beats: 50)
        var lags: [Int] = []
        for _ in 0..<500 {
            _ = try run(&fixture, speed: 8, beats: 1)
            lags.append(fixture[n3].appliedUpTo.distance(to: fixture[n1].appliedUpTo))
        }
        #expect(try #require(lags.min()) < 50)
        #expect(try run(&fixture, speed: 1000, beats: 10).last == 10)
    }

    /// Clients that come later must not wait until they time out.
    @Test func throttledLeaderAlternatesPausesWithLargeBatches() throws {
        var fixture = try Fixture(leader: n1)
        _ = try run(&fixture, speed: 0, beats: 50)
        _ = try run(&fixture, speed: 4, beats: 100)
        let rooms = try (0..<10).map { _ in
            _ = try run(&fixture, speed: 4, beats: 1)
            return fixture[n1].proposalCapacity
        }
        #expect(rooms.contains(0) && rooms.contains { $0 > fixture.settings.alpha / 2 })
        #expect(fixture.notices.contains(.throttlingWrites(for: n3)))
    }

    @Test func throttlingEndsIfItDoesNotReduceTheLag() throws {
        var fixture = try Fixture(leader: n1)
        var counts = try run(&fixture, speed: 0, beats: 50)
        for _ in 0..<900 { counts += try run(&fixture, speed: counts[counts.count - 1], beats: 1) }
        #expect(counts.contains(0) && !counts.suffix(400).contains(0))
    }

    @Test(arguments: [0, 2, 10, 20]) func faultyOrFastFollowerDoesNotThrottleWrites(speed: Int) throws {
        var fixture = try Fixture(leader: n1)
        #expect(Set(try run(&fixture, speed: speed, beats: 200)) == [10])
    }

    @Test func writesAreThrottledTemporarilyIfFollowerFallsBehindCompactionTwice() throws {
        var fixture = try Fixture(leader: n1)
        func refuseFetch(from slot: Slot) {
            let request = PeerLogRequest(peer: n3, from: slot, through: slot)
            fixture.step(n1, .ledgerRead(request, LedgerReadResult(entries: [], compactedUpTo: slot)))
        }
        _ = try run(&fixture, speed: 0, beats: 100)
        refuseFetch(from: Slot(10))
        #expect(Set(try run(&fixture, speed: 0, beats: 60)) == [10])
        refuseFetch(from: Slot(20))
        #expect(try run(&fixture, speed: 0, beats: 80).suffix(24).reduce(0, +) == 60)
        #expect(try run(&fixture, speed: 0, beats: 140).suffix(10).allSatisfy { $0 == 10 })
    }
}
