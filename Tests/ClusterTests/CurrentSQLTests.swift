import DecreeHashing
import DecreeProcesses
import DecreeRESP
import DecreeStorageFixtures
import Foundation
import Testing

extension Cluster {
    /// What `decree sql` prints without a directory for temporary files.
    fileprivate func sqlWithoutRoom(_ query: String) throws -> String {
        try Program.run(["env", "TMPDIR=\(directory)/none", DecreeExecutable.path, "sql", data(of: nodes[0]), query]).output
    }

    /// Runs `body`, stops the node, and rolls its tables back to before the writes of `body`, as a crash can.
    fileprivate func keepFromTables(of shards: [String], _ body: () -> Void) throws {
        let tables = shards.map { URL(fileURLWithPath: "\(data(of: nodes[0]))/\($0)/table-000001.sqlite") }
        expect(terminate(nodes[0]) == .exited(0), "it does not stop")
        let contents = try tables.map { try Data(contentsOf: $0) }
        try startAll()
        body()
        expect(terminate(nodes[0]) == .exited(0), "it does not stop")
        for (table, bytes) in zip(tables, contents) { try bytes.write(to: table) }
    }

    /// Sends a write to the leader while the other nodes are paused. Returns the leader if the write reached its log.
    fileprivate func writeWithoutMajority(_ value: String) throws -> Node? {
        nodes.forEach(resume)
        insist("SET", "k", "chosen")
        guard let leader = leader(of: "a") else { return nil }
        let client = try RESPClient(leader.client, seconds: 30)
        defer { withExtendedLifetime(client) {} }
        _ = try client.ask(["SET", "k", "chosen"])
        for node in nodes where node.name != leader.name { pause(node) }
        try client.send(Array(repeating: ["SET", "k", "early"], count: 19) + [["SET", "k", value]])
        let search = ["sqlite3", "-readonly", data(of: leader) + "/a/ledger.sqlite", "SELECT value FROM log_entries"]
        return Deadline(10).wait { (try? Program.run(search))?.output.contains(value) == true } ? leader : nil
    }

    /// Truncates the log at the first entry with this operation, as if the node had crashed before it.
    fileprivate func cutLog(of shard: String, at operation: String) throws {
        let ledger = "\(data(of: nodes[0]))/\(shard)/ledger.sqlite"
        func run(_ query: String) throws -> String {
            let run = try Program.run(["sqlite3", ledger] + withoutTriggers + [query])
            expect(run.ending == .exited(0), "\(run)")
            return run.output
        }
        let columns = try run(
            """
            DELETE FROM log_rows WHERE slot >= (SELECT min(slot) FROM log_entries WHERE operation = '\(operation)');
            UPDATE acceptor SET chosen_up_to = min(chosen_up_to, (SELECT max(slot) FROM log))
            RETURNING promise_round, promise_node, chosen_up_to, compacted_up_to, compacted_stamp, stage, table_generation, members_checksum
            """
        ).split { "|\n".contains($0) }.map { UInt64(bitPattern: Int64($0) ?? 0) }
        _ = try run("UPDATE acceptor SET checksum = \(Int64(bitPattern: columns.dropFirst().reduce(columns.first ?? 0, Checksum.combine)))")
        // The end mark and the link would reveal the deleted entries. A crash also leaves a -wal.
        for suffix in ["-end", "-wal.link"] { try? FileManager.default.removeItem(atPath: ledger + suffix) }
        try Data().write(to: URL(fileURLWithPath: ledger + "-wal"))
    }
}

extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func sqlIncludesUnappliedLogEntriesOrReportsWhyNot() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"..b\" }\n  b: { keys: \"b..\" }")) { cluster in
            let data = cluster.data(of: cluster.nodes[0])
            try cluster.startAll()
            for key in ["a", "aa", "b"] { cluster.insist("SET", key, "old") }
            try cluster.keepFromTables(of: ["a", "b"]) { cluster.insist("MSET", "a", "new", "b", "new") }
            let untouched = try cluster.sqlWithoutRoom("SELECT value FROM strings WHERE key = 'aa'")
            cluster.expect(untouched == "old\n", "a key without new writes needs a copy: \(untouched)")
            let behind = try cluster.sqlWithoutRoom("SELECT value FROM strings WHERE key = 'a'")
            cluster.expect(behind.contains("a is 1 write behind") && behind.contains("TMPDIR") && behind.contains("old\n"), behind)
            // The client is answered before any shard has the commit, and no shard forgets the transaction until all have committed.
            try cluster.cutLog(of: "b", at: "forget")
            for shard in ["a", "b"] {
                try cluster.cutLog(of: shard, at: "commit")
                for (query, answer) in [
                    ("SELECT value FROM strings ORDER BY key", "new\nold\nnew\n"), ("SELECT value FROM strings WHERE key = 'a'", "new\n"),
                    ("SELECT redis_command FROM writes WHERE key = 'a' ORDER BY slot", "SET a old\nMSET a new\n"),
                ] {
                    let found = try cluster.succeed("sql", data, query)
                    cluster.expect(found == answer, "without the commit of \(shard), \(query): \(found)")
                }
            }
            try cluster.cutLog(of: "b", at: "prepare")
            let open = try cluster.decree(["sql", data, "SELECT value FROM strings"], endsWith: 69)
            try cluster.succeed("sql", "--partial", data, "SELECT value FROM strings")
            try cluster.decree(["history", "a", "--from", data], endsWith: 69)
            try cluster.script(
                "mkdir -p scratch; decree sql --partial \(data) 'SELECT 1' > /dev/full", endsWith: 74, says: "standard output")
            try cluster.script("decree inspect \(data) > /dev/full", endsWith: 74, says: "standard output")
            cluster.expect(open.contains("a has not decided") && !open.contains("new"), "with one vote: \(open)")
            try Data("no ledger".utf8).write(to: URL(fileURLWithPath: data + "/a/ledger.sqlite"))
            let alone = try cluster.succeed("sql", data, "SELECT value FROM strings WHERE key = 'b'")
            cluster.expect(alone == "old\n", "a key needs the files of another shard: \(alone)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func sqlShowsUnusualKeysFromAllShards() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"..b\" }\n  b: { keys: \"b..\" }")) { cluster in
            let node = cluster.nodes[0]
            try cluster.startServing()
            let client = try RESPClient(node.client, seconds: 60)
            for database in ["0", "3"] {
                _ = try client.ask(["SELECT", database])
                for key in oddKeys {
                    let literal = key.map { "\\\($0)" }.joined()
                    cluster.expect(try client.ask(["EVAL", "return redis.call('SET', '\(literal)', 'v')", "0"]) == .ok, "no SET")
                }
            }
            cluster.expect(cluster.terminate(node) == .exited(0), "it does not stop")
            let wanted = [0, 3].flatMap { database in oddKeys.map { "\(hex($0))|\(database)" } }.sorted()
            for view in ["strings", "key_sizes", "writes", "log_writes"] {
                let query = "SELECT DISTINCT hex(key), database FROM \(view) WHERE database NOT NULL AND key NOT LIKE '%:ready:%'"
                let found = try cluster.succeed("sql", cluster.data(of: node), query).split(separator: "\n").map(String.init).sorted()
                cluster.expect(found == wanted, "\(view): \(found)")
            }
        }
    }

    @Test(.timeLimit(.minutes(3))) func sqlWarnsOfAWriteThatMayNotBeChosen() async throws {
        try await withCluster(try Cluster(nodeCount: 3, shards: "  a: { keys: \"*\" }")) { cluster in
            try cluster.startAll()
            var holder: Cluster.Node?
            // On a slow machine the leader may resign before the write.
            for attempt in 1...8 where holder == nil { holder = try cluster.writeWithoutMajority("\(attempt)-accepted") }
            guard let leader = holder else { return cluster.fail("no leader has accepted the write") }
            cluster.kill(cluster.nodes)
            let found = try cluster.decree(["sql", cluster.data(of: leader), "SELECT value FROM strings"], endsWith: 69)
            cluster.expect(found.contains("accepted\n") && found.contains("may not have chosen"), found)
            let count = found.firstMatch(of: /shows (\d+) writes/).flatMap { Int($0.1) } ?? 0
            cluster.expect(count >= 20, "each write of the pipeline counts: \(found)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func sqlShowsMovedKeysOnceOrReportsConcurrentMove() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
            let node = cluster.nodes[0]
            try cluster.startAll()
            cluster.insist("SET", "z", "old")
            cluster.expect(cluster.terminate(node) == .exited(0), "it does not stop")
            try cluster.script("mkdir scratch; cp -r \(node.name)/a lagging", says: "")
            try cluster.startAll()
            cluster.insist("DBSIZE")
            try cluster.writeConfiguration(shards: "  a: { keys: \"..m\" }\n  b: { keys: \"m..\", from: a }")
            // The inner shell waits until the node has written its tables.
            let split = ".shell $program apply --config \(cluster.configuration) && $program sql \(node.name) .quit"
            try cluster.script(
                "decree sql \(node.name) \"\(split)\" 'SELECT key FROM keys'", endsWith: 69, says: "a has moved keys meanwhile")
            cluster.insist("SET", "z", "new")
            cluster.kill([node])
            try cluster.script("rm -r \(node.name)/a; mv lagging \(node.name)/a", says: "")
            let found = try cluster.succeed("sql", cluster.data(of: node), "SELECT value FROM strings WHERE key >= 'z'")
            cluster.expect(found == "new\n", "with a source that lags: \(found)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func sqlShellWorksOnBusyNodeAndCleansUpOnExit() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
            let node = cluster.nodes[0]
            try cluster.startAll()
            cluster.insist("DBSIZE")
            let client = try RESPClient(node.client, seconds: 30)
            for words in [["WATCH", "k"], ["SET", "k", "1"], ["MULTI"], ["SET", "k", "2"], ["EXEC"]] { _ = try client.ask(words) }
            try cluster.script(
                "mkdir scratch; decree sql \(node.name) 'SELECT group_concat(redis_command), count(*) FROM writes'", says: "SET k 1|1")
            try cluster.script(
                """
                mkfifo queries answers; "$program" sql \(node.name) < queries > answers & exec 3> queries 4< answers
                echo 'SELECT 1;' >&3; read answer <&4; kill $!; wait; rmdir scratch; timeout 30 cat <&4; mkdir scratch
                """, says: "")
            let load = try ChildProcess(
                [
                    DecreeExecutable.path, "bench", "run", "--endpoint", "\(node.client)", "--clients", "16", "--pipeline", "8", "--keys",
                    "100", "--seconds", "120",
                ], standardError: cluster.directory + "/load.log")
            defer { _ = load.killAndWait() }
            cluster.expect(Deadline(30).wait { cluster.insist("KEYS", "*").items.count > 20 }, "there is no load")
            try cluster.script("echo .databases | decree sql \(node.name)", says: "/a/table-000001.sqlite")
        }
    }
}
