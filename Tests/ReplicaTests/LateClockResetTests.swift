import DecreeReplica
import DecreeShardState
import Testing

@Suite struct LateClockResetTests {
    /// After a restart, the table applies a clock reset long after the leader took its time from the wall clocks.
    @Test func replayedClockResetDoesNotMakeShardTimeLag() throws {
        let shard = try LoneShard()
        shard.run()
        var report = KeyExpiryReport(newestAppliedEntryTime: 0, nextKeyExpiryTime: nil, expiredKeys: nil)
        report.totalClockSetback = ClockOffset(milliseconds: 1500)
        shard.tell(.keyExpiryReported(report))
        #expect(abs(try #require(shard.server.report.millisecondsAheadOfWallClock)) < 10)
    }
}
