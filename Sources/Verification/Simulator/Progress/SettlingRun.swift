import DecreeCheckers
import DecreeLinearizability
import DecreePaxos
import DecreeReplica
import DecreeSharding
import DecreeVirtualWorld

/// A cluster under a lasting handicap loses its first node for two seconds. Later it has to take writes without any election.
final class SettlingRun {
    enum Handicap {
        /// The preferred leader is 200 ms to 1.6 s away from the others.
        case farLeader
        /// The links of the last node carry less than the clients write.
        case thinLink
        /// The nodes can keep up with their groups only while most are quiescent.
        case slowProcessors

        var shardCount: Int { self == .slowProcessors ? 24 : 1 }
    }

    private static let settlingTime = TimeSpan.milliseconds(30_000)
    private static let watchedTime = TimeSpan.milliseconds(20_000)

    private let simulation: Simulation
    private let handicap: Handicap

    init(_ simulation: Simulation, _ handicap: Handicap) {
        self.simulation = simulation
        self.handicap = handicap
    }

    func play() {
        simulation.network.makeLinksSlow(100_000_000, delay: handicap == .farLeader ? 15_000 : 1_000)
        for node in simulation.nodes { node.start() }
        simulation.run(for: .milliseconds(8_000))
        beginHandicap()
        simulation.nodes[0].process?.pause()
        simulation.after(.milliseconds(2_000)) { [unowned simulation] in simulation.nodes[0].process?.resume() }
        _ = write(for: Self.settlingTime)
        let start = simulation.now
        let calls = write(for: Self.watchedTime)
        simulation.run(for: simulation.cluster.settings.requestTimeout)
        if simulation.violations.isEmpty, let problem = problem(since: start, calls) { simulation.fail(problem) }
        simulation.isUnderLoad = false
        simulation.network.makeLinksSlow(100_000_000, delay: 1_000)
        simulation.network.breakConnections(of: simulation.nodes[2].id, drained: false)
        for node in simulation.nodes { node.messageCost = .zero }
        simulation.run(for: .milliseconds(10_000))
        simulation.finish()
    }

    private func beginHandicap() {
        let variant = Int(simulation.options.seed % 4)
        switch handicap {
        case .farLeader: simulation.network.makeLinksSlow(100_000_000, delay: 100_000 << variant, simulation.nodes[0].id)
        case .thinLink: simulation.network.makeLinksSlow(6_000 + 2_000 * Int64(variant), delay: 1_000, simulation.nodes[2].id)
        case .slowProcessors: for node in simulation.nodes { node.messageCost = .milliseconds(8 + Int64(variant)) }
        }
    }

    /// Writes to one shard after the other, at the second node. Returns the calls.
    private func write(for span: TimeSpan) -> [Int] {
        let end = simulation.now + span
        let (pause, length): (Int64, Int) = handicap == .thinLink ? (100, 1_600) : (handicap == .farLeader ? 2_500 : 800, 0)
        var calls: [Int] = []
        while simulation.violations.isEmpty, simulation.now < end {
            let number = simulation.calls.count
            let key = "\(simulation.letter(ofShard: number % handicap.shardCount)):\(number % 20)"
            let request = ClientRequest(input: .set("s\(number)" + String(repeating: ".", count: length)), key: key)
            if let call = simulation.ask(request, at: simulation.nodes[1]) { calls.append(call) }
            simulation.run(for: .milliseconds(pause))
        }
        return calls
    }

    private func problem(since start: Instant, _ calls: [Int]) -> String? {
        if let problem = simulation.leadership.problem(since: start, allowing: 0, simulation) { return problem }
        let failedCount = calls.count { if case .outcome? = simulation.calls[$0].reply { false } else { true } }
        if failedCount > 0 { return "leadership: \(failedCount) of \(calls.count) writes fail long after the last fault" }
        let displaced = simulation.cluster.shards.enumerated().first { simulation.leader(ofShard: $0)?.id != $1.preferredLeader }
        return displaced.map { "leadership: \($1.name) has not returned to its preferred leader" }
    }
}
