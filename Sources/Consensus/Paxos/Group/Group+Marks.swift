import DecreeInvariants

/// Lets followers learn that a slot is chosen before the leader does (docs/internals/distance.md, "Early learning").
extension Group {
    /// Whether the leader may mark slots and grant read leases. Both rely on the voters of a single configuration.
    var mayMarkOrGrantReads: Bool { isReadable && level >= .floor && !isChangeInFlight }

    /// No replica treats a slot above this one as chosen, as long as this replica holds the leader's lease or a read lease.
    package var horizon: Slot { max(chosenUpTo, leadership?.markedUpTo ?? (acceptor.lease == nil ? .none : acceptor.upTo)) }

    /// The entries after `slot`, up to the horizon, that are not known to be chosen.
    package func openEntries(after slot: Slot) -> [SlottedEntry] {
        stride(from: max(slot, chosenUpTo).next, through: horizon, by: 1).map { slot in
            guard let entry = log[slot] else { violated("a replica has every open slot up to its horizon") }
            return SlottedEntry(slot: slot, entry: entry)
        }
    }

    // MARK: The leader

    /// Decides which followers get a mark for the slots proposed so far: all holders of read leases, and the nodes whose clients wait.
    mutating func planMarks(forClientsAt nodes: [NodeID]) {
        guard !nodes.isEmpty || leadership?.hasHolders == true, let current = leadership, mayMarkOrGrantReads else { return }
        // In a larger group only the acknowledgements of holders could complete a follower's quorum.
        guard otherVotesNeeded == 1 || current.hasHolders else { return }
        for (index, follower) in current.followers.enumerated() where canLead(follower) {
            if follower.holder.holdsLease || nodes.contains(follower.node) { leadership?.followers[index].awaitedMark = current.last }
        }
    }

    /// Sends the marks that followers wait for. A mark covers only slots that are durable on the leader, so each sync may allow another.
    mutating func sendMarks(backedBy durable: DurableClaim, _ output: inout Output) {
        guard leadership?.owesMarks == true, let current = leadership else { return }
        for (index, follower) in current.followers.enumerated() {
            guard let awaited = follower.awaitedMark else { continue }
            let mark = Mark(ballot: current.ballot, upTo: min(awaited, durability.acknowledgement.upTo), holders: current.holders)
            leadership?.mark(upTo: mark.upTo, for: index)
            send(.mark(mark), backedBy: durable, to: follower.node, &output)
        }
    }

    // MARK: A follower

    mutating func handle(_ message: Mark, from leader: NodeID, _ now: Instant) {
        guard message.ballot == acceptor.ballot, message.ballot.node == leader else { return }
        acceptor.learner.note(message)
        learnEarly(now)
    }

    /// Counts the acknowledgement that a holder has sent to this follower.
    mutating func count(_ acknowledgement: Acknowledgement, ofPeer memberID: MemberID, _ now: Instant) {
        guard acknowledgement.ballot == acceptor.ballot, acknowledgement.ballot.node != identity.node else { return }
        acceptor.learner.note(acknowledged: acknowledgement.upTo, by: memberID)
        learnEarly(now)
    }

    mutating func learnEarly(_ now: Instant) {
        let own = durability.acknowledgement
        guard acceptor.markedUpTo > chosenUpTo, own.ballot == acceptor.ballot, !isChangeInFlight, let configuration else { return }
        learn(chosenUpTo: acceptor.learner.chosenUpTo(own: own.upTo, of: identity.node, in: configuration), now)
    }
}
