import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func crossShardPipelinesKeepTheirOrder() async throws {
        try await withCluster { cluster in
            try cluster.startServing(seconds: 30)
            let client = try RESPClient(cluster.nodes[0].client, seconds: 20)
            func last(of lines: [[String]]) throws -> Reply? {
                try client.send(lines)
                return try lines.map { _ in try client.reply() }.last
            }
            // Wait until the new shards have their feature level.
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

    @Test(.timeLimit(.minutes(3))) func crossShardSinterAndSortWorkOnHundredsOfElements() async throws {
        try await withCluster { cluster in
            try cluster.startServing(seconds: 30)
            let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
            cluster.expect(Deadline(30).wait { (try? client.ask(["MSET", "a", "0", "b", "0"]))?.text == "OK" }, "MSET is refused")
            _ = try client.ask(["SADD", "a-set"] + (0..<300).map { "\(2 * $0)" })
            _ = try client.ask(["SADD", "b-set"] + (0..<600).map { "\(3 * $0)" })
            _ = try client.ask(["MSET", "b-weight-8", "-2", "b-weight-4", "-1", "b-name-8", "eight", "b-name-4", "four"])
            let shared = try client.ask(["SINTER", "a-set", "b-set"]).items.compactMap(\.text)
            cluster.expect(Set(shared) == Set((0..<100).map { "\(6 * $0)" }), "SINTER gives \(shared)")
            // The destination is also the source, so a trial run that wrote would change the input of the real run.
            _ = try client.ask(["SORT", "a-set", "BY", "b-weight-*", "LIMIT", "0", "2", "GET", "b-name-*", "STORE", "a-set"])
            let sorted = try client.ask(["LRANGE", "a-set", "0", "-1"]).items.compactMap(\.text)
            cluster.expect(sorted == ["eight", "four"], "SORT stores \(sorted)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func crossShardScriptReadsMoreThanFitsInOneReply() async throws {
        let shards = "  low: { keys: \"..b\", nodes: [dc1] }\n  high: { keys: \"b..\", nodes: [dc2] }"
        try await withCluster(try Cluster(shards: shards)) { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "b", "2")
            let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
            let keys = (0..<80).map { "b\($0)" }
            for key in keys { cluster.insist("SETRANGE", key, "899999", "x") }
            let script = "local sum = 0 for _, key in ipairs(KEYS) do sum = sum + redis.call('STRLEN', key) end return sum"
            let sum = try client.ask(["EVAL", script, "81", "a"] + keys)
            cluster.expect(sum == .integer(72_000_001), "the script gets \(sum)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func clockDoesNotAdvanceDuringCrossShardScript() async throws {
        try await withCluster { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "b", "2")
            let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
            let script = """
                for i = 1, 100 do redis.call('SET', 'a' .. i, 1, 'EX', 1000) end
                return redis.call('PEXPIRETIME', 'a100') - redis.call('PEXPIRETIME', 'a1')
                """
            let passed = try client.ask(["EVAL", script, "2", "a", "b"])
            cluster.expect(passed == .integer(0), "the script gets \(passed)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func scriptFlushingOtherDatabaseDoesNotCopyLargeHash() async throws {
        try await withCluster { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "b", "2")
            let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
            // Make the hash too large to be copied into a log entry.
            for field in 0..<70 { cluster.insist("HSET", "b-hash", "\(field)", String(repeating: "v", count: 1_000_000)) }
            let script = "redis.call('HSET', KEYS[2], 'new', 1) redis.call('SELECT', 1) return redis.call('FLUSHDB')"
            let reply = try client.ask(["EVAL", script, "2", "a", "b-hash"])
            cluster.expect(try reply == .ok && client.ask(["HLEN", "b-hash"]) == .integer(71), "the script gets \(reply)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func popsAcrossShardsKeepTheirOrderAndTheirEvents() async throws {
        try await withCluster { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "b", "2")
            let client = try RESPClient(cluster.nodes[0].client, seconds: 20)
            let listener = try RESPClient(cluster.nodes[0].client, seconds: 20)
            _ = try client.ask(["CONFIG", "SET", "notify-keyspace-events", "KA"])
            _ = try listener.ask(["SUBSCRIBE", "__keyspace@0__:b-jobs"])
            _ = try client.ask(["RPUSH", "a-jobs", "1", "2"])
            _ = try client.ask(["RPUSH", "b-jobs", "3", "5", "4"])
            try client.send((0..<6).map { ["LMPOP", "2", "a-jobs", "b-jobs", $0.isMultiple(of: 2) ? "LEFT" : "RIGHT"] })
            let jobs = try (0..<6).map { _ in try client.reply().items.last?.items.first?.text }
            cluster.expect(jobs == ["1", "2", "3", "4", "5", nil], "the pops get \(jobs)")
            let events = (0..<5).map { _ in try? listener.reply().items.last?.text }
            cluster.expect(events == ["rpush", "lpop", "rpop", "lpop", "del"], "the events are \(events)")

            // In a transaction with another command, all pops of a key produce one event.
            let pop = "LMPOP 2 a-jobs b-jobs LEFT"
            let lines = "RPUSH b-jobs 1 2 3,MULTI,\(pop),\(pop),SET a 3,EXEC,DEL b-jobs".split(separator: ",")
            for line in lines { _ = try client.ask(line.split(separator: " ").map(String.init)) }
            let later = (0..<3).map { _ in try? listener.reply().items.last?.text }
            cluster.expect(later == ["rpush", "lpop", "del"], "around a transaction the events are \(later)")
        }
    }

    @Test(.timeLimit(.minutes(6))) func crossShardPopsTooLargeToBatchRunSeparately() async throws {
        try await withCluster { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "b", "2")
            let client = try RESPClient(cluster.nodes[0].client, seconds: 180)
            let lengths = Array(900_000..<900_024)
            for length in lengths { _ = try client.ask(["ZADD", "b-jobs", "0", String(repeating: "v", count: length)]) }
            try client.send(lengths.map { _ in ["ZMPOP", "2", "a-jobs", "b-jobs", "MIN"] })
            let popped = try lengths.map { _ in try client.reply().items.last?.items.first?.items.first?.text?.utf8.count }
            cluster.expect(popped == lengths, "the pops get \(popped)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func flushLocksNoShardWhileAnotherShardIsDown() async throws {
        let shards = "  low: { keys: \"..b\", nodes: [dc1] }\n  high: { keys: \"b..\", nodes: [dc2] }"
        try await withCluster(try Cluster(shards: shards)) { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "b", "2")
            let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
            // Make sure that this connection's coordinator has reached both shards.
            cluster.expect(Deadline(30).wait { (try? client.ask(["MGET", "a", "b"]))?.items.count == 2 }, "MGET is refused")
            cluster.kill([cluster.nodes[1]])
            let flush = try client.ask(["FLUSHALL"])
            cluster.expect("\(flush)".contains("UNAVAILABLE"), "FLUSHALL gets \(flush)")
            cluster.expect(try client.ask(["GET", "a"]).text == "1", "the other shard does not serve")
        }
    }

    @Test(.timeLimit(.minutes(3))) func crossShardTransactionFlushesOnlySelectedDatabase() async throws {
        try await withCluster { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "b", "2", "bc", "3", "another", "4")
            cluster.insist("MOVE", "another", "1")
            let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
            let lines = "MULTI,SET ad 1,DEL bc,INCR b,FLUSHDB,INCR a,DBSIZE,KEYS *,EXEC,KEYS *,SELECT 1,GET another".split(separator: ",")
            try client.send(lines.map { $0.split(separator: " ").map(String.init) })
            let replies = try lines.map { _ in try client.reply() }
            let left = Reply.array([.bulk(Array("a".utf8))])
            cluster.expect(Array(replies[8].items.suffix(4)) == [.ok, .integer(1), .integer(1), left], "EXEC gets \(replies[8])")
            cluster.expect(replies[9] == left && replies[11].text == "4", "afterwards: \(replies[9...])")

            let script = "redis.call('DEL', 'another') redis.call('SELECT', 0) redis.call('FLUSHDB') return redis.call('DBSIZE')"
            cluster.expect(try client.ask(["EVAL", script, "2", "another", "b"]) == .integer(0), "the script has failed")
            cluster.expect(try client.ask(["EXISTS", "another"]) == .integer(0), "the flush has undone a delete in another database")
            _ = try client.ask(["SELECT", "0"])
            cluster.expect(try client.ask(["EXISTS", "a"]) == .integer(0), "the flush is lost")
        }
    }

    @Test(.timeLimit(.minutes(3))) func consecutiveCrossShardWritesEachPublishAnEvent() async throws {
        try await withCluster { cluster in
            try cluster.startServing(seconds: 30)
            let client = try RESPClient(cluster.nodes[0].client, seconds: 20)
            let listener = try RESPClient(cluster.nodes[0].client, seconds: 20)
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
