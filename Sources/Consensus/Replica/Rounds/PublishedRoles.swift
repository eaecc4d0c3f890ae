import DecreePaxos
import Synchronization

/// Which shards a node's replicas follow or lead. They publish it here for the event loop that runs the rounds, which thus involves no other
/// loop, and wakes no group.
package final class PublishedRoles: Sendable {
    private struct Role {
        let vote: ReadVote?
        let quorum: ReadQuorum?
    }

    private let roles = Mutex<[ShardID: Role]>([:])

    package init() {}

    /// A replica must call this before it sends a promise. Otherwise its node could still vote for the former leader.
    func publish(vote: ReadVote?, quorum: ReadQuorum?, of shard: ShardID) {
        roles.withLock { $0[shard] = Role(vote: vote, quorum: quorum) }
    }

    func votes(in shards: [ShardID]) -> [ShardVote] {
        roles.withLock { roles in shards.map { ShardVote(shard: $0, vote: roles[$0]?.vote) } }
    }

    func isCurrent(_ wanted: ShardQuorum) -> Bool { roles.withLock { $0[wanted.shard]?.quorum == wanted.quorum } }
}
