import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import Testing

@Suite("A shard and its disk")
struct StorageLifeTests {
    private func set(_ key: String) -> Mutation {
        .write(SetString(key: [UInt8](key.utf8), value: [1]))
    }

    @Test func fullDiskAcceptsOnlyDeletes() throws {
        let shard = try LoneShard()
        shard.run()
        #expect(shard.ask(set("a")) == .outcome(.set(isApplied: true, previous: nil)))
        shard.tell(.freeSpaceChanged(hasFreeSpace: false))
        #expect(!shard.server.report.hasFreeDiskSpace)
        guard case .failed(.diskFull) = shard.ask(set("b")) else { return #expect(Bool(false), "a write was let in without room") }
        guard case .failed(.diskFull) = shard.ask(.write(Increment(key: [1], by: 1))) else {
            return #expect(Bool(false), "as was this one")
        }
        #expect(shard.ask(.write(DeleteKeys(keys: [[UInt8]("a".utf8)]))) == .outcome(.integer(1)))
        shard.tell(.freeSpaceChanged(hasFreeSpace: true))
        #expect(shard.ask(set("b")) == .outcome(.set(isApplied: true, previous: nil)), "it recovers by itself")
    }

    @Test func logIsCompactedExceptForItsTail() throws {
        var limits = ShardLimits()
        limits.logSlotsKeptForCatchUp = 3
        let shard = try LoneShard(limits: limits)
        shard.run()
        for number in 0..<10 { _ = shard.ask(set("\(number)")) }
        let chosen = shard.server.report.chosenUpTo
        shard.tell(.tableDurable(upTo: chosen))
        #expect(shard.compactions.last?.upTo == chosen.advanced(by: -3))
        #expect(shard.compactions.last?.durable == chosen)
        #expect(shard.server.report.logCompactedUpTo == chosen.advanced(by: -3))
        shard.hear(
            .snapshotWanted(
                SnapshotRequest(atLeast: 1, slot: chosen.rawValue - 5, offset: 0, supportedLevel: FeatureLevel.newest.rawValue)), from: 2)
        for number in 0..<10 { _ = shard.ask(set("\(number)")) }
        shard.tell(.tableDurable(upTo: shard.server.report.chosenUpTo))
        #expect(shard.server.report.logCompactedUpTo == chosen.advanced(by: -3), "who takes a snapshot will want what is behind it")
    }

    /// An idle table reports nothing more.
    @Test func idleLogIsCompactedWhenDiskFills() throws {
        let shard = try LoneShard()
        shard.run()
        for number in 0..<10 { _ = shard.ask(set("\(number)")) }
        let durable = shard.server.report.chosenUpTo.advanced(by: -2)
        shard.tell(.tableDurable(upTo: durable))
        #expect(shard.server.report.logCompactedUpTo == .none)
        shard.tell(.freeSpaceChanged(hasFreeSpace: false))
        #expect(shard.compactions.last?.upTo == durable)
    }

    /// The peer finds a snapshot at a node of its own release, or after it has been upgraded.
    @Test func peerWithAnOlderReleaseGetsNoSnapshot() throws {
        let shard = try LoneShard()
        shard.run()
        var problems: [ShardProblem] = []
        shard.server.onEvent = { if case .problem(let problem) = $0 { problems.append(problem) } }
        for _ in 0..<3 {
            shard.hear(
                .snapshotWanted(SnapshotRequest(atLeast: 1, slot: 0, offset: 0, supportedLevel: FeatureLevel.floor.rawValue)), from: 2)
        }
        #expect(shard.sent.count { $0.message == .snapshotUnavailable } == 3)
        #expect(problems == [.releaseTooOldForSnapshot(NodeID(rawValue: 2))], "said once")
        #expect(shard.snapshotCalls == [])
    }

    @Test func lostTableIsRestoredFromAPeersSnapshot() throws {
        let shard = try LoneShard(nodes: 3, awaiting: Slot(100))
        shard.run()
        let request = SnapshotRequest(atLeast: 100, slot: 0, offset: 0, supportedLevel: FeatureLevel.newest.rawValue)
        #expect(shard.sent.last { $0.message == .snapshotWanted(request) } != nil)
        #expect(shard.server.report.snapshotFetchProgress?.totalBytes == 0)
        let asked = try #require(shard.sent.last).to.rawValue
        let chunk = SnapshotChunk(slot: 120, byteCount: 3, hash: 7, offset: 0, bytes: [1, 2, 3])
        shard.hear(.snapshotChunk(chunk), from: asked)
        #expect(shard.snapshotCalls == ["store 120 at 0"])
        shard.tell(.snapshotBytesStored(slot: Slot(120), upTo: 3))
        #expect(shard.snapshotCalls.last == "install 120 through 100")
        shard.tell(
            .snapshotInstalled(
                InstalledSnapshot(
                    slot: Slot(120), appliedUpTo: Slot(120), stamp: .zero, configurations: [],
                    membership: Membership(stage: .bootstrapped, genesis: []))))
        #expect(shard.server.report.appliedUpTo == Slot(120))
        #expect(shard.server.report.logCompactedUpTo == Slot(120), "the log begins behind it")
        #expect(shard.server.report.snapshotFetchProgress == nil)
        let calls = shard.snapshotCalls.count
        shard.run(for: .milliseconds(20_000))
        #expect(shard.snapshotCalls.count == calls, "nothing is asked where nothing is wanted")
    }

    @Test func refusedSnapshotIsFetchedFromAnotherPeer() throws {
        let shard = try LoneShard(nodes: 3, awaiting: Slot(100))
        shard.run()
        let asked = try #require(shard.sent.last).to
        let chunk = SnapshotChunk(slot: 120, byteCount: 3, hash: 7, offset: 0, bytes: [1, 2, 3])
        shard.hear(.snapshotChunk(chunk), from: asked.rawValue)
        shard.tell(.snapshotBytesStored(slot: Slot(120), upTo: 3))
        shard.tell(.snapshotRefused(slot: Slot(120), "a bit has flipped"))
        #expect(shard.problems == [.snapshotRefused(Slot(120), "a bit has flipped")])
        #expect(shard.sent.last.map { $0.to != asked } == true)
    }

    @Test func snapshotsAreMadeAndReadForABackup() throws {
        let shard = try LoneShard()
        shard.run()
        var made: AdministrationReply?
        shard.server.administer(.makeSnapshot) { made = $0 }
        #expect(shard.snapshotCalls == ["offer 0 fresh"])
        let offer = SnapshotDescriptor(slot: Slot(9), byteCount: 7, fileHash: 3)
        shard.tell(.snapshotReadyToSend(offer))
        #expect(made == .snapshot(offer))
        #expect(shard.server.report.newestSnapshot == offer)
        var read: AdministrationReply?
        shard.server.administer(.readSnapshot(slot: Slot(9), offset: 0)) { read = $0 }
        let token: UInt64 = 1 << 63 + 1
        #expect(shard.snapshotCalls.last == "read 9 at 0 for \(token)")
        let chunk = SnapshotChunk(slot: 9, byteCount: 7, hash: 3, offset: 0, bytes: [1, 2, 3, 4, 5, 6, 7])
        shard.tell(.snapshotChunkRead(SnapshotChunkRequest(requestID: token, snapshotSlot: Slot(9), offset: 0), chunk))
        #expect(read == .encodedResult(chunk.bytes))
        shard.server.administer(.readSnapshot(slot: Slot(8), offset: 0)) { read = $0 }
        shard.tell(.snapshotChunkRead(SnapshotChunkRequest(requestID: token + 1, snapshotSlot: Slot(8), offset: 0), nil))
        #expect(read == .refused("ERR the snapshot at slot 8 is not kept any more: make a new one"))
    }

    @Test func backupErrorSaysHowMuchDiskSpaceIsMissing() throws {
        let shard = try LoneShard()
        var made: AdministrationReply?
        shard.server.administer(.makeSnapshot) { made = $0 }
        shard.tell(.noDiskSpaceForSnapshot(DiskShortage(missingBytes: 3 << 20 + 1)))
        shard.tell(.snapshotReadyToSend(nil))
        #expect(made == .refused("UNAVAILABLE this node needs 4 MiB more room on its disk to make a snapshot of shard1"))
    }

    @Test func diskShortageIsLoggedOnceAndReportedWhileItRecurs() throws {
        let shard = try LoneShard()
        let shortage = DiskShortage(missingBytes: 1)
        for _ in 0..<20 { shard.tell(.noDiskSpaceForSnapshot(shortage)) }
        #expect(shard.problems == [.noDiskSpaceForSnapshot(shortage)])
        #expect(shard.server.report.snapshotDiskShortage == shortage)
        shard.run(for: .milliseconds(30_000))
        #expect(shard.server.report.snapshotDiskShortage == nil)
    }

    @Test func peersAreAskedForTheirHashesBeforeASnapshotIsFinished() throws {
        let shard = try LoneShard(nodes: 3, awaiting: Slot(5))
        let members = shard.server.report.members
        shard.tell(
            .snapshotInstalled(
                InstalledSnapshot(
                    slot: Slot(9), appliedUpTo: Slot(9), stamp: Stamp(rawValue: 1),
                    configurations: [ChosenConfiguration(slot: .none, configuration: Configuration(number: 1, members: members))],
                    settings: [ChosenSettings(slot: Slot(1), settings: ReplicatedSettings(level: .newest, alpha: 64))],
                    membership: Membership(stage: .bootstrapped, genesis: members))))
        shard.tell(.snapshotSlotDetermined(Slot(9)))
        #expect(shard.sent.filter { $0.message == .rowsHashWanted(slot: 9) }.map(\.to.rawValue) == [2, 3])
    }

    @Test func snapshotRequestQueueIsBounded() throws {
        let shard = try LoneShard()
        var replies: [AdministrationReply] = []
        for _ in 0..<9 { shard.server.administer(.makeSnapshot) { replies.append($0) } }
        #expect(replies == [.refused("BUSY shard1 is making or reading other snapshots; try again")])
    }

    @Test func onlyTheLeaderReplacesMembersAndNeverItself() throws {
        let follower = try LoneShard(nodes: 3)
        follower.run()
        #expect(follower.administer(.replaceMember(NodeID(rawValue: 2))) == .notLeader(nil))
        let leader = try LoneShard()
        leader.run()
        guard case .refused(let text) = leader.administer(.replaceMember(NodeID(rawValue: 1))) else {
            return #expect(Bool(false), "it leads")
        }
        #expect(text.hasPrefix("ERR the node that leads can't be replaced"))
    }

    @Test func tableHashAgreedByQuorumIsAppendedToLog() throws {
        let shard = try LoneShard()
        shard.run()
        _ = shard.ask(set("a"))
        let slots = shard.server.report.chosenUpTo
        shard.tell(.periodicTableHashReady(TableHash(slot: slots, value: 5)))
        #expect(shard.server.report.tableHash == TableHash(slot: slots, value: 5))
        #expect(shard.server.report.chosenUpTo > slots, "the agreement is an entry")
        #expect(shard.problems == [])
    }
}
