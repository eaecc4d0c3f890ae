import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Glibc
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func scriptsGetLuaSafeCursorsAndCannotPublishSentinelEvents() async throws {
        try await withCluster { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "b", "2")
            let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
            _ = try client.ask(["SADD", "b-set"] + (0..<200).map { "\($0)" })
            let script = """
                local cursor, count = 0, 0
                for _ = 1, 200 do
                    local page = redis.call('SSCAN', KEYS[1], tostring(cursor))
                    cursor, count = tonumber(page[1]), count + #page[2]
                    if cursor == 0 then return count end
                end
                """
            for keys in [["1", "b-set"], ["2", "b-set", "a"]] {
                let count = try client.ask(["EVAL", script] + keys)
                cluster.expect(count == .integer(200), "the scan gives \(count)")
            }
            let reply = try client.ask(["EVAL", "return redis.call('PUBLISH', '+switch-master', 'x')", "0"])
            cluster.expect("\(reply)".contains("reserved for Sentinel"), "PUBLISH gets \(reply)")
        }
    }

    /// The replies exceed the client's receive buffer, so that most are still in the node's send buffer when it stops.
    @Test(.timeLimit(.minutes(3))) func shutdownDeliversAllPopRepliesToClientThatKeepsSending() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  all: { keys: '*' }")) { cluster in
            let (node, job, count) = (cluster.nodes[0], String(repeating: "x", count: 4000), 200)
            try cluster.startAll()
            cluster.insist(["RPUSH", "jobs"] + Array(repeating: job, count: count))
            let (worker, idle) = (try RESPClient(node.client, seconds: 30), try RESPClient(node.client, seconds: 30))
            _ = try idle.ask(["PING"])
            try worker.send(Array(repeating: ["LPOP", "jobs"], count: count))
            cluster.expect(Deadline(30).wait { cluster.insist("LLEN", "jobs") == .integer(0) }, "the pops do not happen")
            cluster.process(node)?.signal(SIGTERM)
            cluster.expect((try? idle.reply()) == nil, "the idle client is not closed")
            var received = 0
            while received < count, (try? worker.reply())?.text == job {
                received += 1
                try? worker.send([["LPOP", "jobs"]])
            }
            cluster.expect(received == count, "\(received) of \(count) jobs have arrived")
            cluster.expect(cluster.process(node)?.wait(seconds: 30) == .exited(0), "the node does not stop")
        }
    }

    @Test(.timeLimit(.minutes(3))) func fastCrossShardWriteDoesNotOvertakeSlowOne() async throws {
        try await withCluster { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "b", "2")
            let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
            let listener = try RESPClient(cluster.nodes[0].client, seconds: 60)
            _ = try client.ask(["CONFIG", "SET", "notify-keyspace-events", "KA"])
            _ = try listener.ask(["PSUBSCRIBE", "__keyspace@0__:b-*"])
            _ = try client.ask(["SADD", "a-draft"] + (0..<500).map { "\($0)" })
            try client.send([["RENAME", "a-draft", "b-data"], ["MSET", "a-ready", "1", "b-ready", "1"]])
            let first = try listener.reply().items.last?.text
            cluster.expect(first == "rename_to", "the first event is \(first ?? "")")
        }
    }

    @Test(.timeLimit(.minutes(3))) func trackingInvalidatesAllKeysWhenOneShardLosesQuorum() async throws {
        let shards = "  low: { keys: \"..b\", nodes: [dc1] }\n  high: { keys: \"b..\" }"
        try await withCluster(try Cluster(shards: shards)) { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "b", "2")
            let client = try RESPClient(cluster.nodes[0].client, seconds: 30)
            let listener = try RESPClient(cluster.nodes[0].client, seconds: 30)
            guard case .integer(let id) = try listener.ask(["CLIENT", "ID"]) else { return cluster.expect(false, "no ID") }
            _ = try listener.ask(["SUBSCRIBE", "__redis__:invalidate"])
            _ = try client.ask(["CLIENT", "TRACKING", "ON", "REDIRECT", "\(id)", "BCAST", "PREFIX", "b-"])
            cluster.kill([cluster.nodes[1], cluster.nodes[2]])
            cluster.expect((try? listener.reply())?.items.last == .null, "the cache is not emptied")
        }
    }
}
