/// A lease that this replica has granted. Until it ends, this replica promises no ballot but the holder's (docs/internals/leases.md).
struct LeaseGrant: Hashable, Sendable {
    /// This replica promises nothing before this moment. An earlier process may have granted a lease just before it ended.
    private let startupGuardEndsAt: Instant
    private var ballot = Ballot.zero
    private var grantedUntil = Instant.zero

    init(startupGuardEndsAt: Instant) { self.startupGuardEndsAt = startupGuardEndsAt }

    mutating func extend(for ballot: Ballot, until end: Instant) {
        // A lease for a new ballot replaces the earlier lease: a quorum has elected the new leader, so that lease must be over.
        grantedUntil = ballot == self.ballot ? max(grantedUntil, end) : end
        self.ballot = ballot
    }

    func allows(_ message: Prepare, at now: Instant) -> Bool {
        now >= startupGuardEndsAt && (now >= grantedUntil || message.releasedBallot == ballot)
    }

    var endsAt: Instant { max(startupGuardEndsAt, grantedUntil) }
}

/// A follower's read lease under the ballot that it has promised (docs/internals/distance.md, "Read leases").
struct HeldReadLease: Hashable, Sendable {
    /// This follower's clock reading in the leader's first grant of this lease. A renewal that echoes a later reading must have been sent
    /// under the same ballot.
    let firstGrantProbe: Instant
    var endsAt: Instant
}

/// Tracks how stale this replica's table is. The replica sends the leader a reading of its own clock (a probe). A leader that is sure that
/// it still led after the probe arrived answers with a slot. Once that slot is applied, the table is fresh as of the probe's time.
struct TableFreshness: Hashable, Sendable {
    /// The table includes all writes that were acknowledged before this time.
    private(set) var freshAsOf: Instant?
    /// The leader's answers whose slots the table has not applied yet, ascending.
    private var unappliedAnswers: [ProbeAnswer] = []
    /// Clock readings from before this time are ignored, since they predate a pause of the machine.
    let ignoresProbesBefore: Instant?
    private static let pendingAnswersMax = 64

    private struct ProbeAnswer: Hashable, Sendable {
        let probe: Instant
        let requiredSlot: Slot
    }

    init(ignoresProbesBefore: Instant? = nil) { self.ignoresProbesBefore = ignoresProbesBefore }

    mutating func record(probe: Instant, requiredSlot slot: Slot, appliedUpTo: Slot) {
        if let ignoresProbesBefore, probe < ignoresProbesBefore { return }
        // Drop older answers that wait for a higher slot. They come from an earlier leader, and their slot may never be chosen.
        while let last = unappliedAnswers.last, last.requiredSlot > slot, last.probe <= probe { unappliedAnswers.removeLast() }
        if unappliedAnswers.count < Self.pendingAnswersMax { unappliedAnswers.append(ProbeAnswer(probe: probe, requiredSlot: slot)) }
        recordApplied(upTo: appliedUpTo)
    }

    mutating func recordApplied(upTo slot: Slot) {
        while let answer = unappliedAnswers.first, answer.requiredSlot <= slot {
            freshAsOf = max(freshAsOf ?? answer.probe, answer.probe)
            unappliedAnswers.removeFirst()
        }
    }
}
