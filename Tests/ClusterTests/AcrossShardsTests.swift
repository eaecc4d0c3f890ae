import Processes
import RESP
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func pipelinesAcrossShardsKeepTheirOrder() async throws {
        try await withCluster { cluster in
            try cluster.startAll()
            guard cluster.waitUntilServing() else { return }
            var client = try RESPClient(cluster.nodes[0].client, seconds: 20)
            func last(of lines: [[String]]) throws -> Reply? {
                try client.send(lines)
                return try lines.map { _ in try client.reply() }.last
            }
            // A new shard gets its feature level in a moment.
            cluster.expect(Deadline(30).wait { (try? client.ask(["MSET", "a", "0", "b", "0"]))?.text == "OK" }, "MSET is refused")

            let script = ["EVAL", "redis.call('SET', 'a', 'script') return redis.call('SET', 'b', 'script')", "2", "a", "b"]
            cluster.expect(try last(of: [script, ["GET", "a"]])?.text == "script", "a read has overtaken a script")
            _ = try last(of: [script, ["SET", "a", "later"]])
            cluster.expect(try client.ask(["GET", "a"]).text == "later", "a write has overtaken a script")
            let straying = ["EVAL", "return redis.call('SET', 'b', 'strayed')", "1", "a"]
            cluster.expect(try last(of: [straying, ["GET", "b"]])?.text == "strayed", "a script that strays is refused")

            let sort = ["SORT", "a-list", "BY", "nosort", "GET", "b-*", "STORE", "a-sorted"]
            _ = try last(of: [["RPUSH", "a-list", "1"], ["SET", "b-1", "early"]])
            let stored = try last(of: [sort, ["MSET", "a", "1", "b-1", "late"], ["LINDEX", "a-sorted", "0"]])
            cluster.expect(stored?.text == "early", "SORT has seen a later write")
        }
    }

    @Test(.timeLimit(.minutes(3))) func neighbouringWritesAcrossShardsKeepTheirEvents() async throws {
        try await withCluster { cluster in
            try cluster.startAll()
            guard cluster.waitUntilServing() else { return }
            var client = try RESPClient(cluster.nodes[0].client, seconds: 20)
            var listener = try RESPClient(cluster.nodes[0].client, seconds: 20)
            cluster.expect(Deadline(30).wait { (try? client.ask(["MSET", "a", "0", "b", "0"]))?.text == "OK" }, "MSET is refused")
            _ = try client.ask(["CONFIG", "SET", "notify-keyspace-events", "EA"])
            _ = try listener.ask(["SUBSCRIBE", "__keyevent@0__:rename_to"])
            try client.send((0..<6).map { $0.isMultiple(of: 2) ? ["RENAME", "a", "b"] : ["RENAME", "b", "a"] })
            for _ in 0..<6 {
                cluster.expect(try client.reply().text == "OK", "RENAME has failed")
                cluster.expect((try? listener.reply()) != nil, "an event is missing")
            }
        }
    }
}
