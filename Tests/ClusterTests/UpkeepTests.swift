import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func shardAddedForUnownedKeysGetsFunctionLibraries() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            cluster.insist("FUNCTION", "LOAD", "#!lua name=own\nredis.register_function('one', function() return 1 end)")
            let shards = Cluster.usualShards + "\n  digits: { keys: \"0..:\" }"
            try cluster.apply(shards: shards)
            cluster.insist("MSET", "1", "x", "a:1", "y")
            cluster.expect(cluster.insist("FCALL", "one", "1", "1", at: 1) == .integer(1), "the new shard lacks the library")
            // The operator's own file lacks what decree apply has added.
            cluster.kill([cluster.nodes[2]])
            try cluster.writeConfiguration(shards: shards)
            try cluster.start(cluster.nodes[2])
            cluster.expect(cluster.insist("KEYS", "*1", at: 2).items.compactMap(\.text).contains("1"), "the new shard is not scanned")
        }
    }

    @Test(.timeLimit(.minutes(3))) func replaceRecreatesReplicasThatOutdatedClusterFileOmits() async throws {
        let shards = "  all: { keys: \"*\", nodes: [dc1, dc2, dc3] }"
        try await withCluster(try Cluster(nodeCount: 4, shards: shards)) { cluster in
            try cluster.startAll()
            cluster.insist("SET", "kept", "1")
            let (node, endpoint) = (cluster.nodes[3], ["--endpoint", "\(cluster.nodes[0].client)"])
            try cluster.succeed("balance", "--config", cluster.configuration, "--drain", "dc3", "--apply")
            let drained = try String(contentsOfFile: cluster.configuration, encoding: .utf8)
            cluster.expect(drained.contains("nodes: [dc1, dc2, dc4]"), drained)
            cluster.kill([node])
            try FileManager.default.removeItem(atPath: cluster.data(of: node))
            try cluster.writeConfiguration(shards: shards)
            try cluster.start(node)
            let isNamed = Deadline(30).wait {
                (try? Program.run([DecreeExecutable.path, "status"] + endpoint))?.output.contains("(dc4) has lost its replica of all")
                    == true
            }
            cluster.expect(isNamed, "decree status does not miss the replica")
            try cluster.decree(["replace", "--node", "dc4"] + endpoint)
            cluster.kill([cluster.nodes[1]])
            cluster.expect(cluster.insist("INCR", "kept") == .integer(2), "dc4 does not vote")
        }
    }

    @Test(.timeLimit(.minutes(3))) func balanceCommandSpreadsLeadersAndSplitsShards() async throws {
        let shards = "  # all at first\n" + ["a", "b", "c"].map { "  s\($0): { keys: \"\($0)*\", leader: dc1 }" }.joined(separator: "\n")
        try await withCluster(try Cluster(shards: shards)) { cluster in
            try cluster.startServing()
            let balance = ["balance", "--config", cluster.configuration, "--apply"]
            try cluster.decree(balance)
            let isSpread = Deadline(30).wait { Set(["sa", "sb", "sc"].compactMap(cluster.leader)).count == 3 }
            cluster.expect(isSpread, "one node leads several shards")
            // A sparse file makes an empty shard look large. It has no split point, so the advice to split it can't be applied.
            try cluster.script("for shard in dc?/sc; do truncate -s 1100M $shard/snapshots/filler; done", says: "")
            try cluster.decree(balance + ["--split", "sa"])
            cluster.expect(cluster.leader(of: "sa-2") != nil, "the shard is not split")
            let isAdvised = try Deadline(30).wait { try cluster.decree(balance.dropLast()).contains("sc: split it") }
            cluster.expect(isAdvised, "no split is advised")
            cluster.expect(try cluster.decree(balance, endsWith: 69).contains("sc has no middle"), "the cause is not named")
            let text = try String(contentsOfFile: cluster.configuration, encoding: .utf8)
            cluster.expect(text.contains("# all at first") && text.contains("from: sa"), text)
            try (text + "reads: quorum\n").write(toFile: cluster.configuration, atomically: true, encoding: .utf8)
            cluster.expect(try cluster.decree(balance, endsWith: 78).contains("apply it first"), "an operator's edit is applied")
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: Program.path(of: "curl") != nil, "no curl"))
    func httpPortRequiresLoginAndReportsCertificateExpiry() async throws {
        let users = "users: |\n  user watcher on >secret +decree|status\n  user app on >secret ~* +@read\n"
        try await withCluster(try Cluster(nodeCount: 2, settings: "tls: certificates\nmonitoring: users\n" + users)) { cluster in
            let folder = cluster.directory + "/certificates"
            try cluster.succeed("certificates", "--config", cluster.configuration, "--out", folder, "--days", "20")
            try cluster.startAll()
            func get(_ path: String, _ login: String...) -> String {
                let words = ["curl", "-s", "--noproxy", "*", "-w", "%{http_code}", "--cacert", folder + "/authority.pem"]
                return (try? Program.run(words + login.flatMap { ["-u", $0] } + ["https://\(cluster.nodes[0].http)\(path)"]).output) ?? ""
            }
            cluster.expect(Deadline(60).wait { get("/ready").hasSuffix("200") }, "it is not ready: \(get("/ready"))")
            for login in ["watcher:wrong", "app:secret", "nobody:"] {
                cluster.expect(get("/metrics", login).hasSuffix("401"), "\(login) gets in")
            }
            cluster.expect(get("/node.json").hasSuffix("401"), "no login is needed")
            cluster.expect(
                get("/metrics", "watcher:secret").contains("decree_certificate_expiry_seconds{certificate=\"authority\"}"), "no metric")
            let isRead = Deadline(30).wait { get("/cluster.json", "watcher:secret").contains("dc2's certificate expires in 19 days") }
            cluster.expect(isRead, "the other node is not read: \(get("/cluster.json", "watcher:secret"))")
            cluster.expect(HTTPClient.get("/health", from: cluster.nodes[0].http) == nil, "plain HTTP is answered")
        }
    }

    @Test(.timeLimit(.minutes(3))) func foreignCertificateIsReportedAndNeverFallsBackToPlainText() async throws {
        try await withCluster(try Cluster(nodeCount: 2, settings: "tls: { certificates: own, plain: accept }")) { cluster in
            let (own, other) = (cluster.directory + "/own", cluster.directory + "/other")
            for folder in [own, other] { try cluster.succeed("certificates", "--config", cluster.configuration, "--out", folder) }
            try cluster.succeed("check", "--config", cluster.configuration)
            for name in ["dc2.pem", "dc2.key"] { rename("\(other)/\(name)", "\(own)/\(name)") }
            let found = try cluster.decree(["check", "--config", cluster.configuration], endsWith: 78)
            cluster.expect(found.contains("the certificate of dc2 is not from this cluster's authority"), found)
            try cluster.startAll()
            let isRefusedAgain = Deadline(30).wait {
                let text = HTTPClient.get("/metrics", from: cluster.nodes[0].http)?.body ?? ""
                return text.firstMatch(of: /refused_total\{reason="certificate"\} (\d+)/).flatMap { Int($0.1) } ?? 0 >= 8
            }
            cluster.expect(isRefusedAgain && cluster.leader(of: "shard1") == nil, "the nodes have fallen back to plain TCP")
        }
    }
}
