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
    /// The ballot whose leader released its lease in favour of this candidate.
    let releasedBallot: Ballot?
    /// The other replicas that may hold read leases of that ballot. The leases must have expired by `readLeasesEndAt`.
    private var leaseHolders: [NodeID]
    private var readLeasesEndAt: Instant
    /// When the candidacy began, or when a replica that it still waits for last sent a message.
    private var lastHeardAt: Instant
    /// When the candidacy began, or when the last part of a promise or of a fetch arrived.
    private(set) var lastProgressAt: Instant
    private var votesRequestedAt: Instant
    /// See `ElectionTimer.extraQuorumWait`.
    private let extraQuorumWait: TimeSpan
    private let settings: Settings
    private(set) var promises: [PromiseParts] = []

    /// The parts of one acceptor's promise that have arrived.
    struct PromiseParts: Hashable, Sendable {
        let memberID: MemberID
        let parts: UInt16
        let chosenUpTo: Slot
        var received: [UInt16]
        var entries: [SlottedEntry]
        /// When to ask again for the missing parts, unless another part arrives first.
        var retryAt: Instant
        var timeout: TimeSpan

        var isComplete: Bool { received.count == Int(parts) }
    }

    init(ballot: Ballot, phase: Phase, release: Handover? = nil, extraQuorumWait: TimeSpan, _ settings: Settings, at now: Instant) {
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
    }

    var isPreVoting: Bool { if case .preVoting = phase { true } else { false } }

    /// When the candidate gives up because answers or promise parts are missing. It waits longer for the write of its own ballot, since a
    /// new ballot would only queue behind that write.
    var endsAt: Instant {
        if case .preparing(nil) = phase { return lastProgressAt + settings.transferTimeout }
        return min(lastHeardAt + settings.candidacyTimeout * settings.backoff + extraQuorumWait, lastProgressAt + settings.transferTimeout)
    }

    var deadline: Instant { min(endsAt, readLeasesEndAt, votesRequestedAt + settings.voteRetryInterval) }

    /// Whether a holder of a read lease has yet to promise. A holder drops its lease when it promises.
    var awaitsLeaseHolders: Bool { leaseHolders.contains { node in !promises.contains { $0.memberID.node == node } } }

    /// Stops waiting for the holders once the released ballot's read leases must have expired. Returns true only on the call that does so.
    mutating func expireReadLeases(at now: Instant) -> Bool {
        guard now >= readLeasesEndAt else { return false }
        leaseHolders = []
        readLeasesEndAt = .distantFuture
        return true
    }

    mutating func recordVoteRequest(at now: Instant) { votesRequestedAt = now }

    mutating func recordPeerMessage(withProgress: Bool, at now: Instant) {
        lastHeardAt = now
        if withProgress { lastProgressAt = now }
    }

    /// Counts a granted pre-vote, and returns all voters that have granted one. Nil if this grant is a duplicate or comes too late.
    mutating func count(preVoteOf voter: MemberID) -> [MemberID]? {
        guard case .preVoting(let granted) = phase, !granted.contains(voter) else { return nil }
        phase = .preVoting(granted: granted + [voter])
        return granted + [voter]
    }

    mutating func handleDurableBallot(_ durable: DurableClaim, at now: Instant) {
        phase = .preparing(durable: durable)
        lastHeardAt = now
        votesRequestedAt = now
    }

    /// If a retry to this acceptor is due, doubles its timeout and returns how many leading parts of its promise have arrived.
    mutating func beginRetryIfDue(_ memberID: MemberID, at now: Instant) -> UInt16? {
        guard let index = promises.firstIndex(where: { $0.memberID == memberID }) else { return 0 }
        let promise = promises[index]
        guard !promise.isComplete, now >= promise.retryAt else { return nil }
        promises[index].timeout = promise.timeout * 2
        promises[index].retryAt = now + promise.timeout * 2
        return (0..<promise.parts).first { !promise.received.contains($0) } ?? promise.parts
    }

    /// Adds a part of a promise. Returns false if the part is not new.
    mutating func add(_ message: Promise, from memberID: MemberID, at now: Instant) -> Bool {
        // Short parts travel by datagram, so a missing one was lost and may be retried immediately. An empty part announces long ones.
        let isLong = message.entries.isEmpty || message.entries.reduce(0) { $0 + $1.entry.byteCount } > settings.datagramBytesMax
        var timeout = isLong ? settings.promisePartTimeout : .zero
        // An acceptor whose chosen index has moved between two answers restarts its promise. Parts of the two answers must not be mixed.
        if let index = promises.firstIndex(where: { $0.memberID == memberID }) {
            timeout = max(timeout, promises[index].timeout)
            promises[index].timeout = timeout
            if promises[index].parts == message.parts, promises[index].chosenUpTo == message.chosenUpTo {
                guard !promises[index].received.contains(message.part) else { return false }
                promises[index].received.append(message.part)
                promises[index].entries.append(contentsOf: message.entries)
                promises[index].retryAt = now + timeout
                return true
            }
            guard !promises[index].isComplete else { return false }
            promises.remove(at: index)
        }
        promises.append(
            PromiseParts(
                memberID: memberID, parts: message.parts, chosenUpTo: message.chosenUpTo, received: [message.part],
                entries: message.entries,
                retryAt: now + timeout, timeout: timeout))
        return true
    }
}
