import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func relayReachesOnlyClusterNodesAndGrantsNoPermissions() async throws {
        let users = "users: |\n  user default on nopass ~* &* +@all\n  user guest on >secret +decree|relay\n"
        try await withCluster(try Cluster(settings: users)) { cluster in
            try cluster.startAll()
            let (entry, value) = (cluster.nodes[0].client, String(repeating: "v", count: 500_000))
            cluster.insist("SET", "a", value, at: 1)
            cluster.insist("ACL", "SETUSER", "reader", "on", "nopass", "+@all", "-@admin")
            func replies(_ client: RESPClient, _ lines: [String]) throws -> [Reply] {
                try client.lastReplies(lines.map { [$0.split(separator: " ").map(String.init)] })
            }
            for (lines, code) in [
                (["DECREE RELAY \(cluster.nodes[1].client)"], "ERR"), (["MULTI", "DECREE RELAY dc2"], "ERR"),
                (["AUTH reader any", "DECREE RELAY dc2"], "NOPERM"), (["DECREE RELAY dc2", "AUTH guest secret", "GET a"], "NOPERM"),
            ] {
                cluster.expect(try replies(RESPClient(entry, seconds: 20), lines).last?.errorCode == code, "\(lines)")
            }
            let client = try RESPClient(entry, seconds: 20)
            let found = try replies(client, ["AUTH guest secret", "DECREE RELAY dc2", "INFO replication", "ACL WHOAMI"])
            cluster.expect(found[2].text?.contains("node:dc2") == true && found[3].text == "default", "\(found)")
            cluster.expect(try replies(client, Array(repeating: "GET a", count: 40)).allSatisfy { $0.text == value }, "bytes are lost")
            cluster.insist("ACL", "SETUSER", "guest", "-decree|relay")
            cluster.expect(Deadline(20).wait { (try? client.ask(["PING"])) == nil }, "the relay outlasts its right")

            cluster.kill([cluster.nodes[2]])
            let failing = try RESPClient(entry, seconds: 20)
            try failing.send([["DECREE", "RELAY", "dc3"], ["PING"]])
            cluster.expect(try failing.reply().errorCode == "UNAVAILABLE" && (try? failing.reply()) == nil, "dc1 answers for dc3")
        }
    }

    /// The commands run under a group ID whose packets can reach only the loopback address of dc1.
    @Test(
        .timeLimit(.minutes(4)), .enabled(if: Namespaces.areAvailable && Program.path(of: "setpriv") != nil, "needs root, ip, nft, setpriv")
    )
    func toolsWorkThroughOnePortWithReadOnlyClusterFile() async throws {
        let spaces = try Namespaces()
        defer { spaces.remove() }
        let settings = "tls: { certificates: certificates, clients: certified }\nusers: |\n  user default on >secret ~* &* +@all\n"
        try await withCluster(try Cluster(nodes: spaces.nodes, settings: settings)) { cluster in
            let (inside, own, folder) = (cluster.nodes[0].prefix, cluster.directory + "/own.yaml", cluster.directory + "/certificates")
            let text = try String(contentsOfFile: cluster.configuration, encoding: .utf8).replacing("http:", with: "listen: 0.0.0.0, http:")
            try text.write(toFile: cluster.configuration, atomically: true, encoding: .utf8)
            try (text + "staleness: 7s\n").write(toFile: own, atomically: true, encoding: .utf8)
            chmod(own, 0o444)
            for more in [[], ["--client", "operator"]] {
                try cluster.decree(["certificates", "--config", cluster.configuration, "--out", folder] + more)
            }
            let rule =
                "table ip outside { chain leaving { type filter hook output priority 0; meta skgid 77 ip daddr != 127.0.0.1 drop; }; }"
            cluster.expect(try Program.run(inside + ["nft", rule]).ending == .exited(0), "nft refuses the rule")
            try cluster.startAll()
            func attempt(_ words: [String]) throws -> (ending: ChildProcess.ExitStatus, output: String) {
                let outside = ["setpriv", "--regid", "77", "--clear-groups", "env", "DECREE_PASSWORD=secret", DecreeExecutable.path]
                let login = ["--endpoint", "127.0.0.1:7000", "--tls", folder + "/authority.pem", "--certificate", folder + "/operator.pem"]
                return try Program.run(inside + outside + words + login, seconds: 120)
            }
            func expect(_ words: String..., says wanted: String) throws {
                let run = try attempt(words)
                cluster.expect(run.ending == .exited(0) && run.output.contains(wanted), "\(words): \(run)")
            }
            _ = Deadline(60).wait { (try? attempt(["status", "--check"]))?.ending == .exited(0) }
            try expect("status", "--json", says: #""via" : "127.0.0.1:7000""#)
            try expect("apply", "--config", own, says: (1...3).map { "dc\($0): runs with the new cluster file\n" }.joined())
            try expect("balance", "--config", own, "--drain", "dc1", "--apply", says: "is read-only")
            try expect("balance", "--config", own, "--drain", "dc1", "--apply", says: "nothing to change")
            try expect("backup", "--out", cluster.directory + "/saved", says: "shard2")
            try expect("apply", "--config", own, says: "dc1 makes an empty replica")
        }
    }

    @Test(.timeLimit(.minutes(3))) func recoveredNodeWarnsOfSingleCopyUntilClusterFileIsApplied() async throws {
        try await withCluster { cluster in
            try cluster.startServing(seconds: 30)
            let (endpoint, alone) = (["--endpoint", "\(cluster.nodes[0].client)"], cluster.directory + "/alone.yaml")
            cluster.kill(Array(cluster.nodes[1...]))
            _ = Deadline(30).wait { cluster.status(cluster.nodes[0])?.shards.allSatisfy { $0.leader == nil } ?? false }
            try cluster.decree(["recover", "--lost", "dc2,dc3"] + endpoint)
            cluster.expect(
                try cluster.decree(["status", "--check"] + endpoint, endsWith: 1).contains("dc1 has the only copy"), "no warning")
            try cluster.insist("DECREE", "CONFIG").text?.write(toFile: alone, atomically: true, encoding: .utf8)
            // If the endpoint is down, as when a tunnel has closed, `apply` must not fall back to the file's addresses.
            let other = cluster.directory + "/other.yaml"
            try (String(contentsOfFile: alone, encoding: .utf8) + "reads: quorum\n").write(toFile: other, atomically: true, encoding: .utf8)
            try cluster.decree(["apply", "--config", other, "--endpoint", "\(cluster.nodes[1].client)"], endsWith: 69)
            try cluster.succeed("apply", "--config", alone)
            try cluster.decree(["status", "--check"] + endpoint)
        }
    }
}
