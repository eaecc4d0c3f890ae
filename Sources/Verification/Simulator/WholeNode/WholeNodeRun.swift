import DecreePaxos
import DecreeRESP
import DecreeReplica
import DecreeSharding
import DecreeVirtualWorld

/// Drives a whole-node run, and holds the state that its programs share.
final class WholeNodeRun {
    unowned let simulation: Simulation
    let plan: ClusterPlan
    let thinkTime: ClosedRange<Int64>
    var overlaps: FeatureOverlaps
    /// Nil until the run begins.
    var wallClocks: WallClocks?
    /// The newest epoch that the map's group has.
    var epoch = 0
    var isRestored = false
    /// The families of keys that a split is copying.
    var movingFamilies: Set<Int> = []
    /// Nil unless a merge is in progress.
    var mergeBeganAt: Instant?
    /// How much longer splits may take, because a client writes faster than they copy.
    var furtherSplitTime: TimeSpan = .zero
    /// While this is true, clients begin no request.
    var holdsClients = false
    /// Nil until `Request.loadedScript` is loaded.
    private(set) var scriptHash: String?
    private var hasLibrary = false
    private var programs: [Program] = []
    private var clients: [Program] = []
    private(set) var requestsInFlight = 0
    private var random: SeededRandom
    private var faultsEndedAt = Instant.distantFuture
    private var tagCount = 0

    /// How long an operation may keep failing after the faults have ended, or after its own start if that is later.
    private static let recoveryTime = TimeSpan.milliseconds(20_000)
    private static let furtherFaultTime: TimeSpan = .milliseconds(15_000)

    init(_ simulation: Simulation, _ plan: ClusterPlan) {
        self.simulation = simulation
        self.plan = plan
        random = SeededRandom(seed: simulation.options.seed, .programs)
        thinkTime = random.pick([5...120, 20...250, 20...250, 50...500])
        overlaps = FeatureOverlaps(familyCount: plan.familyCount)
    }

    func play() {
        if let scenario = simulation.options.scenario { return play(scenario) }
        let options = simulation.options
        let faults = FaultSchedule(simulation)
        simulation.faults = faults
        wallClocks = WallClocks(simulation.nodes, mayBeSlow: faults.isCalm, &random)
        let drawnLoad = random.milliseconds(3_000...7_000)
        let load = options.omissions.loadMilliseconds.map { TimeSpan.milliseconds(Int64($0)) } ?? drawnLoad
        simulation.observe(
            .began(nodes: simulation.nodes.count, shards: simulation.cluster.shards.count - 1, loadMilliseconds: Int(load.milliseconds)))
        for node in simulation.nodes { simulation.after(node.random.milliseconds(0...50)) { node.start() } }
        simulation.run(for: random.milliseconds(300...1_000))
        simulation.watchTables()
        let workloads = WorkloadKind.drawn(for: self, &random)
        startClient("loader") { [unowned self] in try loadScripts($0) }
        for workload in workloads { workload.start() }
        let applying = start("operator") { try Operator($0).run() }
        let backingUp = options.seed.isMultiple(of: 3) ? [startBackups(while: applying)] : []
        faults.start()
        simulation.run(for: load)
        // A second split or a restore comes late in the plan, and would meet no fault otherwise.
        if options.seed.isMultiple(of: 2), options.omissions.loadMilliseconds == nil {
            let end = simulation.now + Self.furtherFaultTime
            while simulation.violations.isEmpty, !applying.isFinished, simulation.now < end { simulation.run(for: .milliseconds(100)) }
        }
        faults.stop(down: [])
        faultsEndedAt = simulation.now
        // Splits and moves must finish under load, unless the seed drew queues so short that the load fills them.
        simulation.isUnderLoad = simulation.limits.hasUsualQueues
        finish([applying] + backingUp)
        simulation.isUnderLoad = false
        finish(clients)
        if random.isTrue(perMille: 200) { finish([start("restarter") { [unowned self] in try restartEachNode($0) }]) }
        // After this, every write that was in doubt has taken effect, or never will.
        simulation.run(for: simulation.cluster.settings.requestTimeout)
        for node in simulation.nodes { finish(workloads.map { workload in start("audit") { try workload.audit($0, at: node) } }) }
        simulation.finish()
        finish([start("director") { try LostGroup(director: $0).run() }])
        simulation.statistics.pairs = overlaps.pairs
    }

    private func play(_ scenario: Scenario) {
        for node in simulation.nodes { simulation.after(.zero) { node.start() } }
        simulation.run(for: .milliseconds(2_000))
        simulation.watchTables()
        faultsEndedAt = simulation.now
        scenario.play(simulation)
        finish(clients)
        simulation.isUnderLoad = false
        // The scenario may have started further clients.
        finish(clients)
        simulation.run(for: simulation.cluster.settings.requestTimeout)
        simulation.finish()
    }

    func end() {
        for program in programs { program.end() }
        programs = []
        clients = []
    }

    /// Whether a merge has gone on for a while without faults.
    var isMergeLate: Bool {
        mergeBeganAt.map { faultsEndedAt < .distantFuture && simulation.now > max($0, faultsEndedAt) + .milliseconds(2_000) } ?? false
    }

    /// Runs until the programs have finished. It needs no timeout, since they limit their own waits.
    private func finish(_ programs: [Program]) {
        while simulation.violations.isEmpty, !programs.allSatisfy(\.isFinished) { simulation.run(for: .milliseconds(100)) }
    }

    private func start(_ name: String, _ body: @escaping (Program) throws -> Void) -> Program {
        let number = programs.count
        let program = Program(self, name: "\(name) \(number)", random: SeededRandom(seed: simulation.options.seed, program: number), body)
        programs.append(program)
        return program
    }

    /// Starts `count` clients. `body` must return soon after the load has ended.
    func startClient(_ name: String, count: Int = 1, _ body: @escaping (Program) throws -> Void) {
        for _ in 0..<count { clients.append(start(name, body)) }
    }

    private func startBackups(while applying: Program) -> Program {
        BackupsUnderLoad(whole: self).startClients()
        startClient("follower") { try SimulatedFollower(program: $0).run(while: applying) }
        return start("backup") { try BackupsUnderLoad(whole: $0.run).run($0, while: applying) }
    }

    private func loadScripts(_ program: Program) throws {
        let connection = ClientConnection(program)
        scriptHash = try connection.insist(Request(keyless: ["SCRIPT", "LOAD", Request.loadedScript])).value.text
        try connection.insist(Request(keyless: ["FUNCTION", "LOAD", "REplace", Request.library]))
        hasLibrary = true
    }

    /// Restarts the nodes one by one, each before its peers notice its absence. They must still send it their scripts.
    private func restartEachNode(_ program: Program) throws {
        let source = "return 'kept'"
        let hash = try ClientConnection(program).insist(Request(keyless: ["SCRIPT", "LOAD", source])).value.text ?? ""
        for node in simulation.nodes {
            try program.sleep(.milliseconds(1_500))
            simulation.after(.zero) { node.stop(power: false) }
            simulation.after(.milliseconds(20)) { node.start() }
        }
        try program.sleep(.milliseconds(1_500))
        for node in simulation.nodes {
            let isKnown = try ClientConnection(program, at: node).insist(Request(keyless: ["SCRIPT", "EXISTS", hash])).value.words == ["1"]
            try program.expect(isKnown, "scripts: \(node.id) has lost a loaded script in a rolling restart")
        }
        simulation.count("rolling restart")
    }

    // MARK: For programs

    func isOverdue(since start: Instant, allowing more: TimeSpan = .zero) -> Bool {
        faultsEndedAt < .distantFuture && simulation.now > max(start, faultsEndedAt) + Self.recoveryTime + more
    }

    /// A unique word with this prefix.
    func newTag(_ prefix: String) -> String {
        tagCount += 1
        return "\(prefix)\(tagCount)"
    }

    /// Picks a kind of request that can carry `commandCount` commands.
    func way(_ program: Program, commandCount: Int = 1) -> Request.Way {
        var ways: [Request.Way] = [.transaction, .transactionWithEcho, .script, .script, .scriptInTransaction]
        if commandCount == 1 { ways += [.plain, .plain, .plain, .plain, .plain] }
        if scriptHash != nil { ways.append(.loadedScript) }
        if hasLibrary { ways.append(.function) }
        return program.random.pick(ways)
    }

    func admit(_ program: Program) throws {
        guard isClient(program) else { return }
        try program.sleep { !holdsClients }
        requestsInFlight += 1
    }

    func release(_ program: Program) { if isClient(program) { requestsInFlight -= 1 } }

    private func isClient(_ program: Program) -> Bool { clients.contains { $0 === program } }

    func record(_ request: Request, _ response: Response, _ features: [Feature]) {
        switch response.fate {
        case .done:
            simulation.statistics.commandsAcknowledged += 1
            simulation.statistics.commands[request.commands[0][0], default: 0] += 1
            if features.contains(.localRead) { simulation.statistics.localReads += 1 }
        case .refused: simulation.statistics.definiteFailures += 1
        case .unknown: simulation.statistics.indeterminateFailures += 1
        }
        let isExpected = response.isAborted || request.expects(response.error)
        guard response.isDone || isExpected, request.commands[0][0] != "DECREE" else { return }
        let families = request.keys.first?.utf8.first.map { [Int($0) - Int(UInt8(ascii: "a"))] }
        overlaps.add(request.allFeatures + features, families: families, from: response.sentAt, to: response.answeredAt)
    }

    /// Records something that happens to one group, or to all, at this moment.
    func record(_ feature: Feature, ordinal: Int? = nil) {
        let group = ordinal.flatMap { simulation.group($0, in: plan.maps[epoch]) }
        guard group?.id != ClusterDescription.mapID else { return }
        overlaps.add([feature], families: group.map { plan.families(in: $0.keys) }, from: simulation.now, to: simulation.now)
    }
}
