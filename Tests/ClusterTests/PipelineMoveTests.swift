import DecreeRESP
import DecreeRESPWriter
import Synchronization
import Testing

extension ClusterTests {
    /// The nodes are 60 ms apart, and the connection always has commands in flight.
    @Test(.timeLimit(.minutes(6))) func pipelineKeepsOrderWhileItsNodeGainsAndLosesReplica() async throws {
        try await withCluster(try Cluster(nodeCount: 4)) { cluster in
            var layout = Layout(nodeCount: 4)
            layout.shards[0].nodes = [0, 1, 2]
            // A former member tries the first node first, and so takes longer to find this leader.
            layout.shards[0].leader = 1
            let deployment = try Deployment(cluster, layout: layout, isDistant: true, readOnly: [])
            defer { deployment.close() }
            try deployment.install(layout.nodes)
            try deployment.wait("the cluster does not serve") { deployment.ask(3, "SET", "a", "0") == .ok }
            let isOver = Atomic(false)
            let replies = Mutex<[Reply?]>([])
            let worker = Worker("pipeline") { [address = cluster.nodes[3].client] in
                let client = try? RESPClient(address, seconds: 30)
                for number in 0..<50_000 where !isOver.load(ordering: .relaxed) {
                    try? client?.send([["INCR", "a"]])
                    pause(milliseconds: 10)
                    if number >= 200 { replies.withLock { $0.append(try? client?.reply()) } }
                }
            }
            do {
                defer { isOver.store(true, ordering: .relaxed) }
                for third in [3, 2, 3, 2, 3, 2, 3, 2, 3] {
                    deployment.layout.shards[0].nodes = [0, 1, third]
                    try deployment.apply()
                }
            }
            worker.join()
            let counts = replies.withLock { $0 }
            let wrong = counts.indices.filter { counts[$0] != .integer(Int64($0 + 1)) }
            cluster.expect(!counts.isEmpty && wrong.isEmpty, "the replies at \(wrong.prefix(5)) are \(wrong.prefix(5).map { counts[$0] })")
        }
    }
}
