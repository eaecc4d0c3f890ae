import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func longRunningReaderIsReportedButBlocksNothing() async throws {
        let sqlite = try #require(Program.path(of: "sqlite3"))
        try await withCluster(try Cluster(nodeCount: 1, shards: CheckedCluster.shard)) { cluster in
            let node = cluster.nodes[0]
            try cluster.startServing()
            let shell = try Shell(sqlite, cluster.data(of: node) + "/shard1/ledger.sqlite")
            _ = try shell.row("BEGIN; SELECT count(*) FROM log;")
            for _ in 0..<20 { cluster.insist("SET", "a:key", String(repeating: "x", count: 1 << 20)) }
            let line = "process \(shell.processID) (sqlite3) keeps a transaction open"
            func metric(is value: Int) -> Bool {
                HTTPClient.get("/metrics", from: node.http)?.body.contains("decree_shard_long_reader{shard=\"shard1\"} \(value)") == true
            }
            cluster.expect(Deadline(60).wait { cluster.logText(of: node).contains(line) && metric(is: 1) }, cluster.lastLines(node))
            try cluster.script("decree status --endpoint \(node.client)", says: line)
            try shell.leave()
            cluster.expect(Deadline(60).wait { metric(is: 0) }, "it is still named")
        }
    }

    @Test(.timeLimit(.minutes(3))) func nodeWithTornLedgerStartsWhileShellHoldsReadTransaction() async throws {
        let sqlite = try #require(Program.path(of: "sqlite3"))
        try await withCluster(try Cluster(nodeCount: 1, shards: CheckedCluster.shard)) { cluster in
            let node = cluster.nodes[0]
            let ledger = cluster.data(of: node) + "/shard1/ledger.sqlite"
            try cluster.startServing()
            let shell = try Shell(sqlite, ledger)
            _ = try shell.row("BEGIN; SELECT count(*) FROM log;")
            for round in 1...2 {
                cluster.insist("SET", "a:\(round)", "kept")
                cluster.kill([node])
                // A second copy of the last frame has the right salts, and a wrong checksum.
                try cluster.script("tail -c 4120 \(ledger)-wal > frame; cat frame >> \(ledger)-wal", says: "")
                try cluster.start(node)
                cluster.expect(cluster.insist("GET", "a:\(round)").text == "kept", "the write is lost")
            }
            try shell.leave()
        }
    }

    @Test(.timeLimit(.minutes(3)), arguments: ["SELECT 1;", "SELECT count(*) FROM acceptor;", "BEGIN; SELECT count(*) FROM acceptor;"])
    func shellOpenDuringLedgerRepairLosesNoWrites(statements: String) async throws {
        let sqlite = try #require(Program.path(of: "sqlite3"))
        try await withCluster(try Cluster(nodeCount: 1, shards: CheckedCluster.shard)) { cluster in
            let node = cluster.nodes[0]
            try cluster.startServing()
            _ = cluster.terminate(node)
            let shell = try Shell(sqlite, cluster.data(of: node) + "/shard1/ledger.sqlite")
            _ = try shell.row(statements)
            try cluster.script("echo doubted > dc1/shard1/DAMAGED", says: "")
            try cluster.start(node)
            for _ in 1...20 { cluster.insist("INCR", "a:count") }
            _ = try shell.row("SAVEPOINT any; COMMIT; PRAGMA wal_checkpoint(TRUNCATE);")
            try shell.leave()
            cluster.kill([node])
            try cluster.start(node)
            cluster.expect(cluster.insist("GET", "a:count").text == "20", "writes are lost")
            cluster.expect(cluster.logText(of: node).contains("made again from its live rows"), "it was not repaired")
        }
    }

    /// When a sqlite3 shell ends, it checkpoints and deletes the write-ahead log if it believes that it is the last user of the database.
    /// It must never believe so while the node runs. If the node lost its locks, writes acknowledged after that would be lost at the next
    /// crash.
    @Test(
        "loses nothing to sqlite3 shells that come and go, followed by kill -9 of all", .timeLimit(.minutes(5)))
    func sqliteShellsFollowedByKillLoseNoWrites() async throws {
        let sqlite = try #require(Program.path(of: "sqlite3"))
        try await withCluster { cluster in
            try cluster.startServing()
            let load = Load(cluster, clientsPerNode: 2, seed: 5)
            var visits = 0
            for _ in 0..<3 {
                for _ in 0..<3 {
                    for node in cluster.nodes { visits += try visit(sqlite, cluster, node) }
                    cluster.expect(load.waitForProgress(100, seconds: 30), "no progress beside the shells")
                }
                cluster.kill(cluster.nodes)
                try cluster.startAll()
                guard cluster.waitUntilServing(seconds: 60) else { break }
            }
            load.stop()
            print("shells: \(visits) visits")
            try load.expectNothingLost(cluster, "shells")
        }
    }

    /// An open transaction of another program blocks one replica. The node's log names the program, and the rest of the group continues.
    @Test(
        "names the sqlite3 shell that is in the way of a replica, and goes on when it has left", .timeLimit(.minutes(3)))
    func logNamesTheSQLiteShellThatBlocksAReplica() async throws {
        let sqlite = try #require(Program.path(of: "sqlite3"))
        // A reader blocks the replica only while less than twice the reserve is free. The reserve's file is not created in that case.
        var disk = statvfs()
        try #require(statvfs(NSTemporaryDirectory(), &disk) == 0)
        let mebibytes = min(disk.f_bavail * disk.f_frsize / 3 * 2, 1 << 40) >> 20
        try await withCluster(try Cluster(settings: "limits: { disk-reserve: \(mebibytes)MiB }")) { cluster in
            try cluster.startServing()
            let (client, node) = (cluster.nodes[0].client, cluster.nodes[2])
            let ledger = try #require(cluster.databases(of: node).first { $0.contains("/shard1/ledger") })
            let table = try #require(cluster.databases(of: node).first { $0.contains("/shard1/table") })
            // Large values fill the write-ahead log up to its bound with few writes.
            let (small, large) = ("value", String(repeating: "v", count: 1_000_000))
            for (file, statements, value, says) in [
                (ledger, "BEGIN IMMEDIATE; SELECT 1;", small, "is locked by"),
                (table, "BEGIN IMMEDIATE; SELECT 1;", small, "is locked by"),
                (ledger, "BEGIN; SELECT count(*) > 0 FROM log;", large, "has a write-ahead log that can't be reset:"),
            ] {
                let shell = try Shell(sqlite, file)
                cluster.expect(try shell.row(statements) == "1", "the shell has no transaction")
                let line = "shard1: \(file) \(says) process \(shell.processID) (sqlite3)"
                var writes = 0
                let isNamed = Deadline(60).wait {
                    writes += 1
                    let reply = try? RESPClient.ask(client, ["SET", "a:key", value], seconds: 20)
                    cluster.expect(reply == .ok, "write \(writes) beside the shell: \(String(describing: reply))")
                    return cluster.logText(of: node).contains(line)
                }
                cluster.expect(isNamed, "no '\(line)' after \(writes) writes:\n\(cluster.lastLines(node))")
                try shell.leave()
                cluster.waitUntilServing()
            }
        }
    }

    /// Reads from every database file of a node, each with a separate shell.
    private func visit(_ sqlite: String, _ cluster: Cluster, _ node: Cluster.Node) throws -> Int {
        let files = cluster.databases(of: node)
        for file in files {
            let view = file.hasSuffix("ledger.sqlite") ? "log_entries" : "keys"
            let query = "SELECT count(*) >= 0 FROM \(view)"
            let result = try Program.run([sqlite, "-cmd", ".timeout 5000", file, query])
            cluster.expect(result.output == "1\n", "\(file): \(result)")
        }
        return files.count
    }
}
