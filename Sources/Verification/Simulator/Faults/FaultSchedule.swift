import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeSharding
import DecreeVirtualWorld

/// Injects random faults until it is stopped. Each seed uses its own selection of faults (Groce et al., *Swarm Testing*, ISSTA 2012),
/// because a fault that is always present hides what happens without it.
final class FaultSchedule: FaultSource {
    unowned let simulation: Simulation
    private(set) var isOver = false
    private let pace: ClosedRange<Int64>
    /// Each kind appears as many times as its weight says.
    private let kinds: [FaultKind]
    private var schedule: SeededRandom
    private var strikes = 0
    /// The next node that sends one of these messages is killed.
    var fatalMessages: [FatalMessage] = []
    var contested: ContestedLease?

    init(_ simulation: Simulation) {
        self.simulation = simulation
        let profile = simulation.options.profile
        pace = simulation.faultRandom.pick(profile == .chaos ? [30...150, 50...400, 200...900] : [50...400, 200...900, 600...2_000])
        var kinds: [FaultKind] = []
        for kind in FaultKind.usual where simulation.faultRandom.isTrue(perMille: 600) {
            let weight = kind.weight(in: profile) * (1 + simulation.faultRandom.below(4))
            kinds += Array(repeating: kind, count: weight)
        }
        if kinds.isEmpty { kinds = [.kill] }
        if simulation.faultRandom.isTrue(perMille: 150) {
            kinds += Array(repeating: .clockBeyondBound, count: 1 + kinds.count / 4)
            simulation.clocksKeptBoundSince = .distantFuture
        }
        if simulation.faultRandom.isTrue(perMille: 150) {
            kinds += Array(repeating: simulation.faultRandom.pick(FaultKind.damage), count: 1 + kinds.count / 8)
        }
        if simulation.options.isWholeNode {
            kinds = Self.kindsForWholeNodes(kinds, seed: simulation.options.seed)
            simulation.clocksKeptBoundSince = .zero
        }
        if simulation.options.hasReadLeases, !kinds.isEmpty { kinds = Self.addingHolderFaults(to: kinds, seed: simulation.options.seed) }
        if simulation.options.hasBadPages, !kinds.isEmpty {
            kinds += repeatElement(FaultKind.ofPages, count: 1 + kinds.count / 12).joined()
        }
        if !kinds.isEmpty, case let wild = WildClocks.faults(for: simulation, besides: kinds.count), !wild.isEmpty {
            kinds += wild
            simulation.clocksKeptBoundSince = .distantFuture
        }
        self.kinds = kinds
        schedule = simulation.faultRandom
        simulation.areElectionsCrowded = simulation.faultRandom.isTrue(perMille: 300)
        simulation.network.lossPerMille = simulation.faultRandom.pick([0, 0, 10, 100])
        simulation.network.doublingPerMille = simulation.faultRandom.pick([0, 20, 100])
        simulation.transport.spoilingPerMille = simulation.faultRandom.pick([0, 0, 5])
        if simulation.options.omissions.noise { quietenNetwork() }
    }

    /// Adapts the drawn faults to whole nodes. Their clients rely on linearizable reads, and a new shard needs all its nodes. So no clock
    /// breaks the bound of leases, and no node is lost. Most runs have no wall clock jumps, so that TTLs can be checked. Some have no faults, so that
    /// their clients get much done. Others repeat a fault that makes nodes resend their commands, or that leaves clients with a deposed
    /// leader.
    private static func kindsForWholeNodes(_ drawn: [FaultKind], seed: UInt64) -> [FaultKind] {
        var random = SeededRandom(seed: seed, .wholeNode)
        let isCalm = random.isTrue(perMille: 250)
        let keepsClocks = random.isTrue(perMille: 750)
        let aimed: [FaultKind] = random.pick([[], [], [.lostReplies], [.isolation]])
        return (drawn + aimed.flatMap { Array(repeating: $0, count: 1 + drawn.count / 2) }).filter { kind in
            !isCalm && kind != .clockBeyondBound && (kind.category != .rest || kind == .lostTable) && (kind != .clockJump || !keepsClocks)
        }
    }

    var network: VirtualNetwork { simulation.network }
    var random: SeededRandom {
        get { simulation.faultRandom }
        set { simulation.faultRandom = newValue }
    }
    var isCalm: Bool { kinds.isEmpty }

    func start() {
        guard !isCalm else { return }
        if kinds.contains(.clockBeyondBound), isWanted(.clockBeyondBound) {
            for node in simulation.nodes { strikeClock(.clockBeyondBound, node) }
        }
        // Other faults would often keep the replacement from finishing in time.
        if simulation.options.hasAbsence, isWanted(.absence) { scheduleAbsence { [self] in scheduleNext() } } else { scheduleNext() }
    }

    /// Ends all faults. Only the nodes in `down` stay down.
    func stop(down: [SimulatedNode]) {
        isOver = true
        simulation.note("all is well from here on")
        simulation.areElectionsCrowded = false
        network.heal()
        quietenNetwork()
        if simulation.clocksKeptBoundSince == .distantFuture {
            for node in simulation.nodes { node.setClockRate(SimulatedNode.drawnRate(&simulation.faultRandom)) }
            // By then every lease that was granted earlier has expired.
            simulation.clocksKeptBoundSince = simulation.now + .milliseconds(1_000)
        }
        for node in simulation.nodes {
            if simulation.whole?.holdsClients != true { node.isAway = false }
            node.diskFaults.disarm()
            setFull(false, node)
            node.ledgerDelay = SimulatedNode.usualLedgerDelay
            node.tableDelay = SimulatedNode.usualTableDelay
            node.process?.resume()
            node.process?.endReading()
            if down.contains(where: { $0 === node }) {
                node.stop(power: true)
            } else {
                if !node.isUpgraded { node.stop(power: false) }
                node.start()
            }
        }
    }

    private func quietenNetwork() {
        network.quieten()
        simulation.transport.spoilingPerMille = 0
    }

    private func scheduleNext() {
        simulation.after(schedule.milliseconds(pace)) { [self] in
            guard !isOver else { return }
            strikes += 1
            let kind = schedule.pick(kinds)
            // Each strike has its own random numbers, so that it does the same whether earlier ones were left out or not.
            simulation.faultRandom = SeededRandom(seed: simulation.options.seed, strike: strikes)
            if isWanted(kind), simulation.options.omissions.onlyStrikes?.contains(strikes) ?? true { strike(kind) }
            scheduleNext()
        }
    }

    private func isWanted(_ kind: FaultKind) -> Bool { !simulation.options.omissions.faults.contains(kind.rawValue) }

    func later(_ range: ClosedRange<Int64>, _ body: @escaping () -> Void) {
        simulation.after(simulation.faultRandom.milliseconds(range)) { [self] in if !isOver { body() } }
    }

    /// Stops a node, and starts it again after `time` milliseconds. If `power` is nil, a random draw decides whether it loses power.
    func stop(_ node: SimulatedNode, power: Bool? = nil, for time: ClosedRange<Int64>, meanwhile: () -> Void = {}) {
        node.stop(power: power ?? simulation.faultRandom.isTrue(perMille: 300))
        meanwhile()
        later(time) { node.start() }
    }

    private func strike(_ kind: FaultKind) {
        let any = simulation.faultRandom.pick(simulation.nodes)
        let shard = simulation.faultRandom.below(simulation.cluster.shards.count)
        let node = simulation.faultRandom.isTrue(perMille: 500) ? simulation.leader(ofShard: shard) ?? any : any
        let other = simulation.faultRandom.pick(simulation.nodes.filter { $0 !== node })
        if kind.category != .rest, kind.category != .holder { simulation.count(kind.rawValue) }
        if let feature = kind.feature { simulation.whole?.record(feature) }
        simulation.observe(.struck(number: strikes, fault: kind.rawValue))
        simulation.note("fault \(strikes): \(kind.rawValue), \(node.id), \(other.id)")
        switch kind.category {
        case .process: strikeProcess(kind, node)
        case .network where kind == .lostReplies: loseReplies(of: node)
        case .network: strikeNetwork(kind, node.id, other.id)
        case .disk: strikeDisk(kind, node)
        case .rest: strikeAtRest(kind, FaultKind.ofPages.contains(kind) ? node : any, shard: shard)
        case .clock where kind == .frozenMachine: WildClocks(faults: self).freeze(node, shard: shard)
        case .clock where kind == .wildClock: WildClocks(faults: self).disturbClock(of: node)
        case .clock: strikeClock(kind, any)
        case .holder: strikeHolder(kind, shard: shard)
        case .leadership where kind == .contestedLease:
            if let leader = simulation.leader(ofShard: shard) { contest(leader, shard: shard) }
        case .leadership:
            guard let process = node.activeProcess else { return }
            process.perform { process.shards[shard].openServer?.handOverLeadership {} }
        }
    }

    /// Drops the outcomes that this node sends to the others. They would learn them from their own tables, so those are stalled until the
    /// commands are resent.
    private func loseReplies(of leader: SimulatedNode) {
        let others = simulation.nodes.filter { $0 !== leader }
        cut(others.map { Link(from: leader.id, to: $0.id) }, .outcomes, for: 300...900)
        for node in others { node.tableDelay = 1_100_000...1_500_000 }
        later(300...900) { for node in others { node.tableDelay = SimulatedNode.usualTableDelay } }
    }

    private func strikeClock(_ kind: FaultKind, _ node: SimulatedNode) {
        switch kind {
        case .clockJump:
            node.stampSkew += Int64(simulation.faultRandom.pick([700_000, -3_000, 3_000]))
            simulation.clockJumps(at: node.id)
        case .clockRate where simulation.clocksKeptBoundSince < .distantFuture:
            node.setClockRate(SimulatedNode.drawnRate(&simulation.faultRandom))
        default:
            node.setClockRate(Int64(simulation.faultRandom.pick([-300_000, -100_000, -20_000, 0, 20_000, 100_000, 300_000])))
            // The wall clock runs at the monotonic clock's rate, so it is soon as wrong as after a jump.
            simulation.clockJumps(at: node.id)
        }
    }

    private func strikeDisk(_ kind: FaultKind, _ node: SimulatedNode) {
        switch kind {
        case .powerLossInOperation: node.diskFaults.arm(.powerLoss, within: 60)
        case .failedSync: node.diskFaults.arm(.failedSync, within: 6)
        case .diskError: node.diskFaults.arm(.error, within: 60)
        case .fullDisk:
            setFull(true, node)
            later(50...1_500) { [self] in setFull(false, node) }
        case .longReader:
            node.process?.beginReading(ofTable: simulation.faultRandom.isTrue(perMille: 500))
            later(100...3_000) { node.process?.endReading() }
        case .slowLedger:
            node.ledgerDelay = simulation.faultRandom.pick([5_000...40_000, 50_000...400_000, 900_000...1_400_000])
            // If a disk is slow but not stalled, leadership moves away only after some seconds.
            later(node.ledgerDelay.contains(100_000) ? 100...5_000 : 100...1_500) { node.ledgerDelay = SimulatedNode.usualLedgerDelay }
        default:
            node.tableDelay = 5_000...100_000
            later(100...1_500) { node.tableDelay = SimulatedNode.usualTableDelay }
        }
    }

    private func setFull(_ isFull: Bool, _ node: SimulatedNode) {
        node.disk.setCapacity(bytes: isFull ? node.disk.usedBytes + simulation.faultRandom.below(100_000) : nil)
        node.diskFaults.setFull(isFull)
    }
}

extension FaultKind {
    private static let harshOnDisks: [FaultKind] = [.powerLossInOperation, .powerLossEverywhere, .failedSync, .diskError, .fullDisk]

    fileprivate var feature: Feature? {
        switch category {
        case .process: self == .pause ? nil : .crash
        case .disk, .rest: .diskFault
        case .network, .holder: .networkFault
        case .clock: .clockFault
        case .leadership: nil
        }
    }

    /// How often this kind is drawn in relation to the others, in a run that uses it.
    fileprivate func weight(in profile: Profile) -> Int {
        switch (profile, self) {
        // Drawn separately: a run whose clocks break the bound proves nothing about leases.
        case (_, .clockBeyondBound): 0
        // Drawn separately: the damaged node may be out for the rest of the run.
        case _ where category == .rest: 0
        case (.lan, _) where Self.harshOnDisks.contains(self), (.wan, _) where Self.harshOnDisks.contains(self): 0
        case (_, .contestedLease): 3
        case (.disk, .pause): 1
        case (.disk, _): category == .disk || category == .process ? 4 : 1
        default: 2
        }
    }
}
