import DecreeInvariants
package import DecreePaxos

/// The table hashes that a leader receives from the replicas, slot by slot. A table that differs from a quorum's is corrupt.
package struct TableHashVotes: Hashable {
    /// The number of slots for which reported hashes are kept. For older slots a quorum has agreed already, or never will.
    package static let trackedSlotsMax = 64
    /// The shortest time between writing two agreed hashes to the log, since each costs an entry.
    package static let hashProposalIntervalMin = TimeSpan.milliseconds(1000)
    /// Once replicas report different hashes for a slot, how long to wait for further reports that may give one hash a quorum.
    package static let quorumWaitAfterMismatch = TimeSpan.milliseconds(2000)

    private var votesBySlot: [VotesForSlot] = []
    private var lastHashProposedAt: Instant?
    /// Set while the replicas report different hashes, and none has a quorum. Cleared as soon as a quorum agrees on a hash, at any slot.
    package private(set) var hashDispute: TableDispute?

    private struct VotesForSlot: Hashable {
        let slot: Slot
        var tally = HashTally()
        /// When the replicas first reported different hashes for this slot. Nil once a quorum agrees, or the difference has been reported.
        var hashesDifferSince: Instant?
        var agreedHash: UInt64?
        /// Whether the agreed hash is in the log, or soon will be.
        var isAgreedHashProposed = false
    }

    package struct VoteResult: Hashable {
        /// A hash that a quorum has agreed on. The caller has to write it to the log, so that each replica can check its table against it.
        package var agreedHashToPropose: TableHash?
        /// The nodes whose hash differs from the quorum's at this slot. A node is listed only once per slot, however many votes follow.
        package var nodesWithWrongHash: [NodeID] = []

        package init(agreedHashToPropose: TableHash? = nil, nodesWithWrongHash: [NodeID] = []) {
            self.agreedHashToPropose = agreedHashToPropose
            self.nodesWithWrongHash = nodesWithWrongHash
        }
    }

    package init() {}

    package mutating func add(_ hash: TableHash, from node: NodeID, _ electorate: VoterSet, at now: Instant) -> VoteResult {
        var result = VoteResult()
        guard electorate.voters.contains(node), let index = indexOfVotes(of: hash.slot), votesBySlot[index].tally.add(hash, from: node)
        else {
            return result
        }
        let wasAgreed = votesBySlot[index].agreedHash != nil
        guard let agreed = votesBySlot[index].agreedHash ?? votesBySlot[index].tally.agreedHash(electorate) else {
            if votesBySlot[index].tally.hasDifferingHashes {
                votesBySlot[index].hashesDifferSince = votesBySlot[index].hashesDifferSince ?? now
            }
            return result
        }
        votesBySlot[index].agreedHash = agreed
        votesBySlot[index].hashesDifferSince = nil
        hashDispute = nil
        let differing = votesBySlot[index].tally.votes.filter { $0.hash != agreed }.map(\.node)
        result.nodesWithWrongHash = wasAgreed ? differing.filter { $0 == node } : differing
        // Log an agreed hash only once per `hashProposalIntervalMin`, unless a table differs: its replica has to learn of that from the log
        // without delay.
        let isDue = lastHashProposedAt.map { now >= $0 + Self.hashProposalIntervalMin } ?? true
        guard !votesBySlot[index].isAgreedHashProposed, isDue && !wasAgreed || !result.nodesWithWrongHash.isEmpty else { return result }
        votesBySlot[index].isAgreedHashProposed = true
        lastHashProposedAt = now
        result.agreedHashToPropose = TableHash(slot: hash.slot, value: agreed)
        return result
    }

    /// When the oldest mismatch of hashes has waited too long for a quorum, and `tick` has to report it.
    package var deadline: Instant {
        votesBySlot.compactMap(\.hashesDifferSince).min().map { $0 + Self.quorumWaitAfterMismatch } ?? .distantFuture
    }

    /// Records a `TableDispute` if hashes have differed for `quorumWaitAfterMismatch` without any of them reaching a quorum. Returns it
    /// only if none was recorded before, so that it is reported once.
    package mutating func tick(at now: Instant) -> TableDispute? {
        guard now >= deadline else { return nil }
        let isKnown = hashDispute != nil
        // Report the newest slot at which the hashes differ, because replicas keep their hashes only for recent slots.
        for index in votesBySlot.indices {
            guard let since = votesBySlot[index].hashesDifferSince, now >= since + Self.quorumWaitAfterMismatch else { continue }
            votesBySlot[index].hashesDifferSince = nil
            hashDispute = TableDispute(slot: votesBySlot[index].slot, votesBySlot[index].tally, isOfRows: false)
        }
        return isKnown ? nil : hashDispute
    }

    /// Returns the index of the slot in `votesBySlot`, and adds the slot if it is new. Nil if the array is full, and the slot is older than
    /// all in it.
    private mutating func indexOfVotes(of slot: Slot) -> Int? {
        if let index = votesBySlot.firstIndex(where: { $0.slot == slot }) { return index }
        var index = votesBySlot.firstIndex { $0.slot > slot } ?? votesBySlot.count
        if votesBySlot.count == Self.trackedSlotsMax {
            guard index > 0 else { return nil }
            votesBySlot.removeFirst()
            index -= 1
        }
        votesBySlot.insert(VotesForSlot(slot: slot), at: index)
        invariant(votesBySlot.count <= Self.trackedSlotsMax, "votes are kept for a bounded number of slots")
        return index
    }
}

/// Tables that differ at one slot while no hash has a quorum. An operator has to say which of them is right.
package struct TableDispute: Hashable, Sendable {
    package let slot: Slot
    /// Whether the hashes cover only the tables' rows, and not the rest of the replicated state. That is so when a snapshot is compared.
    package let hashesCoverOnlyRows: Bool
    /// The hash of each node's table, ascending by node.
    package let reportedHashes: [ReportedHash]

    package struct ReportedHash: Hashable, Sendable {
        package let node: NodeID
        package let hash: UInt64

        package init(node: NodeID, hash: UInt64) {
            self.node = node
            self.hash = hash
        }
    }

    package init(slot: Slot, hashesCoverOnlyRows: Bool = false, reportedHashes: [ReportedHash]) {
        self.slot = slot
        self.hashesCoverOnlyRows = hashesCoverOnlyRows
        self.reportedHashes = reportedHashes
    }

    init(slot: Slot, _ count: HashTally, isOfRows: Bool) {
        let tables = count.votes.map { ReportedHash(node: $0.node, hash: $0.hash) }
        self.init(slot: slot, hashesCoverOnlyRows: isOfRows, reportedHashes: tables.sorted { $0.node < $1.node })
    }
}
