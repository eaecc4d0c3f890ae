import DecreeProcesses
import DecreeRESP
import Foundation
import Synchronization
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(5))) func backupsUnderCrossShardLoadHaveOnlyWholeTransactions() async throws {
        try await withCluster(try Cluster(shards: Bank.shards)) { cluster in
            try cluster.startServing()
            let bank = Bank()
            let clients = (0..<Bank.clientCount).map { number in
                let address = cluster.nodes[number % 3].client
                return Worker("transfers") { bank.transfer(as: number, at: address) }
            }
            defer { bank.isOver.store(true, ordering: .relaxed) }
            var (backup, least, saved) = ("", [Int](), [String: Int]())
            for round in 1...6 {
                cluster.expect(Deadline(60).wait { bank.acknowledged.withLock { $0.reduce(0, +) } >= 20 * round }, "no transfers")
                (backup, least) = (cluster.directory + "/backup\(round)", bank.acknowledged.withLock { $0 })
                try cluster.succeed("backup", "--endpoint", "\(cluster.nodes[round % 3].client)", "--out", backup)
                saved = try cluster.values(inBackup: backup)
                if let problem = Bank.problem(with: saved, least: least) { cluster.fail("backup \(round): \(problem)") }
            }
            bank.isOver.store(true, ordering: .relaxed)
            for client in clients { client.join() }
            let names = try FileManager.default.contentsOfDirectory(atPath: backup).sorted()
            cluster.expect(names == ["backup.json", "cluster.yaml", "shard1.sqlite", "shard2.sqlite", "shard3.sqlite"], "it has \(names)")

            func expectSaved(_ step: String) throws {
                let keys = saved.keys.sorted()
                let client = try RESPClient(cluster.nodes[1].client, seconds: 20)
                var values: [Int?] = []
                _ = Deadline(30).wait {
                    values = ((try? client.ask(["MGET"] + keys))?.items ?? []).map { $0.text.flatMap { Int($0) } }
                    return !values.isEmpty
                }
                cluster.expect(values == keys.map { saved[$0] }, "\(step) has \(values), and the files have \(saved)")
            }
            cluster.kill(cluster.nodes)
            for node in cluster.nodes {
                try FileManager.default.removeItem(atPath: cluster.data(of: node))
                try cluster.succeed("restore", "--from", backup, "--node", node.name, "--data", cluster.data(of: node))
            }
            try FileManager.default.removeItem(atPath: cluster.configuration)
            try FileManager.default.copyItem(atPath: cluster.data(of: cluster.nodes[0]) + "/cluster.yaml", toPath: cluster.configuration)
            try cluster.startServing()
            try expectSaved("the restored cluster")

            try cluster.succeed("export", "--from", backup, "--out", cluster.directory + "/dump.rdb")
            try cluster.succeed(
                "import", "--from", cluster.directory + "/dump.rdb", "--endpoint", "\(cluster.nodes[0].client)", "--flush", "--data",
                cluster.directory + "/import")
            try expectSaved("the export")
        }
    }

    @Test(.timeLimit(.minutes(3))) func leaderlessBackupIsRefusedUnlessWithoutMajorityFlagIsGiven() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            cluster.kill(Array(cluster.nodes.dropLast()))
            let backup = cluster.directory + "/backup"
            let words = [DecreeExecutable.path, "backup", "--endpoint", "\(cluster.nodes[2].client)", "--out", backup]
            let refused = try Program.run(words, seconds: 90)
            cluster.expect(refused.ending == .exited(69) && refused.output.contains("--without-majority"), "\(refused)")
            cluster.expect(!FileManager.default.fileExists(atPath: backup), "something is left in \(backup)")
            let saved = try Program.run(words + ["--without-majority"], seconds: 90)
            cluster.expect(saved.ending == .exited(0) && saved.output.contains("shard2 has no leader"), "\(saved)")
            let restore = ["restore", "--from", backup, "--node", "dc1", "--data"]
            try cluster.decree(restore + [cluster.directory + "/first"], endsWith: 65)
            try cluster.decree(restore + [cluster.directory + "/second", "--allow-missing-writes"])
            try cluster.decree(["restore", "--from", backup, "--out", cluster.directory + "/copy"], endsWith: 65)
        }
    }
}

extension Cluster {
    fileprivate func values(inBackup backup: String) throws -> [String: Int] {
        var values: [String: Int] = [:]
        for file in (1...3).map({ "\(backup)/shard\($0).sqlite" }) {
            let locks = try Program.sqlite(file, ["SELECT * FROM transaction_locks", "SELECT id FROM transaction_parts"])
            expect(locks.isEmpty, "\(file) has locks or parts: \(locks)")
            for row in try Program.sqlite(file, ["SELECT key, value FROM keys WHERE key LIKE '%count:%'"]).split(separator: "\n") {
                let fields = row.split(separator: "|")
                values[String(fields[0])] = Int(fields[1])
            }
        }
        return values
    }
}
