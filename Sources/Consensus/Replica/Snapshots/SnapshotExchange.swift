import DecreePaxos
import DecreeShardState
import DequeModule

/// Drives everything that one replica does with snapshots, which let a replica catch up when the log that it lacks is compacted. It fetches
/// one in chunks (`SnapshotFetch`), serves its own to peers (`SnapshotServing`), and makes and reads them for backups. A `SnapshotOffer`
/// describes a snapshot that storage has ready. It is passed on only after its rows have been compared with the other replicas'
/// (`SnapshotComparison`). Confined to its shard's thread.
final class SnapshotExchange {
    /// The limit on a backup's or an operator's requests that wait for the disk. It applies separately to making and to reading snapshots.
    static let requestsMax = 8

    private let replica: Replica
    var peers: [NodeID]
    private let port: any SnapshotPort
    private let loopback: Loopback
    private var fetch: SnapshotFetch
    private var serving = SnapshotServing()
    /// Who has asked for each snapshot that storage is preparing, in the order in which storage answers.
    private var offerRecipients: Deque<Recipient> = []
    private var localReads: [UInt64: (SnapshotChunk?) -> Void] = [:]
    private var localToken: UInt64 = 1 << 63
    /// The newest snapshot that storage has reported as ready, whether it was newly made or existed already.
    private(set) var newestOffer: SnapshotOffer?
    private var isLeader = false
    /// Snapshots that are withheld until their rows have been compared with the other replicas' rows.
    private var comparisons: [(comparison: SnapshotComparison, recipient: Recipient)] = []
    /// The last time that replicas reported different hashes for a snapshot's rows, and no hash had a quorum.
    private var lastDispute: (dispute: TableDispute, at: Instant)?
    /// How much free space the disk lacked for the last snapshot, and when. Nil once a later snapshot has had enough.
    private var lastShortage: (shortage: DiskShortage, at: Instant)?
    /// How long a disagreement on hashes, or a lack of disk space, stays in the status after it last occurred. A node that lacks a snapshot
    /// keeps asking, so a problem that lasts would recur within this time.
    private static let problemRetention = TimeSpan.milliseconds(30_000)
    /// The peers whose release is too old to read this node's snapshots. Kept so that each is reported only once.
    private var outdatedPeers: Set<NodeID> = []
    /// Peers that have asked for log entries which were already dropped because the log was too large.
    private var peersBehindTruncatedLog: Set<NodeID> = []
    var onProblem: (ShardProblem) -> Void = { _ in }

    private enum Recipient {
        case peers
        case sizeEstimate
        case local((SnapshotOffer?) -> Void)
    }

    init(_ replica: Replica, peers: [NodeID], port: any SnapshotPort, loopback: Loopback) {
        fetch = SnapshotFetch(supportedLevel: replica.group.settings.supportedLevel, isWitness: replica.isWitness)
        self.replica = replica
        self.peers = peers
        self.port = port
        self.loopback = loopback
    }

    private var timing: any TimingPort { replica.timing }
    /// The replicas whose hashes a snapshot is compared with. Nil while some member runs a release that is too old to report such hashes.
    private var electorate: Electorate? { replica.status.level >= .v2 ? replica.tableElectorate : nil }

    var deadline: Instant { comparisons.reduce(fetch.deadline) { min($0, $1.comparison.deadline) } }
    var progress: SnapshotFetch.Progress? { fetch.progress }
    var shortage: DiskShortage? { lastShortage.flatMap { timing.now < $0.at + Self.problemRetention ? $0.shortage : nil } }
    var pendingRequestCount: Int { serving.pendingRequestCount + offerRecipients.count + comparisons.count + localReads.count }
    /// The slots from which peers will need the log after their snapshots. Compaction has to keep the entries from each of them on.
    var neededSlots: [Slot] { serving.neededSlots(at: timing.now) }

    func setIsLeader(_ isLeader: Bool) { self.isLeader = isLeader }

    func tick() {
        if fetch.isBackingOff {
            replica.step(.snapshotNotFound)
            if replica.group.awaitsSnapshot == nil { fetch.end() }
        }
        perform(fetch.tick(at: timing.now))
        advanceComparisons()
    }

    // MARK: Fetching, messages from peers, and events from storage

    var isFetching: Bool { fetch.need != nil }

    func startFetch(_ need: SnapshotNeed) { perform(fetch.start(need, others: peers, leader: replica.status.leader, at: timing.now)) }

    func endFetch() { fetch.end() }

    func recordPeerBehindTruncatedLog(_ peer: NodeID) { peersBehindTruncatedLog.insert(peer) }

    func received(_ message: ServiceMessage, from node: NodeID) {
        switch message {
        case .snapshotWanted(let request) where request.isOfWitness:
            let start = replica.group.logStart(
                for: node, atLeast: Slot(request.atLeast), isLogFull: peersBehindTruncatedLog.remove(node) != nil)
            loopback.send(start.map { .snapshotChunk(SnapshotChunk($0)) } ?? .snapshotUnavailable, to: node)
        case .snapshotWanted(let request) where request.supportedLevel < replica.group.settings.supportedLevel.rawValue:
            // The peer's release is too old to read this node's snapshot. It gets one from a node of its own release, or after its upgrade.
            loopback.send(.snapshotUnavailable, to: node)
            if outdatedPeers.insert(node).inserted { onProblem(.tooOldForSnapshot(node)) }
        case .snapshotWanted(let request):
            perform(serving.handleRequest(request, by: node, isLeader: isLeader, at: timing.now))
        case .snapshotChunk(let chunk): perform(fetch.received(chunk, from: node, at: timing.now))
        case .snapshotUnavailable: perform(fetch.peerHasNoSnapshot(from: node, at: timing.now))
        case .rowsHash(let slot, let hash, let isCopy):
            for index in comparisons.indices {
                comparisons[index].comparison.add(TableHash(slot: Slot(slot), value: hash, isCopy: isCopy), from: node)
            }
            advanceComparisons()
        default: break
        }
    }

    func handleStorageEvent(_ event: StorageEvent) {
        switch event {
        case .snapshotSealed(let slot):
            // Ask the replicas now for the hashes of their rows at this slot, since they keep only those of recent slots. A replica holds
            // on to a hash once it was asked for it, so the later comparison finds it however long the snapshot takes to finish.
            for node in electorate?.voters ?? [] { loopback.send(.rowsHashWanted(slot: slot.rawValue), to: node) }
        case .snapshotLacksSpace(let lacking):
            if shortage == nil { onProblem(.snapshotLacksSpace(lacking)) }
            lastShortage = (lacking, timing.now)
        case .snapshotOffered(let offer): snapshotOffered(offer)
        case .snapshotRead(let request, let chunk):
            if let completion = localReads.removeValue(forKey: request.token) { return completion(chunk) }
            if let actions = serving.chunkWasRead(request, chunk, isLeader: isLeader) { perform(actions) }
        case .snapshotStored(let slot, let upTo):
            lastShortage = nil
            perform(fetch.chunksStored(slot: slot, upTo: upTo, at: timing.now))
        case .snapshotRefused(let slot, let text):
            onProblem(.snapshotRefused(slot, text))
            perform(fetch.snapshotRefused(at: timing.now))
        default: break
        }
    }

    private func snapshotOffered(_ offer: SnapshotOffer?) {
        if let offer { (newestOffer, lastShortage) = (offer, nil) }
        guard let recipient = offerRecipients.popFirst() else { return }
        guard let offer, let rows = offer.unconfirmedRowsHash, electorate != nil else { return deliverOffer(offer, to: recipient) }
        comparisons.append((SnapshotComparison(offer, ownRowsHash: rows, of: replica.group.identity.node, at: timing.now), recipient))
        advanceComparisons()
    }

    private func deliverOffer(_ offer: SnapshotOffer?, to recipient: Recipient) {
        switch recipient {
        case .peers: perform(serving.snapshotOffered(offer, isLeader: isLeader))
        case .local(let completion): completion(offer)
        case .sizeEstimate: break
        }
    }

    // MARK: Comparing a snapshot's hash with the other replicas'

    var dispute: TableDispute? {
        lastDispute.flatMap { timing.now < $0.at + Self.problemRetention ? $0.dispute : nil }
    }

    private func advanceComparisons() {
        guard !comparisons.isEmpty else { return }
        let electorate = self.electorate
        var decided: [(SnapshotOffer, SnapshotComparison.Verdict, Recipient)] = []
        for index in comparisons.indices.reversed() {
            // There are no voters to compare with if a member of a release that reports no hashes has joined meanwhile. The snapshot then
            // stays unverified.
            switch electorate.map({ comparisons[index].comparison.step($0, at: timing.now) }) ?? .decided(.unverified) {
            case nil: break
            case .ask(let nodes):
                for node in nodes { loopback.send(.rowsHashWanted(slot: comparisons[index].comparison.offer.slot.rawValue), to: node) }
            case .decided(let verdict):
                let (comparison, recipient) = comparisons.remove(at: index)
                if verdict == .disputed { lastDispute = (comparison.dispute, timing.now) }
                if verdict == .agreed { lastDispute = nil }
                decided.append((comparison.offer, verdict, recipient))
            }
        }
        for (offer, verdict, recipient) in decided.reversed() { applyVerdict(offer, verdict, recipient) }
        timing.requestIteration()
    }

    private func applyVerdict(_ offer: SnapshotOffer, _ verdict: SnapshotComparison.Verdict, _ recipient: Recipient) {
        switch verdict {
        case .agreed: port.recordJudgement(offer.slot, .confirmedByQuorum)
        case .unverified: break
        case .disputed, .isWrong:
            onProblem(.snapshotContradicted(offer.slot, byQuorum: verdict == .isWrong))
            if newestOffer?.slot == offer.slot { newestOffer = nil }
            port.recordJudgement(offer.slot, verdict == .isWrong ? .contradictedByQuorum : .disputed)
            return deliverOffer(nil, to: recipient)
        }
        deliverOffer(offer, to: recipient)
    }

    // MARK: Snapshots for backups, and for estimating the cost of a catch-up

    /// Makes a snapshot of the table as it is now; false if too many requests wait.
    func makeSnapshot(completion: @escaping (SnapshotOffer?) -> Void) -> Bool {
        guard offerRecipients.count < Self.requestsMax else { return false }
        offerRecipients.append(.local(completion))
        port.offer(atLeast: .none, isFresh: true)
        return true
    }

    /// Reads the snapshot's chunk at `offset`. With `isDoubted`, storage first checks the snapshot for damage. Returns false if too many
    /// requests wait.
    func readSnapshot(slot: Slot, offset: UInt64, isDoubted: Bool = false, completion: @escaping (SnapshotChunk?) -> Void) -> Bool {
        guard localReads.count < Self.requestsMax else { return false }
        if isDoubted { port.recordJudgement(slot, .damageSuspected) }
        localToken += 1
        localReads[localToken] = completion
        port.read(ChunkRequest(token: localToken, slot: slot, offset: offset))
        return true
    }

    /// Has storage provide a snapshot at `slot` or later, only to learn its size. The size decides whether a lagging peer gets a snapshot
    /// or the log.
    func requestSize(atLeast slot: Slot) {
        guard offerRecipients.isEmpty, comparisons.isEmpty, shortage == nil else { return }
        offerRecipients.append(.sizeEstimate)
        port.offer(atLeast: slot, isFresh: false)
    }

    private func perform(_ actions: [SnapshotFetch.Action]) {
        for action in actions {
            switch action {
            case .ask(let node, let request): loopback.send(.snapshotWanted(request), to: node)
            case .store(let chunk): port.store(chunk)
            case .install(let slot, let replayThrough): port.install(slot: slot, replayThrough: replayThrough)
            }
        }
        if !actions.isEmpty { timing.requestIteration() }
    }

    private func perform(_ actions: [SnapshotServing.Action]) {
        for action in actions {
            switch action {
            case .offer(let atLeast):
                offerRecipients.append(.peers)
                port.offer(atLeast: atLeast, isFresh: false)
            case .read(let request): port.read(request)
            case .send(let message, let node): loopback.send(message, to: node)
            }
        }
    }
}

extension SnapshotChunk {
    fileprivate init(_ start: LogStart) {
        let bytes = start.bytes
        var hash = ChecksumStream()
        hash.add(bytes)
        self.init(slot: start.slot.rawValue, byteCount: UInt64(bytes.count), hash: hash.checksum, offset: 0, bytes: bytes)
    }
}
