import DecreePaxos

/// Detects that a member has lost its data and come back with an empty directory, and decides how to replace it in the group
/// (docs/internals/membership.md, "Automatic replacement"). It acts on introductions, the messages in which a replica says who it is. A
/// non-member keeps repeating those, so no retry needs a timer.
struct LostMemberReplacement {
    enum Action {
        /// This replica leads, and the given node came back empty. Its new replica should replace its lost one, as with `decree replace`.
        case replaceLostMember(NodeID)
        /// This empty replica is a witness, but the member that it has to replace was a full replica, or the reverse. Its cluster file was
        /// outdated. It has to be created again in the lost member's role.
        case recreateInLostMembersRole(isWitness: Bool)
        /// The group has replaced this replica while it was away. Its directory has to be moved aside, so that the node can start with an
        /// empty one.
        case retireOwnDataDirectory
    }

    private var lastReplacementAnswers: [NodeID: ReplacementAnswer] = [:]

    static func requiredAction(after message: Introduction, in envelope: Envelope, _ group: Group) -> Action? {
        if group.stage == .notMember, group.lastSlot == .none, group.configuration == nil, message.stage == .bootstrapped {
            guard let lost = message.members.first(where: { $0.node == group.identity.node }) else { return nil }
            return lost.incarnation.isWitness == group.identity.incarnation.isWitness
                ? nil : .recreateInLostMembersRole(isWitness: lost.incarnation.isWitness)
        }
        // Conclude that this replica was replaced only if its stored configuration lists it as a member. If not, it may be a new replica
        // that has installed a snapshot from before it joined.
        if group.stage == .notMember, message.stage == .bootstrapped, let own = group.configuration, envelope.configuration > own.number,
            own.member(group.identity.node)?.memberID == group.identity.memberID
        {
            let isReplaced = message.members.contains { $0.node == group.identity.node && $0.memberID != group.identity.memberID }
            return isReplaced ? .retireOwnDataDirectory : nil
        }
        // Replace the member only with an empty replica. Joining installs a snapshot, which would overwrite the data of a former member or
        // of a restored directory.
        let isEmpty = envelope.configuration == 0 && message.origin == .empty
        guard group.leads != nil, message.stage == .notMember, isEmpty, let lost = group.configuration?.member(envelope.from.node) else {
            return nil
        }
        let newcomer = envelope.from.incarnation
        return newcomer != lost.incarnation && newcomer.isWitness == lost.incarnation.isWitness ? .replaceLostMember(lost.node) : nil
    }

    /// Returns true if the notice repeats the group's last answer to a request to replace a member, and remembers the answer. The caller
    /// drops such notices, since a lasting refusal would flood the server's log.
    mutating func suppressIfRepeated(_ notice: Notice) -> Bool {
        guard case .replacement(let node, let answer) = notice else { return false }
        // Suppress `changeInFlight` after an accepted request: the new replica keeps asking to join until that change takes effect.
        if case .proposed? = lastReplacementAnswers[node], answer == .refused(.changeInFlight) { return true }
        return lastReplacementAnswers.updateValue(answer, forKey: node) == answer
    }
}
