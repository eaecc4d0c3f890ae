import DecreeProcesses
import DecreeRESP
import DecreeRandomness
import Synchronization
import Testing

/// One run of the differential test: clients compare Decree with Redis while shards are split and nodes restart.
final class SecondOpinionRun: Sendable {
    private enum Event: CaseIterable {
        case split, kill, stop
    }

    private let cluster: Cluster
    private let seed: UInt64
    private let stepCount = Atomic(0)
    private let isStopping = Atomic(false)
    private let totals = Mutex<[ComparingClient.Totals]>([])

    /// The initial shards, and the shards after each split. The second split divides the shard that the first one made. Boundaries run
    /// between a family's two lists, sets, sorted sets or strings. Two families lie in one shard until a split divides them.
    static let layouts: [String] = [
        #"  third: { keys: "b:e1.." }"#,
        """
          third: { keys: "b:e1..c:z1" }
          fourth: { keys: "c:z1..", from: third }
        """,
        """
          third: { keys: "b:e1..c:z1" }
          fourth: { keys: "c:z1..d:s1", from: third }
          fifth: { keys: "d:s1..", from: fourth }
        """,
    ].map { #"  first: { keys: "..a:l1" }\#n  second: { keys: "a:l1..b:e1" }\#n"# + $0 }
    private static let clientCount = 4
    private static let stepsBetweenEvents = 200
    private static let differencesMax = 5

    init(_ cluster: Cluster, seed: UInt64) {
        self.cluster = cluster
        self.seed = seed
    }

    func run() throws {
        let catalog = try CommandCatalog()
        try cluster.startServing()
        let redis = try RedisServer(in: cluster.directory)
        defer { redis.stop() }
        let clients = (0..<Self.clientCount).map { number in
            Worker("client \(number)") { [self] in runClient(number, catalog, redis.address) }
        }
        do {
            defer {
                isStopping.store(true, ordering: .relaxed)
                for client in clients { client.join() }
            }
            try causeEvents()
        }
        judge()
    }

    private func causeEvents() throws {
        var random = SplitMix64(seed: seed)
        var layouts = Self.layouts.dropFirst()
        for event in (Event.allCases + [.split]).shuffled(using: &random) {
            guard waitForProgress() else { return }
            let node = cluster.nodes[random.number(below: cluster.nodes.count)]
            switch event {
            case .split:
                try cluster.apply(shards: layouts.removeFirst())
                continue
            case .kill: cluster.kill([node])
            case .stop: cluster.expect(cluster.terminate(node) == .exited(0), "\(node.name) does not stop")
            }
            try cluster.start(node)
            guard cluster.waitUntilServing(seconds: 60) else { return }
        }
        _ = waitForProgress()
    }

    private func waitForProgress() -> Bool {
        let target = stepCount.load(ordering: .relaxed) + Self.stepsBetweenEvents
        let hasEnded = Deadline(120).wait { stepCount.load(ordering: .relaxed) >= target || isStopping.load(ordering: .relaxed) }
        cluster.expect(hasEnded, "DECREE_SEED=\(seed): the clients make no progress")
        return hasEnded && !isStopping.load(ordering: .relaxed)
    }

    private func runClient(_ number: Int, _ catalog: CommandCatalog, _ redis: SocketAddress) {
        defer { isStopping.store(true, ordering: .relaxed) }
        do {
            let client = try ComparingClient(number: number, seed: seed, catalog: catalog, nodes: cluster.nodes.map(\.client), redis: redis)
            defer {
                for text in client.differences.prefix(Self.differencesMax) { cluster.fail("DECREE_SEED=\(seed), \(text)") }
                let own = client.totals
                totals.withLock { $0.append(own) }
            }
            while !isStopping.load(ordering: .relaxed), client.differences.count < Self.differencesMax {
                try client.step()
                stepCount.add(1, ordering: .relaxed)
            }
            try client.compareContents()
        } catch {
            cluster.fail("DECREE_SEED=\(seed): \(error)")
        }
    }

    private func judge() {
        let all = totals.withLock { $0 }
        func sum(_ part: (ComparingClient.Totals) -> Int) -> Int { all.map(part).reduce(0, +) }
        let (compared, refused, keys) = (sum(\.compared), sum(\.refused), sum(\.finalKeys))
        print(
            "second opinion, seed \(seed): \(compared) commands and \(keys) final keys compared; \(refused) refusals, "
                + "\(sum(\.abandonedFamilies)) families given up")
        // Fail if refusals and unknown outcomes left too little to compare.
        cluster.expect(refused * 20 < compared && keys >= 100, "DECREE_SEED=\(seed): too little was compared")
        cluster.expect(cluster.crashLines().isEmpty, "DECREE_SEED=\(seed): \(cluster.crashLines())")
        cluster.expectNoTableHasDiffered()
    }
}
