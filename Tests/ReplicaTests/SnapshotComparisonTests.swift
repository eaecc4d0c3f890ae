import DecreePaxos
import DecreeReplica
import Testing

@Suite("A snapshot is compared before anybody gets it")
struct SnapshotComparisonTests {
    private let nodes = [1, 2, 3].map { NodeID(rawValue: $0) }
    private var comparison = SnapshotComparison(
        SnapshotDescriptor(slot: Slot(9), byteCount: 7, fileHash: 3), localSnapshotHash: TableHash(slot: Slot(9), value: 5),
        of: NodeID(rawValue: 1),
        at: .zero)

    private mutating func step(at milliseconds: Int64 = 0) -> SnapshotComparison.NextAction? {
        comparison.nextAction(VoterSet(voters: nodes, quorumSize: 2), at: Instant(nanoseconds: milliseconds * 1_000_000))
    }

    private mutating func hear(_ hash: UInt64, from node: UInt16, isCopy: Bool = false) {
        comparison.add(TableHash(slot: Slot(9), value: hash, isFromUnverifiedSnapshot: isCopy), from: NodeID(rawValue: node))
    }

    @Test mutating func hashesAreRequestedUntilAQuorumMatches() {
        #expect(step() == .requestHashes([nodes[1], nodes[2]]))
        #expect(step(at: 100) == nil)
        #expect(step(at: 200) == .requestHashes([nodes[1], nodes[2]]))
        comparison.add(TableHash(slot: Slot(8), value: 5), from: nodes[1])
        #expect(step(at: 210) == nil, "what was asked for is another slot")
        hear(5, from: 3)
        #expect(step(at: 210) == .decided(.confirmedByQuorum))
    }

    @Test mutating func quorumWithAnotherHashContradictsTheSnapshot() {
        hear(6, from: 2)
        hear(6, from: 3)
        #expect(step() == .decided(.contradictedByQuorum))
    }

    @Test mutating func hashFromCopiedTableDoesNotConfirmSnapshot() {
        hear(5, from: 3, isCopy: true)
        #expect(step() == .requestHashes([nodes[1]]))
        hear(6, from: 2)
        #expect(step(at: 10) == .decided(.contradictedWithoutQuorum))
    }

    @Test mutating func withoutAnswersTheSnapshotIsServedUnverified() {
        _ = step()
        #expect(step(at: 1_000) == .decided(.unverified))
        hear(6, from: 2)
        #expect(step(at: 1_000) == .decided(.contradictedWithoutQuorum))
    }
}
