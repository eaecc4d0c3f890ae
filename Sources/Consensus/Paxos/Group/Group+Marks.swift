import DecreeInvariants

/// Lets followers learn that a slot is chosen before the leader does (docs/internals/distance.md, "Early learning").
extension Group {
    /// Whether the leader may grant read leases, and let followers count votes themselves (`Mark`). Neither is safe while members change.
    var mayMarkOrGrantReads: Bool { isReadable && level >= .floor && !isChangeInFlight }

    /// The highest slot that any replica may regard as chosen. Valid while this replica holds the leader's lease or a read lease.
    package var horizon: Slot {
        max(chosenUpTo, leadership?.earlyLearningUpTo ?? (acceptor.readLease == nil ? .none : acceptor.acceptedUpTo))
    }

    /// The entries after `slot` that this replica does not know to be chosen, although another replica may (see `horizon`).
    package func unchosenEntries(after slot: Slot) -> [SlottedEntry] {
        stride(from: max(slot, chosenUpTo).next, through: horizon, by: 1).map { slot in
            guard let entry = log[slot] else { violated("a replica has every open slot up to its horizon") }
            return SlottedEntry(slot: slot, entry: entry)
        }
    }

    // MARK: The leader

    /// Picks the followers that will get a `Mark` for the slots proposed so far, and so may count the votes themselves: those with read
    /// leases, and those in `nodes`, whose clients wait for these slots.
    mutating func chooseEarlyLearners(forClientsAt nodes: [NodeID]) {
        guard !nodes.isEmpty || leadership?.hasReadLeaseHolders == true, let current = leadership, mayMarkOrGrantReads else { return }
        // If a quorum needs more than the leader and one follower, a follower can count one only with the votes of other followers. Only
        // holders of read leases send it those.
        guard otherVotesNeeded == 1 || current.hasReadLeaseHolders else { return }
        for (index, follower) in current.followers.enumerated() where canLead(follower) {
            if follower.readLeaseState.holdsLease || nodes.contains(follower.node) {
                leadership?.followers[index].unsentMarkSlot = current.lastProposedSlot
            }
        }
    }

    /// Sends the pending `Mark` messages, which let followers count votes themselves. They cover only slots that the leader has synced.
    mutating func sendMarks(backedBy durable: DurableClaim, _ output: inout Output) {
        guard leadership?.hasUnsentMarks == true, let current = leadership else { return }
        for (index, follower) in current.followers.enumerated() {
            guard let awaited = follower.unsentMarkSlot else { continue }
            let mark = Mark(ballot: current.ballot, upTo: min(awaited, durability.acknowledgement.upTo), leaseHolders: current.leaseHolders)
            leadership?.recordMarkSent(upTo: mark.upTo, for: index)
            send(.mark(mark), backedBy: durable, to: follower.node, &output)
        }
    }

    // MARK: A follower

    mutating func handle(_ message: Mark, from leader: NodeID, _ now: Instant) {
        guard message.ballot == acceptor.ballot, message.ballot.node == leader else { return }
        acceptor.voteCounter.record(message)
        learnFromOwnVoteCount(now)
    }

    /// Counts an acknowledgement that a follower with a read lease has sent directly to this follower.
    mutating func countVote(_ acknowledgement: Acknowledgement, ofPeer memberID: MemberID, _ now: Instant) {
        guard acknowledgement.ballot == acceptor.ballot, acknowledgement.ballot.node != identity.node else { return }
        acceptor.voteCounter.record(acknowledged: acknowledgement.upTo, by: memberID)
        learnFromOwnVoteCount(now)
    }

    mutating func learnFromOwnVoteCount(_ now: Instant) {
        let own = durability.acknowledgement
        guard acceptor.earlyLearningUpTo > chosenUpTo, own.ballot == acceptor.ballot, !isChangeInFlight, let configuration else { return }
        learnChosenIndex(upTo: acceptor.voteCounter.chosenUpTo(own: own.upTo, of: identity.node, in: configuration), now)
    }
}
