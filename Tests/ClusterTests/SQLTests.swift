import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

private let twoShards = "  a: { keys: \"..b\" }\n  b: { keys: \"b..\" }"

/// The rows of the table of questions in the manual.
private func questions() throws -> [(question: String, query: String)] {
    let manual = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("../../docs/sql.md")
    return try String(contentsOf: manual, encoding: .utf8).matches(of: /\n\| ([^|`]+\?) \| `(SELECT [^`]+)` \|/).map {
        (String($0.1), String($0.2))
    }
}

extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func writesViewOmitsRefusedCommandsOfCrossShardTransaction() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: twoShards)) { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "x", "b", "x")
            cluster.insist("EVAL", "redis.call('SET', KEYS[1], 'loser', 'NX') return 1", "1", "a")
            let client = try RESPClient(cluster.nodes[0].client, seconds: 30)
            for line in ["INCR a", "MULTI", "GET a", "INCR a", "SET a 2", "SET b 2 NX", "SET b 3", "EXEC"] {
                _ = try client.ask(line.split(separator: " ").map(String.init))
            }
            let query = "SELECT redis_command FROM writes WHERE redis_command NOT LIKE '% x' ORDER BY key"
            let found = try cluster.succeed("sql", cluster.data(of: cluster.nodes[0]), query)
            cluster.expect(found == "SET a 2\nSET b 3\n", found)
        }
    }

    @Test(.timeLimit(.minutes(3))) func emptyFilesLeftBySQLiteShellAreHarmless() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: twoShards)) { cluster in
            try cluster.startAll()
            cluster.insist("SET", "a", "kept")
            cluster.kill(cluster.nodes)
            let strays = "for folder in dc1 dc1/*/; do touch $folder/ledger.sqlite $folder/table.sqlite $folder/table-000009.sqlite; done"
            try cluster.script(
                "mkdir scratch; \(strays); decree verify dc1; export DECREE_DATA=dc1; decree sql 'SELECT value FROM strings'", says: "kept")
            try cluster.startAll()
            cluster.expect(cluster.insist("GET", "a").text == "kept", "the key is gone")
        }
    }

    /// With more than ten shards, the views read from copies.
    @Test(.timeLimit(.minutes(3)), arguments: [0, 10])
    func exampleQueriesInManualWorkOnLiveNode(furtherShards: Int) async throws {
        let shards =
            ["  low: { keys: \"..p\" }", "  high: { keys: \"p..z\" }"] + (0..<furtherShards).map { "  z\($0): { keys: \"z\($0)*\" }" }
        try await withCluster(try Cluster(nodeCount: 1, shards: shards.joined(separator: "\n"))) { cluster in
            try cluster.startAll()
            let (data, json) = (cluster.data(of: cluster.nodes[0]), #"{"about":"\#(String(repeating: "x", count: 300))","name":"Ada"}"#)
            cluster.insist("SET", "user:7", json)
            cluster.insist("EVAL", "redis.call('SELECT', 2) redis.call('SET', KEYS[1], '{}')", "1", "user:7")
            cluster.insist("MSET", "greeting", "hello", "session:1", "s")
            cluster.insist("EXPIRE", "session:1", "1800")
            cluster.insist("HSET", "order:1", "status", "open", "total", "5")
            cluster.insist("HSET", "order:2", "status", "paid")
            cluster.insist("ZADD", "ranking", "1", "ada", "2.5", "grace")
            cluster.insist("RPUSH", "jobs", "first", "second", "third")
            cluster.insist("XADD", "events", "1-1", "user", "é:1", "", "", "kind", "login")
            let answers: [String: Regex<Substring>] = [
                "What is the value of a key?": /hello/, "What is a field of a JSON value?": /Ada/,
                "Which keys are the largest?": /(?s)user:7\|string\|\|325\n.*/,
                "Who wrote a key, and when?": /20[-0-9]+ [:.0-9]+\|dc1\|HSET order:1 status open total 5/,
                "How many keys does each shard have?": /high\|4\nlow\|5/, "Which collections have the most elements?": /(?s)jobs\|3\n.*/,
                "Which hashes have a field with a value?": /order:1/, "Who leads a ranking?": /grace\|2.5\nada\|1.0/,
                "Which entries of a stream have a field with a value?": /1-1/, "Which keys expire within an hour?": /session:1\|20.*/,
            ]
            let isWritten = Deadline(30).wait { (try? cluster.succeed("sql", data, "SELECT id FROM stream_fields"))?.isEmpty == false }
            cluster.expect(isWritten, "the table's file stays behind")
            cluster.expect(try questions().map(\.question).sorted() == answers.keys.sorted(), "the manual has other questions")
            for (question, query) in try questions() {
                var found = ""
                let isRight = Deadline(10).wait {
                    found = ((try? cluster.succeed("sql", data, query)) ?? "").trimmingCharacters(in: .newlines)
                    return answers[question].flatMap(found.wholeMatch) != nil
                }
                cluster.expect(isRight, "\(question) \(found)")
            }
            for (_, query) in try questions() where !query.contains(/writes|shard/) {
                _ = try Program.sqlite(data + "/low/table.sqlite", [query])
            }
            let guide = try cluster.succeed("sql", data, "SELECT count(*) FROM guide WHERE name IN ('writes', 'strings')")
            cluster.expect(guide == "2\n", "the guide has \(guide)")
            // Older shells exit with SQLite's code, and newer ones with 1.
            let write = try Program.run([DecreeExecutable.path, "sql", data, "DELETE FROM logged_keys"])
            cluster.expect([.exited(8), .exited(1)].contains(write.ending) && write.output.contains("readonly"), "it may write: \(write)")
            let command = try cluster.succeed("sql", data, "SELECT command FROM writes WHERE key = 'order:1'")
            cluster.expect(command == "hash set 'order:1' 'status' 'open' 'total' '5'\n", "a released column has changed: \(command)")
            for (view, count) in [("hashes", 3), ("sorted_sets", 2), ("state", shards.count), ("freshness", shards.count)] {
                let found = try cluster.succeed("sql", data, "SELECT count(*) FROM \(view)")
                cluster.expect(found == "\(count)\n", "rows of \(view): \(found)")
            }
            cluster.expect(try cluster.decree(["sql", data, "SELECT * FROM key_values"], endsWith: 1).contains("--shard"), "no advice")
            guard furtherShards == 0 else { return }
            let query = "SELECT name FROM low.sqlite_schema WHERE type IN ('table', 'view') EXCEPT SELECT name FROM temp.sqlite_schema"
            let unjoined = try cluster.succeed("sql", data, query)
            cluster.expect(unjoined.isEmpty, "these names lead to the first shard alone: \(unjoined)")
            let hashes = try cluster.succeed("sql", data, "SELECT count(*) FROM high.hashes WHERE field = 'status'")
            cluster.expect(hashes == "0\n", "a string with a TTL is taken for a hash: \(hashes)")
            for view in ["strings", "key_sizes", "hash_fields", "set_members", "zset_members", "list_elements", "stream_fields"] {
                let plan = try cluster.succeed("sql", data, "EXPLAIN QUERY PLAN SELECT * FROM \(view) WHERE key = 'greeting'")
                cluster.expect(plan.contains("SEARCH") && !plan.contains(/SCAN (\w+\.)?key_values/), "\(view) scans: \(plan)")
            }
        }
    }
}
