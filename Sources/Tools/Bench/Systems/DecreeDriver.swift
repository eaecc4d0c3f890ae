import Foundation
import DecreeProcesses

/// Drives a cluster of Decree nodes.
struct DecreeDriver: SystemDriver {
    /// The fields of `DECREE STATUS` that benchmarks use.
    struct Status: Decodable {
        struct Shard: Decodable {
            let name: String
            let role: String
            let appliedUpTo: UInt64
            let promised: Ballot
            let fetching: Fetching?
            let holdsReadLease: Bool?
            let forwardedReadCount: Int?
        }

        struct Ballot: Decodable { let round: UInt64 }
        struct Fetching: Decodable {}
        struct Transport: Decodable { let streamBytesReceived, datagramBytesReceived: Double }

        struct Map: Decodable { let identity: String? }

        struct Start: Decodable {
            let phase: String?
            let phases: [BarChart.Part]
        }

        let node: String
        let version: String
        let map: Map?
        let start: Start?
        let shards: [Shard]
        let transport: Transport
    }

    var name: String = "Decree"
    let guaranteeNote: String =
        "A write is synced on a majority of its replicas before it is answered (Multi-Paxos). Reads are linearizable."
    let recovery: String = "The other nodes elect a new leader. A restarted node fetches the entries that it lacks, or a snapshot."
    let failoverLabel: String? = "timeout 306 ms"
    let mustDetectDamage = true
    /// A node writes its tables at this interval.
    let writeDeferralSeconds: Double = 5
    var program: String
    /// The first client port. The peer ports start at least 10 above it.
    var port: Int
    var nodeCount: Int = 3
    /// The fields of shard1, shard2 and so on in the cluster file.
    var shards: [String] = [#"keys: "a*", leader: dc1"#, #"keys: "b*", leader: dc2"#]
    var removedNodes: Set<Int> = []
    /// Further lines of the cluster file.
    var settings: String = ""
    /// Further arguments of `decree serve`.
    var options: [String] = []
    /// The round trips between nodes 1 and 2, 1 and 3, 2 and 3, in milliseconds. If there are any, a relay has to serve `relayLinks`.
    var roundTrips: [Double] = []

    /// The nodes' datacenters, as YAML. The list repeats if it is shorter than the nodes.
    var datacenters: [String] = ["Datacenter1", "Datacenter2", "Datacenter3"]
    /// The shards of a user's layout that get keys. Empty for the benchmark's own layouts.
    var loadedShards: [LoadedShard] = []
    var remoteNodes: RemoteNodes?

    var endpoints: [Endpoint] { remoteNodes?.endpoints ?? (0..<nodeCount).map { Endpoint(port: port + $0) } }
    var productName: String? { remoteNodes == nil ? name : nil }
    var keyPrefixes: [String] { loadedShards.isEmpty ? ["a"] : loadedShards.map(\.keyPrefix) }
    var readyKeys: [String] { (loadedShards.isEmpty ? ["a", "b"] : keyPrefixes).map { $0 + "-ready" } }
    var nodesWithKeys: [Int] { loadedShards.first?.nodes ?? Array(endpoints.indices) }
    private var watchedShard: String { loadedShards.first?.name ?? "shard1" }

    /// Returns a copy whose keys no earlier trial has used. A running cluster is not emptied between trials.
    func withFreshKeys() -> DecreeDriver {
        var driver = self
        let tag = String(UInt32.random(in: 1 << 28 ... .max), radix: 16)
        for index in loadedShards.indices { driver.loadedShards[index].keyPrefix += tag + "-" }
        return driver
    }
    func peerPort(_ node: Int) -> Int { port + max(10, nodeCount) + node }

    var longestRoundTrip: Double { (roundTrips.max() ?? 0) / 1000 }

    var relayLinks: [Relay.Link] { (0..<3).flatMap { from in (0..<3).compactMap { link(from: from, to: $0) } } }

    private func link(from: Int, to: Int) -> Relay.Link? {
        guard from != to, !roundTrips.isEmpty else { return nil }
        return Relay.Link(port: port + 30 + 3 * from + to, target: peerPort(to), delay: UInt64(roundTrips[from + to - 1] / 2 * 1e6))
    }

    /// Returns a key prefix for each of `count` shards. The first two are `a` and `b`, which `waitUntilWritable` writes to.
    static func prefixes(ofShards count: Int) -> [KeySpace.Prefix] {
        (0..<count).map { KeySpace.Prefix($0 < 2 ? ["a", "b"][$0] : "c\(10_000 + $0)") }
    }

    /// Returns a copy of this driver with `count` shards, each with its own key prefix. For a `count` of 1, the shards are unchanged.
    func withShards(count: Int, _ fields: (_ shard: Int) -> String) -> DecreeDriver {
        var driver = self
        if count > 1 { driver.shards = Self.prefixes(ofShards: count).enumerated().map { "keys: \"\($1.text)*\", \(fields($0))" } }
        return driver
    }

    /// Writes a cluster file for each node, since behind a relay each node reaches its peers at different ports.
    func prepare(_ directory: String) throws {
        for node in 0..<nodeCount where remoteNodes == nil { try writeClusterFile(for: node, to: "\(directory)/cluster\(node + 1).yaml") }
    }

    func writeClusterFile(for reader: Int, to path: String) throws {
        let nodes = endpoints.enumerated().map { node, client in
            let peer = Endpoint(port: link(from: reader, to: node)?.port ?? peerPort(node))
            let fields = "{ datacenter: \(datacenters[node % datacenters.count]), peer: \(peer), client: \(client) }"
            return "  dc\(node + 1): \(removedNodes.contains(node) ? "removed" : fields)\n"
        }
        let shards = shards.enumerated().map { "  shard\($0 + 1): { \($1) }\n" }
        try "cluster: bench\n\(settings)nodes:\n\(nodes.joined())shards:\n\(shards.joined())".write(
            toFile: path, atomically: true, encoding: .utf8)
    }

    func command(_ node: Int, _ directory: String) -> [String] { [program, "serve"] + arguments(node, directory) + options }

    /// The arguments that name a node's cluster file, name and directory. A node without a file joins through the second node.
    func arguments(_ node: Int, _ directory: String) -> [String] {
        let file = "\(directory)/cluster\(node + 1).yaml"
        return (access(file, F_OK) == 0 ? ["--config", file] : ["--join", "\(endpoints[1])"])
            + ["--node", "dc\(node + 1)", "--data", "\(directory)/data\(node + 1)"]
    }

    func leader() -> Int? { leader(of: watchedShard) }

    func leader(of shard: String) -> Int? {
        endpoints.indices.first { status($0)?.shards.contains { $0.name == shard && $0.role == "leader" } ?? false }
    }

    /// Returns the highest ballot round promised in `shard`, or with nil the sum over all shards. Each election raises it by at least one.
    func promisedRounds(of shard: String? = nil) -> UInt64 {
        let rounds = endpoints.indices.compactMap(status).flatMap(\.shards).filter { $0.name == shard ?? $0.name }.map {
            ($0.name, $0.promised.round)
        }
        return Dictionary(rounds, uniquingKeysWith: max).values.reduce(0, +)
    }

    func position(_ node: Int) -> UInt64? {
        guard let shard = status(node)?.shards.first(where: { $0.name == watchedShard }), shard.fetching == nil else { return nil }
        return ["leader", "follower", "learner"].contains(shard.role) ? shard.appliedUpTo : nil
    }

    func isCaughtUp(_ node: Int) -> Bool {
        guard !loadedShards.isEmpty else { return hasReachedLeadersPosition(node) }
        let leaders = endpoints.indices.compactMap(status).flatMap(\.shards).filter { $0.role == "leader" }
        let goals = Dictionary(leaders.map { ($0.name, $0.appliedUpTo) }, uniquingKeysWith: max)
        Clock.sleep(0.02)
        guard let replicas = status(node)?.shards else { return false }
        return loadedShards.filter { $0.nodes.contains(node) }.allSatisfy { shard in
            guard let own = replicas.first(where: { $0.name == shard.name }), let goal = goals[shard.name] else { return false }
            return ["leader", "follower"].contains(own.role) && own.fetching == nil && own.appliedUpTo >= goal
        }
    }

    func startPhases(_ node: Int) -> [BarChart.Part]? {
        var start: Status.Start?
        _ = Deadline(5).wait(pollMilliseconds: 20) {
            start = status(node)?.start
            return start?.phase == nil
        }
        return start?.phase == nil ? start?.phases : nil
    }

    func replace(_ node: Int, in cluster: Cluster, meanwhile: () throws -> Void) throws {
        try cluster.start(node)
        let words = ["replace", "--endpoint", "\(endpoints[try otherLiveNode(for: node)])", "--node", "dc\(node + 1)", "--wait", "3600"]
        try cluster.run(words) { _ in try meanwhile() }
    }

    /// The answer to a subcommand of `DECREE`; nil after an error.
    func ask(_ subcommand: String, of node: Int) -> Data? {
        guard let server = try? Server(endpoints[node], timeout: 10), let answer = try? server.ask(["DECREE", subcommand]) else {
            return nil
        }
        return Data(answer)
    }

    func status(_ node: Int) -> Status? { ask("STATUS", of: node).flatMap { try? JSONDecoder().decode(Status.self, from: $0) } }
}
