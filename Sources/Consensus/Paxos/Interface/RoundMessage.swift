/// A message of a round, in which a node asks its peers whether it still leads some shards (docs/internals/reads.md, "Rounds").
package enum RoundMessage: Hashable, Sendable {
    case request(RoundID, shards: [ShardID])
    /// Has one element for each shard of the request.
    case reply(RoundID, votes: [ShardVote])
}

/// Identifies a round. The reply echoes it.
package struct RoundID: Hashable, Sendable {
    /// Counts the rounds of one process, from 1.
    package let number: UInt64
    /// Names the process. The time only serves to find the nearest peers.
    package let sentAt: ProcessTime

    package init(number: UInt64, sentAt: ProcessTime) {
        self.number = number
        self.sentAt = sentAt
    }
}

package struct ShardVote: Hashable, Sendable {
    package let shard: ShardID
    /// Nil if the sender has no replica of the shard that follows a leader.
    package let vote: ReadVote?

    package init(shard: ShardID, vote: ReadVote?) {
        self.shard = shard
        self.vote = vote
    }
}

package struct ShardQuorum: Hashable, Sendable {
    package let shard: ShardID
    package let quorum: ReadQuorum

    package init(shard: ShardID, quorum: ReadQuorum) {
        self.shard = shard
        self.quorum = quorum
    }
}
