import DecreePaxos
import Testing

/// Tests how long a holder can delay writes (docs/internals/distance.md, "Holders that fall behind").
@Suite struct LateHolderTests {
    enum Fault: CaseIterable {
        case cutOff, unheard, withoutEntries, stalledLedger

        func loses(_ envelope: Envelope) -> Bool {
            switch self {
            case .cutOff: envelope.involves(n3)
            case .unheard: envelope.from.node == n3
            case .withoutEntries: envelope.bringsEntries(to: n3)
            case .stalledLedger: false
            }
        }
    }

    @Test(arguments: Fault.allCases, [3, 5] as [UInt16]) func faultyHolderPausesWritesOnceForLessThanTwoLeases(fault: Fault, count: UInt16)
        throws
    {
        var fixture = try Fixture.steady(count)
        if fault == .stalledLedger { fixture.stalled = [n3] }
        let pause = try fixture.write(at: n1, losing: fault.loses)
        #expect(pause > .zero && pause < fixture.settings.lease * 2)
        #expect(fixture[n1].leaseHolders == fixture.members.dropFirst().filter { $0 != n3 })
        for _ in 0..<20 {
            try fixture.live(5, losing: fault.loses)
            #expect(try fixture.write(at: n1, losing: fault.loses) == .zero)
            #expect(fixture.readers == fixture.members.filter { $0 != n3 })
        }
        fixture.stalled = []
        try fixture.wait(until: { $0.answersReads(n3) })
    }

    @Test func readLeaseBackoffDoublesWithEachFailureWithinAMinute() throws {
        var fixture = try Fixture.steady()
        func secondsWithoutLease() throws -> Int64 {
            try fixture.write(at: n1) { $0.involves(n3) }
            return try fixture.wait(until: { $0.answersReads(n3) }).nanoseconds / 1_000_000_000
        }
        #expect(try (0..<6).map { _ in try secondsWithoutLease() } == [1, 2, 4, 8, 16, 16])
        try fixture.run(for: 61_000)
        #expect(try secondsWithoutLease() == 1)
    }

    @Test func holderThatDelayedNoWriteRegainsItsLeaseImmediately() throws {
        var fixture = try Fixture.steady()
        try fixture.wait(losing: { $0.involves(n3) }, until: { $0[n1].leaseHolders == [n2] })
        try fixture.beat(n1, times: 1)
        #expect(fixture.answersReads(n3))
    }

    @Test func followerRegainsReadLeaseOnlyAfterAcknowledgingANewEntry() throws {
        var fixture = try Fixture.steady()
        try fixture.write(at: n1) { $0.involves(n3) }
        let last = fixture[n1].lastSlot
        try fixture.wait(until: { $0[n3].appliedUpTo == last })
        for _ in 0..<60 {
            try fixture.live(1) { $0.bringsEntries(to: n3) }
            try #require(fixture[n1].leaseHolders == [n2])
        }
        #expect(fixture[n1].chosenUpTo > last)
    }

    @Test func followerWithStalledTableLosesItsReadLease() throws {
        var fixture = try Fixture.steady()
        fixture.stuck = [n3]
        #expect(try fixture.write(at: n1) == .zero)
        try fixture.live(30)
        #expect(fixture.readers == [n1, n2])
    }

    @Test func followerLosesReadLeaseWithoutTCPConnectionToLeader() throws {
        var fixture = try Fixture.steady()
        fixture.step(n1, .streamsChanged(with: [n2]))
        try fixture.live(7)
        #expect(fixture.readers == [n1, n2])
    }

    @Test func followerWithSlowDiskLosesItsReadLease() throws {
        var fixture = try Fixture.steady()
        fixture.stalled = [n3]
        for _ in 0..<60 {
            fixture.propose(["a"], at: n1)
            try fixture.settle()
            try fixture.sync(n3, within: .milliseconds(90))
            try fixture.live(2)
        }
        #expect(fixture.readers == [n1, n2])
    }
}
