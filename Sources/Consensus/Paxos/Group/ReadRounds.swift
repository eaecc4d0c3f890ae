/// A node's rounds, which confirm that it still leads the shards that it has read (docs/internals/reads.md, "Rounds"). One round serves any
/// number of shards, and takes no step of their groups. Rounds overlap.
///
/// Safety rests only on the rounds' numbers. Time decides whom to ask, and when to ask again.
package struct ReadRounds: Hashable, Sendable {
    package struct Output: Sendable {
        package var messages: [(message: RoundMessage, to: NodeID)] = []
        package var results: [Result] = []
    }

    /// The result for all reads of a shard that wait for `round` or an earlier one.
    package struct Result: Hashable, Sendable {
        package let shard: ShardID
        package let round: UInt64
        /// If false, the reads must be repeated.
        package let isConfirmed: Bool
    }

    package private(set) var lastRound: UInt64 = 0
    /// When `tick` is due. Earlier or later ticks do no harm.
    package private(set) var deadline: Instant = .distantFuture
    private let process: UInt64
    private let timing: ShardRounds.Timing
    private var shards: [ShardID: ShardRounds] = [:]

    /// `process` is a random number that no other start of this node has.
    package init(process: UInt64, settings: Settings) {
        self.process = process
        timing = ShardRounds.Timing(settings)
    }

    /// Begins the round `lastRound`, for reads that have already arrived.
    package mutating func begin(for quorums: [ShardQuorum], at now: Instant) -> Output {
        lastRound += 1
        var output = Output()
        var requests = Requests()
        for wanted in quorums {
            if shards[wanted.shard]?.quorum != wanted.quorum {
                abandon(wanted.shard, &output)
                shards[wanted.shard] = ShardRounds(wanted.quorum)
            }
            shards[wanted.shard]?.begin(lastRound, at: now, timing) { requests.add(wanted.shard, for: $0) }
            deadline = min(deadline, shards[wanted.shard]?.lateAt ?? deadline)
        }
        output.messages = requests.messages(of: lastRoundID(at: now))
        return output
    }

    package mutating func received(_ votes: [ShardVote], in round: RoundID, from node: NodeID, at now: Instant) -> Output {
        var output = Output()
        guard round.sentAt.process == process, round.number <= lastRound else { return output }
        for reply in votes {
            if let confirmed = shards[reply.shard]?.record(reply.vote, of: node, in: round, at: now, timing) {
                output.results.append(Result(shard: reply.shard, round: confirmed, isConfirmed: true))
            }
            deadline = min(deadline, shards[reply.shard]?.lateAt ?? deadline)
        }
        return output
    }

    /// Asks all voters of the shards whose rounds are late. Abandons those rounds instead if they have taken too long, or if the shard's
    /// replica no longer has that quorum, as `isCurrent` says.
    package mutating func tick(at now: Instant, isCurrent: (ShardQuorum) -> Bool) -> Output {
        lastRound += 1
        var output = Output()
        var requests = Requests()
        for (shard, rounds) in shards.filter({ $0.value.lateAt <= now }).sorted(by: { $0.key < $1.key }) {
            if rounds.hasTimedOut(at: now, timing) || !isCurrent(ShardQuorum(shard: shard, quorum: rounds.quorum)) {
                abandon(shard, &output)
            } else {
                shards[shard]?.retry(at: now, timing) { requests.add(shard, for: $0) }
            }
        }
        deadline = shards.values.lazy.map(\.lateAt).min() ?? .distantFuture
        output.messages = requests.messages(of: lastRoundID(at: now))
        return output
    }

    private mutating func abandon(_ shard: ShardID, _ output: inout Output) {
        guard let rounds = shards.removeValue(forKey: shard), rounds.isWaiting else { return }
        output.results.append(Result(shard: shard, round: rounds.awaitedRound, isConfirmed: false))
    }

    private func lastRoundID(at now: Instant) -> RoundID {
        RoundID(number: lastRound, sentAt: ProcessTime(process: process, instant: now))
    }

    /// The shards about which one round asks each peer.
    private struct Requests {
        private var peers: [(node: NodeID, shards: [ShardID])] = []

        mutating func add(_ shard: ShardID, for node: NodeID) {
            guard let index = peers.firstIndex(where: { $0.node == node }) else { return peers.append((node, [shard])) }
            if peers[index].shards.last != shard { peers[index].shards.append(shard) }
        }

        func messages(of round: RoundID) -> [(message: RoundMessage, to: NodeID)] {
            peers.map { (.request(round, shards: $0.shards), $0.node) }
        }
    }
}
