import DecreeReplica
import DecreeShardState
import Testing

@Suite struct LateClockResetTests {
    /// After a restart, the table applies a reset when the leader has long taken its time from the wall clocks.
    @Test func theShardsTimeDoesNotLag() throws {
        let shard = try LoneShard()
        shard.run()
        var report = TableExpiry(time: 0, nextExpiry: nil, expiredKeys: nil)
        report.clockOffset = ClockOffset(milliseconds: 1500)
        shard.tell(.expiry(report))
        #expect(abs(try #require(shard.server.report.clockLeadMilliseconds)) < 10)
    }
}
