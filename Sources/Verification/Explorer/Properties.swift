import DecreePaxos

/// The invariants of the whole group. The chosen values are computed here from all votes that were ever durable, and are compared with what
/// the replicas consider chosen.
struct Properties {
    let first: ReplicaTable.Summary
    let second: ReplicaTable.Summary
    let third: ReplicaTable.Summary

    /// The votes that make a value chosen: those cast by a majority of the configuration that governs its slot.
    func chosenVotes(_ vocabulary: Vocabulary) -> UInt64 {
        let first = majority(of: vocabulary.firstVoters)
        guard let next = next(first, vocabulary) else { return first }
        let later = vocabulary.votes(from: next.governsFrom)
        return first & ~later | majority(of: next.voters) & later
    }

    /// The configuration after the initial one, if it is chosen.
    private func next(_ chosenVotes: UInt64, _ vocabulary: Vocabulary) -> Vocabulary.Members? {
        vocabulary.members.first { $0.votes & chosenVotes != 0 }
    }

    /// The voters for a slot, according to the configurations chosen so far.
    private func voters(_ slot: Slot, _ vocabulary: Vocabulary) -> [Int] {
        guard let next = next(majority(of: vocabulary.firstVoters), vocabulary), slot >= next.governsFrom else {
            return vocabulary.firstVoters
        }
        return next.voters
    }

    private func majority(of voters: some Collection<Int>) -> UInt64 {
        let votes = voters.map { summaries[$0].votes }
        switch votes.count {
        case 1: return votes[0]
        case 2: return votes[0] & votes[1]
        default: return votes[0] & votes[1] | votes[0] & votes[2] | votes[1] & votes[2]
        }
    }

    private var summaries: [ReplicaTable.Summary] { [first, second, third] }

    func check(_ vocabulary: Vocabulary) throws(Violation) {
        let chosen = vocabulary.values(of: chosenVotes(vocabulary))
        for (slot, values) in vocabulary.valuesOfSlot.enumerated() where (values & chosen).nonzeroBitCount > 1 {
            throw Violation(property: "agreement: two values are chosen for slot \(slot)")
        }
        for (index, summary) in summaries.enumerated() {
            if summary.claimed & ~chosen != 0 {
                let number = (summary.claimed & ~chosen).trailingZeroBitCount
                throw Violation(
                    property: "n\(index + 1) takes for chosen what is not: slot \(vocabulary.values[number].slot) = "
                        + vocabulary.values[number].content.text)
            }
            guard summary.chosenUpTo > 0 else { continue }
            for slot in 1...summary.chosenUpTo {
                guard slot < vocabulary.valuesOfSlot.count, vocabulary.valuesOfSlot[slot] & chosen != 0 else {
                    throw Violation(property: "n\(index + 1) says that slot \(slot) is chosen, and no value is durable at a quorum")
                }
            }
        }
    }

    /// Checks the rule of docs/internals/distance.md. It covers every read that could arrive under a lease, and adds no states.
    func checkHorizons(at now: Instant) throws(Violation) {
        let shown = max(first.chosenUpTo, second.chosenUpTo, third.chosenUpTo)
        for (index, summary) in summaries.enumerated() where now < summary.readsUntil && summary.horizon < shown {
            throw Violation(property: "n\(index + 1) may answer reads with a horizon of \(summary.horizon), and slot \(shown) is shown")
        }
    }

    /// Checks that proposals are safe (Paxos Made Simple, §2.2, P2c). A proposal is safe if no other value is chosen, or can become chosen,
    /// at a lower ballot. So each quorum must include a replica that has promised a higher ballot and has not voted for that value.
    func check(proposals: UInt64, of node: Int, _ vocabulary: Vocabulary) throws(Violation) {
        for number in Bits(proposals) {
            let proposal = vocabulary.votes[number]
            let voters = voters(proposal.slot, vocabulary)
            for rival in Bits(vocabulary.rivals[number]) where vocabulary.votes[rival].ballot < proposal.ballot {
                let other = vocabulary.votes[rival]
                let supporters = voters.count { summaries[$0].votes & 1 << UInt64(rival) != 0 || summaries[$0].promise <= other.ballot }
                if supporters > voters.count / 2 {
                    throw Violation(
                        property: "n\(node + 1) proposes \(proposal.value.content.text) for slot \(proposal.slot) at "
                            + "\(proposal.ballot), where \(other.value.content.text) may be chosen at \(other.ballot)")
                }
            }
        }
    }
}
