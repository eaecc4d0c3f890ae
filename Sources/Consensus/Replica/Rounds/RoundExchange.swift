package import DecreePaxos
import DequeModule

/// Runs a node's `ReadRounds`, and answers those of its peers. Confined to the transport's event loop.
package final class RoundExchange {
    private struct Waiter {
        let round: UInt64
        let index: Int
        let completion: (_ index: Int, _ isConfirmed: Bool) -> Void
    }

    private var rounds: ReadRounds
    /// For each shard, ascending by round.
    private var waiters: [ShardID: Deque<Waiter>] = [:]
    private var timerFiresAt: Instant = .distantFuture
    private let roles: PublishedRoles
    private let now: () -> Instant
    private let wake: (Instant) -> Void
    private let send: (RoundMessage, NodeID) -> Void

    /// `process` is a random number that differs at each start. `wake` asks for a call of `timerFired`, in place of the one asked for before.
    package init(
        process: UInt64, roles: PublishedRoles, settings: Settings = Settings(), now: @escaping () -> Instant,
        wake: @escaping (Instant) -> Void, send: @escaping (RoundMessage, NodeID) -> Void
    ) {
        rounds = ReadRounds(process: process, settings: settings)
        self.roles = roles
        self.now = now
        self.wake = wake
        self.send = send
    }

    /// Begins a round. `completion` is called once for each index of `quorums`.
    package func begin(for quorums: [ShardQuorum], completion: @escaping (_ index: Int, _ isConfirmed: Bool) -> Void) {
        let output = rounds.begin(for: quorums, at: now())
        for (index, wanted) in quorums.enumerated() {
            waiters[wanted.shard, default: []].append(Waiter(round: rounds.lastRound, index: index, completion: completion))
        }
        carryOut(output)
    }

    package func received(_ message: RoundMessage, from node: NodeID) {
        switch message {
        case .request(let round, let shards): send(.reply(round, votes: roles.votes(in: shards)), node)
        case .reply(let round, let votes): carryOut(rounds.received(votes, in: round, from: node, at: now()))
        }
    }

    package func timerFired() {
        timerFiresAt = .distantFuture
        carryOut(rounds.tick(at: now(), isCurrent: roles.isCurrent))
    }

    /// Forgets the waiting reads without answering them, since the node stops. They would keep it in memory.
    package func stop() { waiters = [:] }

    private func carryOut(_ output: ReadRounds.Output) {
        for (message, node) in output.messages { send(message, node) }
        for result in output.results {
            while let waiter = waiters[result.shard]?.first, waiter.round <= result.round {
                waiters[result.shard]?.removeFirst()
                waiter.completion(waiter.index, result.isConfirmed)
            }
        }
        guard rounds.deadline < timerFiresAt else { return }
        timerFiresAt = rounds.deadline
        wake(timerFiresAt)
    }
}
