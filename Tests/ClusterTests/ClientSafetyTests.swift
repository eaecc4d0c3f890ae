import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func scriptsGetShortCursorsAndAnnounceNoPrimary() async throws {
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

    @Test(.timeLimit(.minutes(3))) func aQuickWriteAcrossShardsOvertakesNoSlowOne() async throws {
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

    @Test(.timeLimit(.minutes(3))) func oneShardWithoutAMajorityEmptiesTheCaches() async throws {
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
