import DecreePaxos
import DecreeShardState
import DequeModule

/// A replica's part in confirming leaders for reads without a lease (docs/internals/reads.md, "Rounds"). As a follower, it publishes its
/// vote. As the leader, it gets each read its `ReadConfirmation`.
final class LeadershipConfirmer {
    /// Nil unless this replica leads.
    private(set) var quorum: ShardQuorum?
    /// Counts the changes of `quorum`, which is cheaper to compare.
    private(set) var quorumVersion: Int = 0
    let batcher: RoundBatcher
    private let shard: ShardID
    private var vote: ReadVote?
    private var wantsHeartbeats: Bool = false
    /// Below the feature level of rounds, the group's own heartbeats confirm reads. Each element has the arrival time of its last read.
    private var awaitingHeartbeats: Deque<(since: Instant, confirmation: ReadConfirmation)> = []

    init(shard: ShardID, batcher: RoundBatcher) {
        self.shard = shard
        self.batcher = batcher
    }

    /// Publishes the replica's role if a step has changed it. This must precede the step's messages.
    func update(from former: GroupStatus, to status: GroupStatus, quorum newQuorum: () -> ReadQuorum?) {
        if status.leads != former.leads || status.leads != nil && status.openConfigurations != former.openConfigurations {
            publish(vote: status.readVote, quorum: newQuorum())
        } else if status.readVote != vote {
            publish(vote: status.readVote, quorum: quorum?.quorum)
        }
    }

    func close() { publish(vote: nil, quorum: nil) }

    private func publish(vote: ReadVote?, quorum newQuorum: ReadQuorum?) {
        self.vote = vote
        batcher.roles.publish(vote: vote, quorum: newQuorum, of: shard)
        guard newQuorum != quorum?.quorum else { return }
        quorum = newQuorum.map { ShardQuorum(shard: shard, quorum: $0) }
        quorumVersion += 1
        for waiting in exchange(&awaitingHeartbeats, with: []) { waiting.confirmation.settle(isConfirmed: false) }
    }

    // MARK: Votes that travel with queries

    /// Returns the message with this follower's vote added, if it is a query to its leader.
    func addingVote(to message: ServiceMessage, for node: NodeID) -> ServiceMessage {
        guard let vote, vote.ballot.node == node, case .query(let token, let query, let connection, _) = message else { return message }
        let own = QueryVote(ballotRound: vote.ballot.round, incarnation: vote.incarnation.rawValue)
        return .query(token: token, query, connection: connection, vote: own)
    }

    /// Whether the vote that came with a query from `node` makes a quorum with this leader.
    func isConfirmed(by vote: QueryVote?, of node: NodeID) -> Bool {
        guard let vote, let quorum = quorum?.quorum else { return false }
        let ballot = Ballot(round: vote.ballotRound, node: quorum.ballot.node)
        return quorum.isReached(by: ReadVote(ballot: ballot, incarnation: Incarnation(rawValue: vote.incarnation)), of: node)
    }

    // MARK: Confirming the leader's reads

    /// Returns the confirmation for a read that arrives at this leader now, and finds no lease.
    func confirmation(under status: GroupStatus, at now: Instant) -> ReadConfirmation {
        if status.level.hasRounds, let quorum {
            // Heartbeats renew a lapsed lease.
            if status.readMode != .quorum { wantsHeartbeats = true }
            return batcher.confirmation(by: quorum)
        }
        let open = wantsHeartbeats ? awaitingHeartbeats.popLast()?.confirmation : nil
        let confirmation = open ?? ReadConfirmation()
        awaitingHeartbeats.append((now, confirmation))
        wantsHeartbeats = true
        return confirmation
    }

    /// Returns whether the group has to send heartbeats at the end of this iteration.
    func takeWantsHeartbeats() -> Bool { exchange(&wantsHeartbeats, with: false) }

    /// Confirms the reads that arrived before the newest heartbeat that a quorum has answered.
    func confirmReads(heartbeatSentAt: () -> Instant?) {
        guard !awaitingHeartbeats.isEmpty, let sentAt = heartbeatSentAt() else { return }
        while let first = awaitingHeartbeats.first, first.since < sentAt {
            awaitingHeartbeats.removeFirst().confirmation.settle(isConfirmed: true)
        }
    }
}
