/// The votes that a follower counts itself under one ballot, so that it need not wait for the leader's chosen index
/// (docs/internals/distance.md, "Early learning").
struct FollowerVoteCounter: Hashable, Sendable {
    /// The newest `Mark`, which is the leader's own vote. This follower may count votes only for the slots up to it.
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

    /// The highest slot that this follower can tell is chosen: the leader's `mark` covers it, and a quorum and all read lease holders have
    /// acknowledged it. `own` is the slot that this replica, on `node`, has acknowledged.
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
