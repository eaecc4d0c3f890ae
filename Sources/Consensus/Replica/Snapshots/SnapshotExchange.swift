import DecreePaxos
import DecreeShardState
import DequeModule

/// Drives everything that one replica does with snapshots, which let a replica catch up when the log that it lacks is compacted. It fetches
/// one in chunks (`SnapshotFetch`), serves its own to peers (`SnapshotServing`), and makes and reads them for backups. An offer describes a
/// snapshot that storage has ready, and is passed on only after a `SnapshotComparison`. Confined to its shard's thread.
final class SnapshotExchange {
    /// The most requests of administrators that may wait for the disk.
    static let requestsMax = 8

    private let replica: Replica
    var peers: [NodeID]
    private let port: any SnapshotPort
    private let loopback: Loopback
    private var fetch: SnapshotFetch
    private var serving = SnapshotServing()
    /// The recipients of the next offers, in the order in which the port answers.
    private var offers: Deque<Recipient> = []
    private var localReads: [UInt64: (SnapshotChunk?) -> Void] = [:]
    private var localToken: UInt64 = 1 << 63
    /// The newest snapshot that was made or offered.
    private(set) var newest: SnapshotOffer?
    private var isLeader = false
    /// Snapshots that are withheld until their rows have been compared with the other replicas' rows.
    private var comparisons: [(comparison: SnapshotComparison, recipient: Recipient)] = []
    /// The last comparison in which the rows differed and no hash had a quorum.
    private var disputed: (dispute: TableDispute, at: Instant)?
    /// What the disk lacked for the last snapshot, and when. Nil once a later snapshot has had enough free space.
    private var lacked: (shortage: DiskShortage, at: Instant)?
    /// How long a dispute or a disk shortage is reported after it last occurred. A node that lacks a snapshot keeps asking, so a problem
    /// that lasts would recur within this time.
    private static let problemMemory = TimeSpan.milliseconds(30_000)
    /// Peers whose program can't read this node's snapshots. Each is reported once.
    private var outdatedPeers: Set<NodeID> = []
    /// Peers that have asked for log entries which were already dropped because the log was too large.
    private var overtakenPeers: Set<NodeID> = []
    var onProblem: (ShardProblem) -> Void = { _ in }

    private enum Recipient {
        case serving
        case sizing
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
    /// The voters whose hashes a snapshot is compared with. Nil while some member runs a release that can't compare.
    private var electorate: Electorate? { replica.status.level >= .v2 ? replica.tableElectorate : nil }

    var deadline: Instant { comparisons.reduce(fetch.deadline) { min($0, $1.comparison.deadline) } }
    var progress: SnapshotFetch.Progress? { fetch.progress }
    var shortage: DiskShortage? { lacked.flatMap { timing.now < $0.at + Self.problemMemory ? $0.shortage : nil } }
    var load: Int { serving.load + offers.count + comparisons.count + localReads.count }
    /// Slots from which some peer will need the log.
    var neededSlots: [Slot] { serving.needed(at: timing.now) }

    func leads(_ isLeader: Bool) { self.isLeader = isLeader }

    func tick() {
        if fetch.isBackingOff {
            replica.step(.snapshotNotFound)
            if replica.group.awaitsSnapshot == nil { fetch.end() }
        }
        perform(fetch.tick(at: timing.now))
        compare()
    }

    // MARK: Input

    var isFetching: Bool { fetch.need != nil }

    func wanted(_ need: SnapshotNeed) { perform(fetch.wanted(need, others: peers, leader: replica.status.leader, at: timing.now)) }

    func endFetch() { fetch.end() }

    func logOvertook(_ peer: NodeID) { overtakenPeers.insert(peer) }

    func received(_ message: ServiceMessage, from node: NodeID) {
        switch message {
        case .snapshotWanted(let request) where request.isOfWitness:
            let start = replica.group.logStart(for: node, atLeast: Slot(request.atLeast), isLogFull: overtakenPeers.remove(node) != nil)
            loopback.send(start.map { .snapshotChunk(SnapshotChunk($0)) } ?? .snapshotUnavailable, to: node)
        case .snapshotWanted(let request) where request.supportedLevel < replica.group.settings.supportedLevel.rawValue:
            // The peer's release is too old to read this node's snapshot. It gets one from a node of its own release, or after its upgrade.
            loopback.send(.snapshotUnavailable, to: node)
            if outdatedPeers.insert(node).inserted { onProblem(.tooOldForSnapshot(node)) }
        case .snapshotWanted(let request):
            perform(serving.wanted(request, by: node, isLeader: isLeader, at: timing.now))
        case .snapshotChunk(let chunk): perform(fetch.received(chunk, from: node, at: timing.now))
        case .snapshotUnavailable: perform(fetch.unavailable(from: node, at: timing.now))
        case .rowsHash(let slot, let hash, let isCopy):
            for index in comparisons.indices {
                comparisons[index].comparison.add(TableHash(slot: Slot(slot), value: hash, isCopy: isCopy), from: node)
            }
            compare()
        default: break
        }
    }

    func completed(_ event: StorageEvent) {
        switch event {
        case .snapshotSealed(let slot):
            // Ask for the hashes now, while all replicas still have this slot's. A replica keeps a hash that it was asked for, so the
            // comparison finds it however long the snapshot takes from here.
            for node in electorate?.voters ?? [] { loopback.send(.rowsHashWanted(slot: slot.rawValue), to: node) }
        case .snapshotLacksSpace(let lacking):
            if shortage == nil { onProblem(.snapshotLacksSpace(lacking)) }
            lacked = (lacking, timing.now)
        case .snapshotOffered(let offer): offered(offer)
        case .snapshotRead(let request, let chunk):
            if let completion = localReads.removeValue(forKey: request.token) { return completion(chunk) }
            if let actions = serving.read(request, chunk, isLeader: isLeader) { perform(actions) }
        case .snapshotStored(let slot, let upTo):
            lacked = nil
            perform(fetch.stored(slot: slot, upTo: upTo, at: timing.now))
        case .snapshotRefused(let slot, let text):
            onProblem(.snapshotRefused(slot, text))
            perform(fetch.refused(at: timing.now))
        default: break
        }
    }

    private func offered(_ offer: SnapshotOffer?) {
        if let offer { (newest, lacked) = (offer, nil) }
        guard let recipient = offers.popFirst() else { return }
        guard let offer, let rows = offer.rows, electorate != nil else { return give(offer, to: recipient) }
        comparisons.append((SnapshotComparison(offer, rows: rows, of: replica.group.identity.node, at: timing.now), recipient))
        compare()
    }

    private func give(_ offer: SnapshotOffer?, to recipient: Recipient) {
        switch recipient {
        case .serving: perform(serving.offered(offer, isLeader: isLeader))
        case .local(let completion): completion(offer)
        case .sizing: break
        }
    }

    // MARK: Comparing

    var dispute: TableDispute? {
        disputed.flatMap { timing.now < $0.at + Self.problemMemory ? $0.dispute : nil }
    }

    private func compare() {
        guard !comparisons.isEmpty else { return }
        let electorate = self.electorate
        var decided: [(SnapshotOffer, SnapshotComparison.Verdict, Recipient)] = []
        for index in comparisons.indices.reversed() {
            // The electorate is nil if a member that can't compare has joined meanwhile. The snapshot then stays unverified.
            switch electorate.map({ comparisons[index].comparison.step($0, at: timing.now) }) ?? .decided(.unverified) {
            case nil: break
            case .ask(let nodes):
                for node in nodes { loopback.send(.rowsHashWanted(slot: comparisons[index].comparison.offer.slot.rawValue), to: node) }
            case .decided(let verdict):
                let (comparison, recipient) = comparisons.remove(at: index)
                if verdict == .disputed { disputed = (comparison.dispute, timing.now) }
                if verdict == .agreed { disputed = nil }
                decided.append((comparison.offer, verdict, recipient))
            }
        }
        for (offer, verdict, recipient) in decided.reversed() { conclude(offer, verdict, recipient) }
        timing.requestIteration()
    }

    private func conclude(_ offer: SnapshotOffer, _ verdict: SnapshotComparison.Verdict, _ recipient: Recipient) {
        switch verdict {
        case .agreed: port.judge(offer.slot, .isRight)
        case .unverified: break
        case .disputed, .isWrong:
            onProblem(.snapshotContradicted(offer.slot, byQuorum: verdict == .isWrong))
            if newest?.slot == offer.slot { newest = nil }
            port.judge(offer.slot, verdict == .isWrong ? .isWrong : .isDisputed)
            return give(nil, to: recipient)
        }
        give(offer, to: recipient)
    }

    // MARK: For administrators, and to learn a snapshot's size

    /// Makes a snapshot of the table as it is now; false if too many requests wait.
    func makeSnapshot(completion: @escaping (SnapshotOffer?) -> Void) -> Bool {
        guard offers.count < Self.requestsMax else { return false }
        offers.append(.local(completion))
        port.offer(atLeast: .none, isFresh: true)
        return true
    }

    /// Reads the snapshot's chunk at `offset`. With `isDoubted`, storage first checks the snapshot for damage. Returns false if too many
    /// requests wait.
    func readSnapshot(slot: Slot, offset: UInt64, isDoubted: Bool = false, completion: @escaping (SnapshotChunk?) -> Void) -> Bool {
        guard localReads.count < Self.requestsMax else { return false }
        if isDoubted { port.judge(slot, .isDoubted) }
        localToken += 1
        localReads[localToken] = completion
        port.read(ChunkRequest(token: localToken, slot: slot, offset: offset))
        return true
    }

    /// Asks for a snapshot, new or existing, so that its size is known.
    func requestSize(atLeast slot: Slot) {
        guard offers.isEmpty, comparisons.isEmpty, shortage == nil else { return }
        offers.append(.sizing)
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
                offers.append(.serving)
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
