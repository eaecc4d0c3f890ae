import DecreeCheckers
import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeSharding
import DecreeStorage
import DecreeVirtualWorld

extension Simulation {
    /// Runs a cluster under load and faults, and then for a while without faults.
    package static func run(_ options: SimulationOptions, observe: @escaping (SimulationEvent) -> Void = { _ in }) -> SimulationResult {
        let simulation = Simulation(options, observe: observe)
        if let whole = simulation.whole { whole.play() } else { simulation.play() }
        simulation.end()
        return simulation.result
    }

    /// Makes a run repeat byte for byte, including the salts of SQLite's write-ahead logs.
    package static func seedSQLite(_ seed: UInt64) { FaultVFS.seedSQLite(seed) }

    private func play() {
        if let handicap = options.scenario?.handicap { return SettlingRun(self, handicap).play() }
        let workload = Workload(self)
        let faults = FaultSchedule(self)
        self.faults = faults
        let drawnLoad = random.milliseconds(2_000...8_000)
        // A replacement takes a few seconds.
        let usualLoad = options.hasAbsence || options.changesMembers ? drawnLoad + .milliseconds(6_000) : drawnLoad
        let loadMilliseconds = options.omissions.loadMilliseconds ?? options.scenario?.loadMilliseconds
        let load = loadMilliseconds.map { TimeSpan.milliseconds(Int64($0)) } ?? usualLoad
        observe(.began(nodes: nodes.count, shards: cluster.shards.count, loadMilliseconds: Int(load.milliseconds)))
        for node in nodes { after(node.random.milliseconds(0...50)) { node.start() } }
        run(for: random.milliseconds(0...1_000))
        watchTables()
        workload.start()
        if let scenario = options.scenario { scenario.play(self) } else { faults.start() }
        if options.changesMembers { for ordinal in cluster.shards.indices { changeMembers(ofShard: ordinal) } }
        if options.movesKeys { for ordinal in cluster.shards.indices.dropFirst() { moveKeys(toShard: ordinal) } }
        if options.changesMaps { changeMaps(within: load) }
        if options.switchesReads { switchReads(within: load) }
        run(for: load)
        if isJudgedUnderLoad {
            faults.stop(down: [])
            settle()
            checkLiveness(workload, without: [], within: Self.answerTimeUnderLoad)
            options.scenario?.check(self)
        }
        isUnderLoad = false
        workload.stop()
        // Once every replica is bootstrapped, a majority is enough to serve.
        let isBootstrapped = cluster.shards.indices.allSatisfy { ordinal in
            nodes.allSatisfy { node in node.process.map { $0.shards[ordinal].server.report.role != .bootstrapping } ?? false }
        }
        let first = random.below(nodes.count)
        let minority = (first..<first + (nodes.count - 1) / 2).map { nodes[$0 % nodes.count] }
        // Damaged nodes may already use up the minority that can be out, so no others may stay down.
        let isWhole = nodes.allSatisfy { $0.damage == nil }
        let down =
            isBootstrapped && isWhole && !options.changesMembers && options.scenario == nil && random.isTrue(perMille: 300) ? minority : []
        faults.stop(down: down)
        settle()
        checkLiveness(workload, without: down)
        if !down.isEmpty {
            for node in down { node.start() }
            settle()
            checkLiveness(workload, without: [])
        }
        if isBootstrapped, isWhole, options.scenario == nil, !options.changesMembers { checkPartition(workload) }
        // After this, every open request has been answered or has timed out, and every table is committed.
        run(for: cluster.settings.requestTimeout + .milliseconds(500))
        // A command may have been refused late by the shard that had its keys before.
        if options.movesKeys { run(for: cluster.settings.requestTimeout) }
        // A node whose files are damaged is not replaced.
        if !run(atMost: Self.settlingTime, until: { self.haveKeysMoved }), violations.isEmpty {
            fail("liveness: all is well, and keys have not moved to their shards\(views)")
        }
        finish()
    }

    /// Checks the replicas and their files, once faults and load have ended.
    func finish() {
        let calmSince = now - cluster.settings.requestTimeout
        if !run(atMost: Self.settlingTime, until: { self.cluster.shards.indices.allSatisfy(self.areTablesEqual) }), violations.isEmpty {
            fail("liveness: all is well, and the tables stand at different slots\(views)")
        }
        // With many short sessions, the groups are never all idle at the same time.
        let hasRested = rest(Array(cluster.shards.indices))
        // The last fault may have cost an election, a change of members two more, and then leadership returns to the preferred node.
        if violations.isEmpty, let problem = leadership.problem(since: calmSince, allowing: 4, self) { fail(problem) }
        if violations.isEmpty { check { if !hasRested { _ = rest([$0]) } } }
    }

    /// In four runs of ten, cuts a part of the network for a long time. The other nodes must serve again within the settling time.
    private func checkPartition(_ workload: Workload) {
        var random = SeededRandom(seed: options.seed, .lastingCut)
        guard violations.isEmpty, random.isTrue(perMille: 400) else { return }
        let cut = LastingCut(self, &random)
        cut.begin(network)
        settle(without: cut.cutOff)
        checkLiveness(workload, without: cut.cutOff)
        cut.end(network)
        settle()
        checkLiveness(workload, without: [])
    }

    /// Whether liveness is checked while clients still write. It is not if the log has a tight size limit, since such a log does not keep
    /// entries for lagging replicas. Nor is it if a distant leader queues only a few commands at a time, since clients send more than that.
    var isJudgedUnderLoad: Bool {
        if let scenario = options.scenario { return scenario.isJudgedUnderLoad }
        return options.draws(.judgement, perMille: 300) && limits.storage.logBytesMax > 1 << 20
            && (limits.shard.queuedProposalsMax > 8 || !transport.isWide)
    }

    /// Waits until every replica has caught up with what is chosen by now. That may take long: a replica may have to request a snapshot
    /// from one node after another, some of them down, and links may be slow.
    private func settle(without cutOff: [SimulatedNode] = []) {
        run(for: Self.settlingTime)
        let targets = chosen.map(\.lastSlot)
        _ = run(atMost: Self.fetchingTime) { [self] in
            nodes.allSatisfy { node in
                if replacesLostNodes, let lost = node.damage?.lost, !lost.allSatisfy({ isReplaced(node, shard: $0) }) { return false }
                return node.isOut || cutOff.contains { $0 === node }
                    || node.process?.shards.allSatisfy { shard in
                        let report = shard.server.report
                        return !isMember(node, shard: shard.ordinal)
                            || report.snapshotFetchProgress == nil && report.appliedUpTo >= targets[shard.ordinal]
                    } ?? true
            }
        }
        run(for: .milliseconds(500))
        for node in nodes where replacesLostNodes && !(node.damage?.isKnown ?? false) {
            for ordinal in (node.damage?.lost ?? []).sorted() where !isReplaced(node, shard: ordinal) {
                fail("liveness: all is well, and \(node.id) is not taken in again\(views)")
            }
        }
    }

    /// Runs until every table is committed and no work is in flight, and returns whether that happened. It must catch the right moment,
    /// because short sessions are kept alive all the time. It may take long, because some seeds compact the log one slot at a time.
    private func rest(_ ordinals: [Int]) -> Bool {
        var entryCounts: [Int] { ordinals.map { chosen[$0].entries.count } }
        var counts = entryCounts
        var (changedAt, unequalAt) = (now, now)
        // Sessions are kept alive at fixed intervals. Steps as long as the required idle time could miss every gap between those entries.
        for _ in 0..<4000 {
            run(for: .milliseconds(25))
            if counts != entryCounts {
                counts = entryCounts
                changedAt = now
            }
            if !ordinals.allSatisfy(areTablesEqual) { unequalAt = now }
            guard now >= changedAt + .milliseconds(250) else { continue }
            // A leader keeps what it sent to a node that does not come back, so its queues need not be empty.
            let isQuiet = nodes.allSatisfy { node in
                nodes.contains(where: \.isOut)
                    || node.process?.replicas.allSatisfy { shard in
                        !ordinals.contains(shard.ordinal) || !isMember(node, shard: shard.ordinal)
                            || loadCheck.remainder(shard.server.queueLengths) == nil
                    } ?? true
            }
            // A node that finds its table wrong restarts, and writes what it has applied only after its first seconds.
            let areSettled = nodes.allSatisfy { now >= $0.startedAt + .milliseconds(3_000) }
            guard isQuiet, areSettled, ordinals.allSatisfy(areTablesEqual) else { continue }
            // A distant replica applies an entry later than the first one does, and its batch is due that much later.
            guard now >= unequalAt + .milliseconds(250) || ordinals.allSatisfy(areTablesWritten) else { continue }
            // Only the scrub finds a bad page that no client needs, and in an idle table its passes are up to a minute apart.
            let areHealed = nodes.allSatisfy { $0.damage?.hasBadPages != true } || ordinals.allSatisfy(areTablesWritten)
            if areHealed, areLogsTidy { return true }
            // Wait again, since reading all ledgers at each step would be too slow.
            changedAt = now
        }
        return false
    }

    /// After this long without faults, everything has to work.
    private static let settlingTime: TimeSpan = .milliseconds(5_000)
    private static let fetchingTime: TimeSpan = .milliseconds(10_000)
    /// The longest that a client waits for its answer after that.
    private static let answerTime: TimeSpan = .milliseconds(1_000)
    private static let answerTimeUnderLoad: TimeSpan = .milliseconds(3_000)

    private func areTablesEqual(ofShard ordinal: Int) -> Bool {
        nodes.allSatisfy {
            $0.isOut || !isMember($0, shard: ordinal)
                || $0.process?.shards[ordinal].openServer?.report.appliedUpTo == chosen[ordinal].lastSlot
        }
    }

    /// Whether the call was refused as busy. Short queues can't hold all liveness requests together, so a refused one is sent again.
    private func isRefusedAsBusy(_ number: Int) -> Bool {
        if case .failed(.busy)? = calls[number].reply { true } else { false }
    }

    /// Every request to any node that is up has to succeed within `answerTime`.
    private func checkLiveness(_ workload: Workload, without down: [SimulatedNode], within answerTime: TimeSpan = answerTime) {
        // A wrong table is noticed only at certain slots, so its node may have ended just now.
        if now < repairEndsAt { run(for: repairEndsAt - now) }
        guard violations.isEmpty else { return }
        let needs = nodes.filter { node in !node.isOut && !down.contains { $0 === node } }.flatMap { node in
            workload.last(at: node).map { (call: $0, node: node) }
        }
        let repairBefore = repairEndsAt
        var asked = needs.map { ask($0.call, at: $0.node) }
        var askedAt = now
        let isAnswered = run(atMost: answerTime) {
            if self.now >= askedAt + .milliseconds(1) {
                askedAt = self.now
                for index in asked.indices where asked[index].map(self.isRefusedAsBusy) ?? true {
                    asked[index] = self.ask(needs[index].call, at: needs[index].node)
                }
            }
            return asked.allSatisfy { $0.map { self.calls[$0].reply != nil && !self.isRefusedAsBusy($0) } ?? false }
        }
        guard violations.isEmpty else { return }
        // These commands may have reached the slot at which a wrong table is noticed. Each such table is repaired, so the recursion ends.
        if repairEndsAt > repairBefore { return checkLiveness(workload, without: down, within: answerTime) }
        if !isAnswered {
            let open = asked.compactMap { $0 }.filter { calls[$0].reply == nil || isRefusedAsBusy($0) }.map { number in
                let call = calls[number]
                return "#\(number) (\(call.isLocal ? "local " : "")\(call.input) \(call.key) at \(call.node))"
            }
            fail(
                "liveness: all is well for \(Self.settlingTime.milliseconds) ms, and after \(answerTime.milliseconds) ms more "
                    + "nothing has answered \(open.joined(separator: ", "))\(views)")
        }
        for number in asked.compactMap({ $0 }) where !isRefusedAsBusy(number) {
            if case .failed(let failure)? = calls[number].reply {
                fail("liveness: #\(number) failed though all is well: \(failure)\(views)")
            }
        }
    }
}
