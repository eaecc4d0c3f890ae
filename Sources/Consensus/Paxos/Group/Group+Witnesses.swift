/// Witnesses: members that vote and keep the log, but have no table (docs/internals/witnesses.md).
extension Group {
    package var isWitness: Bool { identity.incarnation.isWitness }
    package var hasWitnesses: Bool { chosen.hasWitnesses }

    // MARK: Log retention

    /// The last slot that this replica has durably stored and applied, and so will never fetch it again. Nil in a group without witnesses.
    var storedUpTo: Slot? { hasWitnesses ? min(durability.syncedChosenIndex, appliedUpTo) : nil }

    /// The last slot that every full (non-witness) replica has durably stored. All members keep the later slots in their logs, since a
    /// witness can't send a snapshot instead. Nil in a group without witnesses.
    package var storedByAllUpTo: Slot? { hasWitnesses ? knownStoredIndexes.min() : nil }

    /// The full replicas' values of `storedUpTo`. A leader knows each one, and a follower only the lowest, from heartbeats. A replica that
    /// has not replied counts as `Slot.none`.
    private var knownStoredIndexes: [Slot] {
        guard let leadership else { return [announcedStoredUpTo] }
        let others = leadership.followers.filter { !$0.memberID.incarnation.isWitness && chosen.isMember($0.memberID) }
        return others.map(\.storedUpTo) + [storedUpTo ?? .none]
    }

    // MARK: A witness that lacks the log

    /// The most configurations that a `WitnessLogStart` includes besides the first, so that it fits one message. Older ones govern no open slot.
    private static let logStartConfigurationsMax = 64

    /// Returns where the log of the witness at `node` should begin: not before `atLeast`, and early enough for all slots that a full
    /// replica may still fetch from it. Nil if this replica is too far behind to tell.
    /// - Parameter isLogFull: this log is constantly dropping its oldest rows, so the witness could not fetch them in time.
    package func witnessLogStart(for node: NodeID, atLeast: Slot, isLogFull: Bool) -> WitnessLogStart? {
        // The witness's log must not start before the configuration that gave it its current role. From an earlier one, a voter that lost
        // its state could wrongly rejoin as a learner.
        guard isBootstrapped, let member = chosen.newestConfiguration?.member(node), member.isWitness,
            let admission = chosen.configurations.first(where: { $0.configuration.members.contains(member) })
        else { return nil }
        let stored = knownStoredIndexes.filter { !isLogFull || $0 >= atLeast }.min() ?? chosenUpTo
        let slot = max(atLeast, admission.slot, min(stored, chosenUpTo))
        guard slot <= chosenUpTo else { return nil }
        let known = chosen.configurations.filter { $0.slot <= slot }
        return WitnessLogStart(
            slot: slot, configurations: Array(known.prefix(1) + known.dropFirst().suffix(Self.logStartConfigurationsMax)),
            settings: chosen.settings.filter { $0.slot <= slot })
    }

    // MARK: Without a leader

    /// When a witness announces its chosen index, unless a leader contacts it first.
    var witnessAnnouncementDueAt: Instant {
        guard isWitness, quiescence == nil, isVoter else { return .distantFuture }
        return max(max(electionTimer.lastContactAt, lastWitnessAnnouncementAt) + settings.electionTimeout, grantedLease.endsAt)
            + settings.electionJitter
    }

    /// Announces this witness's chosen index, since it may be the only live replica that knows the newest members. It sends a pre-vote
    /// without a ballot. Like any pre-vote, that also wakes a quiescent leader, and reveals whether the sender is still a member.
    mutating func tickWitnessAnnouncement(_ now: Instant, _ output: inout Output) {
        guard now >= witnessAnnouncementDueAt else { return }
        lastWitnessAnnouncementAt = now
        electionTimer.forgetLeader()
        for memberID in otherMemberIDs { send(.preVote(PreVote(ballot: .zero, chosenUpTo: chosenUpTo)), to: memberID.node, &output) }
    }
}
