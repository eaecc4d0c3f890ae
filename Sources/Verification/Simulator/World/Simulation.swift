import DecreeCheckers
import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSharding
import DecreeStorage
import DecreeVirtualWorld
import Synchronization

/// A whole cluster in one thread under virtual time. Cores, replicas, routers, frames, storage and SQLite are the production code; disks,
/// clocks and the network are simulated. The seed determines everything.
package final class Simulation {
    package let options: SimulationOptions
    /// Every group of the run. A group's position here is its ordinal.
    let cluster: ClusterDescription
    /// Nil unless this is a whole-node run. The same holds for `whole`.
    let plan: ClusterPlan?
    private(set) lazy var whole: WholeNodeRun? = plan.map { WholeNodeRun(self, $0) }
    let limits: SimulationLimits
    let loadCheck: LoadCheck
    /// For decisions that concern the whole run. Nodes, clients and strikes have their own random numbers.
    var random: SeededRandom
    var faultRandom: SeededRandom
    var releaseRandom: SeededRandom
    let agenda = Agenda()
    private(set) var digest = Digest()
    package private(set) var violations: [String] = []
    private var journal: [String] = []
    /// The error messages with which storage has ended a process.
    var endings: [String] = []
    /// The time by which the last node that found its table wrong should have restarted.
    var repairEndsAt = Instant.zero
    private static let journalMax = 400
    private static let lineLengthMax = 240

    private(set) var nodes: [SimulatedNode] = []
    let network: VirtualNetwork
    let transport: SimulatedTransport
    /// Nil until the nodes exist.
    private(set) var links: SimulatedLinks?
    var faults: FaultSchedule?
    /// Indexed by shard, as the following arrays are.
    var chosen: [ChosenLog]
    lazy var queues: [JobQueue] = cluster.shards.indices.map { JobQueue(self, ofShard: $0) }
    var tableHashes: [TableHashCheck]
    var leases: [LeaseCheck] = []
    lazy var rounds: [RoundCheck] = cluster.shards.map { _ in RoundCheck() }
    var leadership = LeadershipCheck()
    lazy var freshness: [FreshnessCheck] = cluster.shards.map { _ in FreshnessCheck() }
    /// Before this moment, clocks may have exceeded the bound that leases need.
    var clocksKeptBoundSince = Instant.zero
    /// The sum of all time that monotonic clocks have lost or gained through `WildClocks`.
    var clockSlip: TimeSpan = .zero
    /// Nodes whose wall clocks have jumped, or do not keep time.
    private var wrongClocks: Set<NodeID> = []
    /// The wall clocks of a quorum may be wrong from this time on.
    private(set) var clocksAreRightUntil = Instant.distantFuture
    /// Nodes that do not have the last map yet.
    lazy var staleNodes = Set(options.changesMaps ? cluster.nodes.map(\.id) : [])
    var areElectionsCrowded = false
    /// Whether clients are still sending commands.
    var isUnderLoad = true
    /// Whether every node starts with the last release, and is upgraded at one of its restarts.
    let startsWithLastRelease: Bool
    var votes: [Votes] = []
    /// The peak contents of any table of a shard, by the shard's ordinal. A copy of a table keeps its free pages.
    var tablePeaks: [Int: FileCheck.Content] = [:]
    /// For each write's name, how many times it was acknowledged.
    var acknowledged: [String: Int] = [:]
    /// For each write's tag, how many times clients have sent it. Each attempt may use another session.
    var attempts: [String: Int] = [:]
    var calls: [ClientCall] = []
    var statistics = SimulationStatistics()
    let observe: (SimulationEvent) -> Void
    /// The name of the SQLite file systems of this simulation. It is unique, because several simulations may run in one process.
    let name: String
    private static let count = Atomic(0)

    func clockJumps(at node: NodeID) {
        wrongClocks.insert(node)
        // If members change, this node may be a group's only member for a while.
        if wrongClocks.count > nodes.count / 2 || clockSlip > .zero || options.changesMembers || options.isWholeNode {
            clocksAreRightUntil = min(clocksAreRightUntil, now)
        }
    }

    package init(_ options: SimulationOptions, observe: @escaping (SimulationEvent) -> Void = { _ in }) {
        HashedKey.fixSeed()
        self.options = options
        self.observe = observe
        random = SeededRandom(seed: options.seed, .play)
        faultRandom = SeededRandom(seed: options.seed, .faults)
        var releaseRandom = SeededRandom(seed: options.seed, .releases)
        startsWithLastRelease = options.startsWithLastRelease(&releaseRandom)
        self.releaseRandom = releaseRandom
        plan = options.isWholeNode ? ClusterPlan(options) : nil
        cluster = plan?.groups ?? .drawn(options)
        chosen = cluster.shards.map { _ in ChosenLog() }
        tableHashes = cluster.shards.map { _ in TableHashCheck() }
        var speedRandom = SeededRandom(seed: options.seed, .speeds)
        network = VirtualNetwork(nodes: cluster.nodes.map(\.id), agenda: agenda, random: SeededRandom(seed: options.seed, .network))
        network.speeds = LinkSpeeds(nodes: network.nodes, &speedRandom)
        transport = SimulatedTransport(network, profile: options.profile)
        var limits =
            options.scenario?.limits
            ?? (options.omissions.smallLimits ? SimulationLimits() : SimulationLimits(seed: options.seed, isWide: transport.isWide))
        // With a small α, a new configuration governs before the run ends.
        if options.hasAbsence || options.changesMembers || cluster.settings.replacement == .automatic { limits.group.alpha = 16 }
        if options.hasLulls {
            limits.group.quiescenceThreshold = .milliseconds(20)
            limits.group.quiescenceDurationMax = .milliseconds(4_000)
        }
        // If the log exceeds its size limit, a full replica and a witness may be unable to serve.
        if options.hasWitnesses { limits.storage.logBytesMax = SimulationLimits().storage.logBytesMax }
        if let plan { limits.fit(plan, seed: options.seed, isWide: transport.isWide) }
        self.limits = limits
        loadCheck = LoadCheck(limits)
        let alpha = limits.group.alpha
        votes = cluster.shards.map { _ in Votes(alpha: alpha) }
        name = "simulation\(Self.count.wrappingAdd(1, ordering: .relaxed).newValue)"
        transport.simulation = self
        nodes = cluster.nodes.map { SimulatedNode($0, simulation: self) }
        if let planned = options.planned { nodes[planned.node - 1].diskFaults.plan(planned.kind.fault, atCall: planned.call) }
        if let number = options.recordsCallsOfNode { nodes[number - 1].diskFaults.record() }
        leases = cluster.shards.map { _ in LeaseCheck(clocks: nodes.map(\.clock)) }
        links = SimulatedLinks(self)
    }

    var now: Instant { agenda.now }

    func node(_ id: NodeID) -> SimulatedNode { nodes[Int(id.rawValue) - 1] }

    /// The node whose replica of the shard believes that it leads.
    func leader(ofShard ordinal: Int) -> SimulatedNode? {
        nodes.first { $0.process?.shards[ordinal].openServer?.report.role == .leader }
    }

    /// Hands an operator's task to the shard's leader. Does nothing if there is none, or if it is paused.
    func administer(_ task: ShardOperatorTask, ofShard ordinal: Int, then: @escaping (AdministrationReply) -> Void = { _ in }) {
        guard let process = leader(ofShard: ordinal)?.activeProcess else { return }
        process.perform { process.shards[ordinal].server.administer(task, completion: then) }
    }

    /// Runs a check's reads of a node's disk. They get no faults, and are not counted.
    func peek<Result>(at node: SimulatedNode, _ body: () throws -> Result) rethrows -> Result {
        node.diskFaults.beginPeek()
        defer { node.diskFaults.endPeek() }
        return try body()
    }

    func after(_ span: TimeSpan, _ body: @escaping () -> Void) { agenda.add(at: now + span, body) }

    func run(for span: TimeSpan) { _ = run(atMost: span) { false } }

    /// Runs until `condition` holds. Returns false if that takes longer than `limit`.
    func run(atMost limit: TimeSpan, until condition: () -> Bool) -> Bool {
        let end = now + limit
        while !condition() {
            guard violations.isEmpty, let body = agenda.next(until: end) else { return condition() }
            digest.mix(UInt64(bitPattern: now.nanoseconds))
            body()
        }
        return true
    }

    /// Adds a value to the digest.
    func mix(_ number: UInt64) { digest.mix(number) }
    func mix(_ text: String) { digest.mix(text) }

    /// Adds a line to the transcript only, not to the digest.
    func note(_ text: @autoclosure () -> String) {
        guard options.keepsTranscript else { return }
        // Messages may be long, and little of them is kept.
        let line = String(text().prefix(Self.lineLengthMax * 2))
            .replacing("DecreePaxos.", with: "").replacing("DecreeShardState.", with: "").replacing("DecreeReplica.", with: "")
            .replacing("DecreeCommands.", with: "").replacing("DecreeRows.", with: "")
        journal.append("\(Double(now.nanoseconds / 1000) / 1000) ms  \(line.prefix(Self.lineLengthMax))")
        observe(.noted(journal[journal.count - 1]))
        if journal.count > Self.journalMax * 2 { journal.removeFirst(Self.journalMax) }
    }

    func fail(_ text: String) {
        note("VIOLATED \(text)")
        violations.append(text)
    }

    func count(_ fault: String) {
        statistics.faults[fault, default: 0] += 1
        digest.mix(fault)
    }

    var result: SimulationResult {
        var result = SimulationResult()
        result.digest = digest.value
        result.violations = violations
        result.statistics = statistics
        result.transcript = Array(journal.suffix(Self.journalMax))
        result.endings = endings
        result.diskCalls = options.recordsCallsOfNode.map { nodes[$0 - 1].diskFaults.recorded } ?? []
        return result
    }

    /// Ends all processes, closes their files, and cancels all events.
    func end() {
        statistics.virtualMilliseconds = (now - .zero).milliseconds
        statistics.slotsApplied = chosen.reduce(0) { $0 + $1.entries.count }
        statistics.syncs = nodes.reduce(0) { $0 + $1.disk.counters.syncs }
        whole?.end()
        for node in nodes { node.end() }
        agenda.removeAll()
        faults = nil
    }
}

extension ClusterDescription {
    static func drawn(_ options: SimulationOptions) -> ClusterDescription {
        var random = SeededRandom(seed: options.seed, .cluster)
        let drawnNodes = random.isTrue(perMille: 150) ? 5 : 3
        let drawnShards = random.pick([1, 1, 2, 2, 3, 4])
        let nodeCount =
            options.nodeCount
            ?? (options.hasAbsence || options.changesMembers ? 5 : options.scenario == nil ? drawnNodes : Scenario.nodeCount)
        let usualShards = options.movesKeys ? max(drawnShards, 2) : drawnShards
        let handicap = options.scenario?.handicap
        let shardCount = handicap?.shardCount ?? options.shardCount ?? (options.scenario == nil ? usualShards : 1)
        var settings = ClusterSettings()
        if options.replacesAutomatically { settings.replacement = .automatic }
        let drawnReads: ReadMode? = random.isTrue(perMille: 450) ? .lease : options.namesQuorumReads ? .quorum : nil
        settings.reads = options.reads ?? options.scenario?.reads ?? (options.hasReadLeases ? .everywhere : drawnReads)
        settings.requestTimeout = random.milliseconds(1_500...5_000)
        if handicap != nil { settings.requestTimeout = ClusterSettings().procedureTimeout }
        // With quorum reads, a probe is answered after two round trips, and the next one replaces it after two more. So the staleness bound
        // can't be shorter.
        let isWide = options.profile == .wan || options.profile == .chaos
        settings.stalenessMax = random.span((isWide ? 600 : 300)...2_000, unit: 1_000_000)
        let nodes = (1...nodeCount).map { number in
            let address = Address(host: "10.0.0.\(number)", port: 7000)
            return NodeDescription(
                id: NodeID(rawValue: UInt16(number)), name: "dc\(number)", datacenter: "dc\(number)", peer: address, client: address,
                http: nil)
        }
        var memberRandom = SeededRandom(seed: options.seed, .members)
        let shards = (0..<shardCount).map { ordinal in
            let first = UInt8(ascii: "a") + UInt8(ordinal)
            let drawn = random.isTrue(perMille: 500) ? nodes[random.below(nodeCount)].id : nil
            let members = options.changesMembers ? Self.drawnMembers(of: nodes, &memberRandom) : nil
            let preferred = handicap != nil ? nodes[ordinal % nodeCount].id : drawn.flatMap { members?.contains($0) ?? true ? $0 : nil }
            return ShardDescription(
                id: ShardID(name: "shard\(ordinal + 1)"), name: "shard\(ordinal + 1)",
                keys: KeyRange(lower: [first], upper: [first + 1], text: String(UnicodeScalar(first)) + "*"), preferredLeader: preferred,
                nodes: members, source: options.movesKeys && ordinal > 0 ? ShardID(name: "shard1") : nil,
                witnesses: options.witnesses(among: members ?? nodes.map(\.id), ofShard: ordinal))
        }
        return ClusterDescription(name: "simulation", nodes: nodes, shards: shards, settings: settings)
    }

    private static func drawnMembers(of nodes: [NodeDescription], _ random: inout SeededRandom) -> [NodeID] {
        nodes.map(\.id).shuffled(using: &random).prefix(random.pick([1, 3, 3, 3])).sorted()
    }
}
