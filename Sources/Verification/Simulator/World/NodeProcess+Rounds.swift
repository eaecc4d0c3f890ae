import DecreeSharding
import DecreePaxos
import DecreeReplica
import DecreeVirtualWorld

/// The rounds that confirm reads without a lease.
extension NodeProcess {
    func makeRounds() -> RoundExchange {
        RoundExchange(
            process: number, roles: roles, settings: simulation.limits.group,
            now: { [unowned node] in node.clock.local(node.simulation.now) },
            wake: { [unowned self] instant in
                // The timer runs on true time, since the node's clock may change its rate. An early tick does no harm.
                let span = max(instant - node.clock.local(simulation.now), .milliseconds(1))
                roundTimerNumber += 1
                simulation.after(span) { [weak self, number = roundTimerNumber] in
                    self?.perform { [weak self] in if let self, roundTimerNumber == number { rounds.timerFired() } }
                }
            }, send: { [unowned self] in send($0, to: $1) })
    }

    func makeRoundBatcher() -> RoundBatcher {
        RoundBatcher(
            roles: roles,
            runAtEndOfIteration: { [unowned self] work in simulation.after(node.random.span(1...30)) { [weak self] in self?.perform(work) }
            },
            beginRound: { [unowned self] in beginRound(for: $0, completion: $1) })
    }

    private func beginRound(for quorums: [ShardQuorum], completion: @escaping (Int, Bool) -> Void) {
        let checks: [() -> Void] = quorums.map(makeCheck)
        rounds.begin(for: quorums) { [unowned simulation] index, isConfirmed in
            if !isConfirmed { simulation.count("round failed") }
            if isConfirmed { checks[index]() }
            completion(index, isConfirmed)
        }
    }

    /// Returns the check to run if the round that begins now is confirmed.
    private func makeCheck(of wanted: ShardQuorum) -> () -> Void {
        let ordinal = simulation.ordinal(of: wanted.shard)
        guard let report = shards[ordinal].openServer?.report, report.role == .leader,
            let configuration = simulation.votes[ordinal].governing(report.chosenUpTo.next)
        else { return {} }
        return { [unowned simulation, leader = node.acceptors[ordinal].voter, start = simulation.rounds[ordinal].voteCount] in
            let problem = simulation.rounds[ordinal].confirms(wanted.quorum.ballot, of: leader, begunAt: start, under: configuration)
            if let problem { simulation.fail("\(problem) (\(simulation.cluster.shards[ordinal].name))") }
        }
    }

    private func send(_ message: RoundMessage, to receiver: NodeID) {
        if case .reply(_, let votes) = message {
            for reply in votes { if let vote = reply.vote { shards[simulation.ordinal(of: reply.shard)].checkVote(for: vote.ballot) } }
        }
        simulation.transport.send(.round(message), from: node, to: receiver)
    }
}

extension ShardProcess {
    func checkVote(for ballot: Ballot) {
        if hasLostVotes { check("votes: a replica that has lost its ledger, or what it held, votes for \(ballot)") }
        check(simulation.rounds[ordinal].sends(voteFor: ballot, by: node.acceptors[ordinal]))
    }
}
