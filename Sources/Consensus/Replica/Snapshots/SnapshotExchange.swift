import DecreePaxos
import DecreeShardState
import DequeModule

/// Drives everything that one replica does with snapshots, which let a replica catch up when the log that it lacks is compacted. It fetches
/// one in chunks (`SnapshotFetch`), serves its own to peers (`SnapshotSender`), and makes and reads them for backups. A `SnapshotDescriptor`
/// describes a snapshot that storage has ready. It is passed on only after its rows have been compared with the other replicas'
/// (`SnapshotComparison`). Confined to its shard's thread.
final class SnapshotExchange {
    /// The most snapshots that backups and operators may be waiting for.
    static let pendingBackupRequestsMax = 8
    /// The most pending chunk reads for backups. A distant backup needs this many to keep its link busy.
    private static let pendingBackupReadsMax = 32

    private let replica: Replica
    var peers: [NodeID]
    private let snapshotStorage: any SnapshotPort
    private let messageTransport: ServiceMessageRouter
    private var fetch: SnapshotFetch
    private var snapshotServing = SnapshotSender()
    /// Who has asked for each snapshot that storage is preparing, in the order in which storage answers.
    private var snapshotRequesters: Deque<SnapshotRequester> = []
    private var localChunkReadsByToken: [UInt64: (SnapshotChunk?) -> Void] = [:]
    private var lastLocalReadToken: UInt64 = 1 << 63
    /// The newest snapshot that storage has reported as ready, whether it was newly made or existed already.
    private(set) var newestSnapshot: SnapshotDescriptor?
    private var isLeader = false
    /// Snapshots that are withheld until their rows have been compared with the other replicas' rows.
    private var comparisons: [(comparison: SnapshotComparison, recipient: SnapshotRequester)] = []
    /// The last time that replicas reported different hashes for a snapshot's rows, and no hash had a quorum.
    private var lastHashDispute: (dispute: TableDispute, at: Instant)?
    /// How much free space the disk lacked for the last snapshot, and when. Nil once a later snapshot has had enough.
    private var lastDiskShortage: (shortage: DiskShortage, at: Instant)?
    /// How long a disagreement on hashes, or a lack of disk space, stays in the status after it last occurred. A node that lacks a snapshot
    /// keeps asking, so a problem that lasts would recur within this time.
    private static let recentProblemWindow = TimeSpan.milliseconds(30_000)
    /// The peers whose release is too old to read this node's snapshots. Kept so that each is reported only once.
    private var peersWithOutdatedRelease: Set<NodeID> = []
    /// Peers that have asked for log entries which were already dropped because the log was too large.
    private var peersBehindTruncatedLog: Set<NodeID> = []
    var onProblem: (ShardProblem) -> Void = { _ in }

    private enum SnapshotRequester {
        case peers
        case catchUpCostEstimate
        case localCaller((SnapshotDescriptor?) -> Void)
    }

    init(_ replica: Replica, peers: [NodeID], snapshotStorage: any SnapshotPort, messageTransport: ServiceMessageRouter) {
        fetch = SnapshotFetch(supportedFeatureLevel: replica.group.settings.supportedLevel, isWitness: replica.isWitness)
        self.replica = replica
        self.peers = peers
        self.snapshotStorage = snapshotStorage
        self.messageTransport = messageTransport
    }

    private var timing: any TimingPort { replica.timing }
    /// The replicas whose table hashes are used to verify a snapshot.
    private var hashComparisonVoters: VoterSet? { replica.votersWithTables }

    var deadline: Instant { comparisons.reduce(fetch.deadline) { min($0, $1.comparison.deadline) } }
    var fetchProgress: SnapshotFetch.Progress? { fetch.progress }
    var recentDiskShortage: DiskShortage? {
        lastDiskShortage.flatMap { timing.now < $0.at + Self.recentProblemWindow ? $0.shortage : nil }
    }
    var pendingRequestCount: Int {
        snapshotServing.pendingRequestCount + snapshotRequesters.count + comparisons.count + localChunkReadsByToken.count
    }
    /// The slots from which peers will need the log after their snapshots. Compaction has to keep the entries from each of them on.
    var retainedLogStarts: [Slot] { snapshotServing.retainedLogStarts(at: timing.now) }

    func setIsLeader(_ isLeader: Bool) { self.isLeader = isLeader }

    func tick() {
        if fetch.isBackingOff {
            replica.step(.snapshotNotFound)
            if replica.group.snapshotNeeded == nil { fetch.end() }
        }
        perform(fetch.tick(at: timing.now))
        advanceComparisons()
    }

    // MARK: Fetching, messages from peers, and events from storage

    var isFetching: Bool { fetch.requiredSnapshot != nil }

    /// The feature level that a peer has to support to read this node's snapshots. Until the group reaches level 8, snapshots are written
    /// in the file format of level 7.
    private var levelNeededForSnapshots: FeatureLevel { min(replica.group.settings.supportedLevel, max(.floor, replica.status.level)) }

    func startFetch(_ need: RequiredSnapshot) { perform(fetch.start(need, others: peers, leader: replica.status.leader, at: timing.now)) }

    func endFetch() { fetch.end() }

    func recordPeerBehindTruncatedLog(_ peer: NodeID) { peersBehindTruncatedLog.insert(peer) }

    func received(_ message: ServiceMessage, from node: NodeID) {
        switch message {
        case .snapshotWanted(let request) where request.isFromWitness:
            let start = replica.group.witnessLogStart(
                for: node, atLeast: Slot(request.atLeast), isLogFull: peersBehindTruncatedLog.remove(node) != nil)
            messageTransport.send(start.map { .snapshotChunk(SnapshotChunk($0)) } ?? .snapshotUnavailable, to: node)
        case .snapshotWanted(let request) where request.supportedLevel < levelNeededForSnapshots.rawValue:
            // The peer's release is too old to read this node's snapshot. It gets one from a node of its own release, or after its upgrade.
            messageTransport.send(.snapshotUnavailable, to: node)
            if peersWithOutdatedRelease.insert(node).inserted { onProblem(.releaseTooOldForSnapshot(node)) }
        case .snapshotWanted(let request):
            perform(snapshotServing.handleRequest(request, by: node, isLeader: isLeader, at: timing.now))
        case .snapshotChunk(let chunk): perform(fetch.received(chunk, from: node, at: timing.now))
        case .snapshotUnavailable: perform(fetch.peerHasNoSnapshot(from: node, at: timing.now))
        case .snapshotInProgress: fetch.peerIsMakingSnapshot(node, at: timing.now)
        case .rowsHash(let slot, let hash, let isCopy):
            for index in comparisons.indices {
                comparisons[index].comparison.add(TableHash(slot: Slot(slot), value: hash, isFromUnverifiedSnapshot: isCopy), from: node)
            }
            advanceComparisons()
        default: break
        }
    }

    func handleStorageEvent(_ event: StorageEvent) {
        switch event {
        case .snapshotSlotDetermined(let slot):
            // Ask the replicas now for their tables' hashes at this slot, since they keep hashes only for recent slots. A replica retains a
            // hash once it was asked for it, so the comparison can still get it, however long the snapshot takes to make.
            for node in hashComparisonVoters?.voters ?? [] { messageTransport.send(.rowsHashWanted(slot: slot.rawValue), to: node) }
        case .snapshotMakingProgressed: perform(snapshotServing.snapshotMakingProgressed())
        case .noDiskSpaceForSnapshot(let lacking):
            if recentDiskShortage == nil { onProblem(.noDiskSpaceForSnapshot(lacking)) }
            lastDiskShortage = (lacking, timing.now)
        case .snapshotReadyToSend(let offer): snapshotBecameReady(offer)
        case .snapshotChunkRead(let request, let chunk):
            if let completion = localChunkReadsByToken.removeValue(forKey: request.requestID) { return completion(chunk) }
            if let actions = snapshotServing.chunkWasRead(request, chunk, isLeader: isLeader) { perform(actions) }
        case .snapshotBytesStored(let slot, let upTo):
            lastDiskShortage = nil
            perform(fetch.chunksStored(slot: slot, upTo: upTo, at: timing.now))
        case .snapshotRefused(let slot, let text):
            onProblem(.snapshotRefused(slot, text))
            perform(fetch.storageRejectedSnapshot(at: timing.now))
        default: break
        }
    }

    private func snapshotBecameReady(_ offer: SnapshotDescriptor?) {
        if let offer { (newestSnapshot, lastDiskShortage) = (offer, nil) }
        guard let recipient = snapshotRequesters.popFirst() else { return }
        guard let offer, let rows = offer.rowsHashAwaitingQuorum, hashComparisonVoters != nil else {
            return deliverSnapshot(offer, to: recipient)
        }
        comparisons.append((SnapshotComparison(offer, localSnapshotHash: rows, of: replica.group.identity.node, at: timing.now), recipient))
        advanceComparisons()
    }

    private func deliverSnapshot(_ offer: SnapshotDescriptor?, to recipient: SnapshotRequester) {
        switch recipient {
        case .peers: perform(snapshotServing.snapshotBecameReady(offer, isLeader: isLeader))
        case .localCaller(let completion): completion(offer)
        case .catchUpCostEstimate: break
        }
    }

    // MARK: Comparing a snapshot's hash with the other replicas'

    var recentHashDispute: TableDispute? {
        lastHashDispute.flatMap { timing.now < $0.at + Self.recentProblemWindow ? $0.dispute : nil }
    }

    private func advanceComparisons() {
        guard !comparisons.isEmpty else { return }
        let electorate = self.hashComparisonVoters
        var decided: [(SnapshotDescriptor, SnapshotComparison.Verdict, SnapshotRequester)] = []
        for index in comparisons.indices.reversed() {
            // `electorate` is nil if a member has joined meanwhile whose release reports no hashes. The snapshot then stays unverified.
            switch electorate.map({ comparisons[index].comparison.nextAction($0, at: timing.now) }) ?? .decided(.unverified) {
            case nil: break
            case .requestHashes(let nodes):
                for node in nodes {
                    messageTransport.send(.rowsHashWanted(slot: comparisons[index].comparison.comparedSnapshot.slot.rawValue), to: node)
                }
            case .decided(let verdict):
                let (comparison, recipient) = comparisons.remove(at: index)
                if verdict == .contradictedWithoutQuorum { lastHashDispute = (comparison.disputeReport, timing.now) }
                if verdict == .confirmedByQuorum { lastHashDispute = nil }
                decided.append((comparison.comparedSnapshot, verdict, recipient))
            }
        }
        for (offer, verdict, recipient) in decided.reversed() { applyVerdict(offer, verdict, recipient) }
        timing.scheduleEndOfIteration()
    }

    private func applyVerdict(_ offer: SnapshotDescriptor, _ verdict: SnapshotComparison.Verdict, _ recipient: SnapshotRequester) {
        switch verdict {
        case .confirmedByQuorum: snapshotStorage.recordVerificationResult(offer.slot, .confirmedByQuorum)
        case .unverified: break
        case .contradictedWithoutQuorum, .contradictedByQuorum:
            onProblem(.snapshotDiffersFromPeers(offer.slot, byQuorum: verdict == .contradictedByQuorum))
            if newestSnapshot?.slot == offer.slot { newestSnapshot = nil }
            snapshotStorage.recordVerificationResult(
                offer.slot, verdict == .contradictedByQuorum ? .contradictedByQuorum : .disputedWithoutQuorum)
            return deliverSnapshot(nil, to: recipient)
        }
        deliverSnapshot(offer, to: recipient)
    }

    // MARK: Snapshots for backups, and for estimating the cost of a catch-up

    /// Starts to make a snapshot of the table as it is now. Returns false, and does nothing, if too many requests are pending.
    func tryStartMakingSnapshot(completion: @escaping (SnapshotDescriptor?) -> Void) -> Bool {
        guard snapshotRequesters.count < Self.pendingBackupRequestsMax else { return false }
        snapshotRequesters.append(.localCaller(completion))
        snapshotStorage.findOrMakeSnapshot(atLeast: .none, mustBeNew: true)
        return true
    }

    /// Starts to read the snapshot's chunk at `offset`. If `checksForDamage` is set, storage first checks the snapshot. Returns false, and
    /// does nothing, if too many reads are pending.
    func tryStartChunkRead(
        slot: Slot, offset: UInt64, checksForDamage isDoubted: Bool = false, completion: @escaping (SnapshotChunk?) -> Void
    ) -> Bool {
        guard localChunkReadsByToken.count < Self.pendingBackupReadsMax else { return false }
        if isDoubted { snapshotStorage.recordVerificationResult(slot, .damageSuspected) }
        lastLocalReadToken += 1
        localChunkReadsByToken[lastLocalReadToken] = completion
        snapshotStorage.read(SnapshotChunkRequest(requestID: lastLocalReadToken, snapshotSlot: slot, offset: offset))
        return true
    }

    /// Has storage provide a snapshot at `slot` or later, only to learn its size. The size decides whether a lagging peer gets a snapshot
    /// or the log.
    func requestSnapshotToLearnSize(atLeast slot: Slot) {
        guard snapshotRequesters.isEmpty, comparisons.isEmpty, recentDiskShortage == nil else { return }
        snapshotRequesters.append(.catchUpCostEstimate)
        snapshotStorage.findOrMakeSnapshot(atLeast: slot, mustBeNew: false)
    }

    private func perform(_ actions: [SnapshotFetch.Action]) {
        for action in actions {
            switch action {
            case .sendRequest(let node, let request): messageTransport.send(.snapshotWanted(request), to: node)
            case .reportNoPeerHasSnapshot: snapshotStorage.noPeerHasSnapshot()
            case .store(let chunk): snapshotStorage.store(chunk)
            case .install(let slot, let replayThrough): snapshotStorage.install(slot: slot, replayThrough: replayThrough)
            }
        }
        if !actions.isEmpty { timing.scheduleEndOfIteration() }
    }

    private func perform(_ actions: [SnapshotSender.Action]) {
        for action in actions {
            switch action {
            case .prepareSnapshot(let atLeast):
                snapshotRequesters.append(.peers)
                snapshotStorage.findOrMakeSnapshot(atLeast: atLeast, mustBeNew: false)
            case .read(let request): snapshotStorage.read(request)
            case .send(let message, let node): messageTransport.send(message, to: node)
            }
        }
    }
}

extension SnapshotChunk {
    fileprivate init(_ start: WitnessLogStart) {
        let bytes = start.bytes
        var hash = ChecksumStream()
        hash.add(bytes)
        self.init(slot: start.slot.rawValue, byteCount: UInt64(bytes.count), hash: hash.checksum, offset: 0, bytes: bytes)
    }
}
