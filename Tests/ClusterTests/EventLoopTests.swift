import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Testing

extension ClusterTests {
    /// The node has two event loops. Each gets one of the shards, and one of two clients that connect in succession.
    @Test(.timeLimit(.minutes(1))) func blockingPopsScriptsAndEventsWorkAcrossEventLoops() async throws {
        let shards = "  shard1: { keys: \"a*\" }\n  shard2: { keys: \"b*\" }"
        try await withCluster(try Cluster(nodeCount: 1, shards: shards)) { cluster in
            try cluster.startAll()
            guard cluster.waitUntilServing(seconds: 30) else { return }
            let node = cluster.nodes[0]
            let first = try RESPClient(node.client, seconds: 10)
            let second = try RESPClient(node.client, seconds: 10)
            func expect(_ reply: Reply, _ texts: String...) {
                cluster.expect(reply == .array(texts.map { .bulk(Array($0.utf8)) }), "\(reply) instead of \(texts)")
            }
            cluster.expect(try first.ask(["INFO"]).text?.contains("event_loops:2") ?? false, "the node has no two loops")

            for key in ["a:list", "b:list"] {
                // The reply to PING shows that the node has also read the command after it.
                try second.send([["PING"], ["BLPOP", key, "0"]])
                _ = try second.reply()
                try first.send([["PING"], ["BLPOP", key, "0"]])
                _ = try first.reply()
                for (element, isSecond) in [("one", true), ("two", false)] {
                    _ = try RESPClient.ask(node.client, ["RPUSH", key, element])
                    expect(isSecond ? try second.reply() : try first.reply(), key, element)
                }
            }

            try first.send((0..<200).map { ["INCR", $0.isMultiple(of: 2) ? "a:count" : "b:count"] } + [["MGET", "a:count", "b:count"]])
            for place in 0..<Int64(200) { cluster.expect(try first.reply() == .integer(place / 2 + 1), "reply \(place) is out of order") }
            expect(try first.reply(), "100", "100")

            let hash = try second.ask(["SCRIPT", "LOAD", "return redis.call('SET', KEYS[1], 'x')"]).text ?? ""
            let channel = "__keyevent@0__:set"
            _ = try second.ask(["CONFIG", "SET", "notify-keyspace-events", "EA"])
            _ = try second.ask(["SUBSCRIBE", channel])
            for key in ["a:key", "b:key"] {
                _ = try first.ask(["EVALSHA", hash, "1", key])
                expect(try second.ask(["PING"]), "message", channel, key)
                expect(try second.reply(), "pong", "")
            }

            cluster.expect(cluster.terminate(node) == .exited(0), "the node has not stopped in order")
            cluster.expect(!cluster.logText(of: node).contains("too long"), cluster.lastLines(node))
        }
    }
}
