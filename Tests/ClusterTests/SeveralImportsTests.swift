import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Foundation
import Testing

/// Two Redis servers and a Decree cluster. If they form a Redis Cluster, the first owns the hash tag `{b}`, and the second `{a}`.
private struct TwoSources: Sendable {
    let cluster: Cluster
    private(set) var servers: [RedisServer] = []

    init(_ cluster: Cluster, areCluster: Bool) throws {
        self.cluster = cluster
        try cluster.startAll()
        cluster.waitUntilServing(seconds: 60)
        _ = try ask("FLUSHALL")
        var bus = ""
        for _ in 0..<2 { bus = try addServer(isInCluster: areCluster) }
        guard areCluster else { return }
        try send(0, "CLUSTER", "ADDSLOTSRANGE", "0", "8191")
        try send(1, "CLUSTER", "ADDSLOTSRANGE", "8192", "16383")
        try send(0, "CLUSTER", "MEET", "127.0.0.1", "\(servers[1].address.port)", bus)
        for index in 0..<2 { wait("no Redis Cluster") { try send(index, "CLUSTER", "INFO").text?.contains("cluster_state:ok") == true } }
    }

    /// Starts a server, and returns the port of its cluster bus.
    private mutating func addServer(isInCluster: Bool) throws -> String {
        let folder = cluster.directory + "/redis\(servers.count)"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
        let bus = "\(FreePorts.pick(1)[0])"
        let options = isInCluster ? ["--cluster-enabled", "yes", "--cluster-port", bus] : []
        servers.append(try RedisServer(in: folder, options: options + ["--repl-diskless-sync-delay", "0"]))
        return bus
    }

    /// Adds a third server, as a replica of the one at `index`.
    mutating func addReplica(of index: Int) throws {
        let bus = try addServer(isInCluster: true)
        let id = try send(index, "CLUSTER", "MYID").text ?? ""
        try send(index, "CLUSTER", "MEET", "127.0.0.1", "\(servers[2].address.port)", bus)
        wait("no replica") { try send(2, "CLUSTER", "REPLICATE", id) == .ok }
        wait("no link") { try send(2, "INFO", "replication").text?.contains("master_link_status:up") == true }
    }

    /// Makes the second server a replica of the first.
    func replicate() throws {
        try send(1, "REPLICAOF", "127.0.0.1", "\(servers[0].address.port)")
        wait("no link") { try send(1, "INFO", "replication").text?.contains("master_link_status:up") == true }
    }

    func stop() { for server in servers { server.stop() } }

    func wait(_ failure: String, until holds: () throws -> Bool) { cluster.expect(Deadline(60).wait { (try? holds()) == true }, failure) }

    func ask(_ words: String...) throws -> Reply { try RESPClient.ask(cluster.nodes[0].client, words) }

    @discardableResult func send(_ index: Int, _ words: String...) throws -> Reply {
        let reply = try RESPClient.ask(servers[index].address, words)
        if case .error(let text) = reply { throw HarnessFailure(description: "\(words): \(text)") }
        return reply
    }

    func folder(_ index: Int) -> String { cluster.directory + "/import\(index)" }

    private func arguments(_ index: Int) -> [String] {
        let source = "redis://\(servers[index].address)"
        return [DecreeExecutable.path, "import", "--from", source, "--endpoint", "\(cluster.nodes[0].client)", "--data", folder(index)]
    }

    func follow(_ index: Int, options: [String] = ["--merge"]) throws -> ChildProcess {
        let log = folder(index) + ".log"
        let process = try ChildProcess(arguments(index) + options, standardError: log)
        wait("no copy") { try String(contentsOfFile: log, encoding: .utf8).contains("follows") }
        return process
    }

    func expect(_ index: Int, _ options: String..., ends code: Int32 = 0, saying text: String) throws {
        let (ending, output) = try Program.run(arguments(index) + options, seconds: 120)
        cluster.expect(ending == .exited(code) && output.contains(text), "\(options) ended with \(ending): \(output)")
    }

    func hasTrueTTL(_ key: String, of index: Int) throws -> Bool { try ask("PEXPIRETIME", key) == send(index, "PEXPIRETIME", key) }

    func moveSlot(of key: String, from old: Int, to new: Int) throws {
        guard case .integer(let slot) = try send(old, "CLUSTER", "KEYSLOT", key) else { throw HarnessFailure(description: "no slot") }
        let ids = try (0..<2).map { try send($0, "CLUSTER", "MYID").text ?? "" }
        try send(new, "CLUSTER", "SETSLOT", "\(slot)", "IMPORTING", ids[old])
        try send(old, "CLUSTER", "SETSLOT", "\(slot)", "MIGRATING", ids[new])
        try send(old, "MIGRATE", "127.0.0.1", "\(servers[new].address.port)", key, "0", "30000")
        for index in [new, old] { try send(index, "CLUSTER", "SETSLOT", "\(slot)", "NODE", ids[new]) }
    }
}

extension ClusterTests {
    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func importIsNotCutOverWhileFollowingFormerPrimary() async throws {
        try await withCluster { cluster in
            let sources = try TwoSources(cluster, areCluster: false)
            defer { sources.stop() }
            try sources.replicate()
            try FileManager.default.createSymbolicLink(atPath: sources.folder(1), withDestinationPath: sources.folder(0))
            let follower = try sources.follow(0)
            defer { follower.killAndWait() }
            try sources.send(0, "SET", "a:key", "1")
            sources.wait("no replica") { try sources.send(1, "GET", "a:key").text == "1" }
            try sources.send(1, "REPLICAOF", "NO", "ONE")
            try sources.send(1, "SET", "a:key", "2")
            try sources.expect(1, "--cut-over", ends: 69, saying: "stop that import")
            follower.killAndWait()
            sources.servers[0].stop()
            try sources.follow(1).killAndWait()
            try sources.send(1, "SET", "a:key", "3")
            // The import remembers the promoted replica.
            try sources.expect(0, "--cut-over", saying: "is complete")
            cluster.expect(try sources.ask("GET", "a:key").text == "3", "a change is lost")
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func scanImportRefusesCutOverIfSourceReplicaLostItsPrimary() async throws {
        try await withCluster { cluster in
            let sources = try TwoSources(cluster, areCluster: false)
            defer { sources.stop() }
            for index in 0..<2 { try sources.send(index, "ACL", "SETUSER", "default", "-psync", "-sync") }
            try sources.send(1, "REPLICAOF", "127.0.0.1", "\(sources.servers[0].address.port)")
            try sources.expect(1, "--cut-over", ends: 69, saying: "has lost its primary")
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func interruptedCutOverResumesForAllPrimaries() async throws {
        try await withCluster { cluster in
            let sources = try TwoSources(cluster, areCluster: true)
            defer { sources.stop() }
            for (index, key) in ["a:{b}", "a:{a}"].enumerated() { try sources.send(index, "SET", key, "1") }
            let follower = try sources.follow(0, options: [])
            sources.wait("no copy") { try sources.ask("EXISTS", "a:{a}", "a:{b}") == .integer(2) }
            follower.killAndWait()
            let stranger = "redis://\(cluster.nodes[0].client)"
            try sources.expect(0, "--abandon", "--from", stranger, ends: 78, saying: "has an unfinished import")
            let path = sources.folder(0) + "/slots-0/import.json"
            try String(contentsOfFile: path, encoding: .utf8).replacingOccurrences(of: "\"writing\"", with: "\"finishing\"")
                .write(toFile: path, atomically: true, encoding: .utf8)
            try sources.expect(0, saying: " has 2 keys")
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func redisClusterIsImportedEvenIfPrimaryForbidsReplication() async throws {
        try await withCluster { cluster in
            let sources = try TwoSources(cluster, areCluster: true)
            defer { sources.stop() }
            try sources.send(1, "ACL", "SETUSER", "default", "-@dangerous")
            let tags = ["{b}", "{a}"]
            for (index, tag) in tags.enumerated() {
                try sources.send(index, "SET", "a:gone\(tag)", "1")
                try sources.send(index, "RPUSH", "b:list\(tag)", "1", "2")
            }
            let first = try sources.follow(1, options: [])
            sources.wait("no copy") { try sources.ask("EXISTS", "b:list{a}", "b:list{b}") == .integer(2) }
            first.killAndWait()
            for (index, tag) in tags.enumerated() {
                try sources.send(index, "DEL", "a:gone\(tag)")
                try sources.send(index, "LMOVE", "b:list\(tag)", "a:list\(tag)", "LEFT", "LEFT")
                try sources.send(index, "EXPIRE", "b:list\(tag)", "9000")
            }
            let second = try sources.follow(1, options: [])
            defer { second.killAndWait() }
            sources.wait("no changes") { try sources.ask("EXISTS", "a:list{a}", "a:list{b}") == .integer(2) }
            try sources.expect(1, "--cut-over", saying: " has 4 keys")
            try sources.expect(0, "--check", saying: "4 keys and 0 function libraries compared: 0 differences")
            cluster.expect(!FileManager.default.fileExists(atPath: sources.folder(1)), "the folder is left")
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func importResumesAtPromotedReplicaButNotAtUnrelatedServer() async throws {
        try await withCluster { cluster in
            let sources = try TwoSources(cluster, areCluster: false)
            defer { sources.stop() }
            try sources.follow(0).killAndWait()
            try FileManager.default.moveItem(atPath: sources.folder(0), toPath: sources.folder(1))
            try sources.expect(1, "--cut-over", ends: 78, saying: "has an unfinished import")
            try FileManager.default.moveItem(atPath: sources.folder(1), toPath: sources.folder(0))
            try sources.replicate()
            try sources.send(0, "INCR", "a:count")
            let follower = try sources.follow(0)
            sources.wait("the import stands still") { try sources.ask("GET", "a:count").text == "1" }
            follower.killAndWait()
            try sources.send(0, "INCR", "a:count")
            sources.wait("no replica") { try sources.send(1, "GET", "a:count").text == "2" }
            try sources.send(1, "REPLICAOF", "NO", "ONE")
            try sources.send(1, "INCR", "a:count")
            try FileManager.default.moveItem(atPath: sources.folder(0), toPath: sources.folder(1))
            try sources.expect(1, "--cut-over", saying: "is complete")
            cluster.expect(try sources.ask("GET", "a:count").text == "3", "a change is lost or doubled")
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"), arguments: [false, true])
    func cutOverLeavesTTLsOfOtherImportsSuspended(areCluster: Bool) async throws {
        try await withCluster { cluster in
            let sources = try TwoSources(cluster, areCluster: areCluster)
            defer { sources.stop() }
            for (index, key) in ["a:{b}", "a:{a}"].enumerated() {
                try sources.send(index, "SET", key, "1", "EX", "9000")
                try sources.follow(index).killAndWait()
            }
            try sources.expect(0, "--cut-over", saying: areCluster ? "not cut over yet: \(sources.servers[1].address)" : "is complete")
            cluster.expect(try sources.hasTrueTTL("a:{b}", of: 0), "the import's own TTL is held")
            cluster.expect(try !sources.hasTrueTTL("a:{a}", of: 1), "a key of the other import can expire")
            try sources.expect(1, "--cut-over", saying: "is complete")
            cluster.expect(try sources.hasTrueTTL("a:{a}", of: 1), "the last import's TTL is held")
            cluster.expect(try sources.ask("DBSIZE") == .integer(2), "a marker is left")
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func redisClusterImportStopsIfSlotsMoved() async throws {
        try await withCluster { cluster in
            let sources = try TwoSources(cluster, areCluster: true)
            defer { sources.stop() }
            for step in ["--plan", "--check", "--cut-over"] {
                try sources.expect(0, step, saying: "\(sources.servers[1].address)")
            }
            try sources.send(0, "SET", "a:{b}", "1")
            try sources.send(1, "SET", "a:{a}", "1")
            for index in 0..<2 { try sources.follow(index).killAndWait() }
            try sources.moveSlot(of: "a:{b}", from: 0, to: 1)
            try sources.expect(0, "--cut-over", ends: 78, saying: "have moved")
            try sources.expect(0, "--cut-over", "--without-source", ends: 78, saying: "have moved")
            // Once the slot is back, only the replication stream shows that it moved.
            try sources.moveSlot(of: "a:{b}", from: 1, to: 0)
            try sources.expect(1, "--cut-over", "--skip-unsupported", ends: 78, saying: "have moved")
            for index in 0..<2 { try sources.expect(index, "--abandon", saying: "is abandoned") }

            // A slot moves between two imports, so that neither snapshot has its key.
            try sources.expect(0, "--merge", "--cut-over", saying: "not cut over yet")
            try sources.moveSlot(of: "a:{a}", from: 1, to: 0)
            try sources.expect(1, "--merge", "--cut-over", ends: 78, saying: "have moved")
            try sources.expect(0, "--abandon", saying: "is abandoned")
            try sources.expect(0, "--merge", "--cut-over", saying: "not cut over yet")
            try sources.expect(1, "--merge", "--cut-over", saying: " has 2 keys")
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func importRefusesCutOverAfterKeyMigratesBetweenSources() async throws {
        try await withCluster { cluster in
            let sources = try TwoSources(cluster, areCluster: false)
            defer { sources.stop() }
            try sources.send(0, "SET", "a:key", "1")
            try sources.follow(0).killAndWait()
            try sources.send(0, "MIGRATE", "127.0.0.1", "\(sources.servers[1].address.port)", "a:key", "0", "30000")
            try sources.expect(1, "--merge", "--cut-over", saying: "is complete")
            try sources.expect(0, "--cut-over", ends: 78, saying: "import that one again")
            try sources.expect(0, "--cut-over", "--skip-unsupported", saying: "without 1 key or command")
            try sources.expect(1, "--merge", "--cut-over", saying: " has 1 key")
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func importFromReplicaRefusesCutOverDuringResharding() async throws {
        try await withCluster { cluster in
            var sources = try TwoSources(cluster, areCluster: true)
            defer { sources.stop() }
            try sources.addReplica(of: 0)
            try sources.expect(2, "--merge", "--plan", saying: "can take all")
            try sources.send(0, "CLUSTER", "SETSLOT", "0", "MIGRATING", try sources.send(1, "CLUSTER", "MYID").text ?? "")
            try sources.expect(2, "--merge", "--cut-over", ends: 69, saying: "let the resharding end")
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func importDoesNotCountAsReplicaForWaitOrFailover() async throws {
        try await withCluster { cluster in
            let sources = try TwoSources(cluster, areCluster: false)
            defer { sources.stop() }
            let follower = try sources.follow(0)
            defer { follower.killAndWait() }
            let client = try RESPClient(sources.servers[0].address, seconds: 30)
            try client.send([["SET", "a:key", "1"]])
            sources.wait("the import stands still") { try sources.ask("GET", "a:key").text == "1" }
            try client.send([["WAIT", "1", "1000"]])
            cluster.expect(try [client.reply(), client.reply()] == [.ok, .integer(0)], "WAIT counts the import")
            try sources.send(1, "REPLICAOF", "127.0.0.1", "\(sources.servers[0].address.port)")
            sources.wait("no replica") { try sources.send(1, "GET", "a:key").text == "1" }
            try sources.send(0, "FAILOVER")
            sources.wait("the replica does not take over") { try sources.send(1, "SET", "a:key", "2") == .ok }
            sources.wait("the import does not go on") { try sources.ask("GET", "a:key").text == "2" }
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: RedisServer.program != nil, "no Redis"))
    func importCanBeAbandonedAfterItsStateDirectoryIsLost() async throws {
        try await withCluster { cluster in
            let sources = try TwoSources(cluster, areCluster: false)
            defer { sources.stop() }
            try sources.send(0, "SET", "a:key", "1", "EX", "9000")
            try sources.follow(0).killAndWait()
            try FileManager.default.removeItem(atPath: sources.folder(0))
            try sources.expect(0, "--merge", "--cut-over", ends: 78, saying: "--abandon")
            try sources.expect(0, "--abandon", saying: "is abandoned")
            cluster.expect(try sources.hasTrueTTL("a:key", of: 0), "the TTL is held")
            cluster.expect(try sources.ask("DBSIZE") == .integer(1), "a marker is left")
        }
    }

    @Test(.timeLimit(.minutes(3))) func importEvaluatesFieldExpiryGTAndLTAgainstOriginalTimes() async throws {
        try await withCluster { cluster in
            try cluster.startAll()
            cluster.waitUntilServing(seconds: 60)
            let (held, late, path) = (Int64(4_000_000_000_000), Int64(9_000_000_000_000), cluster.directory + "/changes.aof")
            let changes = [
                "FLUSHALL", "HSET a:h x 1 y 1 z 1", "HPEXPIREAT a:h \(held) FIELDS 2 x y", "HPEXPIREAT a:h \(late) GT FIELDS 3 x y z",
                "HPEXPIREAT a:h \(held) LT FIELDS 1 y",
            ]
            try Data(changes.flatMap { Reply.request($0.components(separatedBy: " ")) }).write(to: URL(fileURLWithPath: path))
            try cluster.succeed("import", "--from", path, "--endpoint", "\(cluster.nodes[0].client)", "--flush", "--data", path + ".import")
            let times = try RESPClient.ask(cluster.nodes[0].client, ["HPEXPIRETIME", "a:h", "FIELDS", "3", "x", "y", "z"])
            cluster.expect(times.items == [.integer(late), .integer(held), .integer(-1)], "\(times)")
        }
    }
}
