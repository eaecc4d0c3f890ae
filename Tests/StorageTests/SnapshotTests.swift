import DecreeCommands
import DecreeHashing
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Synchronization
import Testing

@Suite struct SnapshotTests {
    let source = Replicas()
    let receiver = Replicas(owner: Replicas.owner(node: "dc2", id: 2))
    static let members = [Configuration.Member(node: NodeID(rawValue: 2), incarnation: Incarnation(rawValue: 0xDEF), isVoter: true)]

    /// A bootstrapped replica whose table has applied everything up to `last`.
    private func filled(_ replicas: Replicas, through last: UInt64, _ recorder: Recorder, value: String = "value") throws -> OpenReplica {
        let replica = try replicas.open(recorder)
        let entries = [opening] + (2..<max(last + 1, 2)).map { set($0, "key\($0)", value + "\($0)") }
        replica.ledger.commit(
            LedgerWrite(
                number: 1, promise: ballot(3), entries: entries, chosenUpTo: Slot(last),
                membership: Membership(stage: .bootstrapped, genesis: Self.members)))
        replica.table.apply(entries)
        return replica
    }

    private func transfer(_ from: OpenReplica, _ sent: Recorder, to other: OpenReplica) throws -> SnapshotDescriptor {
        from.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: false)
        let offer = try #require(sent.seen.offers.last.flatMap { $0 })
        for offset in stride(from: 0, to: offer.byteCount, by: SnapshotChunk.bytesMax) {
            other.snapshots.store(try chunk(from, sent, offer, offset))
        }
        return offer
    }

    private func chunk(_ from: OpenReplica, _ sent: Recorder, _ offer: SnapshotDescriptor, _ offset: UInt64) throws -> SnapshotChunk {
        from.snapshots.read(SnapshotChunkRequest(requestID: 1, snapshotSlot: offer.slot, offset: offset))
        return try #require(sent.seen.chunks.last.flatMap { $0 })
    }

    @Test func snapshotIsStandaloneSQLiteFileAsOfOneSlot() throws {
        let recorder = Recorder()
        let replica = try filled(source, through: 20, recorder)
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(20), mustBeNew: false)
        let offer = try #require(recorder.seen.offers.last.flatMap { $0 })
        #expect(offer.slot == Slot(20))
        let path = source.path + "/snapshots/20.sqlite"
        #expect(try shell(path, "PRAGMA journal_mode; PRAGMA integrity_check; SELECT count(*) FROM key_values") == "delete\nok\n19")
        #expect(try shell(path, "SELECT applied_up_to FROM state") == "20")
        #expect(!FileManager.default.fileExists(atPath: path + "-wal"))
        #expect(SnapshotVerification.findings(inReplica: source.path).map(\.severity) == [.intact])
        replica.close()
    }

    @Test(arguments: [(FeatureLevel.v7, "24|24|ABORT"), (.v8, "25|25|ROLLBACK")])
    func aSnapshotHasTheTableVersionOfItsFeatureLevel(level: FeatureLevel, expected: String) throws {
        let recorder = Recorder()
        let replica = try filled(source, through: 20, recorder)
        defer { replica.close() }
        let settings = ReplicatedSettings(level: level, alpha: Settings().alpha)
        let entry = SlottedEntry(slot: Slot(21), entry: Entry(ballot: ballot(3), stamp: .zero, content: .settings(settings)))
        replica.ledger.commit(
            LedgerWrite(number: 2, entries: [entry], chosenUpTo: Slot(21), settings: [ChosenSettings(slot: Slot(21), settings: settings)]))
        replica.table.apply([entry])
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(21), mustBeNew: false)
        let version = """
            SELECT DISTINCT user_version, (SELECT count(*) FROM migrations), iif(sql LIKE '%RAISE(ABORT%', 'ABORT', 'ROLLBACK')
            FROM pragma_user_version, sqlite_schema WHERE type = 'trigger'
            """
        #expect(try shell(source.path + "/snapshots/21.sqlite", version) == expected)
        #expect(SnapshotVerification.findings(inReplica: source.path).map(\.severity) == [.intact])
    }

    /// A table that is built from the snapshot has to shrink in small steps too.
    @Test func snapshotOmitsFreePagesAndKeepsIncrementalVacuum() throws {
        let recorder = Recorder()
        let replica = try filled(source, through: 50, recorder, value: String(repeating: "v", count: 8000))
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(50), mustBeNew: true)
        let deletion = entry(51, .write(DeleteKeys(keys: (2...40).map { bytes("key\($0)") })), answeredBelow: 51)
        replica.ledger.commit(LedgerWrite(number: 2, entries: [deletion], chosenUpTo: Slot(51)))
        replica.table.apply([deletion])
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(51), mustBeNew: true)
        let sql = "PRAGMA freelist_count; PRAGMA auto_vacuum; PRAGMA integrity_check; SELECT count(*) FROM key_values"
        #expect(try shell(source.tablePath(), "PRAGMA freelist_count") != "0")
        #expect(try shell(source.path + "/snapshots/51.sqlite", sql) == "0\n2\nok\n10")
        replica.close()
    }

    /// The replica joined as a learner, became a voter, and then turned out to have lost its state. Its old snapshot still names it as a
    /// learner, and must not make it a member again.
    @Test func recoveryFromOwnSnapshotDoesNotMakeReplicaAMemberAgain() throws {
        let recorder = Recorder()
        let replica = try filled(source, through: 20, recorder)
        let learner = Configuration.Member(node: NodeID(rawValue: 1), incarnation: Incarnation(rawValue: 0xABC), isVoter: false)
        let configuration = ChosenConfiguration(slot: Slot(9), configuration: Configuration(number: 2, members: [learner]))
        replica.ledger.commit(LedgerWrite(number: 2, configurations: [configuration]))
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(20), mustBeNew: false)
        replica.snapshots.recordVerificationResult(Slot(20), .confirmedByQuorum)
        replica.ledger.commit(LedgerWrite(number: 3, membership: Membership(stage: .notMember, genesis: Self.members)))
        replica.close()
        try FileManager.default.removeItem(atPath: source.tablePath())
        let again = try source.open(recorder)
        #expect(recorder.seen.notices.contains { $0.contains("from this replica's own snapshot at slot 20") }, "\(recorder.seen.notices)")
        #expect(again.ledgerState.membership.stage == .notMember)
        again.close()
    }

    @Test func tableBehindTheRequestedSlotOffersNoSnapshot() throws {
        let recorder = Recorder()
        let replica = try filled(source, through: 20, recorder)
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(21), mustBeNew: false)
        #expect(recorder.seen.offers == [nil])
        replica.close()
    }

    @Test func onlyTheNewestSnapshotsAreKept() throws {
        let recorder = Recorder()
        let replica = try filled(source, through: 20, recorder)
        for slot: UInt64 in 21...25 {
            let next = set(slot, "more", "\(slot)")
            replica.ledger.commit(LedgerWrite(number: slot, entries: [next], chosenUpTo: Slot(slot)))
            replica.table.apply([next])
            replica.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: true)
        }
        #expect(recorder.seen.offers.map { $0?.slot } == (21...25).map { Slot($0) })
        let names = try FileManager.default.contentsOfDirectory(atPath: source.path + "/snapshots").sorted()
        #expect(names.count == source.limits.snapshotsKeptMax * 2 && names.contains("25.sqlite"), "\(names)")
        replica.close()
    }

    @Test func installedSnapshotReplacesTheTable() throws {
        let (sent, received) = (Recorder(), Recorder())
        let from = try filled(source, through: 40, sent, value: String(repeating: "v", count: 30_000))
        let to = try receiver.open(received, incarnation: 0xDEF)
        // Accepted entries above and below the snapshot's slot. The one below was not chosen, and must not remain in the log.
        let accepted = [set(39, "key39", "another"), set(41, "key41", "later")]
        to.ledger.commit(LedgerWrite(number: 1, promise: ballot(9), entries: accepted))
        let offer = try transfer(from, sent, to: to)
        #expect(offer.byteCount > UInt64(3 * SnapshotChunk.bytesMax))
        to.snapshots.install(slot: offer.slot, replayThrough: offer.slot)
        #expect(received.seen.refusals.isEmpty && received.seen.failures.isEmpty)
        let installed = try #require(received.seen.installed.first)
        #expect(installed.slot == Slot(40) && installed.appliedUpTo == Slot(40) && installed.stamp == Stamp(rawValue: 1_700_000_000_040))
        to.table.read([.count])
        #expect(received.seen.answers.last == .integer(39))
        to.close()
        from.close()
        #expect(!FileManager.default.fileExists(atPath: receiver.tablePath(1)))
        #expect(try shell(receiver.linkPath, "SELECT slot FROM freshness") == "40")
        let again = try receiver.open(incarnation: 0xDEF)
        #expect(
            again.backgroundReplayLastSlot == Slot(40) && again.ledgerState.chosenUpTo == Slot(40)
                && again.ledgerState.compactedUpTo == Slot(40))
        #expect(again.ledgerState.promise == ballot(9) && again.ledgerState.entries.map(\.slot) == [Slot(41)])
        again.close()
        #expect(receiver.tableFindings.map(\.severity) == [.intact])
    }

    @Test func logEntriesAfterTheSnapshotAreReplayedOnInstall() throws {
        let (sent, received) = (Recorder(), Recorder())
        let from = try filled(source, through: 20, sent)
        let to = try receiver.open(received, incarnation: 0xDEF)
        to.ledger.commit(LedgerWrite(number: 1, entries: (21...25).map { set($0, "key\($0)", "value") }))
        let offer = try transfer(from, sent, to: to)
        to.snapshots.install(slot: offer.slot, replayThrough: Slot(24))
        #expect(received.seen.installed.first?.appliedUpTo == Slot(24))
        to.table.read([.count])
        #expect(received.seen.answers.last == .integer(23))
        to.close()
        from.close()
    }

    /// A shell delays the installation of a snapshot. No other snapshot is made during that time.
    @Test func snapshotRequestsDuringInstallAreAnsweredAfterItInOrder() throws {
        let (sent, received) = (Recorder(), Recorder())
        let from = try filled(source, through: 40, sent)
        let to = try filled(receiver, through: 10, received)
        to.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: false)
        #expect(received.seen.offers.map { $0?.slot } == [Slot(10)])
        let offer = try transfer(from, sent, to: to)
        let shell = try Connection(path: receiver.ledgerPath, access: .readWrite, busyTimeout: 0)
        try shell.execute("BEGIN IMMEDIATE")
        to.snapshots.install(slot: offer.slot, replayThrough: offer.slot)
        to.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: true)
        to.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: false)
        #expect(received.seen.offers.map { $0?.slot } == [Slot(10)], "the one that is kept is not of this moment")
        try shell.execute("ROLLBACK")
        receiver.executor.runDelayed()
        #expect(received.seen.offers.map { $0?.slot } == [Slot(10), Slot(40), Slot(40)])
        to.close()
        from.close()
    }

    @Test func transferResumesAfterARestart() throws {
        let sent = Recorder()
        let from = try filled(source, through: 200, sent, value: String(repeating: "v", count: 30_000))
        from.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: false)
        let offer = try #require(sent.seen.offers.last.flatMap { $0 })
        let to = try receiver.open(incarnation: 0xDEF)
        let size = UInt64(SnapshotChunk.bytesMax)
        for number: UInt64 in 0..<17 { to.snapshots.store(try chunk(from, sent, offer, number * size)) }
        to.close()
        let received = Recorder()
        let again = try receiver.open(received, incarnation: 0xDEF)
        // A chunk that leaves a gap is not stored. The answer tells where to continue: after the last synced byte.
        again.snapshots.store(try chunk(from, sent, offer, offer.byteCount - 10))
        #expect(received.seen.storedUpTo == [16 * size])
        for offset in stride(from: 16 * size, to: offer.byteCount, by: Int(size)) {
            again.snapshots.store(try chunk(from, sent, offer, offset))
        }
        again.snapshots.install(slot: offer.slot, replayThrough: offer.slot)
        #expect(received.seen.installed.map(\.slot) == [Slot(200)])
        again.close()
        from.close()
    }

    @Test(arguments: [true, false]) func corruptSnapshotIsRefusedAndDeleted(isHashKept: Bool) throws {
        let (sent, received) = (Recorder(), Recorder())
        let from = try filled(source, through: 20, sent)
        from.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: false)
        let offer = try #require(sent.seen.offers.last.flatMap { $0 })
        let intact = try chunk(from, sent, offer, 0)
        if !isHashKept { _ = try shell(source.path + "/snapshots/20.sqlite", tableOfRelease5) }
        var bytes = [UInt8](try fileContents(source.path + "/snapshots/20.sqlite"))
        let place = try #require(bytes.indices.first { bytes[$0...].starts(with: Array("value7".utf8)) })
        bytes[place] ^= 1
        // Release 0.5.0 hashes a file that its disk may already have corrupted. Then the checksums of the rows reveal the damage.
        let hash = isHashKept ? offer.fileHash : Checksum.of(bytes)
        let to = try receiver.open(received, incarnation: 0xDEF)
        to.snapshots.store(SnapshotChunk(slot: 20, byteCount: UInt64(bytes.count), hash: hash, offset: 0, bytes: bytes))
        to.snapshots.install(slot: Slot(20), replayThrough: Slot(20))
        #expect(received.seen.installed.isEmpty && received.seen.failures.isEmpty)
        #expect(received.seen.refusals.count == 1)
        #expect(received.seen.refusals.first?.contains(isHashKept ? "its hash is another" : "does not match") == true)
        #expect(try FileManager.default.contentsOfDirectory(atPath: receiver.path + "/snapshots") == [])
        // The same snapshot again, this time intact.
        to.snapshots.store(intact)
        to.snapshots.install(slot: Slot(20), replayThrough: Slot(20))
        #expect(received.seen.installed.map(\.slot) == [Slot(20)])
        to.close()
        from.close()
    }

    @Test func snapshotCorruptedOnTheReceiversDiskIsRefused() throws {
        let (sent, received) = (Recorder(), Recorder())
        let from = try filled(source, through: 200, sent, value: String(repeating: "v", count: 30_000))
        let to = try receiver.open(received, incarnation: 0xDEF)
        let offer = try transfer(from, sent, to: to)
        #expect(sent.seen.snapshotProgressCount > 5)
        try editFile(receiver.path + "/snapshots/incoming-200.part") { $0[3_000_000] ^= 1 }
        to.snapshots.install(slot: offer.slot, replayThrough: offer.slot)
        #expect(received.seen.installed.isEmpty && received.seen.refusals.count == 1)
        to.close()
        from.close()
    }

    @Test func deletingUnfinishedSnapshotFileFailsOnlyThatSnapshot() throws {
        let recorder = Recorder()
        let replica = try filled(source, through: 100, recorder, value: String(repeating: "v", count: 120_000))
        replica.close()
        let making = source.path + "/snapshots/making.sqlite"
        let again = try source.open(recorder)
        recorder.onSnapshotProgress.withLock { $0 = { unlink(making) } }
        again.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: true)
        #expect(recorder.seen.offers == [nil] && recorder.seen.failures.isEmpty)
        again.close()
    }

    @Test func anotherClustersSnapshotIsRefused() throws {
        let other = Replicas(owner: Replicas.owner(cluster: "other"))
        let (sent, received) = (Recorder(), Recorder())
        let from = try filled(other, through: 20, sent)
        let to = try receiver.open(received, incarnation: 0xDEF)
        let offer = try transfer(from, sent, to: to)
        to.snapshots.install(slot: offer.slot, replayThrough: offer.slot)
        #expect(received.seen.refusals.first?.contains("cluster other") == true)
        to.close()
        from.close()
    }

    @Test func snapshotCorruptedOnDiskIsNotServed() throws {
        let recorder = Recorder()
        let replica = try filled(source, through: 20, recorder)
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: false)
        replica.snapshots.recordVerificationResult(Slot(20), .confirmedByQuorum)
        replica.close()
        let path = source.path + "/snapshots/20.sqlite"
        let file = try FileHandle(forUpdating: URL(fileURLWithPath: path))
        try file.seek(toOffset: 9000)
        try file.write(contentsOf: [0x55])
        try file.close()
        #expect(SnapshotVerification.findings(inReplica: source.path).map(\.severity) == [.repairable])
        let later = Recorder()
        let again = try source.open(later)
        again.snapshots.read(SnapshotChunkRequest(requestID: 1, snapshotSlot: Slot(20), offset: 0))
        #expect(later.seen.chunks == [nil])
        #expect(later.seen.notices.contains { $0.contains("20.sqlite is not what was written") })
        again.snapshots.findOrMakeSnapshot(atLeast: Slot(20), mustBeNew: false)
        #expect(later.seen.offers.last.flatMap { $0 }?.slot == Slot(20))
        again.close()
        #expect(SnapshotVerification.findings(inReplica: source.path).map(\.severity) == [.intact])
    }

    /// Another process writes the byte, because closing a table's file here would release SQLite's locks on it.
    private func spoil(_ path: String) throws {
        let script = #"printf X | dd of="$0" bs=1 conv=notrunc seek=$(grep -abo value7 "$0" | head -1 | cut -d: -f1)"#
        try run("/bin/sh", ["-c", script, path])
    }

    @Test(arguments: [false, true]) func aSnapshotThatIsDamagedWhileTheNodeRunsIsNotOfferedAgain(isFresh: Bool) throws {
        let recorder = Recorder()
        let replica = try filled(source, through: 20, recorder)
        defer { replica.close() }
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: false)
        replica.snapshots.recordVerificationResult(Slot(20), .confirmedByQuorum)
        try spoil(source.path + "/snapshots/20.sqlite")
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: isFresh)
        let offer = try #require(recorder.seen.offers.last.flatMap { $0 })
        #expect(Checksum.of(try chunk(replica, recorder, offer, 0).bytes) == offer.fileHash)
        #expect(recorder.seen.notices.contains { $0.contains("20.sqlite is not what was written") })
    }

    @Test(arguments: ["rm", "truncate -s 100"]) func deletedOrTruncatedSnapshotFailsOnlyItsTransfer(command: String) throws {
        let recorder = Recorder()
        let replica = try filled(source, through: 20, recorder)
        defer { replica.close() }
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: false)
        try run("/bin/sh", ["-c", command + #" "$0""#, source.path + "/snapshots/20.sqlite"])
        replica.snapshots.read(SnapshotChunkRequest(requestID: 1, snapshotSlot: Slot(20), offset: 0))
        #expect(recorder.seen.chunks == [nil])
        #expect(recorder.seen.failures == [])
    }

    @Test func snapshotContainsExactlyTheAnnouncedSlot() throws {
        let recorder = Recorder()
        let replica = try filled(source, through: 20, recorder, value: String(repeating: "v", count: 150_000))
        defer { replica.close() }
        source.executor.runDelayed()
        let next = set(21, "key2", "changed")
        replica.ledger.commit(LedgerWrite(number: 2, entries: [next], chosenUpTo: Slot(21)))
        replica.table.apply([next])
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: true)
        #expect(recorder.seen.sealed == [Slot(21)])
        #expect(try shell(source.path + "/snapshots/21.sqlite", "SELECT value FROM keys WHERE key = 'key2'") == "changed")
        #expect(SnapshotVerification.findings(inReplica: source.path).map(\.severity) == [.intact])
    }

    @Test func checkpointReportsTheTablesDurableSlot() throws {
        let recorder = Recorder()
        let replica = try filled(source, through: 20, recorder)
        #expect(recorder.seen.durableUpTo == [])
        for _ in 0..<3 { source.executor.runDelayed() }
        #expect(recorder.seen.durableUpTo == [Slot(20)])
        replica.close()
        let later = Recorder()
        let again = try source.open(later)
        for _ in 0..<3 { source.executor.runDelayed() }
        #expect(later.seen.durableUpTo == [Slot(20)], "what opening has found is said, too")
        again.close()
    }
}
