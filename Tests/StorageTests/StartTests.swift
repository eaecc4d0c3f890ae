import DecreePaxos
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// Tests what a ledger records about its own boots, and about those of its peers.
@Suite struct StartTests {
    let replicas = Replicas()

    private func identity(_ node: UInt16, count: UInt64, number: UInt32) -> ReplicaIdentity {
        ReplicaIdentity(node: NodeID(rawValue: node), incarnation: Incarnation(rawValue: .max), boot: Boot(count: count, number: number))
    }

    @Test func bootIsDurableOnceTheLedgerIsOpen() throws {
        // The replica is not closed, as if the process were killed.
        let first = try replicas.open(incarnation: 7)
        #expect(first.ledgerState.starts == [Boot(count: 1, number: 7)])
        let second = try replicas.crashed().open(incarnation: 8)
        #expect(second.ledgerState.starts == [Boot(count: 1, number: 7), Boot(count: 2, number: 8)])
        #expect(second.ledgerState.identity.boot == Boot(count: 2, number: 8))
    }

    @Test func peersBootsAndPromisesSurviveARestart() throws {
        let ballot = Ballot(round: 9, node: NodeID(rawValue: 2))
        let memories = [
            StoredPeerRecord(replica: identity(2, count: 5, number: .max), promised: ballot),
            StoredPeerRecord(replica: identity(3, count: 1, number: 1), promised: .zero),
        ]
        let first = try replicas.open()
        first.ledger.commit(
            LedgerWrite(number: 1, peers: [StoredPeerRecord(replica: identity(2, count: 4, number: 3), promised: .zero)] + memories))
        first.close()
        #expect(try replicas.open().ledgerState.peers == memories)
    }

    @Test func detectedLedgerRollbackIsRememberedAcrossRestart() throws {
        let first = try replicas.open()
        let membership = Membership(stage: .notMember, genesis: [], reporter: NodeID(rawValue: 3))
        first.ledger.commit(LedgerWrite(number: 1, membership: membership))
        first.close()
        #expect(try replicas.open().ledgerState.membership == membership)
        #expect(try shell(replicas.ledgerPath, "SELECT witness_id FROM older_copy") == "3")
    }

    @Test func ledgerSaysThatALeaseMayBeGrantedUnlessItHasRecordedOtherwise() throws {
        for (number, value) in [(1, false), (2, true), (3, false)] as [(UInt64, Bool)] {
            let replica = try replicas.open()
            #expect(replica.ledgerState.mayHaveGranted == !value)
            replica.ledger.commit(LedgerWrite(number: number, mayHaveGranted: value))
            replica.close()
        }
    }

    /// With an outdated number, each start would run all migrations in memory.
    @Test func newFilesHaveTheChecksumsOfIntactViewsAndTriggers() throws {
        try replicas.open().close()
        let found = try [replicas.ledgerPath, replicas.tablePath()].map {
            try ViewsAndTriggers.checksum(in: Connection(path: $0, access: .readOnly, busyTimeout: 0))
        }
        #expect(found == ViewsAndTriggers.intactChecksums)
    }

    /// A ledger of release 0.1.0 only counts its boots.
    @Test func ledgerMigrationKeepsBootCount() throws {
        try replicas.open().close()
        try replicas.open().close()
        try replicas.beforePlaces()
        let upgraded = try replicas.open(incarnation: 9)
        #expect(upgraded.ledgerState.starts == [Boot(count: 2, number: 0), Boot(count: 3, number: 9)])
        upgraded.close()
        #expect(try replicas.open(incarnation: 10).ledgerState.starts.count == 3)
    }

    /// With a wrong number, an intact directory would be mistaken for an older copy, or an older copy would go unnoticed.
    @Test(arguments: ["starts", "peer_starts"]) func corruptBootNumberIsDetected(table: String) throws {
        let first = try replicas.open()
        first.ledger.commit(LedgerWrite(number: 1, peers: [StoredPeerRecord(replica: identity(2, count: 5, number: 6), promised: .zero)]))
        first.close()
        _ = try shell(replicas.ledgerPath, "UPDATE \(table) SET number = number + 1")
        #expect(replicas.ledgerFindings.map(\.severity) == [.damaged])
        let error = #expect(throws: StorageError.self) { _ = try replicas.open() }
        #expect(error?.kind == .damaged)
    }
}
