/// The votes that a follower counts itself under one ballot, so that it need not wait for the leader's chosen index
/// (docs/internals/distance.md, "Early learning").
struct EarlyLearner: Hashable, Sendable {
    /// The leader's own vote with the highest slot. Only slots up to it may be learned early.
    private(set) var mark: Mark?
    /// The acknowledgements of other followers, ascending by node.
    private var votes: [Vote] = []

    private struct Vote: Hashable, Sendable {
        let memberID: MemberID
        let upTo: Slot
    }

    mutating func record(_ next: Mark) { if next.upTo > mark?.upTo ?? .none { mark = next } }

    mutating func record(acknowledged slot: Slot, by memberID: MemberID) {
        guard slot > acknowledged(by: memberID) else { return }
        votes.removeAll { $0.memberID.node == memberID.node }
        votes.insert(Vote(memberID: memberID, upTo: slot), at: votes.firstIndex { $0.memberID.node > memberID.node } ?? votes.count)
    }

    /// The highest marked slot that a quorum and all holders have acknowledged. `own` is the acknowledgement of this replica, `node`.
    func chosenUpTo(own: Slot, of node: NodeID, in configuration: Configuration) -> Slot {
        guard let mark else { return .none }
        var end = min(mark.upTo, own)
        var slots: [Slot] = []
        for member in configuration.members where member.isVoter {
            let slot = member.node == node ? own : member.node == mark.ballot.node ? mark.upTo : acknowledged(by: member.memberID)
            if mark.leaseHolders.contains(member.node) { end = min(end, slot) }
            slots.append(slot)
        }
        return min(end, slots.sorted(by: >).dropFirst(configuration.quorum - 1).first ?? .none)
    }

    private func acknowledged(by memberID: MemberID) -> Slot { votes.first { $0.memberID == memberID }?.upTo ?? .none }
}
