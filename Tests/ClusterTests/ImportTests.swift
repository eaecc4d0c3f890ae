import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Foundation
import Synchronization
import Testing

/// A Redis server and a cluster, with helpers that run `decree import` between them.
private struct Move: Sendable {
    let cluster: Cluster
    let redis: RedisServer

    init(_ cluster: Cluster) throws {
        self.cluster = cluster
        try cluster.startAll()
        cluster.waitUntilServing(seconds: 60)
        cluster.expect(try RESPClient.ask(cluster.nodes[0].client, ["FLUSHALL"]) == .ok, "the cluster is not empty")
        redis = try RedisServer(in: cluster.directory)
        try send([["CONFIG", "SET", "repl-diskless-sync-delay", "0", "repl-backlog-size", "64mb"]])
    }

    var url: String { "redis://\(redis.address)" }

    func send(_ commands: [[String]]) throws {
        let client = try RESPClient(redis.address, seconds: 30)
        try client.send(commands)
        for command in commands { if case .error(let text) = try client.reply() { cluster.fail("\(command.prefix(2)): \(text)") } }
    }

    func fill() throws {
        let names = (0..<2500).map { "name\($0)" }
        try send(
            [
                ["SET", "a:text", String(repeating: "long", count: 5000), "EX", "90000"], ["RPUSH", "a:list"] + names,
                ["SADD", "b:set"] + names,
                ["HSET", "b:hash"] + names, ["ZADD", "a:scores", "inf", "top", "0.1", "low"], ["SADD", "a:numbers", "1", "-70000"],
            ] + (1...250).map { ["XADD", "b:stream", "\($0)-1", "field", "\($0)"] } + [
                ["XGROUP", "CREATE", "b:stream", "g", "0"], ["XREADGROUP", "GROUP", "g", "c", "COUNT", "9", "STREAMS", "b:stream", ">"],
                ["XDEL", "b:stream", "2-1"], ["FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 7 end)"],
                ["SELECT", "5"], ["SET", "b:five", "5"],
            ])
    }

    func arguments(_ source: String, _ options: [String] = []) -> [String] {
        [
            DecreeExecutable.path, "import", "--from", source, "--endpoint", "\(cluster.nodes[0].client)", "--data",
            cluster.directory + "/import",
        ]
            + options
    }

    func expect(_ source: String, _ options: String..., ends code: Int32 = 0, saying texts: [String] = []) throws {
        let (ending, output) = try Program.run(arguments(source, options), seconds: 120)
        cluster.expect(ending == .exited(code) && texts.allSatisfy(output.contains), "\(options) ended with \(ending): \(output)")
    }

    func ask(_ words: String...) throws -> Reply { try RESPClient.ask(cluster.nodes[1].client, words) }
}

extension ClusterTests {
    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func importByScanDestroysNoKeysInSourceOrCluster() async throws {
        try await withCluster { cluster in
            let move = try Move(cluster)
            defer { move.redis.stop() }
            try move.expect("redis://\(cluster.nodes[1].client)", "--merge", ends: 64, saying: ["the same cluster"])

            // The source has enough memory for its 30 MB of values, but not for all their dumps as well.
            try move.send(
                [["CONFIG", "SET", "rdbcompression", "no", "maxmemory", "52mb", "maxmemory-policy", "allkeys-lru"]]
                    + (0..<511).map { ["SET", "a:\($0)", "1"] } + (0..<120).map { ["SETRANGE", "b:\($0)", "250000", "1"] }
                    + [["ACL", "SETUSER", "default", "-@dangerous"]])
            try move.expect(move.url, "--plan")
            cluster.expect(try RESPClient.ask(move.redis.address, ["DBSIZE"]) == .integer(631), "the scan has evicted keys")

            // The source forbids INFO, and restarts empty.
            for index in 0..<120 { try move.send([["DEL", "b:\(index)"]]) }
            let follower = try ChildProcess(move.arguments(move.url), standardError: cluster.directory + "/import.log")
            cluster.expect(Deadline(60).wait { (try? move.ask("EXISTS", "a:0")) == .integer(1) }, "no copy")
            follower.killAndWait()
            let folder = cluster.directory + "/again"
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
            let again = try RedisServer(in: folder)
            defer { again.stop() }
            _ = try RESPClient.ask(again.address, ["ACL", "SETUSER", "default", "-@dangerous"])
            let path = cluster.directory + "/import/import.json"
            try String(contentsOfFile: path, encoding: .utf8).replacingOccurrences(of: "\(move.redis.address)", with: "\(again.address)")
                .write(toFile: path, atomically: true, encoding: .utf8)
            try move.expect("redis://\(again.address)", "--cut-over", ends: 69, saying: ["has restarted"])
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func importReplicatesPopsAndRecopiesKeysThatExpiredEarly() async throws {
        try await withCluster { cluster in
            let move = try Move(cluster)
            defer { move.redis.stop() }
            try move.send((0..<1000).map { ["SET", "a:\($0)", "1", "EX", "90000"] })
            let follower = try ChildProcess(move.arguments(move.url), standardError: cluster.directory + "/import.log")
            defer { follower.killAndWait() }
            func wait(for key: String) { cluster.expect(Deadline(60).wait { (try? move.ask("EXISTS", key)) == .integer(1) }, "no \(key)") }
            wait(for: "a:0")
            let numbers = (0..<20).map(String.init)
            try move.send([
                ["RPUSH", "a:list"] + numbers, ["LPOP", "a:list", "2"], ["RPOP", "a:list", "3"], ["ZADD", "a:scores"] + numbers,
                ["ZPOPMIN", "a:scores", "2"], ["ZPOPMAX", "a:scores", "3"],
                ["RPUSH", "b:cart", "1", "2"], ["PEXPIREAT", "b:cart", "4102444800000"], ["SET", "b:last", "1"],
            ])
            wait(for: "b:last")
            cluster.expect(try move.ask("PEXPIRETIME", "b:cart") == .integer(4_102_444_800_000), "a far time is held")
            cluster.expect(
                Deadline(60).wait { (try? move.ask("ZRANGE", "a:scores", "0", "-1"))?.items.map(\.text) == ["5", "7", "9", "11", "13"] },
                "wrong pops")
            cluster.expect(try move.ask("LRANGE", "a:list", "0", "-1").items.compactMap(\.text) == Array(numbers[2..<17]), "wrong pops")
            follower.killAndWait()

            // Simulate the key's expiry, both in the cluster and in the import's expiry list.
            _ = try move.ask("DEL", "b:cart")
            let list = URL(fileURLWithPath: cluster.directory + "/import/expiry-list")
            var records = try Data(contentsOf: list)
            let name = try #require(records.range(of: Data("b:cart".utf8), options: .backwards))
            records.resetBytes(in: name.upperBound..<name.upperBound + 8)
            try records.write(to: list)
            try move.send([["LSET", "b:cart", "1", "3"], ["PERSIST", "b:cart"], ["LMOVE", "b:cart", "a:list", "LEFT", "LEFT"]])
            try move.expect(move.url, "--cut-over", saying: ["copies the changed keys again", "is complete"])
            try move.expect(move.url, "--check", saying: [" 0 differences"])
        }
    }

    @Test(.timeLimit(.minutes(4)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func importAppliesEachChangeOnceDespiteKills() async throws {
        try await withCluster { cluster in
            let move = try Move(cluster)
            defer { move.redis.stop() }
            try move.fill()
            let isOver = Atomic(false)
            let load = Worker("load") {
                var round = 0
                while !isOver.load(ordering: .relaxed) {
                    round += 1
                    try? move.send([
                        ["INCR", "a:count"], ["RPUSH", "b:rounds", "\(round)"], ["MSET", "a:last", "\(round)", "b:last", "\(round)"],
                        ["RPUSH", "a:jobs", "\(round)"], ["LMOVE", "a:jobs", "b:rounds", "LEFT", "RIGHT"],
                    ])
                    Thread.sleep(forTimeInterval: 0.005)
                }
            }
            func waitForProgress() {
                let count = try? move.ask("GET", "a:count")
                cluster.expect(Deadline(60).wait { ![count, nil].contains(try? move.ask("GET", "a:count")) }, "the import stands still")
            }
            let log = cluster.directory + "/import.log"
            for _ in 0..<5 {
                let follower = try ChildProcess(move.arguments(move.url), standardError: log)
                waitForProgress()
                follower.killAndWait()
            }
            let follower = try ChildProcess(move.arguments(move.url), standardError: log + ".last")
            defer { follower.killAndWait() }
            // Progress may still come from the killed import, so wait until this one has learned the other nodes' addresses.
            cluster.expect(
                Deadline(60).wait { (try? String(contentsOfFile: log + ".last", encoding: .utf8))?.contains("follows") == true }, "no start"
            )
            waitForProgress()
            cluster.kill([cluster.nodes[0]])
            for _ in 0..<3 { waitForProgress() }
            try cluster.start(cluster.nodes[0])
            cluster.waitUntilServing(seconds: 60)
            isOver.store(true, ordering: .relaxed)
            load.join()
            try move.send([["XREADGROUP", "GROUP", "g", "d", "COUNT", "2", "STREAMS", "b:stream", ">"]])
            try move.expect(move.url, "--cut-over", saying: ["is complete"])
            cluster.expect(follower.wait(seconds: 30) == .exited(0), "the follower has not ended well")
            for key in try move.ask("KEYS", "?:ready:*").items { _ = try move.ask("DEL", key.text ?? "") }
            try move.expect(move.url, "--check", saying: [" 0 differences"])
            cluster.expect(try move.ask("DBSIZE") == RESPClient.ask(move.redis.address, ["DBSIZE"]), "a marker is left")
            cluster.expect(
                try move.ask("PEXPIRETIME", "a:text") == RESPClient.ask(move.redis.address, ["PEXPIRETIME", "a:text"]), "a TTL is held")

            for change in [
                ["LSET", "a:list", "2000", "x"], ["SET", "a:more", "1"], ["PERSIST", "a:text"], ["XACK", "b:stream", "g", "2-1"],
            ] {
                _ = try RESPClient.ask(cluster.nodes[1].client, change)
            }
            try move.send([["XGROUP", "CREATE", "b:empty", "g", "$", "MKSTREAM"]])
            try move.expect(move.url, "--check", ends: 1, saying: ["a:list", "a:more", "a:text", "b:stream", "b:empty", " 5 differences"])
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func importFromReplicaTracksDatabaseAndDetectsFailures() async throws {
        try await withCluster(try Cluster(settings: "limits: { value-bytes: 100 }")) { cluster in
            let move = try Move(cluster)
            defer { move.redis.stop() }
            try FileManager.default.createDirectory(atPath: cluster.directory + "/replica", withIntermediateDirectories: false)
            let replica = try RedisServer(in: cluster.directory + "/replica")
            defer { replica.stop() }
            _ = try RESPClient.ask(replica.address, ["CONFIG", "SET", "repl-diskless-sync-delay", "0"])
            _ = try RESPClient.ask(replica.address, ["REPLICAOF", move.redis.address.host, "\(move.redis.address.port)"])
            cluster.expect(
                Deadline(30).wait { (try? RESPClient.ask(replica.address, ["ROLE"]))?.items.dropFirst(3).first?.text == "connected" },
                "no replica")
            let (source, log, long) = ("redis://\(replica.address)", cluster.directory + "/import.log", String(repeating: "x", count: 60))
            func write(_ words: String...) throws { try move.send([["SELECT", "3"], words, ["WAIT", "1", "0"]]) }
            func follow() throws -> ChildProcess {
                unlink(log)
                let follower = try ChildProcess(move.arguments(source, ["--skip-unsupported"]), standardError: log)
                cluster.expect(
                    Deadline(60).wait { (try? String(contentsOfFile: log, encoding: .utf8))?.contains("follows") == true }, "no copy")
                return follower
            }
            try write("SET", "a:log", long)
            try follow().killAndWait()
            try move.expect(source, "--check", ends: 1, saying: [" 0 differences", "has not been cut over"])
            try write("APPEND", "a:log", long)
            for _ in 0..<2 { try move.expect(source, "--cut-over", ends: 78, saying: ["APPEND 'a:log' in database 3"]) }
            let follower = try follow()
            defer { follower.killAndWait() }
            _ = try move.ask("FLUSHALL")
            try write("SET", "a:more", "1")
            cluster.expect(follower.wait(seconds: 60) == .exited(78), "the import goes on after its keys were deleted")
            try move.expect(source, "--cut-over", ends: 78, saying: ["no longer has"])
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func fileImportIsAllOrNothingAndExportHasSameKeys() async throws {
        try await withCluster { cluster in
            let move = try Move(cluster)
            defer { move.redis.stop() }
            try move.fill()
            try move.send([["SET", "nowhere", "1"], ["SAVE"]])
            let (dump, damaged) = (cluster.directory + "/dump.rdb", cluster.directory + "/damaged.rdb")
            try move.expect(dump, ends: 78, saying: ["'nowhere': no shard owns the key", "nothing was written"])
            var bytes = try Data(contentsOf: URL(fileURLWithPath: dump))
            bytes[bytes.count - 1] ^= 1
            try bytes.write(to: URL(fileURLWithPath: damaged))
            try move.expect(damaged, "--skip-unsupported", ends: 74, saying: ["checksum"])
            try bytes.prefix(9000).write(to: URL(fileURLWithPath: damaged))
            try move.expect(damaged, ends: 74, saying: ["is cut off"])
            cluster.expect(try move.ask("DBSIZE") == .integer(0), "a refused import has written")
            try (Data(contentsOf: URL(fileURLWithPath: dump)) + Data(count: 40)).write(to: URL(fileURLWithPath: dump))
            try move.expect(dump, "--skip-unsupported", saying: ["without 1 key", "40 bytes behind the end"])
            try move.expect(dump, "--skip-unsupported", ends: 78, saying: ["already: add to"])

            // When the AOF is read, the key's first TTL has expired and its second has not.
            let folder = cluster.directory + "/aof"
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
            try move.send([["DEL", "nowhere"], ["SAVE"]])
            try FileManager.default.copyItem(atPath: dump, toPath: folder + "/the base.rdb")
            let changes = [
                ["SELECT", "0"], ["SET", "a:session", "kept", "PXAT", "1000"], ["SET", "a:gone", "1", "PXAT", "1000"],
                ["PEXPIREAT", "a:session", "4102444800000"], ["MULTI"], ["INCR", "a:count"], ["INCR", "b:count"], ["EXEC"],
            ]
            let unfinished = [["MULTI"], ["INCR", "a:count"]]
            // Each command depends on one in another database.
            let moves = (0..<40).flatMap {
                [["SET", "a:\($0)", "5"], ["MOVE", "a:\($0)", "1"], ["SELECT", "1"], ["INCR", "a:\($0)"], ["SELECT", "0"]]
            }
            try Data(Array("#TS:1\r\n".utf8) + (changes + moves + unfinished).flatMap(Reply.request)).write(
                to: URL(fileURLWithPath: folder + "/changes.aof"))
            try "file changes.aof seq 1 type i\r\nfile \"the base.rdb\" seq 1 type b\r\n"
                .write(toFile: folder + "/aof.manifest", atomically: true, encoding: .utf8)
            try move.expect(folder, "--flush")
            try move.send([["SET", "a:session", "kept", "PXAT", "4102444800000"], ["INCR", "a:count"], ["INCR", "b:count"]] + moves)
            try move.expect(move.url, "--check", saying: [" 0 differences"])

            let (backup, back) = (cluster.directory + "/backup", cluster.directory + "/back")
            try FileManager.default.createDirectory(atPath: back, withIntermediateDirectories: false)
            _ = try Program.run([DecreeExecutable.path, "backup", "--endpoint", "\(cluster.nodes[0].client)", "--out", backup])
            let export = try Program.run([DecreeExecutable.path, "export", "--from", backup, "--out", back + "/dump.rdb"])
            cluster.expect(export.ending == .exited(0), export.output)
            let again = try RedisServer(in: back)
            defer { again.stop() }
            _ = try RESPClient.ask(again.address, ["CONFIG", "SET", "repl-diskless-sync", "no"])
            try move.expect("redis://\(again.address)", "--check", saying: ["51 keys and 1 function library compared: 0 differences"])
        }
    }
}
