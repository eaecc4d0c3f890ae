internal import DequeModule
import KeyValue
import Paxos

/// Everything that one shard on one node does with snapshots: it fetches one, serves others, and makes and reads them for backups. Confined
/// to its shard's thread.
final class SnapshotExchange {
    /// The most requests of administrators that may wait for the disk.
    static let needsMax = 8

    private let node: NodeID
    var others: [NodeID]
    private let port: any SnapshotPort
    private let timing: any TimingPort
    private let send: (ServiceMessage, NodeID) -> Void
    private var fetch: SnapshotFetch
    private var serving = SnapshotServing()
    /// Who gets the next offers, in the order in which the port answers.
    private var offers: Deque<OfferTaker> = []
    private var localReads: [UInt64: (SnapshotChunk?) -> Void] = [:]
    private var localToken: UInt64 = 1 << 63
    /// The newest snapshot that was made or named.
    private(set) var newest: SnapshotOffer?
    private var isLeader = false
    /// Snapshots that nobody gets before their rows have been compared with those of other replicas.
    private var comparisons: [(comparison: SnapshotComparison, taker: OfferTaker)] = []
    /// The last comparison in which others had other rows, and no quorum had the same.
    private var disputed: (dispute: TableDispute, at: Instant)?
    /// A node that lacks a snapshot keeps asking. If no new dispute arises for this long, the last one is over.
    private static let disputeMemory = TimeSpan.milliseconds(30_000)
    /// The voters to compare with; nil while the program of some member can't compare.
    var electorate: () -> Electorate? = { nil }
    var onProblem: (ShardProblem) -> Void = { _ in }

    private enum OfferTaker {
        case serving
        case weighing
        case local((SnapshotOffer?) -> Void)
    }

    init(
        node: NodeID, others: [NodeID], supportedLevel: FeatureLevel, isWitness: Bool, port: any SnapshotPort, timing: any TimingPort,
        send: @escaping (ServiceMessage, NodeID) -> Void
    ) {
        fetch = SnapshotFetch(supportedLevel: supportedLevel, isWitness: isWitness)
        self.node = node
        self.others = others
        self.port = port
        self.timing = timing
        self.send = send
    }

    var deadline: Instant { comparisons.reduce(fetch.deadline) { min($0, $1.comparison.deadline) } }
    var progress: SnapshotFetch.Progress? { fetch.progress }
    var load: Int { serving.load + offers.count + comparisons.count + localReads.count }
    /// Slots from which some peer will need the log.
    var neededSlots: [Slot] { serving.needed(at: timing.now) }

    func leads(_ isLeader: Bool) { self.isLeader = isLeader }

    func tick() {
        perform(fetch.tick(at: timing.now))
        compare()
    }

    // MARK: Fetching

    func wanted(_ need: SnapshotNeed, leader: NodeID?) {
        perform(fetch.wanted(need, others: others, leader: leader, at: timing.now))
    }

    var isFetchInVain: Bool { fetch.isInVain }

    func endFetch() { fetch.end() }

    func received(_ message: ServiceMessage, from node: NodeID) {
        switch message {
        case .snapshotWanted(let request):
            perform(serving.wanted(request, by: node, isLeader: isLeader, at: timing.now))
        case .snapshotChunk(let chunk): perform(fetch.received(chunk, from: node, at: timing.now))
        case .snapshotUnavailable: perform(fetch.unavailable(from: node, at: timing.now))
        case .rowsHash(let slot, let hash, let isCopy):
            for place in comparisons.indices {
                comparisons[place].comparison.heard(TableHash(slot: Slot(slot), value: hash, isCopy: isCopy), from: node)
            }
            compare()
        case .propose, .outcome, .refused, .query, .answer, .queryRefused, .answerTooLarge, .tableHash, .rowsHashWanted, .noReplica, .leads,
            .changesWanted, .changes:
            break
        }
    }

    // MARK: Storage completions

    func offered(_ offer: SnapshotOffer?) {
        if let offer { newest = offer }
        guard let taker = offers.popFirst() else { return }
        if case .weighing = taker { return }
        guard let offer, let rows = offer.rows, electorate() != nil else { return give(offer, to: taker) }
        comparisons.append((SnapshotComparison(offer, rows: rows, of: node, at: timing.now), taker))
        compare()
    }

    private func give(_ offer: SnapshotOffer?, to taker: OfferTaker) {
        switch taker {
        case .serving: perform(serving.offered(offer, isLeader: isLeader))
        case .local(let completion): completion(offer)
        case .weighing: break
        }
    }

    // MARK: Comparing

    var dispute: TableDispute? {
        disputed.flatMap { timing.now < $0.at + Self.disputeMemory ? $0.dispute : nil }
    }

    private func compare() {
        guard !comparisons.isEmpty else { return }
        let electorate = electorate()
        var decided: [(SnapshotOffer, SnapshotComparison.Verdict, OfferTaker)] = []
        for place in comparisons.indices.reversed() {
            // There is no electorate if the members have changed meanwhile, and one of them can't answer.
            switch electorate.map({ comparisons[place].comparison.step($0, at: timing.now) }) ?? .decided(.alone) {
            case nil: break
            case .ask(let nodes):
                for node in nodes { send(.rowsHashWanted(slot: comparisons[place].comparison.offer.slot.rawValue), node) }
            case .decided(let verdict):
                let (comparison, taker) = comparisons.remove(at: place)
                if verdict == .disputed { disputed = (comparison.dispute, timing.now) }
                if verdict == .agreed { disputed = nil }
                decided.append((comparison.offer, verdict, taker))
            }
        }
        for (offer, verdict, taker) in decided.reversed() { conclude(offer, verdict, taker) }
        timing.requestIteration()
    }

    private func conclude(_ offer: SnapshotOffer, _ verdict: SnapshotComparison.Verdict, _ taker: OfferTaker) {
        switch verdict {
        case .agreed: port.judge(offer.slot, .isRight)
        case .alone: break
        case .disputed, .isWrong:
            onProblem(.snapshotContradicted(offer.slot, byQuorum: verdict == .isWrong))
            if newest?.slot == offer.slot { newest = nil }
            port.judge(offer.slot, verdict == .isWrong ? .isWrong : .isDisputed)
            return give(nil, to: taker)
        }
        give(offer, to: taker)
    }

    func read(_ piece: SnapshotPiece, _ chunk: SnapshotChunk?) {
        if let completion = localReads.removeValue(forKey: piece.token) { return completion(chunk) }
        if let actions = serving.read(piece, chunk, isLeader: isLeader) { perform(actions) }
    }

    func stored(slot: Slot, upTo: UInt64) { perform(fetch.stored(slot: slot, upTo: upTo, at: timing.now)) }

    func refused() { perform(fetch.refused(at: timing.now)) }

    // MARK: For administrators, and to learn a snapshot's size

    /// Makes a snapshot of the table as it is now; false if too many requests wait.
    func makeSnapshot(completion: @escaping (SnapshotOffer?) -> Void) -> Bool {
        guard offers.count < Self.needsMax else { return false }
        offers.append(.local(completion))
        port.offer(atLeast: .none, isFresh: true)
        return true
    }

    /// False if too many requests wait.
    func readSnapshot(slot: Slot, offset: UInt64, completion: @escaping (SnapshotChunk?) -> Void) -> Bool {
        guard localReads.count < Self.needsMax else { return false }
        localToken += 1
        localReads[localToken] = completion
        port.read(SnapshotPiece(token: localToken, slot: slot, offset: offset))
        return true
    }

    /// Asks for a snapshot, new or existing, so that its size is known.
    func weigh(atLeast slot: Slot) {
        guard offers.isEmpty else { return }
        offers.append(.weighing)
        port.offer(atLeast: slot, isFresh: false)
    }

    private func perform(_ actions: [SnapshotFetch.Action]) {
        for action in actions {
            switch action {
            case .ask(let node, let request): send(.snapshotWanted(request), node)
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
            case .read(let piece): port.read(piece)
            case .send(let message, let node): send(message, node)
            }
        }
    }
}
