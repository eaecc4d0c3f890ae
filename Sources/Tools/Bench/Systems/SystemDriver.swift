/// Starts, queries and repairs one kind of server. Nodes are numbered from 0. All files are in the cluster's directory.
package protocol SystemDriver: Sendable {
    /// The system's name in the report's tables.
    var name: String { get }
    /// The product name that is shown with the program's version. Nil if the program must not be asked for its version.
    var productName: String? { get }
    /// The executable that starts a server, as a name or a path.
    var program: String { get }
    var wireProtocol: LoadSettings.WireProtocol { get }
    /// Each node's client address.
    var endpoints: [Endpoint] { get }
    /// How a client waits for replicas after a write; nil if the server's answer is enough.
    var replicaWait: ReplicaWait? { get }
    /// The addresses that accept writes now.
    var writableEndpoints: [Endpoint] { get }
    /// A label that gives the timeout after which another node replaces a silent leader. Nil if only the first node accepts writes.
    var failoverLabel: String? { get }
    /// Whether the benchmark fails if the system answers wrongly from a damaged file. False for the systems that it only compares with.
    var mustDetectDamage: Bool { get }
    /// Whether the system is set up to lose no acknowledged write.
    var isDurable: Bool { get }
    /// The longest round trip between two nodes, in seconds.
    var longestRoundTrip: Double { get }
    /// The longest time for which an idle server may defer its disk writes after a load.
    var writeDeferralSeconds: Double { get }
    /// For reports: the guarantees of an acknowledged write and of a read.
    var guaranteeNote: String { get }
    /// A description, for reports, of how the system recovers after a server is killed.
    var recovery: String { get }

    /// Whether `--limit` and `--baseline` judge the system. False for the systems that the benchmark only compares with.
    var isGated: Bool { get }
    /// The prefixes of a load's keys, one for each shard. Scenarios watch the shard of the first.
    var keyPrefixes: [String] { get }
    /// The keys that are written to see whether the system takes writes.
    var readyKeys: [String] { get }
    /// The nodes that have the keys of the watched shard.
    var nodesWithKeys: [Int] { get }
    /// Nil unless the system is a running cluster, which the benchmark has not started.
    var remoteNodes: RemoteNodes? { get }

    /// Whether a node has everything that the leader had a moment ago.
    func isCaughtUp(_ node: Int) -> Bool
    /// The phases of a node's latest start. Nil if the system does not report them, or that start is not over.
    func startPhases(_ node: Int) -> [BarChart.Part]?
    /// Creates files that a node needs before its first start.
    func prepare(_ directory: String) throws
    func command(_ node: Int, _ directory: String) -> [String]
    /// The node that currently accepts writes, if one is known.
    func leader() -> Int?
    /// Returns a node's replication position. Nodes at the same position have the same data. Nil while the node does not answer, or has no
    /// contact with the others.
    func position(_ node: Int) -> UInt64?
    /// Starts a node that has lost its files, and makes it a member again. `meanwhile` runs as soon as the node can catch up.
    func replace(_ node: Int, in cluster: Cluster, meanwhile: () throws -> Void) throws
}

extension SystemDriver {
    var wireProtocol: LoadSettings.WireProtocol { .redis }
    var replicaWait: ReplicaWait? { nil }
    var productName: String? { name }
    var supportsFailover: Bool { failoverLabel != nil }
    var mustDetectDamage: Bool { false }
    var isDurable: Bool { true }
    var longestRoundTrip: Double { 0 }
    var writeDeferralSeconds: Double { 0 }
    var writableEndpoints: [Endpoint] { supportsFailover ? endpoints : [endpoints[0]] }

    var isGated: Bool { mustDetectDamage && isDurable }
    var keyPrefixes: [String] { ["a"] }
    var readyKeys: [String] { ["a-ready", "b-ready"] }
    var nodesWithKeys: [Int] { Array(endpoints.indices) }
    var remoteNodes: RemoteNodes? { nil }

    func isCaughtUp(_ node: Int) -> Bool { hasReachedLeadersPosition(node) }

    func hasReachedLeadersPosition(_ node: Int) -> Bool {
        guard let leader = leader(), let goal = position(leader) else { return false }
        if node == leader { return true }
        Clock.sleep(0.02 + longestRoundTrip)
        return position(node).map { $0 >= goal } ?? false
    }

    func startPhases(_ node: Int) -> [BarChart.Part]? { nil }

    /// The keys of a load, spread over these prefixes.
    func keySpace(count: Int, prefixes: [String]) throws(BenchFailure) -> KeySpace {
        let longest = prefixes.map(\.utf8.count).max() ?? 0
        return try KeySpace(count: count, size: max(16, longest + 12), prefixes: prefixes.map { KeySpace.Prefix($0) })
    }

    func prepare(_ directory: String) throws {}

    /// By default, only starts the node, since an empty replica fetches all data by itself.
    func replace(_ node: Int, in cluster: Cluster, meanwhile: () throws -> Void) throws {
        try cluster.start(node)
        try meanwhile()
    }

    /// A node other than `node` that has contact with its group.
    func otherLiveNode(for node: Int) throws -> Int {
        if let other = endpoints.indices.first(where: { $0 != node && position($0) != nil }) { return other }
        throw BenchFailure("no other node of \(name) answers, so node \(node + 1) can't be replaced")
    }

    /// A closed loop of writes through one node, or through all that accept writes.
    func load(_ keys: KeySpace, at node: Int? = nil) -> LoadSettings {
        var load = LoadSettings(endpoints: node.map { [endpoints[$0]] } ?? writableEndpoints, keys: keys)
        load.wireProtocol = wireProtocol
        load.waitFor = replicaWait?.replicas ?? 0
        load.warmUp = 0
        load.waitsForSync = replicaWait?.waitsForSync ?? false
        return load
    }
}
