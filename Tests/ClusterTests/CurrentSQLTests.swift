import Foundation
import Processes
import RESP
import Testing

extension Cluster {
    /// What `decree sql` prints without a directory for temporary files.
    fileprivate func sqlWithoutRoom(_ query: String) throws -> String {
        try Program.run(["env", "TMPDIR=\(directory)/none", DecreeExecutable.path, "sql", data(of: nodes[0]), query]).output
    }

    /// Leaves the node stopped, and its tables without the writes of `body`, as a crash does.
    fileprivate func keepFromTables(of shards: [String], _ body: () -> Void) throws {
        let tables = shards.map { URL(fileURLWithPath: "\(data(of: nodes[0]))/\($0)/table-000001.sqlite") }
        expect(terminate(nodes[0]) == .exited(0), "it does not stop")
        let contents = try tables.map { try Data(contentsOf: $0) }
        try startAll()
        body()
        expect(terminate(nodes[0]) == .exited(0), "it does not stop")
        for (table, bytes) in zip(tables, contents) { try bytes.write(to: table) }
    }

    fileprivate func cutLog(of shard: String, at operation: String) throws {
        let query = "DELETE FROM log_rows WHERE slot >= (SELECT min(slot) FROM log_entries WHERE operation = '\(operation)')"
        let run = try Program.run(["sqlite3", "\(data(of: nodes[0]))/\(shard)/ledger.sqlite", query])
        expect(run.ending == .exited(0), "\(run)")
    }
}

extension ClusterTests {
    @Test(.timeLimit(.minutes(3)), .enabled(if: Program.path(of: "sqlite3") != nil, "no sqlite3 shell"))
    func sqlShowsWhatOnlyTheLogsHaveOrSaysSo() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"..b\" }\n  b: { keys: \"b..\" }")) { cluster in
            let data = cluster.data(of: cluster.nodes[0])
            try cluster.startAll()
            for key in ["a", "aa", "b"] { cluster.insist("SET", key, "old") }
            try cluster.keepFromTables(of: ["a", "b"]) { cluster.insist("MSET", "a", "new", "b", "new") }
            let untouched = try cluster.sqlWithoutRoom("SELECT value FROM strings WHERE key = 'aa'")
            cluster.expect(untouched == "old\n", "a key without new writes needs a copy: \(untouched)")
            let behind = try cluster.sqlWithoutRoom("SELECT value FROM strings WHERE key = 'a'")
            cluster.expect(behind.contains("a is 1 write behind") && behind.contains("TMPDIR") && behind.contains("old\n"), behind)
            // The client has its answer before any shard has the commit, and no shard forgets that before all have it.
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
            let open = try cluster.succeed("sql", data, "SELECT value FROM strings")
            cluster.expect(open.contains("a has not decided") && !open.contains("new"), "with one vote: \(open)")
            try Data("no ledger".utf8).write(to: URL(fileURLWithPath: data + "/a/ledger.sqlite"))
            let alone = try cluster.succeed("sql", data, "SELECT value FROM strings WHERE key = 'b'")
            cluster.expect(alone == "old\n", "a key needs the files of another shard: \(alone)")
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: Program.path(of: "sqlite3") != nil, "no sqlite3 shell"))
    func sqlWarnsOfAWriteThatMayNotBeChosen() async throws {
        try await withCluster(try Cluster(nodeCount: 3, shards: "  a: { keys: \"*\" }")) { cluster in
            try cluster.startAll()
            cluster.insist("SET", "k", "chosen")
            guard let leader = cluster.leader(of: "a") else { return cluster.fail("no leader") }
            let client = try RESPClient(leader.client, seconds: 30)
            _ = try client.ask(["SET", "k", "chosen"])
            for node in cluster.nodes where node.name != leader.name { cluster.pause(node) }
            try client.send([["SET", "k", "accepted"]])
            let search = ["sqlite3", "-readonly", cluster.data(of: leader) + "/a/ledger.sqlite", "SELECT value FROM log_entries"]
            // On a slow machine the leader may have resigned before the write.
            guard Deadline(10).wait(until: { (try? Program.run(search))?.output.contains("accepted") == true }) else { return }
            cluster.kill(cluster.nodes)
            let found = try cluster.succeed("sql", cluster.data(of: leader), "SELECT value FROM strings")
            cluster.expect(found.contains("accepted\n") && found.contains("may not have chosen"), found)
        }
    }
}
