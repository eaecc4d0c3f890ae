package import DecreePaxos

/// The table hashes that the replicas report for one slot, and the hash that a quorum has agreed on.
///
/// A table that was installed from a peer's snapshot is a copy, and its hash does not count towards the quorum. Otherwise a corrupt table
/// and its copies could outvote the right one.
struct HashTally: Hashable {
    private(set) var votes: [Vote] = []

    struct Vote: Hashable {
        let node: NodeID
        let hash: UInt64
        let isTableCopiedFromPeer: Bool
    }

    /// Records the node's vote. Returns false if it has voted already.
    mutating func add(_ hash: TableHash, from node: NodeID) -> Bool {
        guard !votes.contains(where: { $0.node == node }) else { return false }
        votes.append(Vote(node: node, hash: hash.value, isTableCopiedFromPeer: hash.isFromUnverifiedSnapshot))
        return true
    }

    /// Returns the hash that a quorum has reported, or nil if there is none. Tables that were copied from a peer's snapshot do not count,
    /// unless all voters have the same hash: then no other table is left to compare with.
    func agreedHash(_ electorate: VoterSet) -> UInt64? {
        let counted = votes.filter { electorate.voters.contains($0.node) }
        if let first = counted.first, counted.count == electorate.voters.count, counted.allSatisfy({ $0.hash == first.hash }) {
            return first.hash
        }
        return counted.first { vote in
            counted.count { $0.hash == vote.hash && !$0.isTableCopiedFromPeer } >= electorate.quorumSize
        }?.hash
    }

    var hasDifferingHashes: Bool { votes.contains { $0.hash != votes[0].hash } }
}

/// The replicas whose table hashes are compared, and how many of them make a quorum. They are voters of the newest Paxos configuration.
package struct VoterSet: Hashable, Sendable {
    package let voters: [NodeID]
    package let quorumSize: Int

    package init(voters: [NodeID], quorumSize: Int) {
        self.voters = voters
        self.quorumSize = quorumSize
    }

    init(_ members: [Configuration.Member]) {
        voters = members.filter(\.isVoter).map(\.node)
        quorumSize = voters.count / 2 + 1
    }
}
