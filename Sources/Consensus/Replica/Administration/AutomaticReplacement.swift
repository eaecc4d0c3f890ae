import DecreePaxos

/// Detects from peers' introductions that a member has come back with an empty directory, and decides how to replace it
/// (docs/internals/membership.md, "Automatic replacement"). No retry needs a timer, since a non-member keeps repeating its introduction.
struct AutomaticReplacement {
    enum Action {
        /// This replica leads, and should replace the node's lost member with its empty replica, as `decree replace` would.
        case replace(NodeID)
        /// This empty replica has to be created again in the lost member's role. An outdated cluster file has given it the other role.
        case changeRole(isWitness: Bool)
        /// This replica's directory has to be set aside for an empty one, since the group has replaced the replica while it was away.
        case setAside
    }

    private var lastAnswers: [NodeID: ReplacementAnswer] = [:]

    static func action(after message: Introduction, in envelope: Envelope, _ group: Group) -> Action? {
        if group.stage == .notMember, group.lastSlot == .none, group.configuration == nil, message.stage == .bootstrapped {
            guard let lost = message.members.first(where: { $0.node == group.identity.node }) else { return nil }
            return lost.incarnation.isWitness == group.identity.incarnation.isWitness
                ? nil : .changeRole(isWitness: lost.incarnation.isWitness)
        }
        // Conclude that this replica was replaced only if its own configuration names it. Otherwise it may be a newcomer whose snapshot is
        // from before its admission.
        if group.stage == .notMember, message.stage == .bootstrapped, let own = group.configuration, envelope.configuration > own.number,
            own.member(group.identity.node)?.memberID == group.identity.memberID
        {
            let isReplaced = message.members.contains { $0.node == group.identity.node && $0.memberID != group.identity.memberID }
            return isReplaced ? .setAside : nil
        }
        // Admit only an empty replica: a snapshot would overwrite the data of a former member or of a restored directory.
        let isEmpty: Bool = envelope.configuration == 0 && message.origin == .empty
        guard group.leads != nil, message.stage == .notMember, isEmpty, let lost = group.configuration?.member(envelope.from.node) else {
            return nil
        }
        let newcomer: Incarnation = envelope.from.incarnation
        return newcomer != lost.incarnation && newcomer.isWitness == lost.incarnation.isWitness ? .replace(lost.node) : nil
    }

    /// Remembers the answer to a replacement, and returns true if the notice only repeats the last one. Otherwise a lasting refusal would
    /// flood the server's log.
    mutating func suppressIfRepeated(_ notice: Notice) -> Bool {
        guard case .replacement(let node, let answer) = notice else { return false }
        // This refusal is no news: the newcomer goes on introducing itself while its own replacement is in flight.
        if case .proposed? = lastAnswers[node], answer == .refused(.changeInFlight) { return true }
        return lastAnswers.updateValue(answer, forKey: node) == answer
    }
}
