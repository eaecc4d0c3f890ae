import DecreePaxos

/// Finds in introductions the members that have come back empty (docs/internals/membership.md, "Automatic replacement").
/// A non-member repeats its introduction, so no step needs a timer.
struct AutomaticReplacement {
    enum Step {
        /// This leader asks its group for what `decree replace` would.
        case replace(NodeID)
        /// An outdated cluster file has given this empty replica another role than the lost member had.
        case changeRole(isWitness: Bool)
        /// The group has replaced this replica while its directory was away. An empty one has to take its place.
        case setAside
    }

    private var lastAnswers: [NodeID: ReplacementAnswer] = [:]

    static func step(after message: Introduction, in envelope: Envelope, _ group: Group) -> Step? {
        if group.stage == .notMember, group.lastSlot == .none, group.configuration == nil, message.stage == .bootstrapped {
            guard let lost = message.members.first(where: { $0.node == group.identity.node }) else { return nil }
            return lost.incarnation.isWitness == group.identity.incarnation.isWitness
                ? nil : .changeRole(isWitness: lost.incarnation.isWitness)
        }
        // A newcomer may have a snapshot from before its admission, whose configuration does not name it.
        if group.stage == .notMember, message.stage == .bootstrapped, let own = group.configuration, envelope.configuration > own.number,
            own.member(group.identity.node)?.memberID == group.identity.memberID
        {
            let isReplaced = message.members.contains { $0.node == group.identity.node && $0.memberID != group.identity.memberID }
            return isReplaced ? .setAside : nil
        }
        // A snapshot would overwrite what a former member or a restored directory holds.
        let isEmpty: Bool = envelope.configuration == 0 && message.origin == .empty
        guard group.leads != nil, message.stage == .notMember, isEmpty, let lost = group.configuration?.member(envelope.from.node) else {
            return nil
        }
        let newcomer: Incarnation = envelope.from.incarnation
        return newcomer != lost.incarnation && newcomer.isWitness == lost.incarnation.isWitness ? .replace(lost.node) : nil
    }

    /// A lasting refusal would fill the log.
    mutating func isRepeated(_ notice: Notice) -> Bool {
        guard case .replacement(let node, let answer) = notice else { return false }
        // The newcomer goes on introducing itself while its own replacement is under way.
        if case .proposed? = lastAnswers[node], answer == .refused(.changeInFlight) { return true }
        return lastAnswers.updateValue(answer, forKey: node) == answer
    }
}
