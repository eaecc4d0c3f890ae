import DecreeLinearizability
import DecreePaxos
import DecreeReplica
import DecreeStorage
import DecreeVirtualWorld

/// A fixed sequence of events that replaces the random faults, so that one planned fault happens under the conditions that it needs.
package enum Scenario: String, CaseIterable, Hashable, Sendable {
    /// No faults: a cluster starts and serves requests.
    case service
    /// The last node is away for a while, and needs a snapshot to catch up.
    case laggard
    /// The directory of one node is rolled back to a copy from an earlier boot.
    case olderCopy = "older-copy"
    /// A leader dies over slow links while its followers have accepted many entries that they do not know to be chosen.
    case openWrites = "open-writes"
    /// The last node catches up by a snapshot, over a slow link with a long delay, while the others keep writing.
    case busyLaggard = "busy-laggard"
    /// The machine that leads is paused repeatedly. Its clocks stand still meanwhile, and clients continue to read there.
    case pause
    /// The same as `pause`, but reads ask a quorum.
    case pauseOfQuorumReads = "pause-of-quorum-reads"
    /// The same as `pause`, but the machine's wall clock is corrected immediately.
    case correctedPause = "corrected-pause"
    /// The last node is a witness. It is away until the log is compacted, and comes back as a follower fails. Later the leader fails, and
    /// that follower has to catch up from the witness.
    case witness
    /// Whole nodes get a constant stream of keys with short TTLs.
    case expiryLoad = "expiry-load"
    /// Whole nodes begin with clocks that are hours ahead. The clocks are corrected, and an operator sets the shards' times back under
    /// load.
    case clockReset = "clock-reset"
    /// Whole nodes without faults, up to 100 ms apart. Scripts, transactions across shards and plain commands compete for keys.
    case contention
    /// Like `contention`, but one shard has no quorum. Some clients need that shard, and the others must still be served.
    case lostShard = "lost-shard"
    /// Pipelines at witnesses, at nodes without a replica, and alongside cross-shard transactions.
    case pipelines
    /// Some clients pipeline their costliest commands, and the others have to be served in time.
    case fairness
    /// The holder of a read lease dies, is cut off, or gets heartbeats and no entries.
    case failingHolder = "failing-holder"
    /// The replicas of a shard are removed while they are candidates.
    case removedShard = "removed-shard"
    /// Leadership has to settle under each `SettlingRun.Handicap`.
    case farLeader = "far-leader"
    case thinLink = "thin-link"
    case slowProcessors = "slow-processors"

    package static let nodeCount = 3

    var hasWholeNodes: Bool { checksProgress || self == .expiryLoad || self == .clockReset }
    /// Whether the scenario checks that clients make progress. It then has a fixed number of nodes, three shards and the default timeout,
    /// since its load is designed for those.
    var checksProgress: Bool { [.contention, .pipelines, .fairness, .lostShard, .failingHolder, .removedShard].contains(self) }

    var handicap: SettlingRun.Handicap? { [.farLeader: .farLeader, .thinLink: .thinLink, Self.slowProcessors: .slowProcessors][self] }

    var loadMilliseconds: Int {
        switch self {
        case .farLeader, .thinLink, .slowProcessors, .removedShard: 0
        case .service: 4_000
        case .laggard, .expiryLoad, .clockReset: 2_500
        case .olderCopy, .contention, .pipelines, .fairness, .lostShard, .failingHolder: 6_000
        case .witness: 11_000
        case .openWrites, .busyLaggard: 4_500
        case .pause, .pauseOfQuorumReads, .correctedPause: 10_000
        }
    }

    /// Whether liveness is checked while clients still write. The problems that these scenarios expose would end with the load.
    var isJudgedUnderLoad: Bool { self == .openWrites || self == .busyLaggard }

    /// The cluster's read mode; nil if the seed decides.
    var reads: ReadMode? {
        switch self {
        case .service, .laggard, .olderCopy, .openWrites, .busyLaggard, .witness, .expiryLoad, .clockReset, .contention, .pipelines,
            .fairness, .lostShard, .farLeader, .thinLink, .removedShard:
            nil
        case .pause, .correctedPause, .slowProcessors: .lease
        case .pauseOfQuorumReads: .quorum
        case .failingHolder: .everywhere
        }
    }

    /// By how much a replica may underestimate the age of its table.
    var unseenTime: TimeSpan { self == .pause || self == .pauseOfQuorumReads ? ClockPauses.length : .zero }

    /// The scenario's limits. Most scenarios keep few slots, so that compaction, and what depends on it, happens soon.
    var limits: SimulationLimits {
        var limits = SimulationLimits()
        if self == .thinLink {
            // Messages are scaled down with the link. One takes a second, as it does at 10 Mbit/s.
            limits.group.messageBytesMax = 8_000
            limits.group.bytesInFlightMax = 64_000
        }
        if self == .fairness {
            // With these budgets, a read of 150 elements is long, and a script that makes one is slow.
            limits.storage.elementsReadBeforeYield = 8
            limits.runsInlineWork = false
            limits.shard.procedureInstructionsMax = 1_500
            limits.shard.workUnitsPerStepMax = 50
        }
        if hasWholeNodes || handicap != nil { return limits }
        limits.checkpointFrames = 20
        limits.group.retainedEntriesMax = 10
        limits.shard.logSlotsKeptForCatchUp = 10
        limits.storage.slotsPerCompactionStep = 4...16
        limits.storage.slotsPerLogSegment = 16
        limits.storage.entriesPerBatchMax = 20
        // A small α lets a replacement finish before the run ends.
        if self == .olderCopy { limits.group.alpha = 64 }
        // A promise that reports the open entries then takes several messages.
        if self == .openWrites { limits.group.messageBytesMax = 100_000 }
        return limits
    }

    func play(_ simulation: Simulation) {
        switch self {
        case .service, .farLeader, .thinLink, .slowProcessors: break
        case .expiryLoad: simulation.whole?.startClient("cache") { try ExpiryLoad(program: $0).run(milliseconds: loadMilliseconds) }
        case .clockReset: simulation.whole?.startClient("operator") { try CorrectedClocks(program: $0).run(milliseconds: loadMilliseconds) }
        case .contention:
            simulation.whole?.startClient("director") { try Contention(ProgressCheck($0)).run(milliseconds: loadMilliseconds) }
        case .lostShard: simulation.whole?.startClient("director") { try LostShard(ProgressCheck($0)).run(milliseconds: loadMilliseconds) }
        case .pipelines:
            simulation.whole?.startClient("director") { try DeepPipelines(check: ProgressCheck($0)).run(milliseconds: loadMilliseconds) }
        case .fairness:
            simulation.whole?.startClient("director") { try Fairness(check: ProgressCheck($0)).run(milliseconds: loadMilliseconds) }
        case .failingHolder:
            simulation.whole?.startClient("director") { try FailingHolder(check: ProgressCheck($0)).run(milliseconds: loadMilliseconds) }
        case .removedShard: simulation.whole?.startClient("director") { try RemovedCandidates(director: $0).run() }
        case .witness: simulation.playWitness()
        case .laggard: leaveOut(simulation, until: .milliseconds(1_500))
        case .olderCopy:
            simulation.after(.milliseconds(700)) {
                simulation.faults?.takeCopy(of: simulation.nodes[simulation.faultRandom.below(Self.nodeCount)], shard: 0)
            }
        case .openWrites:
            simulation.network.makeLinksSlow(1_000_000, delay: 5_000)
            loseLeader(simulation)
        case .busyLaggard:
            leaveOut(simulation, until: .milliseconds(3_000))
            simulation.network.makeLinksSlow(2_000_000, delay: 100_000, simulation.nodes[Self.nodeCount - 1].id)
            writeOn(simulation)
        case .pause, .pauseOfQuorumReads, .correctedPause:
            ClockPauses(simulation: simulation, areCorrected: self == .correctedPause).begin()
        }
    }

    /// Checks what this scenario has to achieve once every node has caught up, beyond what always has to hold.
    func check(_ simulation: Simulation) {
        let snapshots = simulation.statistics.faults["snapshot installed", default: 0]
        if self == .busyLaggard, snapshots > 1 {
            simulation.fail("catching up: \(snapshots) snapshots were installed, since the log behind the first was gone")
        }
    }

    private func leaveOut(_ simulation: Simulation, until end: TimeSpan) {
        let node = simulation.nodes[Self.nodeCount - 1]
        simulation.after(.milliseconds(300)) { node.stop(power: false) }
        simulation.after(end) { node.start() }
    }

    /// Slows the followers' ledgers, so that the leader dies before any of its entries is chosen.
    private func loseLeader(_ simulation: Simulation) {
        simulation.after(.milliseconds(50)) {
            guard simulation.now > .zero + .milliseconds(1_500), let leader = simulation.leader(ofShard: 0) else {
                return loseLeader(simulation)
            }
            for node in simulation.nodes where node !== leader { node.ledgerDelay = 1_500_000...1_600_000 }
            for number in 0..<Self.openWriteCount { Self.write(simulation, number, to: "long\(number)", at: leader) }
            simulation.after(.milliseconds(1_450)) {
                leader.stop(power: false)
                for node in simulation.nodes { node.ledgerDelay = SimulatedNode.usualLedgerDelay }
            }
        }
    }

    private static let openWriteCount = 80

    private static func write(_ simulation: Simulation, _ number: Int, to key: String, length: Int = 15_000, at node: SimulatedNode) {
        let tag = "s\(number)" + String(repeating: ".", count: length)
        simulation.ask(ClientRequest(input: .set(tag), key: "\(simulation.letter(ofShard: 0)):\(key)"), at: node)
    }

    /// Fills a table that takes a while to transfer, then makes small changes until the load ends.
    private func writeOn(_ simulation: Simulation, _ number: Int = 0) {
        simulation.after(.milliseconds(10)) {
            guard simulation.isUnderLoad else { return }
            if let leader = simulation.leader(ofShard: 0) {
                let (key, length) = number < Self.openWriteCount ? ("long\(number)", 15_000) : ("short\(number % 50)", 500)
                Self.write(simulation, number, to: key, length: length, at: leader)
            }
            writeOn(simulation, number + 1)
        }
    }
}
