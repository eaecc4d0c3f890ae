import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(5))) func applySwitchesReadLeasesOnAndOffWithoutARestart() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            let far = cluster.nodes[2]
            // A restart would close this connection.
            let connection = try RESPClient(far.client, seconds: 20)
            func setting() throws -> String? { try connection.ask(["CONFIG", "GET", "reads"]).items.last?.text }
            func shows(_ part: String, in text: () -> String?) {
                cluster.expect(Deadline(60).wait { text()?.contains(part) == true }, "'\(part)' is missing in \(text() ?? "nothing")")
            }
            try cluster.apply(shards: Cluster.usualShards.replacing("leader: dc1", with: "leader: dc1, reads: everywhere"))
            cluster.expectHolders(2, 0)
            cluster.expect(try setting() == "quorum", "CONFIG GET shows the setting of a shard")
            shows("follower, read lease") { try? cluster.succeed("status", "--endpoint", "\(far.client)") }
            shows("follower, read lease") { HTTPClient.get("/cluster.json", from: far.http)?.body }
            shows("decree_shard_read_lease{shard=\"shard1\"} 1") { HTTPClient.get("/metrics", from: far.http)?.body }
            shows("reads=everywhere,read_lease=yes") { try? connection.ask(["INFO"]).text }

            try cluster.apply(shards: Cluster.usualShards, settings: "reads: everywhere\n")
            cluster.expectHolders(2, 2)
            cluster.expect(try setting() == "everywhere", "CONFIG GET does not follow")
            try cluster.apply(shards: Cluster.usualShards, settings: "reads: lease\n")
            cluster.expectHolders(0, 0)
            try cluster.apply(shards: Cluster.usualShards)
            cluster.expect(try setting() == "quorum", "CONFIG GET does not follow back")

            let isForwarded = Deadline(60).wait {
                cluster.insist("GET", "a", at: 2)
                return cluster.forwardedCount ?? 0 > 0
            }
            cluster.expect(isForwarded, "no read counts as forwarded")
            let count = cluster.forwardedCount ?? 0
            shows("decree_shard_forwarded_reads_total{shard=\"shard1\"} \(count)\n") { HTTPClient.get("/metrics", from: far.http)?.body }
            cluster.expect(try connection.ask(["INFO", "stats"]).text?.contains(/forwarded_reads:[1-9]/) == true, "INFO lacks the count")
        }
    }

    @Test(.timeLimit(.minutes(5))) func readLeaseHoldersAnswerLocallyAndClusterSurvivesTheirCrash() async throws {
        try await withCluster(try Cluster(settings: "reads: everywhere\n")) { cluster in
            try cluster.startServing()
            cluster.expectHolders(2, 2)
            cluster.expectLocalReads()
            cluster.kill([cluster.nodes[2]])
            cluster.insist("SET", "a:missed", "1")
            cluster.expect(cluster.insist("GET", "a:missed", at: 1).text == "1", "the other holder lacks a write")
            cluster.expectHolders(1, 1)
            try cluster.start(cluster.nodes[2])
            cluster.expect(cluster.insist("GET", "a:missed", at: 2).text == "1", "the restarted holder answers from its old table")
            cluster.expectHolders(2, 2)
            cluster.expectLocalReads()
        }
    }

    @Test(.timeLimit(.minutes(5))) func demoSimulatesLatencyAndSupportsReadLeases() throws {
        let directory = NSTemporaryDirectory() + "decree-demo-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let (port, file) = (Int(FreePorts.pick(203)[0]), directory + "/cluster.yaml")
        let far = SocketAddress(host: "127.0.0.1", port: UInt16(port + 2))
        func write() -> Bool { (try? RESPClient.ask(far, ["SET", "a", "1"], seconds: 20)) == .ok }
        func run(_ options: [String], _ body: () throws -> Void) throws {
            let words = [DecreeExecutable.path, "demo", "--data", directory, "--port", "\(port)"] + options
            let demo = try ChildProcess(words, standardError: directory + "/demo.log")
            defer { demo.killAndWait() }
            try #require(Deadline(60).wait(until: write))
            try body()
            demo.signal(SIGTERM)
            #expect(demo.wait(seconds: 60) == .exited(0))
        }
        try run(["--distance", "30ms"]) {
            let start = monotonicNanoseconds()
            #expect(Deadline(60).wait(until: write) && monotonicNanoseconds() - start >= 30_000_000)
            try (String(contentsOfFile: file, encoding: .utf8) + "reads: everywhere\n").write(
                toFile: file, atomically: true, encoding: .utf8)
            #expect(try Program.run([DecreeExecutable.path, "apply", "--config", file], seconds: 120).ending == .exited(0))
            #expect(Deadline(60).wait { NodeStatus.ask(far)?.shard("shard1")?.holdsReadLease == true })
        }
        // The map now has the relay's addresses. Without the relay, the nodes must still find each other.
        try run([]) {}
    }
}

extension Cluster {
    fileprivate var forwardedCount: Int? { status(nodes[2])?.shard("shard1")?.forwardedReadCount }

    fileprivate func expectHolders(_ counts: Int..., location: SourceLocation = #_sourceLocation) {
        for (shard, count) in zip(["shard1", "shard2"], counts) {
            expect(Deadline(60).wait { holderCount(of: shard) == count }, "\(shard) does not get \(count) holders", location)
        }
    }

    /// Expects dc3 to answer reads while the other nodes are paused. Retries, since on a busy machine its lease may expire first. No
    /// attempt may return a stale value.
    fileprivate func expectLocalReads(_ location: SourceLocation = #_sourceLocation) {
        let isLocal = Deadline(90).wait {
            guard holderCount(of: "shard1") == 2, leader(of: "shard1") == nodes[0], let before = forwardedCount else { return false }
            let text = UUID().uuidString
            let value = Reply.bulk(Array(text.utf8))
            // Each attempt uses a new script, since a node stops running a script locally once it has had to forward it to the leader.
            let script = "return redis.call('GET', KEYS[1]) -- \(text)"
            let reads: [(commands: [[String]], reply: Reply)] = [
                ([["GET", "a"]], value), ([["HVALS", "a:hash"]], .array([value])), ([["LRANGE", "a:list", "0", "0"]], .array([value])),
                ([["MULTI"], ["GET", "a"], ["HGET", "a:hash", "f"], ["EXEC"]], .array([value, value])),
                ([["EVAL", script, "1", "a"]], value), ([["EVAL_RO", script, "1", "a"]], value),
            ]
            insist("HSET", "a:hash", "f", text, at: 1)
            insist("LPUSH", "a:list", text, at: 1)
            insist("SET", "a", text)
            // This read may have to wait until the leader reports the last write as chosen.
            expect(insist("GET", "a", at: 2) == value, "a holder lacks an acknowledged write", location)
            for node in nodes.prefix(2) { pause(node) }
            defer { for node in nodes.prefix(2) { resume(node) } }
            for (commands, expected) in reads {
                guard let reply = try? RESPClient(nodes[2].client, seconds: 1).lastReplies([commands]).first, !reply.isRefusal else {
                    return false
                }
                expect(reply == expected, "\(commands): \(reply.shown)", location)
            }
            return forwardedCount == before
        }
        expect(isLocal, "a holder does not answer alone", location)
    }
}
