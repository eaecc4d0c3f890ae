import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite("A table is held against what a quorum has")
struct TableComparisonTests {
    let replicas = Replicas()
    let recorder = Recorder()

    /// A bootstrapped replica. Its log ends one slot after the first slot at which tables are compared.
    private func filled(agreeing hash: (UInt64) -> UInt64) throws -> OpenReplica {
        let replica = try replicas.open(recorder)
        let entries = [opening] + (2...1024).map { set($0, "key\($0 % 100)", "value\($0)") }
        let member = Configuration.Member(node: NodeID(rawValue: 1), incarnation: Incarnation(rawValue: 0xABC))
        replica.ledger.commit(
            LedgerWrite(
                number: 1, promise: ballot(3), entries: entries, chosenUpTo: Slot(1024),
                membership: Membership(stage: .bootstrapped, genesis: [member])))
        replica.table.apply(entries)
        let own = try #require(recorder.seen.hashes.last)
        let agreement = entry(1025, .compareTables(slot: 1024, hash: hash(own.value)), answeredBelow: 1)
        replica.ledger.commit(LedgerWrite(number: 2, entries: [agreement], chosenUpTo: Slot(1025)))
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(1024), mustBeNew: false)
        replica.table.apply([agreement])
        return replica
    }

    @Test func tableThatDiffersFromTheQuorumIsRebuiltFromTheLog() throws {
        try filled { $0 &+ 1 }.close()
        #expect(recorder.seen.damages.first?.contains("differs from what a quorum has at slot 1024") == true)
        #expect(recorder.seen.failures.count == 1)
        // The log still contains the other hash, so the rebuilt table differs from it too.
        let later = Recorder()
        let again = try replicas.open(later)
        #expect(later.seen.notices.contains { $0.contains("it is made again, from the log") }, "\(later.seen.notices)")
        #expect(!later.seen.notices.contains { $0.contains("own snapshot") }, "the snapshot may be as wrong as the table")
        again.close()
    }

    @Test func tableThatMatchesTheQuorumIsKept() throws {
        let replica = try filled { $0 }
        #expect(recorder.seen.failures.isEmpty)
        replica.close()
    }

    @Test func snapshotContradictedByAQuorumInvalidatesItsTable() throws {
        let replica = try filled { $0 }
        replica.snapshots.recordVerificationResult(Slot(1024), .contradictedByQuorum)
        #expect(recorder.seen.damages.first?.contains("a snapshot of it has other rows") == true)
        replica.close()
        let later = Recorder()
        try replicas.open(later).close()
        #expect(later.seen.notices.contains { $0.contains("it is made again, from the log") }, "\(later.seen.notices)")
    }

    @Test func tableHashIsAvailableForEachRecentSlot() throws {
        let replica = try filled { $0 }
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: true)
        let rows = try #require(recorder.seen.offers.last.flatMap { $0 }?.rowsHashAwaitingQuorum)
        for slot: UInt64 in [rows.slot.rawValue, 1, 500, 501, 1026] { replica.table.requestTableHash(at: Slot(slot)) }
        let hashes = recorder.seen.rowsHashes
        #expect(hashes[0] == rows)
        #expect(hashes[1]?.value == 0 && hashes[2]?.value != hashes[3]?.value)
        #expect(hashes[4] == nil, "it has not been applied")
        replica.close()
    }

    @Test func tableFromSnapshotIsUnverifiedUntilItsHashMatchesQuorum() throws {
        let replica = try filled { $0 }
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: true)
        let offer = try #require(recorder.seen.offers.last.flatMap { $0 })
        #expect(offer.rowsHashAwaitingQuorum?.isFromUnverifiedSnapshot == false)
        let (receiver, received) = (Replicas(owner: Replicas.owner(node: "dc2", id: 2)), Recorder())
        let copy = try receiver.open(received)
        for offset in stride(from: 0, to: offer.byteCount, by: SnapshotChunk.bytesMax) {
            replica.snapshots.read(SnapshotChunkRequest(requestID: 1, snapshotSlot: offer.slot, offset: offset))
            copy.snapshots.store(try #require(recorder.seen.chunks.last.flatMap { $0 }))
        }
        copy.snapshots.install(slot: offer.slot, replayThrough: offer.slot)
        copy.table.requestTableHash(at: offer.slot)
        #expect(
            received.seen.rowsHashes.last
                == TableHash(slot: offer.slot, value: try #require(offer.rowsHashAwaitingQuorum?.value), isFromUnverifiedSnapshot: true))
        let first = offer.slot.rawValue + 1
        copy.table.apply((first...2048).map { set($0, "more", "\($0)") })
        let hash = try #require(received.seen.hashes.last)
        #expect(hash.slot == Slot(2048) && hash.isFromUnverifiedSnapshot)
        copy.table.apply([entry(2049, .compareTables(slot: 2048, hash: hash.value), answeredBelow: 1)])
        copy.table.requestTableHash(at: Slot(2049))
        #expect(received.seen.rowsHashes.last.flatMap { $0 }?.isFromUnverifiedSnapshot == false)
        copy.close()
        replica.close()
    }
}
