/// Identifies the session of one node's process with one shard. The top 16 bits are the node, so that any leader that applies a command
/// knows where to send its outcome. The other bits are random.
package struct SessionID: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package init(node: UInt16, random: UInt64) {
        rawValue = UInt64(node) << 48 | random & 0xFFFF_FFFF_FFFF
    }

    /// For a leader's own commands, which need no session.
    package static let none = SessionID(rawValue: 0)

    package var node: UInt16 { UInt16(rawValue >> 48) }

    package static func < (left: SessionID, right: SessionID) -> Bool { left.rawValue < right.rawValue }
}

/// A mutation as the log holds it.
package struct SessionCommand: Hashable, Sendable {
    package let session: SessionID
    /// The command's number within its session, from 1.
    package let sequence: UInt64
    /// The client has its answers to all sequences below this one, so their outcomes may be forgotten.
    package let answeredBelow: UInt64
    /// The sequence that was sent just before this one; 0 if everything before has been answered. A new leader may find this command in the
    /// log of an earlier leader, without the one before it. Then this command is not applied.
    package let previous: UInt64
    package let mutation: Mutation
    /// The group's time, which the leader adds to a command whose effect depends on it. In milliseconds since 1970; 0 for other commands.
    package let time: UInt64
    /// The largest answer that can reach the client. From feature level 3 on, the leader adds it to transactions and to commands on
    /// collections. A command with a larger answer changes nothing.
    package let answerBytesMax: UInt32?

    package init(
        session: SessionID, sequence: UInt64, answeredBelow: UInt64, previous: UInt64 = 0, mutation: Mutation, time: UInt64 = 0,
        answerBytesMax: UInt32? = nil
    ) {
        self.session = session
        self.sequence = sequence
        self.answeredBelow = answeredBelow
        self.previous = previous
        self.mutation = mutation
        self.time = time
        self.answerBytesMax = answerBytesMax
    }
}
