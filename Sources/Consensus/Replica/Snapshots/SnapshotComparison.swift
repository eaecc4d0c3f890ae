package import DecreePaxos

/// Compares the hash of a snapshot's rows with the hashes that the other replicas had at its slot, before any node gets the snapshot. This
/// keeps a corrupt table from spreading.
package struct SnapshotComparison: Hashable {
    /// The time after which replicas that have not answered are asked again.
    package static let hashRequestRetryInterval = TimeSpan.milliseconds(200)
    /// How long to wait for the other replicas' hashes. After that, the snapshot is served unverified, unless a hash contradicts it. A
    /// table that is installed from an unverified snapshot does not count towards the quorum in later comparisons.
    package static let answerTimeout = TimeSpan.milliseconds(1000)

    package enum Verdict: Hashable {
        /// A quorum of replicas had the same rows as the snapshot.
        case confirmedByQuorum
        /// A quorum of replicas agrees on rows that differ from the snapshot's.
        case contradictedByQuorum
        /// Some replicas had other rows, and no hash has a quorum.
        case contradictedWithoutQuorum
        /// Too few replicas have answered, and none has contradicted the snapshot.
        case unverified
    }

    package enum NextAction: Hashable {
        case requestHashes([NodeID])
        case decided(Verdict)
    }

    package let comparedSnapshot: SnapshotDescriptor
    private let localSnapshotHash: TableHash
    private let startedAt: Instant
    private var hashesRequestedAt: Instant?
    private var tally = HashTally()

    package init(_ offer: SnapshotDescriptor, localSnapshotHash: TableHash, of node: NodeID, at now: Instant) {
        self.comparedSnapshot = offer
        self.localSnapshotHash = localSnapshotHash
        startedAt = now
        _ = tally.add(localSnapshotHash, from: node)
    }

    /// The hashes that the replicas have reported so far, as a `TableDispute` to show to an operator.
    var disputeReport: TableDispute { TableDispute(slot: localSnapshotHash.slot, tally, isOfRows: true) }

    package var deadline: Instant {
        min(startedAt + Self.answerTimeout, hashesRequestedAt.map { $0 + Self.hashRequestRetryInterval } ?? startedAt)
    }

    package mutating func add(_ hash: TableHash, from node: NodeID) {
        if hash.slot == localSnapshotHash.slot { _ = tally.add(hash, from: node) }
    }

    /// Returns the verdict, or the replicas that have to be asked for their hashes. Nil while it is too early for either.
    package mutating func nextAction(_ electorate: VoterSet, at now: Instant) -> NextAction? {
        if let agreed = tally.agreedHash(electorate) {
            return .decided(agreed == localSnapshotHash.value ? .confirmedByQuorum : .contradictedByQuorum)
        }
        let silent = electorate.voters.filter { node in !tally.votes.contains { $0.node == node } }
        guard !silent.isEmpty, now < startedAt + Self.answerTimeout else {
            return .decided(tally.hasDifferingHashes ? .contradictedWithoutQuorum : .unverified)
        }
        guard hashesRequestedAt.map({ now >= $0 + Self.hashRequestRetryInterval }) ?? true else { return nil }
        hashesRequestedAt = now
        return .requestHashes(silent)
    }
}
