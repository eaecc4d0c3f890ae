import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding
import Testing

@Suite struct BackupRequestsTests {
    private func shardWithShortLog() throws -> LoneShard {
        var limits = ShardLimits()
        limits.logSlotsKeptForCatchUp = 1
        let shard = try LoneShard(limits: limits)
        shard.run()
        return shard
    }

    /// Writes twice and compacts the log, which takes about 6 s. Returns the slot up to which the log is compacted.
    private func writeAndCompact(_ shard: LoneShard) -> Slot {
        for _ in 0..<2 { _ = shard.ask(.write(SetString(key: [1], value: [2]))) }
        shard.tell(.tableDurable(upTo: shard.server.report.chosenUpTo))
        return shard.server.report.logCompactedUpTo
    }

    @Test func compactionKeepsLogForBackupUntilBackupGoesIdle() throws {
        let shard = try shardWithShortLog()
        _ = writeAndCompact(shard)
        let slot = shard.server.report.chosenUpTo
        #expect(shard.administer(.makeSnapshot) == nil)
        shard.run(for: .milliseconds(60_000))
        #expect(writeAndCompact(shard) == slot, "the snapshot is still being made")
        shard.tell(.snapshotReadyToSend(SnapshotDescriptor(slot: slot, byteCount: 1, fileHash: 1)))
        #expect(writeAndCompact(shard) == slot)
        shard.run(for: .milliseconds(20_000))
        _ = shard.administer(.readLog(from: slot.advanced(by: 2)))
        shard.run(for: .milliseconds(10_000))
        #expect(writeAndCompact(shard) == slot.next, "the backup has the first entry")
        shard.run(for: .milliseconds(30_000))
        #expect(writeAndCompact(shard) == shard.server.report.chosenUpTo.previous)
    }

    @Test func logEndRequestIsAnsweredOnlyByLeaderAfterARead() throws {
        let shard = try shardWithShortLog()
        let end = shard.server.report.chosenUpTo
        #expect(shard.administer(.findLogEnd) == .integerResult(Int(end.rawValue)))
        #expect(shard.administer(.readLog(from: end.next)) == .encodedResult(LogPage([], lastAvailableSlot: end).bytes))
        shard.holdsReads = true
        #expect(shard.administer(.findLogEnd) == nil)
        let follower = try LoneShard(nodes: 3)
        #expect(follower.administer(.findLogEnd) == .notLeader(nil))
    }

    @Test func pendingBackupRequestsAreBounded() throws {
        let shard = try shardWithShortLog()
        shard.holdsReads = true
        for task in [ShardOperatorTask.findLogEnd, .readLog(from: Slot(1))] {
            for _ in 0..<8 { #expect(shard.administer(task) == nil) }
            guard case .refused(let text)? = shard.administer(task) else { return #expect(Bool(false), "\(task) is taken") }
            #expect(text.hasPrefix("BUSY"))
        }
    }
}
