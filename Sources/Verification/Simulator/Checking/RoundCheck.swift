import DecreePaxos

/// Checks one shard's rounds against the votes that were really sent. A broken round shows up here immediately, whereas a stale read also
/// needs another leader, and a write at just that moment.
struct RoundCheck {
    private struct Vote: Hashable {
        let voter: Voter
        let ballot: Ballot
    }

    /// How many votes have been sent. It orders them without a clock.
    private(set) var voteCount: Int = 0
    /// The value of `voteCount` after each vote was last sent.
    private var positions: [Vote: Int] = [:]

    /// Records a vote that leaves its node, in a round or with a query.
    mutating func sends(voteFor ballot: Ballot, by acceptor: AcceptorCheck) -> String? {
        voteCount += 1
        positions[Vote(voter: acceptor.voter, ballot: ballot)] = voteCount
        return ballot < acceptor.promise ? "rounds: \(acceptor.node) votes for \(ballot), and has promised \(acceptor.promise)" : nil
    }

    /// Checks a confirmed round that began at `voteCount` of `start`, while `configuration` governed the leader's first open slot.
    func confirms(_ ballot: Ballot, of leader: Voter, begunAt start: Int, under configuration: Configuration) -> String? {
        let voters = positions.filter { $0.key.ballot == ballot && $0.value > start }.map(\.key.voter)
        if configuration.isQuorum(voters + [leader]) { return nil }
        return "rounds: \(ballot) is confirmed, and only \(voters.count(where: configuration.names)) other voters have voted since it asked"
    }
}
