import DecreeInvariants

/// The members of a group, and which of them vote. A configuration is itself an entry of the log. The one chosen at slot *c* governs the
/// slots from *c + α* on, until the next one does (Lamport, Paxos Made Simple §3; Reconfiguring a State Machine §2.3).
package struct Configuration: Hashable, Sendable {
    /// 1 at genesis, and one more with each change.
    package let number: UInt64
    /// Ascending by node, each node once.
    package let members: [Member]

    package struct Member: Hashable, Sendable {
        package let node: NodeID
        /// The only incarnation of that node that may vote.
        package let incarnation: Incarnation
        /// A learner receives everything, and votes for nothing.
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

    /// Any two quorums of one configuration share a voter.
    package var quorum: Int { voterCount / 2 + 1 }

    package func member(_ node: NodeID) -> Member? { members.first { $0.node == node } }

    /// Another life of a member's node has no vote. It has neither promised nor accepted what the member has.
    package func isVoter(_ memberID: MemberID) -> Bool { members.contains { $0.memberID == memberID && $0.isVoter } }

    package func names(_ memberID: MemberID) -> Bool { members.contains { $0.memberID == memberID } }
}

/// A node with its incarnation. Votes belong to a life, whichever of its processes sends them.
package struct MemberID: Hashable, Sendable {
    package let node: NodeID
    package let incarnation: Incarnation

    package init(node: NodeID, incarnation: Incarnation) {
        self.node = node
        self.incarnation = incarnation
    }
}

/// A configuration and the slot at which it was chosen (0 for genesis).
package struct ChosenConfiguration: Hashable, Sendable {
    package let slot: Slot
    package let configuration: Configuration

    package init(slot: Slot, configuration: Configuration) {
        self.slot = slot
        self.configuration = configuration
    }
}
