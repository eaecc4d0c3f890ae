/// Members that vote and keep the log, and have no rows (docs/protocol.md, "Witnesses").
extension Group {
    package var isWitness: Bool { identity.incarnation.isWitness }

    package var hasWitnesses: Bool {
        configurations.open(above: chosenUpTo).contains { $0.configuration.members.contains { $0.isWitness } }
    }

    func canLead(_ peer: Leadership.Progress) -> Bool { isVoter(peer) && !peer.life.incarnation.isWitness }

    // MARK: Which log is kept

    /// This replica will not fetch slots up to here, even after a crash. Nil in a group without witnesses.
    var storedUpTo: Slot? { hasWitnesses ? min(chosenSynced, appliedUpTo) : nil }

    /// No full replica will fetch slots up to here. Every member keeps the later ones, since a witness can't give a snapshot in their place.
    /// Nil in a group without witnesses.
    package var storedByAll: Slot? { hasWitnesses ? storedSlots.min() : nil }

    /// A leader knows a slot for each full replica, and a follower only the lowest. `Slot.none` stands for a replica that has not replied.
    private var storedSlots: [Slot] {
        guard let leadership else { return [announcedStored] }
        let others = leadership.progress.filter { !$0.life.incarnation.isWitness && isMember($0.life) }
        return others.map(\.storedUpTo) + [storedUpTo ?? .none]
    }

    // MARK: A witness that lacks the log

    /// Older configurations govern no open slot. With so many, a `LogStart` still fits into one message.
    private static let logStartConfigurationsMax = 64

    /// Where the log of the witness at `node` is to begin. It skips no slot after `atLeast` that a full replica may fetch from it. Nil where
    /// this replica knows too little.
    /// - Parameter isLogFull: this log loses its oldest rows all the time, so the witness would come too late for them.
    package func logStart(for node: NodeID, atLeast: Slot, isLogFull: Bool) -> LogStart? {
        // In an earlier configuration a voter may be a learner. A voter that has forgotten its votes could then join again.
        guard isBootstrapped, let member = configurations.newest?.member(node), member.isWitness,
            let admission = configurations.chosen.first(where: { $0.configuration.members.contains(member) })
        else { return nil }
        let stored = storedSlots.filter { !isLogFull || $0 >= atLeast }.min() ?? chosenUpTo
        let slot = max(atLeast, admission.slot, min(stored, chosenUpTo))
        guard slot <= chosenUpTo else { return nil }
        let known = configurations.chosen.filter { $0.slot <= slot }
        return LogStart(
            slot: slot, configurations: Array(known.prefix(1) + known.dropFirst().suffix(Self.logStartConfigurationsMax)),
            settings: replicatedSettings.filter { $0.slot <= slot })
    }

    // MARK: Without a leader

    /// When a witness tells the others how far the log is chosen, unless a leader contacts it before.
    var announcementDueAt: Instant {
        guard isWitness, quiescence == nil, isVoter else { return .distantFuture }
        return max(leaderContact.at, announcedAt) + settings.electionTimeout + settings.electionJitter
    }

    /// The witness may be the only one left that knows the newest members. It sends a pre-vote without a ballot. Like any pre-vote, that
    /// also wakes a quiescent leader, and reveals whether the sender has lost its place.
    mutating func tickAnnouncement(_ now: Instant, _ output: inout Output) {
        guard now >= announcementDueAt else { return }
        announcedAt = now
        leaderContact.leader = nil
        for life in otherLives { send(.preVote(PreVote(ballot: .zero, chosenUpTo: chosenUpTo)), to: life.node, &output) }
    }

    mutating func handle(announcement: PreVote, from witness: NodeID, _ now: Instant, _ output: inout Output) {
        guard leadership == nil, chosenUpTo < announcement.chosenUpTo else { return }
        fetch(through: announcement.chosenUpTo, from: witness, now, &output)
    }

    // MARK: Bootstrap

    /// Directories that were made under different cluster files may be witnesses for the most part.
    mutating func hasEnoughFullReplicas(_ output: inout Output) -> Bool {
        guard bootstrap.known.hasWitnessQuorum else { return true }
        if !bootstrap.hasReportedWitnesses { output.notices.append(.tooManyWitnesses) }
        bootstrap.hasReportedWitnesses = true
        return false
    }
}
