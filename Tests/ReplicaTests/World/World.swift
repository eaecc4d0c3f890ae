import DecreeCheckers
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding
import DecreeVirtualWorld

/// Three datacenters in one thread under virtual time. Replicas and clients are the production code; the disk and the network are models.
/// The seed determines everything.
final class World {
    let seed: UInt64
    var random: SeededRandom
    let agenda = Agenda()
    private(set) var digest = Digest()
    private(set) var failures: [String] = []
    private var journal: [String] = []
    private static let journalMax = 160

    let cluster: ClusterSettings
    let shard: ShardDescription
    private(set) var machines: [Machine] = []
    let network: VirtualNetwork
    /// Selects messages that a scenario loses on purpose.
    var isLost: (ServiceMessage, NodeID, NodeID) -> Bool = { _, _, _ in false }
    var roundMessageCount = 0
    var truth = ChosenLog()
    let history = History()
    /// Applies to processes that start from now on.
    var limits = ShardLimits()

    init(seed: UInt64, cluster: ClusterSettings = ClusterSettings(), preferredLeader: NodeID? = nil, nodeCount: UInt16 = 3) {
        self.seed = seed
        self.cluster = cluster
        random = SeededRandom(seed: seed)
        network = VirtualNetwork(nodes: (1...nodeCount).map(NodeID.init), agenda: agenda, random: SeededRandom(seed: seed, .network))
        shard = ShardDescription(
            id: ShardID(rawValue: 1), name: "shard1", keys: KeyRange(lower: [], upper: nil, text: "*"), preferredLeader: preferredLeader)
        machines = nodes.map { Machine(node: $0, world: self) }
    }

    var nodes: [NodeID] { network.nodes }
    var now: Instant { agenda.now }

    subscript(_ node: UInt16) -> Machine { machines[Int(node) - 1] }
    func machine(_ node: NodeID) -> Machine { self[node.rawValue] }

    /// The machine whose replica believes that it leads.
    var leader: Machine? { machines.first { $0.life?.server.report.role == .leader } }

    func after(_ span: TimeSpan, _ body: @escaping () -> Void) { agenda.after(span, body) }

    func isolate(_ node: NodeID) {
        network.cut(Link.between(node, nodes), .everything)
        network.breakConnections(of: node, drained: false)
    }

    func run(for span: TimeSpan) { _ = run(atMost: span) { false } }

    /// Runs until `condition` holds. Returns false if that takes longer than `limit`.
    func run(atMost limit: TimeSpan = .milliseconds(10_000), until condition: () -> Bool) -> Bool {
        let end = now + limit
        while !condition() {
            guard failures.isEmpty, let body = agenda.next(until: end) else { return condition() }
            digest.mix(UInt64(bitPattern: now.nanoseconds))
            body()
        }
        return true
    }

    func note(_ text: @autoclosure () -> String) {
        let line = "\(Double(now.nanoseconds / 1000) / 1000) ms  \(text())"
        digest.mix(line)
        journal.append(line)
        if journal.count > Self.journalMax * 2 { journal.removeFirst(Self.journalMax) }
    }

    func fail(_ text: String) {
        note("FAILED: \(text)")
        failures.append(text)
    }

    var report: String {
        let replicas = machines.map { machine in
            "  \(machine.node): " + (machine.life.map { "\($0.server.report)" } ?? "down")
        }
        return (["seed \(seed): " + failures.joined(separator: "; ")] + replicas + journal.suffix(Self.journalMax)).joined(separator: "\n")
    }
}
