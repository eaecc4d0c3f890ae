import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(3)), arguments: [false, true])
    func continuousBackupKeepsLastStateOfLostCluster(comesBackOlder: Bool) async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
            let (data, files) = (cluster.data(of: cluster.nodes[0]), FileManager.default)
            try cluster.startAll()
            cluster.insist("SET", "early", "1")
            cluster.kill(cluster.nodes)
            try files.copyItem(atPath: data, toPath: data + ".older")
            try cluster.startAll()
            for _ in 0..<50 { cluster.insist("INCR", "kept") }
            let follower = try cluster.startFollower("--keep", "1s")
            defer { _ = follower.killAndWait() }
            cluster.kill(cluster.nodes)
            try files.removeItem(atPath: data)
            let former = cluster.generations
            if comesBackOlder { try files.moveItem(atPath: data + ".older", toPath: data) }
            try cluster.startAll()
            var later: Set<String> = []
            let hasDeleted = Deadline(90).wait {
                let now = cluster.generations
                later.formUnion(Set(now).subtracting(former))
                return later.subtracting(now).count > 1
            }
            cluster.expect(hasDeleted, "the generations of the new cluster pile up")
            _ = follower.killAndWait()
            let said = try cluster.succeed("restore", "--from", cluster.followed, "--out", data + ".new")
            guard let advice = said.firstMatch(of: /use --from (\S+)/) else { return cluster.fail("the lost cluster is gone: \(said)") }
            try cluster.succeed("restore", "--from", String(advice.1), "--out", data + ".saved")
            cluster.expect(try cluster.succeed("sql", data + ".saved", "SELECT value FROM strings WHERE key = 'kept'") == "50\n", "no key")
        }
    }

    @Test(.timeLimit(.minutes(3)), arguments: [0, 5])
    func continuousBackupDetectsSlotsReusedAfterRollback(followedWrites: Int) async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
            let (data, files) = (cluster.data(of: cluster.nodes[0]), FileManager.default)
            try cluster.startAll()
            cluster.insist("SET", "key", "early")
            cluster.kill(cluster.nodes)
            try files.copyItem(atPath: data, toPath: data + ".older")
            try cluster.startAll()
            cluster.insist("SET", "lost", "lost")
            let follower = try cluster.startFollower()
            for _ in 0..<followedWrites { cluster.insist("SET", "lost", "lost") }
            cluster.awaitFollower()
            _ = follower.killAndWait()
            cluster.kill(cluster.nodes)
            try files.removeItem(atPath: data)
            try files.moveItem(atPath: data + ".older", toPath: data)
            try cluster.startAll()
            for _ in 0..<50 { cluster.insist("SET", "key", "late") }
            _ = try cluster.startFollower().killAndWait()
            try cluster.succeed("restore", "--from", cluster.followed, "--out", data + ".new")
            let values = try cluster.succeed("sql", data + ".new", "SELECT value FROM strings")
            cluster.expect(values == "late\n", "the backup mixes two histories: \(values)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func continuousBackupNeverPrunesTheGenerationBeforeALogGap() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }", settings: "limits: { log-slots: 1000 }")) {
            cluster in
            try cluster.startAll()
            _ = try cluster.startFollower().killAndWait()
            let (former, log) = (cluster.generations, cluster.followed + ".log")
            // After a restart, the node no longer keeps its log for the backup.
            cluster.kill(cluster.nodes)
            try cluster.startAll()
            cluster.insist("SET", "key", "value")
            let connection = try RESPClient(cluster.nodes[0].client, seconds: 60)
            let isCompacted = try Deadline(90).wait {
                // Unlike SET, MSET takes a slot of its own in a pipeline.
                let status = try connection.lastReplies([Array(repeating: ["MSET", "key", "value"], count: 1000) + [["DECREE", "STATUS"]]])
                return status[0].text?.contains(/"compactedUpTo"\s*:\s*\d{4}/) == true
            }
            guard isCompacted else { return cluster.fail("the log is not compacted") }
            let follower = try cluster.startFollower("--keep", "1s")
            defer { _ = follower.killAndWait() }
            var said = ""
            let hasDeleted = Deadline(90).wait {
                said = (try? String(contentsOfFile: log, encoding: .utf8)) ?? ""
                return said.ranges(of: "is deleted").count > 1
            }
            cluster.expect(hasDeleted && said.contains("any more"), "the follower does not go on after a gap: \(said)")
            cluster.expect(Set(cluster.generations).isSuperset(of: former), "it has deleted what may be the only copy: \(said)")
        }
    }

    /// Replaces each file in turn with its version from before a split. All other files are from after it.
    @Test(.timeLimit(.minutes(4))) func copyOfRunningContinuousBackupRestoresToReportedTime() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"..m\" }\n  b: { keys: \"m..\" }")) { cluster in
            let (files, early, copy) = (FileManager.default, cluster.directory + "/early", cluster.directory + "/copy")
            try cluster.startAll()
            let follower = try cluster.startFollower()
            defer { _ = follower.killAndWait() }
            cluster.insist("MSET", "a", "1", "n", "1", "z", "1")
            cluster.awaitFollower()
            let generation = try #require(cluster.generations.first)
            _ = try Program.run(["cp", "-r", generation, early])
            try cluster.apply(shards: "  a: { keys: \"..m\" }\n  b: { keys: \"m..t\" }\n  c: { keys: \"t..\", from: b }")
            cluster.insist("MSET", "a", "2", "n", "2", "z", "2")
            let changedAt = (Date() + 0.001).formatted(Date.ISO8601FormatStyle(includingFractionalSeconds: true))
            cluster.awaitFollower()
            _ = follower.killAndWait()
            for name in try files.contentsOfDirectory(atPath: generation) {
                for path in [copy, copy + ".out"] { try? files.removeItem(atPath: path) }
                try files.copyItem(atPath: generation, toPath: copy)
                try files.removeItem(atPath: "\(copy)/\(name)")
                try? files.copyItem(atPath: "\(early)/\(name)", toPath: "\(copy)/\(name)")
                let said = try cluster.succeed("restore", "--from", copy, "--out", copy + ".out")
                let time = String(said.firstMatch(of: /acknowledged before (\S+)/)?.1 ?? "never")
                let values = try cluster.succeed("sql", copy + ".out", "SELECT group_concat(value) FROM strings")
                cluster.expect(values == "2,2,2\n" || values == "1,1,1\n" && time <= changedAt, "an older \(name): \(values) \(said)")
            }
        }
    }
}

extension Cluster {
    var followed: String { directory + "/followed" }

    /// The paths of the continuous backup's complete generations.
    var generations: [String] {
        let names = ((try? FileManager.default.contentsOfDirectory(atPath: followed)) ?? []).sorted()
        return names.map { "\(followed)/\($0)" }.filter { FileManager.default.fileExists(atPath: $0 + "/follow.json") }
    }

    /// Starts `decree backup --follow`, and returns once it has a generation.
    func startFollower(_ options: String...) throws -> ChildProcess {
        insist("DBSIZE")
        let words = [DecreeExecutable.path, "backup", "--follow", "--endpoint", "\(nodes[0].client)", "--out", followed]
        let follower = try ChildProcess(["env", "DECREE_PASSWORD=secret"] + words + options, standardError: followed + ".log")
        awaitFollower()
        return follower
    }

    func awaitFollower() {
        let now = Date().timeIntervalSince1970
        expect(Deadline(60).wait { followedUntil(followed) > now }, "the follower does not keep up")
    }
}
