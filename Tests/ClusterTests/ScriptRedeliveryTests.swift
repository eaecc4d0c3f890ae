import DecreeRESP
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(2))) func scriptRereadingPendingEntriesIncrementsDeliveryCount() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  shard1: { keys: \"*\" }")) { cluster in
            try cluster.startServing()
            let node = cluster.nodes[0].client
            _ = try RESPClient.ask(node, ["XADD", "a", "1-1", "f", "v"])
            _ = try RESPClient.ask(node, ["XGROUP", "CREATE", "a", "g", "0"])
            _ = try RESPClient.ask(node, ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "a", ">"])
            let read = "redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 'a', '0') "
            let count = "return redis.call('XPENDING', 'a', 'g', '-', '+', 1)[1][4]"
            let counts = try [read + count, count].map { try RESPClient.ask(node, ["EVAL", $0, "1", "a"]) }
            cluster.expect(counts == [.integer(2), .integer(2)], "deliveries within the script and after it: \(counts)")
        }
    }
}
