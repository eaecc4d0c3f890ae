/// A follower's statement that it follows the leader of `ballot`, and has promised no higher ballot.
package struct ReadVote: Hashable, Sendable {
    package let ballot: Ballot
    package let incarnation: Incarnation

    package init(ballot: Ballot, incarnation: Incarnation) {
        self.ballot = ballot
        self.incarnation = incarnation
    }
}

/// The votes that a leader needs to answer a read without a lease (docs/internals/reads.md, "Rounds"). A read keeps the quorum from its
/// arrival: a later one may lack a configuration under which another leader has been elected meanwhile.
package struct ReadQuorum: Hashable, Sendable {
    /// What one configuration requires. The leader's own vote is already counted.
    struct Majority: Hashable, Sendable {
        let otherVoters: [MemberID]
        let votesNeeded: Int
    }

    package let ballot: Ballot
    /// One for each configuration that governs an open slot.
    let majorities: [Majority]

    func isReached(whenVoting hasVoted: (MemberID) -> Bool) -> Bool {
        majorities.allSatisfy { $0.otherVoters.count(where: hasVoted) >= $0.votesNeeded }
    }

    /// Whether this one vote is enough, as it is among three voters.
    package func isReached(by vote: ReadVote, of node: NodeID) -> Bool {
        vote.ballot == ballot && isReached { $0 == MemberID(node: node, incarnation: vote.incarnation) }
    }
}

extension Group {
    /// Nil unless this replica leads.
    package var readQuorum: ReadQuorum? {
        guard let ballot = leads else { return nil }
        let majorities = chosen.activeConfigurations.map { open in
            let others = open.configuration.members.filter { $0.isVoter && $0.memberID != identity.memberID }
            let ownVotes = open.configuration.isVoter(identity.memberID) ? 1 : 0
            return ReadQuorum.Majority(otherVoters: others.map(\.memberID), votesNeeded: open.configuration.quorum - ownVotes)
        }
        return ReadQuorum(ballot: ballot, majorities: majorities)
    }

    /// Nil unless this replica follows a leader. It does so only after the `Handshake`, so a rolled-back directory casts no vote.
    var readVote: ReadVote? {
        guard isBootstrapped, electionTimer.leader != nil, electionTimer.leaderBallot == promised else { return nil }
        return ReadVote(ballot: promised, incarnation: identity.incarnation)
    }
}
