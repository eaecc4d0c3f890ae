/// An attempt to become leader: a pre-vote, and then phase 1.
struct Candidacy: Hashable, Sendable {
    enum Phase: Hashable, Sendable {
        /// Asks the voters whether they would promise, before anything is written. `granted` lists those that would.
        case preVoting(granted: [MemberID])
        /// `durable` is nil until the ballot's write is synced. Only then does the candidate send `prepare`.
        case preparing(durable: DurableClaim?)
    }

    let ballot: Ballot
    private(set) var phase: Phase
    /// After a handover, the ballot of the leader that gave up its lease in favour of this candidate. Otherwise nil.
    let releasedBallot: Ballot?
    /// The other replicas that may still hold read leases granted under `releasedBallot`. Those leases expire by `readLeasesEndAt`.
    private var leaseHolders: [NodeID]
    private var readLeasesEndAt: Instant
    /// When the candidacy began, or when a replica that it still waits for last sent a message.
    private var lastHeardAt: Instant
    /// When the candidacy began, or when a message with part of a promise or with fetched entries last arrived.
    private(set) var lastProgressAt: Instant
    private var votesRequestedAt: Instant
    /// How long to wait before the votes are requested again. It doubles up to `Settings.voteRetryInterval`.
    private var retryInterval: TimeSpan
    /// How much longer than usual to wait for a distant quorum (see `ElectionTimer.extraQuorumWait`).
    private let extraQuorumWait: TimeSpan
    private let settings: Settings
    private(set) var promises: [PromiseParts] = []

    /// What has arrived so far of one acceptor's promise. A large promise comes in several messages (parts).
    struct PromiseParts: Hashable, Sendable {
        let memberID: MemberID
        let parts: UInt16
        let chosenUpTo: Slot
        var receivedParts: [UInt16]
        var entries: [SlottedEntry]
        /// When to ask again for the missing parts, unless another part arrives first.
        var retryAt: Instant
        var timeout: TimeSpan

        var isComplete: Bool { receivedParts.count == Int(parts) }
    }

    /// - Parameter retriesEarly: peers may ignore the first requests, since they start too and have yet to finish their handshakes.
    init(
        ballot: Ballot, phase: Phase, release: Handover? = nil, extraQuorumWait: TimeSpan, retriesEarly: Bool = false, _ settings: Settings,
        at now: Instant
    ) {
        self.ballot = ballot
        self.phase = phase
        releasedBallot = release?.ballot
        leaseHolders = release?.leaseHolders.filter { $0 != ballot.node } ?? []
        readLeasesEndAt = leaseHolders.isEmpty ? .distantFuture : now + settings.grantDuration(for: settings.lease)
        self.extraQuorumWait = extraQuorumWait
        self.settings = settings
        lastHeardAt = now
        lastProgressAt = now
        votesRequestedAt = now
        retryInterval = settings.voteRetryInterval / (retriesEarly ? 32 : 1)
    }

    var isPreVoting: Bool { if case .preVoting = phase { true } else { false } }

    /// When the candidacy times out for lack of answers. While its own ballot is still being synced, the candidate waits longer, since the
    /// write of a new ballot would only queue behind that sync.
    var endsAt: Instant {
        if case .preparing(nil) = phase { return lastProgressAt + settings.transferTimeout }
        return min(
            lastHeardAt + settings.candidacyTimeout * settings.timeoutBackoffFactor + extraQuorumWait,
            lastProgressAt + settings.transferTimeout)
    }

    var deadline: Instant { min(endsAt, readLeasesEndAt, votesRequestedAt + retryInterval) }

    /// Whether the candidate still waits for the promise of a follower that may hold a read lease. Promising ends that follower's lease.
    var awaitsLeaseHolders: Bool { leaseHolders.contains { node in !promises.contains { $0.memberID.node == node } } }

    /// Stops waiting for the previous leader's read lease holders once their leases must have expired. Returns true only the first time.
    mutating func expireReadLeases(at now: Instant) -> Bool {
        guard now >= readLeasesEndAt else { return false }
        leaseHolders = []
        readLeasesEndAt = .distantFuture
        return true
    }

    mutating func recordVoteRequest(at now: Instant) {
        votesRequestedAt = now
        retryInterval = min(retryInterval * 2, settings.voteRetryInterval)
    }

    mutating func recordPeerMessage(withProgress: Bool, at now: Instant) {
        lastHeardAt = now
        if withProgress { lastProgressAt = now }
    }

    /// Counts a granted pre-vote, and returns all voters that have granted one. Nil if this grant is a duplicate or comes too late.
    mutating func recordPreVote(of voter: MemberID) -> [MemberID]? {
        guard case .preVoting(let granted) = phase, !granted.contains(voter) else { return nil }
        phase = .preVoting(granted: granted + [voter])
        return granted + [voter]
    }

    mutating func handleDurableBallot(_ durable: DurableClaim, at now: Instant) {
        phase = .preparing(durable: durable)
        lastHeardAt = now
        votesRequestedAt = now
    }

    /// Returns nil unless `prepare` is due to be resent to this acceptor. If it is, doubles the retry timeout, and returns how many parts
    /// of the acceptor's promise have arrived without a gap.
    mutating func beginRetryIfDue(_ memberID: MemberID, at now: Instant) -> UInt16? {
        guard let index = promises.firstIndex(where: { $0.memberID == memberID }) else { return 0 }
        let promise = promises[index]
        guard !promise.isComplete, now >= promise.retryAt else { return nil }
        promises[index].timeout = promise.timeout * 2
        promises[index].retryAt = now + promise.timeout * 2
        return (0..<promise.parts).first { !promise.receivedParts.contains($0) } ?? promise.parts
    }

    /// Adds a part of a promise. Returns false if the part is not new.
    mutating func add(_ message: Promise, from memberID: MemberID, at now: Instant) -> Bool {
        // Small parts of a promise travel by datagram, so a missing one is lost and may be requested again immediately. Large ones need
        // time to arrive. An empty part announces that large ones follow.
        let isLong = message.entries.isEmpty || message.entries.reduce(0) { $0 + $1.entry.byteCount } > settings.datagramBytesMax
        var timeout = isLong ? settings.promisePartTimeout : .zero
        // If the acceptor's chosen index has moved since its earlier answer, collect its promise anew. The two answers must not be mixed.
        if let index = promises.firstIndex(where: { $0.memberID == memberID }) {
            timeout = max(timeout, promises[index].timeout)
            promises[index].timeout = timeout
            if promises[index].parts == message.parts, promises[index].chosenUpTo == message.chosenUpTo {
                guard !promises[index].receivedParts.contains(message.part) else { return false }
                promises[index].receivedParts.append(message.part)
                promises[index].entries.append(contentsOf: message.entries)
                promises[index].retryAt = now + timeout
                return true
            }
            guard !promises[index].isComplete else { return false }
            promises.remove(at: index)
        }
        promises.append(
            PromiseParts(
                memberID: memberID, parts: message.parts, chosenUpTo: message.chosenUpTo, receivedParts: [message.part],
                entries: message.entries,
                retryAt: now + timeout, timeout: timeout))
        return true
    }
}
