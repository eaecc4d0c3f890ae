import Foundation

/// Valkey's primary and two replicas, and three Sentinels that promote a replica. The Sentinels are never killed.
struct SentinelDriver: SystemDriver {
    /// The Sentinels' failure timeout. They reconnect only once a second, so a shorter one would make the new primary look dead too.
    private static let timeoutMilliseconds = 1200

    let name = "Valkey, Sentinel"
    let productName: String? = "Valkey"
    let failoverLabel: String? = "Sentinel, timeout \(Text.compactNumber(Double(timeoutMilliseconds) / 1000)) s"
    let recovery =
        "Three Sentinels, which stay up, promote a replica (down-after-milliseconds \(timeoutMilliseconds); the default is 30 s). "
        + "Clients ask a Sentinel for the primary every 10 ms. Writes then wait until the other replica follows the new primary."
    private let servers: RedisDriver

    init(port: Int) { servers = RedisDriver(kind: .valkey, port: port) }

    var program: String { servers.program }
    var guaranteeNote: String { servers.guaranteeNote }
    var replicaWait: ReplicaWait? { servers.replicaWait }
    var endpoints: [Endpoint] { servers.endpoints }
    var writableEndpoints: [Endpoint] { [endpoints[leader() ?? 0]] }
    private var sentinels: [Endpoint] { endpoints.map { Endpoint(port: $0.port + endpoints.count) } }

    func prepare(_ directory: String) throws { try servers.prepare(directory) }
    func command(_ node: Int, _ directory: String) -> [String] { servers.command(node, directory) }

    /// The primary that the Sentinels report, or the first node until they run.
    func leader() -> Int? { primaryFromSentinel() ?? 0 }

    func position(_ node: Int) -> UInt64? { servers.position(node, isPrimary: node == leader()) }

    /// Starts the Sentinels, and waits until each knows the replicas and the other Sentinels.
    func startSentinels(in cluster: Cluster) throws -> PrimaryWatch {
        for sentinel in sentinels {
            let path = "\(cluster.directory)/sentinel\(sentinel.port).conf"
            try configuration(of: sentinel).write(toFile: path, atomically: true, encoding: .utf8)
            try cluster.startMonitor([program, path, "--sentinel"], at: sentinel)
        }
        try cluster.wait("the Sentinels to find each other", seconds: 60) {
            sentinels.allSatisfy { (try? Server($0).rawReply(to: ["INFO", "sentinel"]))?.contains("slaves=2,sentinels=3") == true }
        }
        return PrimaryWatch(ask: primaryFromSentinel)
    }

    /// Returns a Sentinel's configuration. It lowers `failover-timeout`, since a split vote waits twice that long (by default six minutes).
    private func configuration(of sentinel: Endpoint) -> String {
        """
        bind 127.0.0.1
        port \(sentinel.port)
        sentinel monitor bench 127.0.0.1 \(endpoints[0].port) 2
        sentinel down-after-milliseconds bench \(Self.timeoutMilliseconds)
        sentinel failover-timeout bench 2000

        """
    }

    private func primaryFromSentinel() -> Int? {
        guard let reply = try? Server(sentinels[0]).rawReply(to: ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "bench"]) else { return nil }
        return endpoints.firstIndex { reply.hasSuffix("\r\n\($0.port)\r\n") }
    }
}
