/// Detects that a directory was restored from an older copy (docs/internals/rollback.md).
///
/// A replica stores a peer's boot durably before it addresses a message to it, and handles only messages addressed to its own current boot.
/// So every replica that has exchanged a vote with a boot remembers that boot. It replaces the boot with a later one only after the peer
/// has answered a message addressed to the old one. An older copy does not know the old boot, and stops voting.
struct Handshake: Hashable, Sendable {
    private let boot: Boot
    /// This replica's process starts (boots), as recorded in its ledger.
    private let recordedBoots: [Boot]
    /// The handshake stops waiting for silent peers at this moment, unless it is extended.
    private let firstTimesOutAt: Instant
    private var timesOutAt: Instant

    /// How long the handshake goes on after a peer has said that it is opening its replica.
    private static let extensionSpan: TimeSpan = .milliseconds(3_000)
    /// The limit on all extensions together, so that a peer whose disk hangs can't keep a majority from serving.
    private static let extensionsMax: TimeSpan = .milliseconds(60_000)

    init(state: LedgerState, timesOutAt: Instant) {
        boot = state.identity.boot
        recordedBoots = state.starts
        firstTimesOutAt = timesOutAt
        self.timesOutAt = timesOutAt
    }

    /// Whether the handshake runs. The model checker turns it off by using boots without a random part.
    var isRequired: Bool { boot.hasRandomPart }

    /// When the handshake times out, or zero once every peer has said what it remembers of this replica.
    func endsAt(with peers: KnownPeers) -> Instant { !isRequired || peers.haveAllAnsweredHandshake ? .zero : timesOutAt }

    /// Waits longer, since a peer is about to say what it remembers. A handshake that has timed out stays so: the replica may have voted.
    mutating func extend(at now: Instant) {
        if now < timesOutAt { timesOutAt = max(timesOutAt, min(now + Self.extensionSpan, firstTimesOutAt + Self.extensionsMax)) }
    }

    /// A peer that opens its replica later introduces itself then, so it is asked as seldom as a silent one.
    func retryInterval(at now: Instant, _ settings: Settings) -> TimeSpan {
        settings.introductionInterval * (now < timesOutAt && timesOutAt == firstTimesOutAt ? 1 : 10)
    }

    /// Returns evidence that this replica's directory was rolled back: a boot, ballot or acknowledgement that the sender remembers, but
    /// that the ledger lacks. Nil if there is none.
    func rollbackEvidence(in envelope: Envelope, promised: Ballot, chosenUpTo: Slot, log: InMemoryLog) -> RollbackEvidence? {
        let addressed = envelope.to.boot
        if addressed != boot, addressed != .unknown, !hasRecordedBoot(as: addressed) { return .start(addressed) }
        guard case .introduction(let message) = envelope.message, let rememberedVotes = message.rememberedVotes else { return nil }
        if rememberedVotes.promised > promised { return .ballot(rememberedVotes.promised) }
        // An acknowledged slot must still be here: either chosen, and so perhaps compacted, or in the log with at least the same ballot.
        let acknowledged = rememberedVotes.acknowledgement
        let isHeld = acknowledged.upTo <= chosenUpTo || log[acknowledged.upTo].map { $0.ballot >= acknowledged.ballot } ?? false
        return isHeld ? nil : .acknowledgement(acknowledged.upTo)
    }

    private func hasRecordedBoot(as other: Boot) -> Bool {
        if other.hasRandomPart { return recordedBoots.contains(other) }
        // A boot without a random part comes from release 0.1.0, so only its start count can be compared.
        return other <= boot && !isRequired || recordedBoots.contains { !$0.hasRandomPart && other <= $0 }
    }
}
