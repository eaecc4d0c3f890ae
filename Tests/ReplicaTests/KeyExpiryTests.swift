import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import Testing

/// The leader's time changes while its table searches for expired keys. The table reports each key only once.
@Suite struct KeyExpiryTests {
    private let shard: LoneShard
    private let key: [UInt8] = [7]

    init() throws {
        shard = try LoneShard()
        shard.run(for: .milliseconds(5_000))
        shard.heldSearches = []
    }

    @Test func expirySearchRestartsAfterTheLeaderLosesTheGroupTime() throws {
        try beginSearch()
        // The next heartbeat treats this as a pause of the machine. The iteration after it would restore the group's time.
        shard.wallClockLead = .milliseconds(60_000)
        shard.now = shard.now + .milliseconds(1_000)
        shard.server.endEventLoopIteration()
        try #require(leaderTime == nil)
        finishSearch()
        #expect(removalTimes.isEmpty)
        let areFromStart: [Bool]? = shard.heldSearches?.map { $0.fromStart }
        try #require(areFromStart == [false, true])
        finishSearch()
        #expect(removalTimes.count == 1)
    }

    @Test func expiredKeysAreRemovedAsOfSearchTimeIfClockGoesBack() throws {
        // A correction is due after a second, and moves the time by up to a thousandth of the span since the last one.
        // The first one here leaves the time at a whole millisecond, and the second one in the middle of one.
        jump(by: .milliseconds(2_000))
        shard.wallClockLead = .milliseconds(-100)
        jump(by: .milliseconds(1_500))
        let moment = TimeSpan(nanoseconds: 100_000)
        jump(by: TimeSpan.milliseconds(1_000) - moment)
        let searchedAt = try beginSearch()
        jump(by: moment)
        let corrected = try #require(leaderTime)
        try #require(corrected < searchedAt)
        finishSearch()
        #expect(removalTimes == [searchedAt])
    }

    /// The group's time. Nil while the leader does not know it.
    private var leaderTime: UInt64? {
        guard let lead = shard.server.report.millisecondsAheadOfWallClock else { return nil }
        return UInt64(Int64(shard.wallClockStamp.rawValue) + lead)
    }

    /// The times of the applied entries that remove the key.
    private var removalTimes: [UInt64] {
        shard.commands.compactMap { (encoded: [UInt8]) -> UInt64? in
            guard let command = try? SessionCommand(bytes: encoded), case .removeExpired(let keys, _) = command.mutation else { return nil }
            return keys == [key] ? command.time : nil
        }
    }

    /// Lets time pass, with no iteration before its end.
    private func jump(by span: TimeSpan) {
        shard.now = shard.now + span
        shard.scheduleEndOfIteration()
        shard.run(for: .zero)
    }

    /// Reports that a key is due, and returns the time of the search that follows.
    @discardableResult private func beginSearch() throws -> UInt64 {
        shard.server.handleStorageEvent(
            .keyExpiryReported(KeyExpiryReport(newestAppliedEntryTime: 0, nextKeyExpiryTime: 1, expiredKeys: nil)))
        shard.run(for: .zero)
        let time: UInt64? = shard.heldSearches?.last?.time
        return try #require(time)
    }

    private func finishSearch() {
        shard.tell(.keyExpiryReported(KeyExpiryReport(newestAppliedEntryTime: 0, nextKeyExpiryTime: nil, expiredKeys: [key])))
    }
}
