import DecreeProcesses
import DecreeRESP
import Foundation
import Synchronization
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(2))) func backupThroughIsolatedNodeHasAllAcknowledgedWrites() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            let (cutOff, others) = (cluster.nodes[2], Array(cluster.nodes.dropLast()))
            cluster.expect(cluster.terminate(cutOff) == .exited(0), "it does not stop:\n\(cluster.lastLines(cutOff))")
            // In the changed file, all peers have other addresses, so this node can't reach the others.
            var moved = try String(contentsOfFile: cluster.configuration, encoding: .utf8)
            for (node, port) in zip(cluster.nodes, FreePorts.pick(3)) {
                moved = moved.replacingOccurrences(of: "peer: \(node.peer)", with: "peer: \(SocketAddress(host: "127.0.0.1", port: port))")
            }
            try moved.write(toFile: cluster.configuration, atomically: true, encoding: .utf8)
            try cluster.start(cutOff)
            cluster.expect(Deadline(30).wait { cluster.status(cutOff) != nil }, "it does not answer:\n\(cluster.lastLines(cutOff))")
            cluster.waitUntilServing(others)
            cluster.expect(try RESPClient.ask(others[0].client, ["SET", "a:kept", "value"]) == .ok, "the write failed")

            let out = cluster.directory + "/backup"
            let (ending, output) = try Program.run([DecreeExecutable.path, "backup", "--endpoint", "\(cutOff.client)", "--out", out])
            cluster.expect(ending == .exited(0) && output.contains("is complete"), "the backup ended with \(ending): \(output)")
            let sqlite = try #require(Program.path(of: "sqlite3"))
            let rows = try Program.run([sqlite, out + "/shard1.sqlite", "SELECT value FROM keys WHERE key = 'a:kept'"]).output
            cluster.expect(rows == "value\n", "the backup holds '\(rows)'")
        }
    }

    /// One client writes the keys 0, 1, 2 and so on, one after the other.
    @Test(.timeLimit(.minutes(3))) func backupUnderLoadHasPrefixOfWritesAndRestoresExactly() async throws {
        try await withCluster(try Cluster(shards: CheckedCluster.shard)) { cluster in
            try cluster.startServing()
            let acknowledged = Atomic(0)
            let isOver = Atomic(false)
            let writer = Worker("writer") {
                while !isOver.load(ordering: .relaxed) {
                    let number = acknowledged.load(ordering: .relaxed)
                    let reply = try? RESPClient.ask(cluster.nodes[0].client, ["SET", "n\(number)", "\(number)"])
                    if reply == .ok { acknowledged.store(number + 1, ordering: .relaxed) }
                }
            }
            defer { isOver.store(true, ordering: .relaxed) }
            cluster.expect(Deadline(60).wait { acknowledged.load(ordering: .relaxed) >= 100 }, "no writes")
            let (least, out) = (acknowledged.load(ordering: .relaxed), cluster.directory + "/backup")
            let take = try Program.run([DecreeExecutable.path, "backup", "--endpoint", "\(cluster.nodes[2].client)", "--out", out])
            let most = acknowledged.load(ordering: .relaxed) + 1
            isOver.store(true, ordering: .relaxed)
            writer.join()
            guard take.ending == .exited(0) else { return cluster.fail("no backup: \(take)") }

            let file = out + "/shard1.sqlite"
            cluster.expect(try Program.sqlite(file, ["PRAGMA integrity_check"]) == "ok\n", "the backup is damaged")
            let rows = try Program.sqlite(file, ["SELECT key, value FROM keys WHERE key LIKE 'n%'"]).split(separator: "\n")
            cluster.expect((least...most).contains(rows.count), "the backup has \(rows.count) writes, not \(least) to \(most)")
            cluster.expect(Set(rows) == Set(rows.indices.map { "n\($0)|\($0)" }), "the backup has gaps or wrong values")

            cluster.kill(cluster.nodes)
            for node in cluster.nodes {
                try FileManager.default.removeItem(atPath: cluster.data(of: node))
                let options = ["--config", cluster.configuration, "--node", node.name, "--data", cluster.data(of: node)]
                cluster.expect(
                    try Program.run([DecreeExecutable.path, "restore", "--from", out] + options).ending == .exited(0), "no restore")
            }
            try cluster.startServing()
            let query = "SELECT id, hex(key), hex(value), modified_slot FROM key_values WHERE hex(key) LIKE '6E%' ORDER BY id"
            for node in cluster.nodes {
                let restored = try ReplicaFiles(cluster: cluster, node: node).query(.table, query)
                cluster.expect(restored == (try Program.sqlite(file, [query])), "the rows of \(node.name) differ from the backup")
                let last = try RESPClient.ask(node.client, ["MGET", "n\(rows.count - 1)", "n\(rows.count)"]).items.map(\.text)
                cluster.expect(last == ["\(rows.count - 1)", nil], "\(node.name) answers \(last)")
            }
        }
    }

    /// Together the backups request more chunks concurrently than a replica accepts.
    @Test(.timeLimit(.minutes(3))) func concurrentBackupsOfOneShardAreAllComplete() async throws {
        try await withCluster(try Cluster(shards: CheckedCluster.shard)) { cluster in
            try cluster.startServing()
            let value = String(repeating: "v", count: 100_000)
            for number in 0..<80 { cluster.insist("SET", "n\(number)", value, at: 0) }
            let backups = try (0..<3).map { number in
                let out: String = "\(cluster.directory)/backup\(number).sqlite"
                let words: [String] = [DecreeExecutable.path, "backup", "--endpoint", "\(cluster.nodes[0].client)", "--out", out]
                return (out: out, process: try ChildProcess(words, standardError: out + ".log"))
            }
            defer { for backup in backups { backup.process.killAndWait() } }
            for (out, process) in backups {
                let ending = process.wait(seconds: 120)
                let log = try String(contentsOfFile: out + ".log", encoding: .utf8)
                cluster.expect(ending == .exited(0), "it has failed: \(log)")
                let count: String = try Program.sqlite(out, ["SELECT count(*) FROM keys WHERE key LIKE 'n%'"])
                cluster.expect(count == "80\n", "\(out) has \(count) keys")
                try cluster.succeed("verify", out)
            }
        }
    }

    @Test(.timeLimit(.minutes(2))) func backupWriteFailureNamesTheFileAndNotANode() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            let out = cluster.directory + "/backup"
            // The limit on file sizes has the same effect as a full disk.
            let command = "trap '' XFSZ; ulimit -f 8; exec \"$0\" backup --endpoint \(cluster.nodes[0].client) --out '\(out)'"
            let (ending, output) = try Program.run(["sh", "-c", command, DecreeExecutable.path])
            cluster.expect(ending == .exited(74), "the backup ended with \(ending): \(output)")
            let complaint = "decree: can't write \(out)/shard1.sqlite.part: File too large"
            cluster.expect(output.contains(complaint) && !output.contains("no node"), "no line '\(complaint)': \(output)")
            cluster.expect(!FileManager.default.fileExists(atPath: out), "something is left in \(out)")
        }
    }
}
