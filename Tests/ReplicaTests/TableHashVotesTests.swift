import DecreePaxos
import DecreeReplica
import Testing

@Suite("Replicas compare their tables")
struct TableHashVotesTests {
    private let nodes = [1, 2, 3].map { NodeID(rawValue: $0) }
    private var votes = TableHashVotes()

    private mutating func vote(
        _ node: UInt16, _ slot: UInt64, _ hash: UInt64, isCopy: Bool = false, at milliseconds: Int64 = 0
    ) -> TableHashVotes.VoteResult {
        votes.add(
            TableHash(slot: Slot(slot), value: hash, isFromUnverifiedSnapshot: isCopy), from: NodeID(rawValue: node),
            VoterSet(voters: nodes, quorumSize: 2),
            at: Self.instant(milliseconds))
    }

    private static func instant(_ milliseconds: Int64) -> Instant { Instant(nanoseconds: milliseconds * 1_000_000) }

    @Test mutating func hashAgreedByQuorumIsProposedOnce() {
        #expect(vote(1, 8, 5) == .init())
        #expect(vote(1, 8, 5) == .init(), "nobody votes twice")
        #expect(vote(2, 8, 5).agreedHashToPropose == TableHash(slot: Slot(8), value: 5))
        #expect(vote(3, 8, 5) == .init())
    }

    @Test mutating func nodeWithADifferentHashIsReportedInAnyVoteOrder() {
        #expect(vote(1, 8, 6) == .init())
        #expect(vote(2, 8, 5) == .init())
        #expect(vote(3, 8, 5) == .init(agreedHashToPropose: TableHash(slot: Slot(8), value: 5), nodesWithWrongHash: [nodes[0]]))
        #expect(vote(1, 16, 5, at: 2_000) == .init())
        #expect(vote(2, 16, 5, at: 2_000).agreedHashToPropose != nil)
        #expect(vote(3, 16, 7, at: 2_000) == .init(agreedHashToPropose: nil, nodesWithWrongHash: [nodes[2]]))
    }

    @Test mutating func hashIsProposedAtMostOncePerSecondUnlessATableDiffers() {
        _ = vote(1, 8, 5)
        #expect(vote(2, 8, 5).agreedHashToPropose != nil)
        _ = vote(1, 16, 5, at: 10)
        #expect(vote(2, 16, 5, at: 10).agreedHashToPropose == nil)
        #expect(vote(3, 16, 9, at: 20) == .init(agreedHashToPropose: TableHash(slot: Slot(16), value: 5), nodesWithWrongHash: [nodes[2]]))
    }

    @Test mutating func tableAndItsSnapshotCopyDoNotFormAHashQuorum() {
        _ = vote(1, 8, 9)
        #expect(vote(3, 8, 9, isCopy: true) == .init(), "a copy says nothing by itself")
        #expect(vote(2, 8, 5).agreedHashToPropose == nil)
        #expect(votes.tick(at: Self.instant(2_000))?.reportedHashes.map(\.hash) == [9, 5, 9])
    }

    @Test mutating func hashesOfCopiedTablesCountIfAllReplicasAgree() {
        _ = vote(1, 8, 5)
        _ = vote(2, 8, 5, isCopy: true)
        #expect(vote(3, 8, 5, isCopy: true).agreedHashToPropose == TableHash(slot: Slot(8), value: 5))
    }

    @Test mutating func disputeIsReportedOnceWhenNoQuorumAgrees() {
        _ = vote(1, 8, 6)
        _ = vote(2, 8, 5, at: 10)
        #expect(votes.deadline == Self.instant(2_010))
        #expect(votes.tick(at: Self.instant(2_000)) == nil, "the third may still settle it")
        let tables = [TableDispute.ReportedHash(node: nodes[0], hash: 6), TableDispute.ReportedHash(node: nodes[1], hash: 5)]
        #expect(votes.tick(at: Self.instant(2_010)) == TableDispute(slot: Slot(8), reportedHashes: tables))
        _ = vote(1, 16, 7, at: 3_000)
        _ = vote(2, 16, 8, at: 3_000)
        #expect(votes.tick(at: Self.instant(5_000)) == nil, "it is known already")
        #expect(votes.hashDispute?.slot == Slot(16), "replicas know their hashes of the last slots only")
        #expect(vote(3, 16, 8, at: 6_000).nodesWithWrongHash == [nodes[0]], "the third is back, and settles it")
        #expect(votes.hashDispute == nil && votes.deadline == .distantFuture)
    }

    @Test mutating func hashFromNonVoterIsIgnored() {
        #expect(vote(1, 8, 1) == .init())
        #expect(vote(9, 8, 1) == .init())
    }

    @Test mutating func hashVotesForOldSlotsAreDropped() {
        for slot in 1...UInt64(TableHashVotes.trackedSlotsMax) + 4 { _ = vote(1, slot * 8, 1) }
        #expect(vote(2, 8, 1) == .init(), "too old to be kept")
        #expect(vote(2, 20 * 8, 1).agreedHashToPropose != nil)
    }
}
