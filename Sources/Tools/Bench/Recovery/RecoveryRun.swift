import DecreeProcesses
import DecreeRandomness

/// Runs one scenario of the recovery benchmark on one cluster. All writes are recorded, so that any loss is detected afterwards.
final class RecoveryRun {
    private let options: Recovery
    private let cluster: Cluster
    private let say: (String) -> Void
    /// The settings of the clients' load, which overwrites the preloaded keys.
    private var load: LoadSettings
    /// The outcomes of all loads, for the final check. No two loads share keys.
    private var outcomes: [LoadOutcome] = []
    /// The times of events on `Clock`, for the plots.
    private var events: [(moment: UInt64, text: String)] = []
    /// The node whose local data the final check reads. If nil, the check reads through the cluster, as clients do.
    private var caughtUpNode: Int?
    private var warning: String?
    /// When the benchmark has paused its own load, and let it go on. Without these marks, the plots would suggest an outage.
    private var pauses: [(moment: UInt64, text: String)] = []
    private var startPhases: [BarChart.Part]?

    init(options: Recovery, cluster: Cluster, load: LoadSettings, say: @escaping (String) -> Void) throws {
        self.options = options
        self.cluster = cluster
        self.load = load
        self.say = say
        // Start the Sentinels only after preloading, which does not wait for replicas, and so would lose writes in a failover.
        if let driver = cluster.driver as? SentinelDriver {
            self.load.endpoints = driver.endpoints
            self.load.primary = try driver.startSentinels(in: cluster)
        }
    }

    func measure(_ scenario: Recovery.Scenario, round: Int) throws -> Measurement {
        let figures: [Figure] =
            switch scenario {
            case .all: try killAll() + [restartOne()]
            case .power: try cutPower()
            case .leader, .frozen: try measureLeaderLoss(isFrozen: scenario == .frozen)
            case .follower, .wiped: try measureFollowerLoss(isWiped: scenario == .wiped)
            case .kills: try killAtRandom(seed: options.seed &+ UInt64(round))
            case .rolling: try restartInTurn()
            case .damage: preconditionFailure("a trial of damage has a plan for a DamageRun")
            }
        guard !events.isEmpty, let outcome = outcomes.last else { return Measurement(figures + (try verifyWrites()), phases: startPhases) }
        let marks = (events + pauses).sorted { $0.moment < $1.moment }.map {
            Plot.Mark(at: Clock.seconds(from: outcome.startedAt, to: $0.moment), text: $0.text)
        }
        var measured = Measurement(
            figures + [Figure("failed", outcome.result.errorCount)] + (try verifyWrites()), errors: outcome.result.errors,
            timeline: outcome.result.timeline, marks: marks, phases: startPhases)
        measured.warning = warning
        return measured
    }

    // MARK: Scenarios

    private func killAll() throws -> [Figure] {
        try runShortLoad(load) { try cluster.kill(cluster.nodes) }
        return try restartAll()
    }

    private func cutPower() throws -> [Figure] {
        var figures: [Figure] = []
        // First block all syncs. Any write that is acknowledged now is on no disk, so an immediate power cut exposes it.
        cluster.disk?.holdLaterSyncs()
        try run(load) { control in
            Clock.sleep(0.5)
            if control.completedCount == 0 { try stallSyncsUnderLoad(control) }
            recordEvent("cut")
            try cluster.cutPower()
            control.stopOverwritingKeys()
            // Pause the load, so that the restart is timed without it, as in the scenario that kills all nodes.
            control.completedMax = 0
            pauses.append((Clock.now(), "load paused"))
            recordEvent("started")
            figures = try restartAll()
            resume(control)
            Clock.sleep(0.5)
        }
        return figures
    }

    /// Stalls all syncs before the power cut, so that a server that replies before its sync ends has time to do so. A replica that is one
    /// sync ahead would still have those writes, so the last syncs of all nodes are released together, in a few steps.
    private func stallSyncsUnderLoad(_ control: LoadControl) throws {
        recordEvent("syncs run")
        cluster.disk?.releaseSyncs()
        try cluster.wait("a write") { control.completedCount > 0 }
        let latency = Double(load.clients) / max(1, control.rate { Clock.sleep(1) })
        // Scale the stall with the latency, since on a slow machine the nodes need longer to reach their next sync.
        let step = min(max(0.1, 4 * latency), 1)
        recordEvent("syncs stall")
        for seconds in [step, step, 3 * step] {
            cluster.disk?.holdLaterSyncs()
            Clock.sleep(seconds)
        }
    }

    private func restartAll() throws -> [Figure] {
        let start = Clock.now()
        try cluster.startAll()
        let clients = try [Mix.set, .get].map { mix in
            // One client for each node retries quickly until it succeeds.
            var probe = try loadOnOtherKeys("p", clients: load.endpoints.count)
            probe.mix = mix
            probe.detectsLostWrites = mix == .set
            probe.pause = 0.002
            probe.seconds = 300
            return probe.start()
        }
        defer { for client in clients { client.control.stop() } }
        try cluster.wait("a write and a read") { clients.allSatisfy { $0.control.completedCount > 0 } }
        for client in clients { client.control.stop() }
        var figures: [Figure] = []
        if cluster.driver.keyPrefixes.count > 1 {
            try cluster.waitForWrite(through: load.endpoints[0])
            figures.append(Figure("every shard", Clock.seconds(Clock.now() - start), .seconds))
        }
        let probes = try clients.map { try $0.stop() }
        probes.forEach(record)
        startPhases = cluster.driver.startPhases(try cluster.leader())
        return zip(["first write", "first read"], probes).map { Figure($0, Clock.seconds(($1.firstSuccess ?? start) - start), .seconds) }
            + figures
    }

    private func restartOne() throws -> Figure {
        try cluster.waitUntilWritable()
        let node = try cluster.follower()
        try runShortLoad(loadOnOtherKeys("q", clients: load.clients)) { try cluster.kill([node]) }
        let seconds = try Clock.time {
            try cluster.start(node)
            try cluster.waitUntilCurrent(node)
        }
        return Figure("one node", seconds, .seconds)
    }

    private func measureLeaderLoss(isFrozen: Bool) throws -> [Figure] {
        let outcome = try runOpenLoop { probe in
            Clock.sleep(3)
            let leader = try cluster.leader()
            recordEvent(isFrozen ? "frozen" : "killed")
            if isFrozen {
                try cluster.freeze(leader) { try waitForFailover(probe) }
                recordEvent("continued")
            } else {
                try cluster.kill([leader])
                if cluster.driver.supportsFailover { try waitForFailover(probe) }
                recordEvent("started")
                try cluster.start(leader)
            }
            Clock.sleep(4)
        }
        let before = outcome.result.timeline.filter { $0.at + load.interval < Clock.seconds(from: outcome.startedAt, to: events[0].moment) }
        warning = OverloadCheck.warning(in: before, rate: options.rate, roundTrip: cluster.driver.longestRoundTrip)
        let returned = cluster.driver.supportsFailover ? events[1].moment : .max
        let pause = cluster.driver.supportsFailover ? [Figure("at its return", outageSeconds(after: returned), .seconds)] : []
        return [Figure("outage", outageSeconds(after: events[0].moment, before: returned), .seconds)] + pause + [
            Figure("longest latency", outcome.result.latency(\.max) / 1e6, .seconds), Figure("writes", outcome.result.count),
        ]
    }

    /// Waits until another node accepts writes. If the old leader returned earlier, its return would be mistaken for a failover.
    private func waitForFailover(_ probe: LoadControl) throws {
        Clock.sleep(4)
        let count = probe.completedCount
        try cluster.wait("a write without the leader", seconds: 60) { probe.completedCount > count }
    }

    private func measureFollowerLoss(isWiped: Bool) throws -> [Figure] {
        var figures: [Figure] = []
        try run(load) { control in
            Clock.sleep(1)
            let undisturbed = control.rate { Clock.sleep(3) }
            let node = try cluster.follower()
            let missed = try killAndKeepDown(node, isWiped: isWiped, control)
            recordEvent("started")
            var meanwhile = 0.0
            func catchUp() throws {
                meanwhile = try control.rate { try cluster.waitUntilCurrent(node) }
                recordEvent("current")
            }
            if isWiped {
                try cluster.driver.replace(node, in: cluster, meanwhile: catchUp)
            } else {
                try cluster.start(node)
                try catchUp()
            }
            figures = [Figure("current after", Clock.seconds(events[2].moment - events[1].moment), .seconds)]
            if isWiped { figures.append(Figure("replaced after", Clock.seconds(Clock.now() - events[1].moment), .seconds)) }
            figures += [
                Figure("missed writes", missed), Figure("undisturbed", undisturbed, .perSecond),
                Figure("share meanwhile", meanwhile / max(1, undisturbed), .ratio),
            ]
            figures += costs(of: node)
            caughtUpNode = node
            startPhases = cluster.driver.startPhases(node)
            Clock.sleep(1)
        }
        return figures + [Figure("longest outage", outageSeconds(after: events[1].moment), .seconds)]
    }

    /// Kills a node, and keeps it down for a fixed time and number of writes, so that systems are comparable. Returns how many it missed.
    private func killAndKeepDown(_ node: Int, isWiped: Bool, _ control: LoadControl) throws -> Int {
        control.stopOverwritingKeys()
        recordEvent("killed")
        try cluster.kill([node])
        let before = control.completedCount
        control.completedMax = before + options.missed
        if isWiped { try cluster.wipe(node) }
        let back = Clock.now() + Clock.nanoseconds(options.away)
        while case let count = control.completedCount, count < control.completedMax {
            let reportAt = Clock.now() + Clock.nanoseconds(10)
            try cluster.wait("the writes that the follower misses") {
                control.completedCount >= (Clock.now() < reportAt ? control.completedMax : count + 1)
            }
            if Clock.now() >= reportAt {
                say(
                    "the follower has missed \(Text.number(control.completedCount - before)) writes of \(Text.number(options.missed)) (--missed)"
                )
            }
        }
        pauses.append((Clock.now(), "load paused"))
        if case let now = Clock.now(), now < back { Clock.sleep(Clock.seconds(back - now)) }
        let paused = control.completedCount
        resume(control)
        try cluster.wait("the load to continue") { control.completedCount > paused }
        return paused - before
    }

    private func costs(of node: Int) -> [Figure] {
        let memory = cluster.processes[node].map { Figure("memory", Usage([$0.processID]).peakMemory, .bytes) }
        let transport = (cluster.driver as? DecreeDriver)?.status(node)?.transport
        return [memory, transport.map { Figure("received", $0.streamBytesReceived + $0.datagramBytesReceived, .bytes) }].compactMap(\.self)
    }

    private func killAtRandom(seed: UInt64) throws -> [Figure] {
        var random = SplitMix64(seed: seed)
        let outcome = try runWithProbe(load) { _ in
            let end = Clock.now() + Clock.nanoseconds(options.killSeconds)
            while Clock.now() < end {
                Clock.sleep(0.5 + 2 * random.fraction())
                let node = random.number(below: cluster.nodes.count)
                events.append((Clock.now(), ""))
                try cluster.kill([node])
                Clock.sleep(random.fraction())
                try cluster.start(node)
                // A command that starts a node on another host may return early. The next kill must not take a user's majority.
                if cluster.driver.remoteNodes != nil { try cluster.waitUntilCurrent(node) }
            }
            Clock.sleep(2)
        }
        return [
            Figure("kills", events.count), Figure("writes", outcome.result.perSecond, .perSecond),
            Figure("longest outage", outageSeconds(), .seconds),
        ]
    }

    private func restartInTurn() throws -> [Figure] {
        let result = try runOpenLoop { _ in
            Clock.sleep(2)
            for node in cluster.nodes {
                recordEvent("stop \(node + 1)")
                cluster.stop(node)
                try cluster.start(node)
                try cluster.waitUntilCurrent(node)
                Clock.sleep(1.5)
            }
        }.result
        return [
            Figure("p99", result.latency(\.p99) / 1e6, .seconds), Figure("longest latency", result.latency(\.max) / 1e6, .seconds),
            Figure("longest outage", outageSeconds(), .seconds), Figure("writes", result.count),
        ]
    }

    private func resume(_ control: LoadControl) {
        pauses.append((Clock.now(), "load goes on"))
        control.completedMax = .max
    }

    private func recordEvent(_ event: String) { events.append((Clock.now(), event)) }

    // MARK: Loads

    @discardableResult
    private func run(_ load: LoadSettings, during body: (LoadControl) throws -> Void) throws -> LoadOutcome {
        // Record the load's keys even if `body` fails, so that they can be deleted.
        var result: Result<Void, any Error> = .success(())
        let outcome = try load.run { control in result = Result { try body(control) } }
        record(outcome)
        try result.get()
        return outcome
    }

    private func record(_ outcome: LoadOutcome) {
        outcomes.append(outcome)
        cluster.recordKeys(of: outcome.settings.keys, count: outcome.checkedKeys?.bounds.count ?? 0)
    }

    /// Runs the load for a second before the crash, so that the log has a tail that no checkpoint has copied yet.
    private func runShortLoad(_ load: LoadSettings, until crash: () throws -> Void) throws {
        try run(load) { _ in
            Clock.sleep(1)
            try crash()
        }
    }

    private func runOpenLoop(during body: (_ probe: LoadControl) throws -> Void) throws -> LoadOutcome {
        var open = load
        open.rate = options.rate
        return try runWithProbe(open, during: body)
    }

    /// Runs `load` together with a probe that always has a free connection, and so notices when the system accepts writes again. The load's
    /// own clients may all be stuck on requests to a dead leader, in etcd for 7 s.
    private func runWithProbe(_ load: LoadSettings, during body: (_ probe: LoadControl) throws -> Void) throws -> LoadOutcome {
        var probe = try loadOnOtherKeys("p", clients: 128)
        probe.timeout = 1 + 2 * cluster.driver.longestRoundTrip
        probe.rate = 100 / probe.timeout
        probe.pause = 0.2
        return try run(load) { control in
            control.stopOverwritingKeys()
            try run(probe) { control in
                control.stopOverwritingKeys()
                try body(control)
            }
        }
    }

    /// A load on other keys of the same shard.
    private func loadOnOtherKeys(_ mark: String, clients: Int) throws -> LoadSettings {
        var side = load
        side.keys = try cluster.driver.keySpace(
            count: max(clients, min(load.keys.count, 100_000)), prefixes: [cluster.driver.keyPrefixes[0] + mark])
        side.clients = clients
        side.checkedKeys = nil
        return side
    }

    /// The length of the outage, in seconds: the minimum, over all loads, of each load's longest time without an acknowledged write.
    private func outageSeconds(after start: UInt64? = nil, before end: UInt64 = .max) -> Double {
        outcomes.map { $0.longestGap(after: start, before: end) }.min() ?? 0
    }

    private func verifyWrites() throws -> [Figure] {
        try cluster.waitUntilWritable()
        let driver = cluster.driver
        let endpoints = caughtUpNode.map { [driver.endpoints[$0]] } ?? driver.writableEndpoints.suffix(1)
        let verdicts = try outcomes.map { try $0.verify(through: endpoints, isLocal: caughtUpNode != nil) }
        let acknowledged = outcomes.compactMap(\.checkedKeys?.acknowledgedCount).reduce(0, +)
        return [Figure("acknowledged", acknowledged)] + verdicts.reduce(CheckedKeys.Verdict(), +).figures(mustLose: !driver.isDurable)
    }
}
