import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    private static let oneShard: String = "  shard1: { keys: \"*\" }"

    @Test(.timeLimit(.minutes(2))) func singleFileBackupIsRestoredUnlessDamaged() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: Self.oneShard)) { cluster in
            let (node, backup) = (cluster.nodes[0], cluster.directory + "/nightly.sqlite")
            try cluster.startServing()
            cluster.expect(try RESPClient.ask(node.client, ["SET", "a:kept", "precious"]) == .ok, "the write failed")
            let take = try Program.run([DecreeExecutable.path, "backup", "--endpoint", "\(node.client)", "--out", backup])
            cluster.expect(take.ending == .exited(0), "no backup: \(take)")
            cluster.kill(cluster.nodes)
            try FileManager.default.removeItem(atPath: cluster.data(of: node))

            func restore(_ path: String, _ shards: String, endsWith code: Int32, _ text: String) throws {
                try cluster.writeConfiguration(shards: shards)
                let place = ["--config", cluster.configuration, "--node", node.name, "--data", cluster.data(of: node)]
                let run = try Program.run([DecreeExecutable.path, "restore", "--from", path] + place)
                cluster.expect(run.ending == .exited(code) && run.output.contains(text), "\(path), \(shards): \(run)")
            }
            try restore(backup, "  shard1: { keys: \"b*\" }", endsWith: 78, "b*")
            try restore(backup, "  other: { keys: \"b*\" }", endsWith: 78, "it would be lost")
            try restore(backup, "  shard1: { keys: \"..b\" }\n  shard2: { keys: \"b..\" }", endsWith: 0, "copied into the 2 shards")
            try FileManager.default.removeItem(atPath: cluster.data(of: node))
            try restore(cluster.configuration, Self.oneShard, endsWith: 74, "decree backup")
            var bytes = try Data(contentsOf: URL(fileURLWithPath: backup))
            while let value = bytes.range(of: Data("precious".utf8)) { bytes[value.lowerBound] = 0 }
            try bytes.write(to: URL(fileURLWithPath: backup + ".damaged"))
            try restore(backup + ".damaged", Self.oneShard, endsWith: 74, ".damaged")
            try restore(backup, Self.oneShard, endsWith: 0, "as of slot")
            try cluster.startServing()
            cluster.expect(try RESPClient.ask(node.client, ["GET", "a:kept"]).text == "precious", "the value is gone")
        }
    }

    @Test(.timeLimit(.minutes(2))) func toolsPresentTheirClientCertificate() async throws {
        let settings = "tls: { certificates: certificates, clients: certified }\ncluster-mode: emulated"
        try await withCluster(try Cluster(nodeCount: 1, shards: Self.oneShard, settings: settings)) { cluster in
            let (folder, foreign) = (cluster.directory + "/certificates", cluster.directory + "/foreign")
            for words in [[folder], [folder, "--client", "ops"], [foreign], [foreign, "--client", "ops"]] {
                _ = try Program.run([DecreeExecutable.path, "certificates", "--config", cluster.configuration, "--out"] + words)
            }
            try cluster.startAll()
            let (endpoint, file) = (["--endpoint", "\(cluster.nodes[0].client)"], ["--config", cluster.configuration])
            let (trusting, own) = (["--tls", folder + "/authority.pem"], ["--certificate", folder + "/ops.pem"])
            func run(_ words: [String], endsWith code: Int32 = 0, _ text: String = "") throws {
                let run = try Program.run([DecreeExecutable.path] + words + trusting)
                cluster.expect(run.ending == .exited(code) && (text.isEmpty || run.output.contains(text)), "\(words): \(run)")
            }
            let backup = [DecreeExecutable.path, "backup", "--out", cluster.directory + "/backup"] + endpoint + trusting + own
            let isBackedUp = Deadline(60).wait(pollMilliseconds: 200) { (try? Program.run(backup))?.ending == .exited(0) }
            cluster.expect(isBackedUp, "no backup")
            try run(["status"] + endpoint + own + ["--key", folder + "/ops.key"], "shard1")
            if let tool = Program.path(of: "redis-cli") {
                let tls = ["--tls", "--cacert", trusting[1], "--cert", own[1], "--key", folder + "/ops.key"]
                let shards = try Program.run([tool, "-p", "\(cluster.nodes[0].client.port)"] + tls + ["CLUSTER", "SHARDS"])
                cluster.expect(shards.output.contains("tls-port\n\(cluster.nodes[0].client.port)"), "\(shards)")
            } else {
                print("skipped in part: no redis-cli")
            }
            try run(["apply", "--plan"] + file + own)
            try run(["balance"] + file + own)
            try run(["bench", "--clients", "2", "--warm-up", "0", "--seconds", "2"] + endpoint + own)
            try run(["status"] + endpoint, endsWith: 69, "--certificate")
            try run(["status", "--certificate", foreign + "/ops.pem"] + endpoint, endsWith: 69, "refuses this client's certificate")
            try run(["status", "--key", foreign + "/ops.key"] + endpoint + own, endsWith: 78, "does not belong")
            try run(["status", "--certificate", folder + "/none.pem"] + endpoint, endsWith: 78, "none.pem")

            // Replace the authority, so that the node refuses the certificate that the continuous backup started with.
            let follow = [DecreeExecutable.path, "backup", "--follow", "--out", cluster.followed] + endpoint + trusting + own
            let follower = try ChildProcess(follow, standardError: cluster.followed + ".log")
            defer { follower.killAndWait() }
            cluster.awaitFollower()
            cluster.kill(cluster.nodes)
            try cluster.script("cp foreign/* certificates", says: "")
            try cluster.startAll()
            cluster.awaitFollower()
        }
    }

    @Test(.timeLimit(.minutes(2))) func controlCharactersAreEscapedInLogsAndToolOutput() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: Self.oneShard)) { cluster in
            let node = cluster.nodes[0]
            let file = try String(contentsOfFile: cluster.configuration, encoding: .utf8)
            try file.replacing("Datacenter1", with: #""D\e[2J\r\nforged\u009b""#).write(
                toFile: cluster.configuration, atomically: true, encoding: .utf8)
            try cluster.startServing()
            _ = try RESPClient.ask(node.client, ["EVAL", #"redis.log(redis.LOG_WARNING, "said\27[2J\r\nforged")"#, "1", "a"])
            var texts = [try RESPClient.ask(node.client, ["INFO"]).text?.replacing("\r\n", with: "\n") ?? ""]
            let endpoint = ["--endpoint", "\(node.client)"]
            for words in [["status"] + endpoint, ["status", "--json"] + endpoint, ["check", "--config", cluster.configuration]] {
                texts.append(try Program.run([DecreeExecutable.path] + words).output)
            }
            _ = cluster.terminate(node)
            texts.append(cluster.logText(of: node))
            cluster.expect(cluster.logText(of: node).contains(#"said\x1b[2J"#), "the script's line is not in the log")
            for text in texts {
                let hasControls = text.unicodeScalars.contains { $0 != "\n" && $0.properties.generalCategory == .control }
                cluster.expect(text.contains("forged") && !text.contains("\nforged") && !hasControls, text.debugDescription)
            }
        }
    }
}
