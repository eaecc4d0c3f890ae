import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(4))) func everyKindOfRestoreKeepsUsersSetByACLCommands() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
            let (node, files) = (cluster.nodes[0], FileManager.default)
            func path(_ name: String) -> String { "\(cluster.directory)/\(name)" }
            func save(_ name: String) throws {
                let words = [DecreeExecutable.path, "backup", "--endpoint", "\(node.client)", "--out", path(name)]
                let run = try Program.run(["env", "DECREE_PASSWORD=secret"] + words)
                cluster.expect(run.ending == .exited(0), "\(run)")
            }
            func restore(_ name: String) throws -> String {
                try files.removeItem(atPath: path("dc1"))
                return try cluster.succeed(
                    "restore", "--from", path(name), "--config", cluster.configuration, "--node", "dc1", "--data", path("dc1"))
            }
            try cluster.startAll()
            cluster.insist("SET", "kept", "1")
            let follower = try cluster.startFollower()
            defer { _ = follower.killAndWait() }
            try save("open")
            cluster.insist("ACL", "SETUSER", "default", "resetpass", ">secret")
            try ["plain", "one.sqlite"].forEach(save)
            let stream = "mkdir scratch; export DECREE_PASSWORD=secret; decree backup --endpoint \(node.client) --out - > tar"
            try cluster.script("\(stream); stat -c 'mode %a' tar", says: "mode 600")
            cluster.awaitFollower()
            _ = follower.killAndWait()
            cluster.kill([node])
            for name in ["stopped", "lagging"] { try files.copyItem(atPath: path("dc1"), toPath: path(name)) }
            try files.removeItem(atPath: path("lagging/cluster.map/users.json"))
            try cluster.succeed("restore", "--from", cluster.followed, "--out", path("instant"))
            for name in ["plain", "one.sqlite", "followed", "instant", "stopped", "lagging"] {
                cluster.expect(try !restore(name).contains("OPEN"), "\(name) is called open")
                try cluster.start(node)
                let serves = Deadline(30).wait {
                    (try? RESPClient(node.client, seconds: 10).lastReplies([[["AUTH", "secret"], ["GET", "kept"]]]))?.first?.text
                        == "1"
                }
                cluster.expect(serves, "\(name) does not take the password")
                cluster.expect(try RESPClient.ask(node.client, ["GET", "kept"]).errorCode == "NOAUTH", "\(name) is open")
                cluster.kill([node])
            }
            cluster.expect(try restore("open").contains("OPEN"), "a node without a password gets no warning")
            let modes = try Program.run(["stat", "-c", "%a", path("plain/users.json"), path("one.sqlite")]).output
            cluster.expect(modes == "600\n600\n", "others can read the hashes: \(modes)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func onlyOwnerAndGroupCanReadDataBackupsAndExports() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
            let node = cluster.nodes[0]
            func expectPrivate(_ paths: String) throws {
                let found = "find \(paths) ! -type l ! -name LOCK ! -name RESERVE -perm /007"
                try cluster.script("\(found) > open; cat open; test ! -s open", says: "")
            }
            let serve = ["sh", "-c", "umask 022; exec \"$@\"", "sh"] + cluster.command(node)
            try cluster.start(node, with: serve)
            cluster.insist("SET", "k", "private")
            let follower = try cluster.startFollower()
            defer { _ = follower.killAndWait() }
            cluster.awaitFollower()
            _ = follower.killAndWait()
            try cluster.script(
                """
                umask 022; mkdir scratch existing
                for out in plain one.sqlite existing -; do decree backup --endpoint \(node.client) --out $out > stream.tar; done
                for out in dump.rdb -; do decree export --from plain --out $out > stream.rdb; done
                decree restore --from plain --node dc1 --data restored
                decree restore --from \(cluster.followed) --out instant
                """, says: "")
            cluster.kill([node])
            try cluster.script("umask 022; decree restore --from dc1 --config cluster.yaml --out saved", says: "")
            try expectPrivate("dc1 plain one.sqlite existing/* stream.* dump.rdb restored instant saved \(cluster.followed)")
            try cluster.script("cd dc1; stat -c %a . a a/ledger.sqlite*", says: "750\n750\n640\n640\n640\n")

            // Release 0.7.0 left these permissions. The shard is on another volume.
            try cluster.script("mv dc1/a volume; ln -s ../volume dc1/a; chmod -R go+rX dc1 volume", says: "")
            try cluster.start(node, with: serve)
            cluster.insist("GET", "k")
            try expectPrivate("dc1 volume")
        }
    }

    /// The far node advertises the address of the near one, and both clusters have the same names.
    @Test(.timeLimit(.minutes(3))) func backupUsesGivenEndpointInsteadOfAdvertisedAddress() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
            let (far, address) = (cluster.directory + "/far", SocketAddress(host: "127.0.0.2", port: cluster.nodes[0].client.port))
            try String(contentsOfFile: cluster.configuration, encoding: .utf8).replacing("http:", with: "listen: 127.0.0.2, http:")
                .write(toFile: far + ".yaml", atomically: true, encoding: .utf8)
            let process = try ChildProcess(
                [DecreeExecutable.path, "serve", "--config", far + ".yaml", "--node", "dc1", "--data", far], standardError: far + ".log")
            defer { _ = process.killAndWait() }
            try cluster.startAll()
            cluster.expect(Deadline(30).wait { (try? RESPClient.ask(address, ["SET", "owner", "far"])) == .ok }, "it does not serve")
            for _ in 0..<30 { cluster.insist("SET", "owner", "near") }
            try cluster.succeed("backup", "--endpoint", "\(address)", "--out", far + ".saved")
            cluster.expect(try cluster.succeed("sql", far + ".saved", "SELECT value FROM strings") == "far\n", "it has the other's keys")
        }
    }
}
