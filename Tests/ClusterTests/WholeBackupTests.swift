import Foundation
import Processes
import RESP
import Synchronization
import Testing

/// Clients move amounts between accounts of three shards. Each also counts its transfers in two shards.
private final class Bank: Sendable {
    static let shards = """
          shard1: { keys: "a*", leader: dc1 }
          shard2: { keys: "b*", leader: dc2, witnesses: [dc3] }
          shard3: { keys: "c*", nodes: [dc3] }
        """
    static let accounts = ["a", "b", "c"].flatMap { shard in (0..<8).map { "\(shard):account:\($0)" } }
    static let clientCount = 6

    let acknowledged = Mutex([Int](repeating: 0, count: clientCount))
    let isOver = Atomic(false)

    func transfer(as number: Int, at address: SocketAddress) {
        while !isOver.load(ordering: .relaxed) {
            let (pair, amount) = (Self.accounts.shuffled(), "\(Int.random(in: 1...99))")
            let counts = [["INCR", "a:count:\(number)"], ["INCR", "c:count:\(number)"]]
            let lines = [["MULTI"], ["DECRBY", pair[0], amount], ["INCRBY", pair[1], amount]] + counts + [["EXEC"]]
            do {
                var client = try RESPClient(address, seconds: 20)
                try client.send(lines)
                if try lines.map({ _ in try client.reply() }).last?.items.count == 4 { acknowledged.withLock { $0[number] += 1 } }
            } catch { continue }
        }
    }

    /// Nil if `values` have whole transfers, and at least those of `least`.
    static func problem(with values: [String: Int], least: [Int]) -> String? {
        let sum = accounts.reduce(0) { $0 + values[$1, default: 0] }
        guard sum == 0 else { return "the accounts have the sum \(sum)" }
        let counts = ["a", "c"].map { shard in least.indices.map { values["\(shard):count:\($0)", default: 0] } }
        guard counts[0] == counts[1] else { return "the shards have other transfers: \(counts)" }
        return zip(counts[0], least).allSatisfy(>=) ? nil : "\(counts[0]) transfers are there, and \(least) were acknowledged"
    }
}

extension ClusterTests {
    @Test(.timeLimit(.minutes(5)), .enabled(if: Program.path(of: "sqlite3") != nil, "no sqlite3 shell"))
    func backupsUnderTransfersAcrossShardsHaveWholeTransactions() async throws {
        try await withCluster(try Cluster(shards: Bank.shards)) { cluster in
            try cluster.startAll()
            guard cluster.waitUntilServing(seconds: 60) else { return }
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
                var client = try RESPClient(cluster.nodes[1].client, seconds: 20)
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
            try cluster.startAll()
            guard cluster.waitUntilServing(seconds: 60) else { return }
            try expectSaved("the restored cluster")

            try cluster.succeed("export", "--from", backup, "--out", cluster.directory + "/dump.rdb")
            try cluster.succeed(
                "import", "--from", cluster.directory + "/dump.rdb", "--endpoint", "\(cluster.nodes[0].client)", "--flush", "--data",
                cluster.directory + "/import")
            try expectSaved("the export")
        }
    }

    @Test(.timeLimit(.minutes(3))) func aBackupOfSeveralShardsNeedsLeadersUnlessItIsToldOtherwise() async throws {
        try await withCluster { cluster in
            try cluster.startAll()
            guard cluster.waitUntilServing(seconds: 60) else { return }
            cluster.kill(Array(cluster.nodes.dropLast()))
            let backup = cluster.directory + "/backup"
            let words = [DecreeExecutable.path, "backup", "--endpoint", "\(cluster.nodes[2].client)", "--out", backup]
            let refused = try Program.run(words, seconds: 90)
            cluster.expect(refused.ending == .exited(69) && refused.output.contains("--without-majority"), "\(refused)")
            cluster.expect(!FileManager.default.fileExists(atPath: backup), "something is left in \(backup)")
            let saved = try Program.run(words + ["--without-majority"], seconds: 90)
            cluster.expect(saved.ending == .exited(0) && saved.output.contains("shard2 has no leader"), "\(saved)")
        }
    }
}

extension Cluster {
    fileprivate func succeed(_ words: String...) throws {
        let run = try Program.run([DecreeExecutable.path] + words, seconds: 120)
        expect(run.ending == .exited(0), "decree \(words[0]): \(run)")
    }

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
