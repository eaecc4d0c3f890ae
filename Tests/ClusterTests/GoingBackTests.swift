import DecreeProcesses
import DecreeRESP
import Foundation
import Synchronization
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(5))) func continuousBackupRestoresAnyTimeAcrossSplitAndMerge() async throws {
        try await withCluster(try Cluster(shards: Bank.shards)) { cluster in
            try cluster.startServing()
            let (bank, out) = (Bank(), cluster.directory + "/followed")
            let words = [DecreeExecutable.path, "backup", "--follow", "--endpoint", "\(cluster.nodes[0].client)", "--out", out]
            var follower = try ChildProcess(words, standardError: out + ".log")
            let clients = (0..<3).map { number in Worker("transfers") { bank.transfer(as: number, at: cluster.nodes[number].client) } }
            defer {
                bank.isOver.store(true, ordering: .relaxed)
                _ = follower.killAndWait()
            }
            func reaches(_ time: Double) -> Bool { Deadline(60).wait { followedUntil(out) > time } }
            cluster.expect(reaches(0), "the follower does not begin")
            var instants: [(time: Double, least: [Int])] = []
            func note() {
                let count = bank.acknowledged.withLock { $0.reduce(0, +) }
                cluster.expect(Deadline(60).wait { bank.acknowledged.withLock { $0.reduce(0, +) } > count + 10 }, "no transfers")
                let least = bank.acknowledged.withLock { $0 }
                instants.append((Date().timeIntervalSince1970 + 0.001, least))
            }
            note()
            _ = follower.killAndWait()
            note()
            follower = try ChildProcess(words, standardError: out + ".log")
            let rest = Bank.shards.split(separator: "\n").dropFirst().joined(separator: "\n")
            let split = "  shard1: { keys: \"a..a:account:4\" }\n  half: { keys: \"a:account:4..b\", from: shard1 }\n" + rest
            try cluster.apply(shards: split)
            note()
            let merged = "  shard1: { keys: \"a..a:account:4\", into: half }\n  half: { keys: \"a*\", from: shard1 }\n" + rest
            try cluster.apply(shards: merged)
            cluster.expect(reaches(Date().timeIntervalSince1970), "the follower does not keep up")
            try cluster.apply(shards: merged.replacing("into: half", with: "into: half, removed: true"))
            note()
            bank.isOver.store(true, ordering: .relaxed)
            for client in clients { client.join() }
            cluster.insist("FLUSHALL")
            cluster.expect(reaches(Date().timeIntervalSince1970), "the follower does not keep up")

            let flush = cluster.loggedFlush(of: "half")
            let points =
                instants.map { (["--until", "\($0.time)"], $0.least) } + [(["--before", flush], bank.acknowledged.withLock { $0 })]
            for (number, (point, least)) in points.enumerated() {
                let backup = "\(cluster.directory)/instant\(number)"
                try cluster.decree(["restore", "--from", out, "--out", backup] + point)
                if let problem = Bank.problem(with: try cluster.counts(in: backup), least: least) { cluster.fail("\(point): \(problem)") }
            }
            let early = try cluster.decree(["restore", "--from", out, "--out", out + "2", "--until", "2020-01-01 00:00"], endsWith: 78)
            cluster.expect(early.contains("does not reach 2020-01-01T00:00:00.000Z, only from"), early)
            let age = HTTPClient.get("/metrics", from: cluster.nodes[1].http)?.body.contains("\ndecree_backup_age_seconds ")
            cluster.expect(age == true, "no node knows of the backup")

            cluster.kill(cluster.nodes)
            try cluster.writeConfiguration(shards: merged.replacing("into: half", with: "into: half, removed: true"))
            try cluster.restoreAll(["--from", out] + points[0].0)
            let values = cluster.insist("MGET", "a:count:0", "c:count:0").items
            cluster.expect(values.count == 2 && values[0] == values[1] && values[0].text != nil, "the restored cluster has \(values)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func restoreToPointBeforeFlushRecoversKeysIntoNewShardLayout() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            cluster.insist("FUNCTION", "LOAD", "#!lua name=own\nredis.register_function('one', function() return 1 end)")
            let fill = """
                for i = 1, 300 do redis.call('ZADD', 'a:ranks', i, 'm' .. i) redis.call('RPUSH', 'b:list', i) end
                redis.call('XADD', 'a:z', '1-1', 'f', 'v') redis.call('XGROUP', 'CREATE', 'a:z', 'g', '0')
                redis.call('HSET', 'b:hash', 'f', 'v', 'g', 'w') redis.call('HEXPIRE', 'b:hash', 1000, 'FIELDS', 1, 'f')
                redis.call('SET', 'a:short', 'v', 'EX', 1000) redis.call('COPY', 'a:ranks', 'a:ranks', 'DB', 3)
                """
            cluster.insist("EVAL", fill, "0")
            func contents() -> [Reply] {
                [
                    cluster.insist("ZRANGE", "a:ranks", "17", "250", "WITHSCORES"), cluster.insist("LRANGE", "b:list", "0", "-1"),
                    cluster.insist("XINFO", "GROUPS", "a:z"), cluster.insist("HPEXPIRETIME", "b:hash", "FIELDS", "2", "f", "g"),
                    cluster.insist("PEXPIRETIME", "a:short"), cluster.insist("FCALL", "one", "1", "b:any"),
                    cluster.insist("EVAL", "redis.call('SELECT', 3) return redis.call('ZRANK', 'a:ranks', 'm200')", "0"),
                ]
            }
            let before = contents()
            cluster.insist("FLUSHALL")
            let (source, former) = (cluster.nodes[0], cluster.directory + "/former")
            let flush = cluster.loggedFlush(of: "shard1")
            _ = cluster.loggedFlush(of: "shard2")
            cluster.kill(cluster.nodes)
            try FileManager.default.moveItem(atPath: cluster.data(of: source), toPath: former)
            try cluster.writeConfiguration(shards: #"  narrow: { keys: "a*" }"#)
            let lossy = ["restore", "--from", former, "--before", flush, "--config", cluster.configuration, "--out", former + "2"]
            cluster.expect(try cluster.decree(lossy, endsWith: 78).contains("it would be lost"), "a key without a shard is dropped")
            try cluster.writeConfiguration(
                shards: "  low: { keys: \"..a:s\" }\n  middle: { keys: \"a:s..b:i\", from: low }\n  high: { keys: \"b:i..\" }")
            try cluster.restoreAll(["--from", former, "--before", flush])
            cluster.expect(contents() == before, "the restored cluster has \(contents()), and had \(before)")
            cluster.expect(try cluster.succeed("apply", "--config", cluster.configuration).contains("nothing to do"), "a split is left")
        }
    }

    @Test(.timeLimit(.minutes(4))) func restoreFailsIfNoSourceHasKeysSplitOffAnAddedShard() async throws {
        let first = "  a: { keys: \"..m\", nodes: [dc1] }\n"
        try await withCluster(try Cluster(nodeCount: 2, shards: first)) { cluster in
            try cluster.startServing()
            try cluster.apply(shards: first + "  b: { keys: \"m..\", nodes: [dc1] }")
            cluster.insist("MSET", "n", "1", "z", "2")
            try cluster.apply(shards: first + "  b: { keys: \"m..t\", nodes: [dc1] }\n  c: { keys: \"t..\", from: b, nodes: [dc2] }")
            cluster.kill(cluster.nodes)
            let restore = ["restore", "--config", cluster.configuration, "--out", cluster.directory + "/saved"]
            let sources = cluster.nodes.flatMap { ["--from", cluster.data(of: $0)] }
            cluster.expect(try cluster.decree(restore + sources.prefix(2), endsWith: 78).contains("no table has the keys"), "z is lost")
            try cluster.decree(restore + sources)
            cluster.expect(
                try cluster.succeed("sql", cluster.directory + "/saved", "SELECT key FROM keys WHERE key > 'm'") == "n\nz\n",
                "keys are missing")
        }
    }

    @Test(.timeLimit(.minutes(4))) func restoreTakesMovedKeysFromNewShardIfOldShardPredatesSplit() async throws {
        let settings = "limits: { log-slots: 1000 }"
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }", settings: settings)) {
            cluster in
            let (node, former) = (cluster.nodes[0], cluster.directory + "/former")
            try cluster.startAll()
            cluster.insist("MSET", "k", "old", "n", "old")
            cluster.kill([node])
            try FileManager.default.copyItem(atPath: cluster.data(of: node) + "/a", toPath: former)
            try cluster.start(node)
            cluster.insist("GET", "k")
            try cluster.apply(shards: "  a: { keys: \"..m\" }\n  b: { keys: \"m..\", from: a }", settings: settings)
            cluster.insist("SET", "n", "new")
            // Compact the new shard's log. Without its first slots, it can't be rolled back to before the split.
            let ledger = cluster.data(of: node) + "/b/ledger.sqlite"
            let isCompacted = Deadline(120).wait {
                for _ in 0..<200 { cluster.insist("INCR", "z") }
                return (try? Program.run(["sqlite3", ledger, "SELECT min(slot) > 100 FROM log"]))?.output == "1\n"
            }
            cluster.expect(isCompacted, "the log is not compacted")
            cluster.kill([node])
            try FileManager.default.removeItem(atPath: cluster.data(of: node) + "/a")
            try FileManager.default.moveItem(atPath: former, toPath: cluster.data(of: node) + "/a")
            let said = try cluster.decree(
                ["restore", "--from", cluster.data(of: node), "--config", cluster.configuration, "--out", former], endsWith: 65)
            cluster.expect(said.contains("a: its log ends before keys have left it"), said)
            let rows = try cluster.succeed("sql", former, "SELECT key, value FROM strings WHERE key IN ('k', 'n') ORDER BY key")
            cluster.expect(rows == "k|old\nn|new\n", rows)
        }
    }

    @Test(.timeLimit(.minutes(3))) func continuousBackupRestartsAfterRestoreIntoDifferentShards() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"..m\" }\n  b: { keys: \"m..\" }")) { cluster in
            try cluster.startServing()
            cluster.insist("SET", "a:kept", "1")
            let out = cluster.directory + "/followed"
            let follower = try ChildProcess(
                [DecreeExecutable.path, "backup", "--follow", "--endpoint", "\(cluster.nodes[0].client)", "--out", out],
                standardError: out + ".log")
            defer { _ = follower.killAndWait() }
            cluster.expect(Deadline(60).wait { followedUntil(out) > 0 }, "the follower does not begin")
            cluster.kill(cluster.nodes)
            try cluster.writeConfiguration(shards: "  x: { keys: \"..g\" }\n  y: { keys: \"g..\" }")
            try cluster.restoreAll(["--from", out])
            let restoredAt = Date().timeIntervalSince1970
            cluster.expect(Deadline(60).wait { followedUntil(out) > restoredAt }, "the follower waits for the former shards")
        }
    }

    @Test(.timeLimit(.minutes(3))) func backupAndRecoverDoNotWaitForMergedOrUnstartedShards() async throws {
        let first = "  a: { keys: \"..g\", nodes: [dc2, dc3] }\n  b: { keys: \"g..m\" }"
        try await withCluster(try Cluster(shards: first)) { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "h", "2")
            let merged = "  a: { keys: \"..g\", nodes: [dc2, dc3], into: b }\n  b: { keys: \"..m\" }"
            try cluster.apply(shards: merged)
            let (out, next) = (cluster.directory + "/followed", cluster.directory + "/next.yaml")
            let endpoint = ["--endpoint", "\(cluster.nodes[0].client)"]
            // A node that is never started keeps the new shard waiting.
            try cluster.writeConfiguration(shards: merged + "\n  c: { keys: \"m..\", nodes: [dc1, dc2, dc4] }", to: next)
            let absent = FreePorts.pick(2).map { "127.0.0.1:\($0)" }
            let line = "  dc4: { datacenter: D4, peer: \(absent[0]), client: \(absent[1]) }\nshards:"
            try String(contentsOfFile: next, encoding: .utf8).replacing("shards:", with: line).write(
                toFile: next, atomically: true, encoding: .utf8)
            try cluster.decree(["apply", "--config", next, "--wait", "3"], endsWith: 69)
            let follower = try ChildProcess(
                [DecreeExecutable.path, "backup", "--follow", "--out", out] + endpoint, standardError: out + ".log")
            defer { _ = follower.killAndWait() }
            cluster.expect(Deadline(60).wait { followedUntil(out) > 0 }, "the follower waits for c")
            cluster.kill(Array(cluster.nodes.suffix(2)))
            cluster.expect(Deadline(30).wait { cluster.status(cluster.nodes[0])?.shard("b")?.leader == nil }, "a leader")
            try cluster.decree(["recover", "--lost", "dc2,dc3,dc4"] + endpoint)
            cluster.expect(cluster.insist("MGET", "a", "h", "n").items.map(\.text) == ["1", "2", nil], "keys are missing")
        }
    }

    @Test(.timeLimit(.minutes(3))) func clusterRecoversFromLastNodeAndGrowsAgain() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            let (lost, endpoint) = (Array(cluster.nodes.prefix(2)), ["--endpoint", "\(cluster.nodes[2].client)"])
            cluster.awaitCheck(["--config", cluster.configuration], endsWith: 0)
            try cluster.decree(["recover", "--lost", "dc1,dc2"] + endpoint, endsWith: 78)
            cluster.insist("MSET", "a:kept", "1", "b:kept", "2", at: 2)
            cluster.insist("ACL", "SETUSER", "app", "on", ">secret", "+@all", at: 2)
            cluster.kill([lost[1]])
            cluster.awaitCheck(endpoint, endsWith: 1)
            // Only dc1 and dc3 have this write, and dc3 may not know that it is chosen.
            cluster.insist("SET", "a:last", "3")
            cluster.kill([lost[0]])
            cluster.expect(
                Deadline(30).wait { cluster.status(cluster.nodes[2])?.shards.allSatisfy { $0.leader == nil } ?? false }, "a leader")
            let status = try cluster.decree(["status", "--check"] + endpoint, endsWith: 2)
            cluster.expect(status.hasPrefix("dc1 and dc2 do not answer") && status.contains("decree recover"), status)
            cluster.expect(try cluster.decree(["recover"] + endpoint, endsWith: 64).contains("may be missing"), "no warning")
            try cluster.decree(["recover", "--lost", "dc1,dc2"] + endpoint)
            let expected = Reply.array(["1", "2", "3"].map { .bulk(Array($0.utf8)) })
            cluster.expect(cluster.insist("MGET", "a:kept", "b:kept", "a:last", at: 2) == expected, "writes are missing")

            for node in lost { try cluster.start(node) }
            for node in lost {
                cluster.expect(cluster.process(node)?.wait(seconds: 30) == .exited(0), "\(node.name) goes on with its former directory")
                cluster.expect(cluster.logText(of: node).contains("keep \(cluster.data(of: node))"), cluster.lastLines(node))
                try FileManager.default.moveItem(atPath: cluster.data(of: node), toPath: cluster.data(of: node) + ".lost")
                try cluster.start(node)
            }
            try cluster.succeed("apply", "--config", cluster.configuration)
            cluster.kill([cluster.nodes[2]])
            cluster.expect(cluster.insist("MGET", "a:kept", "b:kept", "a:last") == expected, "the new nodes lack writes")
            let knowsUser = Deadline(10).wait { (try? RESPClient.ask(cluster.nodes[0].client, ["AUTH", "app", "secret"])) == .ok }
            cluster.expect(knowsUser, "the new nodes lack the users")

            // Restore from, and then start, the old directory of a node that was declared lost.
            cluster.kill([lost[1]])
            func restore(_ other: String, endsWith code: Int32) throws -> String {
                let sources = ["--from", cluster.data(of: cluster.nodes[2]), "--from", other]
                return try cluster.decree(
                    ["restore", "--config", cluster.configuration, "--out", other + ".saved"] + sources, endsWith: code)
            }
            let place = cluster.data(of: lost[1])
            _ = try restore(place, endsWith: 0)
            cluster.expect(try restore(place + ".lost", endsWith: 78).contains("two clusters"), "they are mixed")
            try FileManager.default.removeItem(atPath: place)
            try FileManager.default.moveItem(atPath: place + ".lost", toPath: place)
            try cluster.start(lost[1])
            let isNamed = Deadline(30).wait {
                let run = try? Program.run([DecreeExecutable.path, "status", "--endpoint", "\(lost[0].client)"])
                return run?.output.contains("dc1 on one side, and dc2 on the other, are two clusters") == true
                    && run?.output.contains("and keep them") == true
            }
            cluster.expect(isNamed, "decree status does not name the cause")
            let backup = ["backup", "--endpoint", "\(lost[0].client)", "--out", cluster.directory + "/mixed"]
            cluster.expect(try cluster.decree(backup, endsWith: 69).contains("are of two clusters"), "a backup takes either")
            cluster.expect(Deadline(30).wait { cluster.status(lost[1])?.uptimeSeconds ?? 0 >= 2 }, "dc2 does not answer")
            let refused = try #require(cluster.status(lost[1]))
            cluster.expect(refused.transport.reconnects < 50 * refused.uptimeSeconds, "they dial each other without a pause")
        }
    }
}

/// The time up to which a continuous backup is complete, in seconds since 1970.
func followedUntil(_ directory: String) -> Double {
    struct Manifest: Decodable { let until: Double }
    func paths(_ folder: String) -> [String] {
        ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []).map { "\(folder)/\($0)" }
    }
    let files = paths(directory).filter { FileManager.default.fileExists(atPath: $0 + "/follow.json") }.flatMap(paths)
    let rounds = files.filter { $0.hasSuffix(".jsonl") }.compactMap { FileManager.default.contents(atPath: $0)?.split(separator: 10).last }
    return rounds.compactMap { try? JSONDecoder().decode(Manifest.self, from: $0).until / 1000 }.max() ?? 0
}

extension Cluster {
    /// Retries `decree status --check` until it exits with `code`. An election or a link that is still connecting can delay that.
    fileprivate func awaitCheck(_ words: [String], endsWith code: Int32) {
        var output = ""
        let isReached = Deadline(30).wait {
            let run = try? Program.run([DecreeExecutable.path, "status", "--check"] + words)
            output = run?.output ?? ""
            return run?.ending == .exited(code)
        }
        expect(isReached, "decree status --check does not end with \(code): \(output)")
    }

    /// The flush's log position, as `--before` takes it. The first node logs it on applying the flush, which may be after the reply.
    fileprivate func loggedFlush(of shard: String) -> String {
        func named() -> Substring? {
            logText(of: nodes[0]).matches(of: /--before ((\w+):\d+)/).first { $0.2 == shard }?.1
        }
        expect(Deadline(30).wait { named() != nil }, "the flush of \(shard) is not logged")
        expect(logText(of: nodes[0]).contains("if decree backup --follow has covered it"), "the line promises a restore without a follower")
        return String(named() ?? "")
    }

    fileprivate func counts(in backup: String) throws -> [String: Int] {
        let rows = try succeed("sql", backup, "SELECT key, value FROM strings WHERE key LIKE '%count:%'").split(separator: "\n")
        return Dictionary(rows.map { $0.split(separator: "|") }.map { (String($0[0]), Int($0.last ?? "") ?? 0) }, uniquingKeysWith: +)
    }

    /// Restores every node with the current cluster file, and starts the cluster.
    fileprivate func restoreAll(_ words: [String]) throws {
        for node in nodes {
            try? FileManager.default.removeItem(atPath: data(of: node))
            try decree(["restore", "--config", configuration, "--node", node.name, "--data", data(of: node)] + words)
        }
        try startAll()
        waitUntilServing(seconds: 60)
    }
}
