import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

private let oneShard = "  shard1: { keys: \"*\" }"

extension Cluster {
    /// Repeats a command of the user `default` until it succeeds.
    fileprivate func insist(password: String, _ words: String..., at node: Int = 0) -> Reply? {
        var reply: Reply?
        let succeeds = Deadline(60).wait {
            reply = try? RESPClient(nodes[node].client, seconds: 20).lastReplies([[["AUTH", password], words]]).first
            return reply != nil && reply?.errorCode == nil
        }
        expect(succeeds, "\(words): \(lastLines(nodes[node]))")
        return reply
    }
}

extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func aSingleNodeKeepsItsPasswordWhileItGrows() async throws {
        try await withCluster(try Cluster(nodeCount: 2)) { cluster in
            let (node, other) = (cluster.nodes[0], cluster.nodes[1])
            let serve = ["serve", "--data", cluster.data(of: node), "--port", "\(node.client.port)", "--password", "sesame"]
            try cluster.start(node, with: [DecreeExecutable.path] + serve)
            _ = cluster.insist(password: "sesame", "SET", "k", "private")
            let line = "  node2: { datacenter: B, peer: \(other.peer), client: \(other.client) }"
            try cluster.script("sed 's/^shards:/\(line)\\n&/' dc1/cluster.yaml > closed; grep -v user closed > open", says: "")
            let apply = "export DECREE_PASSWORD=sesame; decree apply --plan --wait 1.5m --config"
            try cluster.script("\(apply) open", endsWith: 78, says: "lacks the users")
            try cluster.script("cp open dc1/cluster.yaml; \(apply) open", endsWith: 78, says: "have lost its password")
            cluster.expect(Deadline(30).wait { cluster.logText(of: node).contains("have lost its password") }, cluster.lastLines(node))
            cluster.expect(try RESPClient.ask(node.client, ["GET", "k"]).errorCode == "NOAUTH", "it is open")
            try cluster.script("cp closed dc1/cluster.yaml; \(apply) closed", says: "+ nodes/node2")
        }
    }

    @Test(.timeLimit(.minutes(3))) func joiningNodeStoresCurrentUsersAsHashesInPrivateFiles() async throws {
        let users = "users: |\n  user default on >former ~* +@all\n"
        try await withCluster(try Cluster(nodeCount: 2, shards: oneShard, settings: users)) { cluster in
            let (first, second) = (cluster.nodes[0], cluster.nodes[1])
            try cluster.startAll()
            for node in 0..<2 { _ = cluster.insist(password: "former", "SET", "k", "v", at: node) }
            cluster.kill([second])
            let former = cluster.insist(password: "former", "DECREE", "CONFIG")
            try cluster.script("sed -i s/former/sesame/ cluster.yaml", says: "")
            let isCurrent = try Deadline(30).wait {
                let client = try RESPClient(first.client, seconds: 20)
                return try client.ask(["AUTH", "sesame"]) == .ok && client.ask(["DECREE", "CONFIG"]) != former
            }
            cluster.expect(isCurrent, "DECREE CONFIG has the former users")
            let join = ["serve", "--join", "\(first.client)", "--node", "dc2", "--data", cluster.data(of: second)]
            // The second start finds the file permissions that an earlier release left.
            for _ in 0..<2 {
                try cluster.start(second, with: ["env", "DECREE_PASSWORD=sesame", DecreeExecutable.path] + join)
                _ = cluster.insist(password: "sesame", "ACL", "SETUSER", "app", ">secret", at: 1)
                try cluster.script("export DECREE_PASSWORD=sesame; decree apply --plan --config \(cluster.configuration)", says: "")
                cluster.kill([second])
                try cluster.script("grep -r sesame dc2", endsWith: 1, says: "")
                try cluster.script("cd dc2; stat -c %a cluster.yaml cluster.map/replica cluster.map/users.json", says: "600\n700\n600\n")
                try cluster.script("cd dc2; test $(stat -c %a . shard1 cluster.map | uniq | wc -l) = 1; chmod -R go+rX .", says: "")
            }
        }
    }

    @Test(.timeLimit(.minutes(2))) func nodeThatCannotReadItsUsersRefusesAnonymousClients() async throws {
        try await withCluster(try Cluster(nodeCount: 3, shards: "  own: { keys: \"*\", nodes: [dc1] }")) { cluster in
            for node in cluster.nodes { try cluster.start(node) }
            cluster.insist("SET", "key", "secret")
            cluster.insist("ACL", "SETUSER", "default", "resetpass", ">sesame")
            for node in cluster.nodes { _ = cluster.terminate(node) }
            try cluster.script("cd dc1/cluster.map; rm users.json; : > replica/ledger.sqlite", says: "")
            try cluster.start(cluster.nodes[0])
            cluster.expect(Deadline(30).wait { (try? RESPClient.ask(cluster.nodes[0].client, ["PING"])) != nil }, "it does not start")
            let reply = try RESPClient(cluster.nodes[0].client, seconds: 60).ask(["GET", "key"])
            cluster.expect(reply.text != "secret", "a client without a password has read the key")
        }
    }

    @Test(.timeLimit(.minutes(2))) func misplacedPasswordIsNotPrintedInErrors() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: oneShard)) { cluster in
            let address = cluster.nodes[0].client
            let fields =
                ["password-env=sesame", "password-file=sesame"].map { "users: |\n  user a on \($0)" } + ["users-file: user a >sesame"]
            let commands =
                fields.map { "(cat \(cluster.configuration); echo '\n\($0)') > file; decree check --config file --node dc1" } + [
                    "decree status --endpoint redis://:sesame@\(address)", "decree import --from a:sesame@\(address) --endpoint \(address)",
                    "export DECREE_PASSWORD_FILE=sesame; decree status --endpoint \(address)",
                ]
            for command in commands { try cluster.script("if (\(command)) > said 2>&1; then exit 1; fi; ! grep sesame said", says: "") }
        }
    }

    @Test(.timeLimit(.minutes(3))) func nodesStillRequireLoginIfUsersVanishFromClusterFile() async throws {
        let users = "users: |\n  user default on >sesame ~* +@all\n"
        try await withCluster(try Cluster(nodeCount: 2, shards: oneShard, settings: users)) { cluster in
            let (first, second) = (cluster.nodes[0], cluster.nodes[1])
            let join = [
                "env", "DECREE_PASSWORD=sesame", DecreeExecutable.path, "serve", "--join", "\(first.client)", "--node", "dc2", "--data",
                cluster.data(of: second),
            ]
            try cluster.start(first)
            _ = cluster.insist(password: "sesame", "PING")
            try cluster.start(second, with: join)
            for node in 0..<2 { _ = cluster.insist(password: "sesame", "SET", "k", "v", at: node) }
            try cluster.writeConfiguration(shards: oneShard)
            cluster.expect(Deadline(30).wait { cluster.logText(of: first).contains("have lost their users") }, cluster.lastLines(first))
            cluster.expect(try RESPClient.ask(first.client, ["GET", "k"]).errorCode == "NOAUTH", "the running node is open")

            cluster.kill(cluster.nodes)
            for command in ["check", "serve"] {
                let words = [command, "--config", cluster.configuration, "--node", "dc1", "--data", cluster.data(of: first)]
                cluster.expect(try cluster.decree(words, endsWith: 78).contains("have lost their users"), "\(command) gives no reason")
            }
            try FileManager.default.removeItem(atPath: cluster.data(of: first) + "/cluster.map/had-users")
            try cluster.start(first)
            // The first node may refuse all clients until it can read the map, for which it needs the second.
            cluster.expect(Deadline(30).wait { (try? RESPClient.ask(first.client, ["PING"])) != nil }, cluster.lastLines(first))
            try cluster.start(second, with: join)
            cluster.expect(Deadline(30).wait { (try? RESPClient.ask(first.client, ["PING"]))?.text == "PONG" }, cluster.lastLines(first))
            _ = cluster.insist(password: "sesame", "GET", "k", at: 1)
            cluster.expect(try RESPClient.ask(second.client, ["GET", "k"]).errorCode == "NOAUTH", "the joining node is open")
        }
    }

    @Test(.timeLimit(.minutes(3))) func singleNodeRefusesToStartIfItsStoredACLChangesAreLost() async throws {
        let users = "users: |\n  user default on >sesame ~* +@all\n  user former on >old ~* +@all\n"
        try await withCluster(try Cluster(nodeCount: 1, shards: oneShard, settings: users)) { cluster in
            let node = cluster.nodes[0]
            try cluster.start(node)
            _ = cluster.insist(password: "sesame", "ACL", "DELUSER", "former")
            cluster.kill([node])
            try FileManager.default.removeItem(atPath: cluster.data(of: node) + "/cluster.map")
            let start = try Program.run(cluster.command(node), seconds: 20)
            cluster.expect(start.ending == .exited(74) && start.output.contains("lacks changes by ACL"), "without its map: \(start)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func outdatedClusterFileDoesNotDisableAuthentication() async throws {
        try await withCluster(try Cluster(shards: oneShard)) { cluster in
            let last = cluster.nodes[2]
            let closed = "users: |\n  user default on >sesame ~* &* +@all\n"
            func file(_ node: Int) -> String { "\(cluster.directory)/\(node).yaml" }
            func write(_ users: String, at node: Int) throws {
                try cluster.writeConfiguration(shards: oneShard, settings: users, to: file(node))
            }
            func start(_ node: Int) throws {
                try cluster.start(cluster.nodes[node], with: cluster.command(cluster.nodes[node], configuration: file(node)))
            }
            /// Waits until the last node refuses clients. Fails if it returns the key before that.
            func expectRefusal(_ occasion: String) {
                var reply: Reply?
                _ = Deadline(60).wait {
                    reply = try? RESPClient.ask(last.client, ["GET", "k"])
                    return reply?.text == "private" || reply?.errorCode == "NOAUTH"
                }
                cluster.expect(
                    "\(String(describing: reply))".contains("its cluster is protected"), "\(occasion): \(cluster.lastLines(last))")
            }
            func protect(_ node: Int) throws {
                try write(closed, at: node)
                let isClosed = try Deadline(30).wait { try RESPClient.ask(cluster.nodes[node].client, ["PING"]).errorCode == "NOAUTH" }
                cluster.expect(isClosed, cluster.lastLines(cluster.nodes[node]))
            }
            for node in 0..<3 {
                try write("", at: node)
                try start(node)
            }
            for node in 0..<3 { cluster.insist("GET", "k", at: node) }
            try protect(0)
            cluster.insist("SET", "k", "public", at: 2)
            try protect(1)
            cluster.expect(try Deadline(30).wait { try RESPClient.ask(last.client, ["PING"]).errorCode == "NOAUTH" }, "it stays open")
            _ = cluster.insist(password: "sesame", "SET", "k", "private")
            cluster.expect(HTTPClient.get("/ready", from: last.http)?.body.contains("lack the users") == true, "it is ready")
            let shown = HTTPClient.get("/node.json", from: cluster.nodes[0].http)?.body ?? ""
            cluster.expect(shown.contains(#""keys":"""#), "the HTTP port names a range: \(shown)")

            cluster.kill([last])
            try start(2)
            expectRefusal("after a restart")
            cluster.kill([last])
            try FileManager.default.removeItem(atPath: cluster.data(of: last))
            try write(Cluster.openAccess, at: 2)
            try start(2)
            expectRefusal("with a new disk")

            try write(Cluster.openAccess, at: 0)
            let isOpen = try Deadline(30).wait { try RESPClient.ask(last.client, ["GET", "k"]).text == "private" }
            cluster.expect(isOpen, "it still refuses clients")

            // The last node misses the next change.
            cluster.kill([last])
            try protect(0)
            let record = cluster.data(of: cluster.nodes[0]) + "/cluster.map/cluster-is-protected"
            cluster.expect(Deadline(30).wait { FileManager.default.fileExists(atPath: record) }, "the cluster is not protected")
            try start(2)
            let isRefusing = Deadline(60).wait { (try? RESPClient.ask(last.client, ["GET", "k"]))?.errorCode == "NOAUTH" }
            cluster.expect(isRefusing, "it stays open after its return")
        }
    }

    @Test(.timeLimit(.minutes(2))) func nodeWithoutUsersRefusesNonLoopbackAddress() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: oneShard)) { cluster in
            let node = cluster.nodes[0]
            try cluster.startAll()
            cluster.insist("DECREE", "MAP")
            try cluster.script("sed 's/client: 127.0.0.1/listen: 127.0.0.1, client: 192.0.2.1/' cluster.yaml > exposed", says: "")
            try cluster.script("decree apply --config exposed --endpoint \(node.client)", endsWith: 78, says: "has no users")
            try cluster.script("decree serve --config exposed --node dc1 --data other", endsWith: 78, says: "has no users")
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: Program.path(of: "redis-cli") != nil, "needs redis-cli"))
    func nodeRefusesClientsUntilRestartEnablesClientCertificates() async throws {
        let certified = "tls: { certificates: ., clients: certified }"
        try await withCluster(try Cluster(shards: oneShard, settings: certified)) { cluster in
            let (last, file) = (cluster.nodes[2], cluster.directory + "/last.yaml")
            try cluster.succeed("certificates", "--config", cluster.configuration, "--out", cluster.directory)
            try cluster.writeConfiguration(shards: oneShard, settings: "tls: .", to: file)
            for node in cluster.nodes.dropLast() { try cluster.start(node) }
            try cluster.start(last, with: cluster.command(last, configuration: file))
            try #require(Deadline(60).wait { cluster.logText(of: last).contains("refuses all clients") })
            try cluster.writeConfiguration(shards: oneShard, settings: certified, to: file)
            try #require(Deadline(60).wait { cluster.logText(of: last).contains("no certificate until this node restarts") })
            try cluster.script("redis-cli --tls --cacert authority.pem -p \(last.client.port) GET k", says: "NOAUTH")
        }
    }

    @Test(.timeLimit(.minutes(3)), arguments: ["", "\nusers-file: missing"])
    func statusFailsWhileCertificatesAwaitARestart(more: String) async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: oneShard, settings: "tls: .")) { cluster in
            try cluster.succeed("certificates", "--config", cluster.configuration, "--out", cluster.directory)
            try cluster.start(cluster.nodes[0])
            let endpoint = ["--endpoint", "\(cluster.nodes[0].client)", "--tls", cluster.directory + "/authority.pem"]
            let check = [DecreeExecutable.path, "status", "--check"] + endpoint
            let isHealthy = Deadline(60).wait { (try? Program.run(check))?.ending == .exited(0) }
            try #require(isHealthy)
            try cluster.writeConfiguration(shards: oneShard, settings: "tls: { certificates: ., clients: certified }" + more)
            let isReported = Deadline(60).wait {
                guard let run = try? Program.run(check) else { return false }
                return run.ending != .exited(0) && run.output.contains("no certificate until this node restarts")
            }
            cluster.expect(isReported, "the status does not say that the node is open")
        }
    }

    @Test(.timeLimit(.minutes(4))) func applyEnablesMutualTLSAfterEachNodesFileWasEdited() async throws {
        try await withCluster(try Cluster(shards: oneShard, settings: "tls: .")) { cluster in
            func file(of node: Cluster.Node) -> String { "\(cluster.directory)/\(node.name).yaml" }
            let certificates = ["certificates", "--config", cluster.configuration, "--out", cluster.directory]
            for words in [certificates, certificates + ["--client", "ops"]] { _ = try cluster.decree(words, endsWith: 0) }
            for node in cluster.nodes {
                try cluster.writeConfiguration(shards: oneShard, settings: "tls: .", to: file(of: node))
                try cluster.start(node, with: cluster.command(node, configuration: file(of: node)))
            }
            let endpoint = ["--endpoint", "\(cluster.nodes[0].client)", "--tls", cluster.directory + "/authority.pem"]
            let check = [DecreeExecutable.path, "status", "--check"] + endpoint
            let isHealthy = Deadline(60).wait { (try? Program.run(check))?.ending == .exited(0) }
            try #require(isHealthy)
            for node in cluster.nodes {
                try cluster.writeConfiguration(
                    shards: oneShard, settings: "tls: { certificates: ., clients: certified }", to: file(of: node))
                try #require(Deadline(60).wait { cluster.logText(of: node).contains("the users have been read again") })
                let record = cluster.data(of: node) + "/cluster.map/node-was-protected"
                cluster.expect(!FileManager.default.fileExists(atPath: record), "\(node.name) counts as protected before its restart")
            }
            let apply = ["apply", "--config", file(of: cluster.nodes[0]), "--certificate", cluster.directory + "/ops.pem"]
            _ = try cluster.decree(apply + endpoint, endsWith: 0)
            cluster.expect(try Program.run(check).ending != .exited(0), "a client needs no certificate")
        }
    }

    @Test(.timeLimit(.minutes(3)), .enabled(if: Program.path(of: "cc") != nil, "no C compiler"))
    func clusterFileEditedDuringStartupIsReloaded() async throws {
        let users = "users: |\n  user default on >sesame ~* &* +@all\n"
        try await withCluster(try Cluster(nodeCount: 1, shards: oneShard, settings: users + "  user app on >own\n")) { cluster in
            let (node, edited) = (cluster.nodes[0], cluster.directory + "/edited.yaml")
            try cluster.writeConfiguration(shards: oneShard, settings: users, to: edited)
            // The node listens only after it has read its files.
            let editsAtListen = try cluster.preloading(
                """
                #include <stdio.h>
                #include <sys/syscall.h>
                #include <unistd.h>
                int listen(int socket, int backlog) {
                    rename("\(edited)", "\(cluster.configuration)");
                    return syscall(SYS_listen, socket, backlog);
                }
                """)
            try cluster.start(node, with: editsAtListen + cluster.command(node))
            let isGone = Deadline(60).wait { (try? RESPClient.ask(node.client, ["AUTH", "app", "own"]))?.errorCode == "WRONGPASS" }
            cluster.expect(isGone, "the user still logs in")
        }
    }

    @Test(.timeLimit(.minutes(3))) func userRemovedFromClusterFileIsDeletedWhileNodeIsDown() async throws {
        let users = "users: |\n  user default on >sesame ~* &* +@all\n"
        try await withCluster(try Cluster(shards: oneShard, settings: users)) { cluster in
            let first = cluster.nodes[0]
            for node in cluster.nodes { try cluster.start(node) }
            _ = cluster.insist(password: "sesame", "ACL", "SETUSER", "app", "on", ">own")
            cluster.kill([cluster.nodes[2]])
            try cluster.writeConfiguration(shards: oneShard, settings: users + "  user app on >own\n")
            let copy = cluster.data(of: first) + "/cluster.map/users.json"
            let hasBase = Deadline(60).wait { (try? String(contentsOfFile: copy, encoding: .utf8))?.contains("bases") == true }
            cluster.expect(hasBase, "the files' line is not recorded")
            try cluster.writeConfiguration(shards: oneShard, settings: users)
            let isGone = Deadline(60).wait { (try? RESPClient.ask(first.client, ["AUTH", "app", "own"]))?.errorCode == "WRONGPASS" }
            cluster.expect(isGone, "the user still logs in")
        }
    }

    @Test(.timeLimit(.minutes(3))) func disablingTLSRequiresEnablingPlaintextFirst() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: oneShard, settings: "tls: { certificates: ., clients: certified }")) {
            cluster in
            let node = cluster.nodes[0]
            try cluster.succeed("certificates", "--config", cluster.configuration, "--out", cluster.directory)
            try cluster.start(node)
            try #require(Deadline(60).wait { cluster.logText(of: node).contains("serving clients") })
            cluster.kill([node])
            for (settings, loss) in [("", "lost tls:"), ("tls: .", "lost 'clients: certified'")] {
                try cluster.writeConfiguration(shards: oneShard, settings: settings)
                let said = try cluster.decree(
                    ["serve", "--config", cluster.configuration, "--node", "dc1", "--data", cluster.data(of: node)], endsWith: 78)
                cluster.expect(said.contains(loss), said)
            }
            for settings in ["tls: { certificates: ., plain: accept }", ""] {
                cluster.kill([node])
                try cluster.writeConfiguration(shards: oneShard, settings: settings)
                try cluster.start(node)
                cluster.insist("PING")
            }
        }
    }
}
