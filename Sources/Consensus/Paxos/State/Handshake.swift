/// Detects that a directory was restored from an older copy (docs/internals/rollback.md).
///
/// A replica stores a peer's boot durably before it addresses a message to it, and handles only messages addressed to its own current boot.
/// So every replica that has exchanged a vote with a boot remembers that boot. It replaces the boot with a later one only after the peer
/// has answered a message addressed to the old one. An older copy does not know the old boot, and stops voting.
struct Handshake: Hashable, Sendable {
    private let boot: Boot
    /// The starts of this incarnation that the ledger holds.
    private let starts: [Boot]
    /// The handshake stops waiting for silent peers at this moment, when all leases of an earlier start have expired.
    private let timesOutAt: Instant

    init(state: LedgerState, timesOutAt: Instant) {
        boot = state.identity.boot
        starts = state.starts
        self.timesOutAt = timesOutAt
    }

    /// Whether the handshake runs. The state explorer turns it off by using boots without a random number.
    var isRequired: Bool { boot.hasRandomPart }

    /// Whether every peer has said what it remembers of this replica, or the wait has timed out.
    func hasFinished(with peers: Peers, at now: Instant) -> Bool { now >= timesOutAt || peers.haveAllAnswered }

    func retryInterval(at now: Instant, _ settings: Settings) -> TimeSpan { settings.introductionInterval * (now < timesOutAt ? 1 : 10) }

    /// Returns something that the sender remembers of this incarnation but the ledger lacks. Nil if there is nothing.
    func rollbackEvidence(in envelope: Envelope, promised: Ballot, chosenUpTo: Slot, log: Log) -> RollbackEvidence? {
        let addressed = envelope.to.boot
        if addressed != boot, addressed != .unknown, !hasStarted(as: addressed) { return .start(addressed) }
        guard case .introduction(let message) = envelope.message, let rememberedVotes = message.rememberedVotes else { return nil }
        if rememberedVotes.promised > promised { return .ballot(rememberedVotes.promised) }
        // Only an entry of a higher ballot overwrites an accepted one, and only chosen slots are compacted.
        let acknowledged = rememberedVotes.acknowledgement
        let isHeld = acknowledged.upTo <= chosenUpTo || log[acknowledged.upTo].map { $0.ballot >= acknowledged.ballot } ?? false
        return isHeld ? nil : .acknowledgement(acknowledged.upTo)
    }

    private func hasStarted(as other: Boot) -> Bool {
        if other.hasRandomPart { return starts.contains(other) }
        // A boot without a random number comes from release 0.1.0, so only the counts can be compared.
        return other <= boot && !isRequired || starts.contains { !$0.hasRandomPart && other <= $0 }
    }
}
