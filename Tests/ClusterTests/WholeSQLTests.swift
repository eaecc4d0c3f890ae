import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func sqlShowsAWriteThatHasJustBeenAcknowledged() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
            let data = cluster.data(of: cluster.nodes[0])
            try cluster.startAll()
            for count in 1...5 {
                cluster.insist("SET", "k", "\(count)")
                if count == 5 { cluster.kill(cluster.nodes) }
                let found = try cluster.succeed("sql", data, "SELECT value, (SELECT count(DISTINCT command) FROM writes) FROM strings")
                cluster.expect(found == "\(count)|\(count)\n", "after \(count) writes: \(found)")
            }
            try cluster.decree(["export", "--from", data + "/a/table-000001.sqlite", "--out", data + ".rdb"], endsWith: 78)
        }
    }

    @Test(.timeLimit(.minutes(3))) func sqlToolFailsOnCorruptValueInNodeOrBackup() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
            let node = cluster.nodes[0]
            let query = "\"SELECT value FROM strings WHERE key = 'balance'\""
            try cluster.startAll()
            cluster.insist("SET", "balance", "amount=1000")
            cluster.insist("SET", "logged", "only=here")
            cluster.insist("DEL", "logged")
            try cluster.succeed("backup", "--endpoint", "\(node.client)", "--out", cluster.directory + "/saved")
            cluster.expect(cluster.terminate(node) == .exited(0), "the node does not stop")
            try cluster.script(
                "cp -a dc1 stopped; cp -a dc1 logged; sed -i s/only=here/only=herb/ logged/a/ledger.sqlite; decree sql stopped \(query)",
                says: "amount=1000")
            try cluster.startAll()
            cluster.insist("PING")
            for (source, file) in [("saved", "a.sqlite"), ("stopped", "a/table-000001.sqlite"), ("dc1", "a/table-000001.sqlite")] {
                let damage = "sed s/amount=1000/amount=9000/ \(source)/\(file) > bad; dd if=bad of=\(source)/\(file) conv=notrunc"
                try cluster.script("\(damage); decree sql \(source) \(query)", endsWith: 74, says: "does not match its checksum")
            }
            try cluster.script("decree sql logged 'SELECT * FROM log_entries'", endsWith: 1, says: "its row is damaged")
        }
    }

    @Test(.timeLimit(.minutes(3))) func sqlHidesKeysOfFlushInProgress() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
            try cluster.startAll()
            cluster.insist("SET", "first", "1")
            let connection = try RESPClient(cluster.nodes[0].client, seconds: 100)
            let writes = (0..<15).map { round in ["MSET"] + (0..<2000).flatMap { ["k\(round):\($0)", "v"] } }
            _ = try connection.lastReplies([writes, [["SELECT", "1"], ["SET", "other", "1"], ["SELECT", "0"]]])
            try connection.send([["FLUSHDB"]])
            cluster.expect(Deadline(60).wait { cluster.insist("GET", "first") == .null }, "the flush does not begin")
            cluster.kill(cluster.nodes)
            let found = try cluster.succeed("sql", cluster.data(of: cluster.nodes[0]), "SELECT count(*) FROM strings")
            cluster.expect(found == "1\n", "keys after the flush: \(found)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func sqlAnswersFromAllShardsOrFails() async throws {
        let names = "abcdefghijk".map(String.init)
        let shards = names.map { "  \($0): { keys: \"\($0)*\" }" }.joined(separator: "\n")
        try await withCluster(try Cluster(nodeCount: 1, shards: shards)) { cluster in
            let (data, query) = (cluster.data(of: cluster.nodes[0]), "SELECT count(*) FROM strings")
            try cluster.startAll()
            for name in names { cluster.insist("SET", name, String(repeating: "v", count: 100_000)) }
            cluster.expect(Deadline(30).wait { FileManager.default.fileExists(atPath: data + "/cluster.map/copy.json") }, "no map")
            cluster.expect(cluster.terminate(cluster.nodes[0]) == .exited(0), "it does not stop")
            cluster.expect(try cluster.succeed("sql", data, query) == "11\n", "keys are missing")
            // The limit on file sizes has the same effect as a full temporary directory.
            let run = try Program.run([
                "sh", "-c", "trap '' XFSZ; ulimit -f 800; exec \"$0\" \"$@\"", DecreeExecutable.path, "sql", data, query,
            ])
            cluster.expect(run.ending != .exited(0), "it answers without room for all shards: \(run)")
            try FileManager.default.removeItem(atPath: data + "/c")
            cluster.expect(try cluster.decree(["sql", data, query], endsWith: 78).contains("lacks the keys of c"), "c is not named")
            cluster.expect(try cluster.succeed("sql", "--partial", data, query) == "10\n", "--partial does not answer")
        }
    }

    /// With `.bail on`, SQLite 3.52 and 3.53 exit with 0 after a statement that is passed with `-cmd`.
    @Test(.timeLimit(.minutes(2))) func sqlToolPassesOnlyDotCommandsInSQLiteCmdOption() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
            try cluster.startAll()
            cluster.insist("SET", "k", "v")
            try cluster.script(
                """
                mkdir scratch bin; ln -s /bin/echo bin/sqlite3; (PATH=$PWD/bin; decree sql dc1) > words
                if grep -e '-cmd [^.]' words; then exit 1; fi; cat words
                """, says: "-cmd .read")
        }
    }
}
