import DecreeRandomness

/// One scenario of the recovery benchmark on one cluster.
struct RecoveryRun {
    /// The times of events on `Clock`, for the plots.
    private typealias Events = [(moment: UInt64, text: String)]

    let options: Recovery
    let cluster: Cluster

    func measure(_ scenario: Recovery.Scenario, keys: Int, round: Int) throws -> Measurement {
        switch scenario {
        case .all: try allKilled(load(keys: keys))
        case .leader: try leaderKilled()
        case .follower, .wiped: try followerAway(load(keys: keys), isWiped: scenario == .wiped)
        case .kills: try randomKills(seed: options.seed &+ UInt64(round))
        case .rolling: try rollingRestart()
        }
    }

    /// Each point of the plots covers a tenth of a second.
    private func load(keys: Int) throws -> LoadSettings {
        var load = cluster.driver.load(try KeySpace(count: keys))
        load.clients = options.clients
        load.valueSize = options.valueSize
        load.interval = 0.1
        load.seed = options.seed
        return load
    }

    private func allKilled(_ load: LoadSettings) throws -> Measurement {
        try load.filling().run()
        try killUnderLoad(cluster.nodes, load)
        let start = Clock.now()
        try cluster.startAll()
        let probes = [Mix.set, .get].map { mix in
            // One client for each node retries quickly until it succeeds.
            var probe = load
            probe.mix = mix
            probe.clients = load.endpoints.count
            probe.pause = 0.002
            probe.seconds = 300
            probe.drains = false
            return probe.start()
        }
        defer { for probe in probes { probe.control.stop() } }
        try cluster.wait("a write and a read") { probes.allSatisfy { $0.control.completedCount > 0 } }
        let first = try probes.map { Clock.seconds((try $0.stop().firstSuccess ?? start) - start) }
        try cluster.waitUntilWritable()
        let node = try follower()
        try killUnderLoad([node], load)
        let one = try Clock.time {
            try cluster.start(node)
            try cluster.waitUntilCurrent(node)
        }
        return Measurement([
            Figure("first write", first[0], .seconds), Figure("first read", first[1], .seconds), Figure("one node", one, .seconds),
        ])
    }

    /// The load writes a tail of the log that no checkpoint has copied yet.
    private func killUnderLoad(_ nodes: some Sequence<Int>, _ load: LoadSettings) throws {
        _ = try load.run { _ in
            Clock.sleep(1)
            cluster.kill(nodes)
        }
    }

    /// The last node that does not lead, or else the only node.
    private func follower() throws -> Int {
        let leader = try cluster.leader()
        return cluster.nodes.last { $0 != leader } ?? leader
    }

    private func followerAway(_ load: LoadSettings, isWiped: Bool) throws -> Measurement {
        try load.filling().run()
        var figures: [Figure] = []
        var events: Events = []
        let outcome = try load.run { control in
            Clock.sleep(1)
            let undisturbed = control.rate { Clock.sleep(3) }
            let node = try follower()
            events.append((Clock.now(), "killed"))
            cluster.kill([node])
            Clock.sleep(options.away)
            if isWiped { try cluster.wipe(node) }
            events.append((Clock.now(), "started"))
            let meanwhile = try control.rate {
                if isWiped { try cluster.driver.replace(node, in: cluster) } else { try cluster.start(node) }
                try cluster.waitUntilCurrent(node)
            }
            events.append((Clock.now(), "current"))
            figures = [
                Figure("current after", Clock.seconds(events[2].moment - events[1].moment), .seconds),
                Figure("undisturbed", undisturbed, .perSecond), Figure("share meanwhile", meanwhile / max(1, undisturbed), .ratio),
            ]
            if let transport = (cluster.driver as? DecreeDriver)?.status(node)?.transport {
                figures.append(Figure("received", transport.streamBytesReceived + transport.datagramBytesReceived, .bytes))
            }
            Clock.sleep(1)
        }
        return measurement(figures + [Figure("longest outage", outcome.longestGap(after: events[1].moment), .seconds)], outcome, events)
    }

    private func leaderKilled() throws -> Measurement {
        let (outcome, events) = try runChecked(rate: options.rate) { events in
            Clock.sleep(3)
            let leader = try cluster.leader()
            events.append((Clock.now(), "killed"))
            cluster.kill([leader])
            if cluster.driver.failsOver { Clock.sleep(4) }
            events.append((Clock.now(), "started"))
            try cluster.start(leader)
            Clock.sleep(4)
        }
        let figures = [
            Figure("outage", outcome.longestGap(after: events[0].moment), .seconds),
            Figure("longest latency", outcome.result.latency(\.max) / 1e6, .seconds), Figure("writes", outcome.result.count),
        ]
        return try verified(figures, outcome, events)
    }

    private func randomKills(seed: UInt64) throws -> Measurement {
        var random = SplitMix64(seed: seed)
        let (outcome, events) = try runChecked(rate: nil) { events in
            let end = Clock.now() + Clock.nanoseconds(options.killSeconds)
            while Clock.now() < end {
                Clock.sleep(0.5 + 2 * random.fraction())
                let node = random.number(below: cluster.nodes.count)
                events.append((Clock.now(), ""))
                cluster.kill([node])
                Clock.sleep(random.fraction())
                try cluster.start(node)
            }
            Clock.sleep(2)
        }
        let figures = [
            Figure("kills", events.count), Figure("writes", outcome.result.perSecond, .perSecond),
            Figure("acknowledged", outcome.result.count), Figure("longest outage", outcome.longestGap(), .seconds),
        ]
        return try verified(figures, outcome, events)
    }

    private func rollingRestart() throws -> Measurement {
        let (outcome, events) = try runChecked(rate: options.rate) { events in
            Clock.sleep(2)
            for node in cluster.nodes {
                events.append((Clock.now(), "stop \(node + 1)"))
                cluster.stop(node)
                try cluster.start(node)
                try cluster.waitUntilCurrent(node)
                Clock.sleep(1.5)
            }
        }
        let result = outcome.result
        let figures = [
            Figure("p99", result.latency(\.p99) / 1e6, .seconds), Figure("longest latency", result.latency(\.max) / 1e6, .seconds),
            Figure("longest outage", outcome.longestGap(), .seconds), Figure("writes", result.count),
        ]
        return try verified(figures, outcome, events)
    }

    private func runChecked(rate: Double?, during body: (inout Events) throws -> Void) throws -> (LoadOutcome, Events) {
        var load: LoadSettings = try load(keys: 1000)
        var events: Events = []
        load.isChecked = true
        load.rate = rate
        load.timeout = options.timeout
        return (try load.run { _ in try body(&events) }, events)
    }

    private func verified(_ figures: [Figure], _ outcome: LoadOutcome, _ events: Events) throws -> Measurement {
        try cluster.waitUntilWritable()
        let verdict = try outcome.verify(through: Array(cluster.driver.writableEndpoints.suffix(1)))
        return measurement(figures + [Figure("failed", outcome.result.errorCount)] + verdict.figures, outcome, events)
    }

    private func measurement(_ figures: [Figure], _ outcome: LoadOutcome, _ events: Events) -> Measurement {
        let marks = events.map { Plot.Mark(at: Clock.seconds(from: outcome.began, to: $0.moment), text: $0.text) }
        return Measurement(figures, errors: outcome.result.errors, timeline: outcome.result.timeline, marks: marks)
    }
}
