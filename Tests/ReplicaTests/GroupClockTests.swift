import DecreePaxos
import DecreeReplica
import Testing

private let nodes = (1...3).map { NodeID(rawValue: $0) }
private let day: UInt64 = 86_400_000

@Suite struct GroupClockTests {
    private let all = VoterSet(voters: nodes, quorumSize: 2)

    private func after(_ milliseconds: Int64) -> Instant { Instant(nanoseconds: milliseconds * 1_000_000) }

    /// - Parameter clocks: The nodes' wall clock readings; nil for a node that has reported none.
    private func clock(_ clocks: [UInt64?], at now: Instant) -> GroupClock {
        var clock = GroupClock()
        for (node, wall) in zip(nodes, clocks) {
            if let wall { clock.record(wallClock: Stamp(rawValue: wall), of: node, at: now) }
        }
        clock.slewTowardsWallClocks(of: all, at: now)
        return clock
    }

    @Test(arguments: [[10 * day, 11 * day, 10 * day], [10 * day, 10 * day, 9 * day], [11 * day, nil, 10 * day]] as [[UInt64?]])
    func oneWrongWallClockDoesNotAffectGroupTime(clocks: [UInt64?]) {
        var clock = clock(clocks, at: after(5))
        if clock.unixMilliseconds(at: after(5)) == nil { clock.slewTowardsWallClocks(of: all, at: after(505)) }
        #expect(clock.unixMilliseconds(at: after(507)) == 10 * day + 502)
    }

    @Test func groupTimeWaitsForThirdClockIfFirstTwoDisagree() {
        var clock = clock([10 * day, 9 * day, nil], at: after(5))
        clock.slewTowardsWallClocks(of: all, at: after(504))
        #expect(clock.unixMilliseconds(at: after(504)) == nil)
        clock.record(wallClock: Stamp(rawValue: 10 * day + 499), of: nodes[2], at: after(504))
        clock.slewTowardsWallClocks(of: all, at: after(504))
        #expect(clock.unixMilliseconds(at: after(505)) == 10 * day + 500)
    }

    /// The readings are old because the promises were queued while the leader was paused.
    @Test func delayedClockReadingsDoNotMakeGroupTimeLag() {
        var clock = clock([day + 600, day, day], at: after(0))
        clock.record(wallClock: Stamp(rawValue: day + 650), of: nodes[1], at: after(50))
        clock.slewTowardsWallClocks(of: all, at: after(50))
        #expect(clock.unixMilliseconds(at: after(50)) == day + 650)
    }

    @Test func groupTimeStaysUnknownIfLaggingReadingCameFromAPromise() {
        var clock = GroupClock()
        clock.record(wallClock: Stamp(rawValue: day + 600), of: nodes[0], at: after(0))
        clock.record(wallClock: Stamp(rawValue: day), of: nodes[1], at: after(0), inPromise: true)
        for now in [0, 900] as [Int64] { clock.slewTowardsWallClocks(of: all, at: after(now)) }
        #expect(clock.unixMilliseconds(at: after(900)) == nil)
    }

    @Test func groupTimeIsKnownOnceAQuorumOfClocksAgrees() {
        #expect(clock([day + 100, nil, day], at: after(5)).unixMilliseconds(at: after(7)) == day + 2)
    }

    @Test func timeIsUnknownUntilAQuorumReportsItsClocks() {
        #expect(clock([day, nil, nil], at: after(5)).unixMilliseconds(at: after(7)) == nil)
    }

    /// The wall clocks jump ahead by a day. Keys with a TTL of a minute still live for a minute.
    @Test func groupTimeSlewsGraduallyAfterWallClocksJump() {
        var clock = clock([day, day, day], at: after(0))
        for second in 1...60 as ClosedRange<UInt64> {
            let now = after(Int64(second) * 1000)
            for node in nodes { clock.record(wallClock: Stamp(rawValue: 2 * day + second * 1000), of: node, at: now) }
            clock.slewTowardsWallClocks(of: all, at: now)
        }
        #expect(clock.unixMilliseconds(at: after(60_000)) == day + 60_060)
    }

    /// A follower may become the next leader. TTLs that it sets from its own time must not expire early by the time of other nodes.
    @Test func aLateHeartbeatDoesNotSetTheTimeBack() {
        var clock = GroupClock()
        clock.adoptLeaderTime(Stamp(rawValue: day), at: after(0))
        clock.adoptLeaderTime(Stamp(rawValue: day + 10), at: after(500))
        #expect(clock.unixMilliseconds(at: after(500)).map { $0 >= day + 480 } == true)
        clock.adoptLeaderTime(Stamp(rawValue: day + 700), at: after(600))
        #expect(clock.unixMilliseconds(at: after(600)) == day + 700)
    }

    @Test func timeIsNeverBehindTheLogsTimestamp() {
        var clock = clock([day, day, day], at: after(0))
        clock.advance(toAtLeast: 2 * day, at: after(1))
        #expect(clock.unixMilliseconds(at: after(2)) == 2 * day + 1)
        #expect(clock.monotonicInstant(of: 2 * day + 1) == after(2))
        clock.resetAfterMachinePause()
        #expect(clock.unixMilliseconds(at: after(2)) == nil)
    }
}
