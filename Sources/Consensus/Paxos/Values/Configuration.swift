import DecreeInvariants

/// The members of a group, and which of them vote. A configuration is itself an entry of the log. The one chosen at slot *c* governs the
/// slots from *c + α* on, until the next one does (Lamport, Paxos Made Simple §3; Reconfiguring a State Machine §2.3).
package struct Configuration: Hashable, Sendable {
    /// 1 for the group's first configuration, and one more with each change.
    package let number: UInt64
    /// The members, ascending by node. Each node appears at most once.
    package let members: [Member]

    package struct Member: Hashable, Sendable {
        package let node: NodeID
        /// The only incarnation of that node that may vote.
        package let incarnation: Incarnation
        /// False for a learner, which receives the log but does not vote.
        package let isVoter: Bool

        package init(node: NodeID, incarnation: Incarnation, isVoter: Bool = true) {
            self.node = node
            self.incarnation = incarnation
            self.isVoter = isVoter
        }

        init(_ memberID: MemberID, isVoter: Bool = true) {
            self.init(node: memberID.node, incarnation: memberID.incarnation, isVoter: isVoter)
        }

        package var memberID: MemberID { MemberID(node: node, incarnation: incarnation) }
    }

    package init(number: UInt64, members: [Member]) {
        invariant(
            zip(members, members.dropFirst()).allSatisfy { $0.node < $1.node }, "a configuration names each member once, in ascending order"
        )
        self.number = number
        self.members = members
    }

    package var voterCount: Int { members.reduce(0) { $1.isVoter ? $0 + 1 : $0 } }

    /// The size of a majority of the voters. Any two quorums of one configuration share a voter.
    package var quorum: Int { voterCount / 2 + 1 }

    package func member(_ node: NodeID) -> Member? { members.first { $0.node == node } }

    /// Whether this member votes. Another incarnation on the same node does not: it lacks the member's promises and acceptances.
    package func isVoter(_ memberID: MemberID) -> Bool { members.contains { $0.memberID == memberID && $0.isVoter } }

    package func names(_ memberID: MemberID) -> Bool { members.contains { $0.memberID == memberID } }
}

/// A member's identity: its node and its incarnation. Votes belong to this identity, so they survive restarts of the process.
package struct MemberID: Hashable, Sendable {
    package let node: NodeID
    package let incarnation: Incarnation

    package init(node: NodeID, incarnation: Incarnation) {
        self.node = node
        self.incarnation = incarnation
    }
}

/// A configuration and the slot at which it was chosen (0 for the group's first configuration).
package struct ChosenConfiguration: Hashable, Sendable {
    package let slot: Slot
    package let configuration: Configuration

    package init(slot: Slot, configuration: Configuration) {
        self.slot = slot
        self.configuration = configuration
    }
}
