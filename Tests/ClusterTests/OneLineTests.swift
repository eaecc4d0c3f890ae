import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

/// A command line that runs `decree` with these environment variables.
private func line(_ variables: [String], _ words: String...) -> [String] { ["env"] + variables + [DecreeExecutable.path] + words }

private func logsIn(_ address: SocketAddress, _ login: String...) -> Bool {
    Deadline(60).wait { (try? RESPClient.ask(address, ["AUTH"] + login)) == .ok }
}

private let oneShard = "  shard1: { keys: \"*\" }"
private let container = ["unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
private let hasContainers = (try? Program.run(container + ["nsenter", "-n", "-t1", "ip", "link", "set", "lo", "up"]))?.ending == .exited(0)

extension Cluster {
    fileprivate func expectLine(_ words: [String], code: Int32, has text: String, _ location: SourceLocation = #_sourceLocation) throws {
        let (ending, output) = try Program.run(words)
        expect(
            ending == .exited(code) && output.contains(text) && output.split(separator: "\n").count == 1, "\(ending) \(output)", location)
    }

    /// Starts a command as process 1 of new namespaces. Returns its process ID on the host, once it has printed `text`.
    fileprivate func startContainer(_ words: [String], until text: String) throws -> Int32 {
        let parent = try start(nodes[0], with: container + ["sh", "-c", "ip link set lo up && exec \"$@\"", "sh"] + words).processID
        guard Deadline(60).wait(until: { logText(of: nodes[0]).contains(text) }),
            let child = Int32(try Program.run(["cat", "/proc/\(parent)/task/\(parent)/children"]).output.filter(\.isNumber))
        else { throw HarnessFailure(description: lastLines(nodes[0])) }
        return child
    }
}

extension ClusterTests {
    @Test(.timeLimit(.minutes(2))) func serveWithInvalidVariablesCreatesNoFiles() async throws {
        let users = "users: |\n  user a on password-env=APP_SECRET\n"
        try await withCluster(try Cluster(nodeCount: 1, shards: oneShard, settings: users)) { cluster in
            let data = cluster.directory + "/data"
            let refusals: [([String], Int32, String)] = [
                (["DECREE_BIND=0.0.0.0", "DECREE_PASSWORD="], 78, "set DECREE_PASSWORD"),
                (["DECREE_PASSWORD_FILE=\(data)/none"], 78, "No such file"),
                (["DECREE_EVENT_LOOPS=0", "DECREE_PORT=\(cluster.nodes[0].client.port)"], 64, "1 to 64 event loops"),
                (["DECREE_SOCKET=/" + String(repeating: "a", count: 107)], 64, "at most 107"),
                (["DECREE_SOCKET_MODE=660"], 64, "needs a socket"),
                (["DECREE_CLUSTER_MODE=yes"], 64, "standalone or emulated"),
                (["DECREE_SENTINEL_PORT=6379"], 64, "--sentinel-port"),
                (["DECREE_PASSWORD=a", "DECREE_NO_PASSWORD=1"], 64, "does not go with"),
                (["DECREE_PORT=many", "DECREE_LOG_FORMAT=json"], 64, "\"message\":\"DECREE_PORT is 'many'"),
                (["DECREE_DATA=\(cluster.configuration)/data"], 74, "can't write into \(cluster.configuration)"),
                (["DECREE_CONFIG=\(cluster.configuration)"], 64, "DECREE_NODE"),
                (["DECREE_CONFIG=\(cluster.configuration)", "DECREE_NODE=dc1"], 78, "APP_SECRET is not set"),
            ]
            for (variables, code, text) in refusals {
                try cluster.expectLine(line(["DECREE_DATA=\(data)"] + variables, "serve"), code: code, has: text)
            }
            cluster.expect(!FileManager.default.fileExists(atPath: data), "the directory has been made")
            let findings = try cluster.succeed("check", "--config", cluster.configuration)
            cluster.expect(findings.contains("APP_SECRET is not set"), findings)
            try cluster.decree(["check", "--config", cluster.configuration, "--node", "dc1"], endsWith: 78)
        }
    }

    @Test(.timeLimit(.minutes(3))) func serveAppliesVariablesAtEachStartAndStoresNoPassword() async throws {
        try await withCluster(try Cluster(nodeCount: 1)) { cluster in
            let node = cluster.nodes[0]
            let data = ["DECREE_DATA=\(cluster.directory)/data"]
            let first = data + ["DECREE_PASSWORD=first secret", "DECREE_PORT=\(node.client.port)"]
            try cluster.start(node, with: line(first, "serve"))
            cluster.expect(logsIn(node.client, "first secret"), cluster.lastLines(node))
            let client = try RESPClient(node.client, seconds: 30)
            cluster.expect("\(try client.ask(["GET", "a"]))".contains("NOAUTH"), "it is open")
            _ = try client.ask(["AUTH", "first secret"])
            cluster.expect(try Deadline(60).wait { try client.ask(["SET", "a", "kept"]) == .ok }, "it does not serve")
            cluster.expect(try client.ask(["ACL", "SETUSER", "x", "password-env=PATH"]) != .ok, "a client names a variable")
            try cluster.expectLine(line(data, "health"), code: 0, has: "answers")
            try cluster.expectLine(line(data, "serve", "--no-password"), code: 69, has: "is in use")
            let backup = cluster.directory + "/backup"
            cluster.expect(try Program.run(line(first, "backup", "--out", backup)).ending == .exited(0), "no backup")
            cluster.expect(cluster.terminate(node) == .exited(0), "it does not stop")
            try cluster.expectLine(line(data, "health"), code: 1, has: "\(node.client)")
            try cluster.expectLine(line(data, "serve"), code: 78, has: "DECREE_PASSWORD is not set")
            cluster.expect(
                try Program.run(["grep", "-r", "first secret", cluster.directory]).ending == .exited(1), "the password is stored")

            let restored = cluster.directory + "/restored"
            try cluster.succeed("restore", "--from", backup, "--node", "node1", "--data", restored)
            let moved = SocketAddress(host: "127.0.0.2", port: node.peer.port)
            let file = cluster.directory + "/password"
            try "second\r\n".write(toFile: file, atomically: true, encoding: .utf8)
            let second = ["DECREE_DATA=\(restored)", "DECREE_PASSWORD_FILE=\(file)", "DECREE_PORT=tcp://127.0.0.1:1"]
            try cluster.start(node, with: line(second, "serve", "--bind", moved.host, "--port", "\(moved.port)"))
            cluster.expect(logsIn(moved, "second"), cluster.lastLines(node))
            try "third\n".write(toFile: file, atomically: true, encoding: .utf8)
            cluster.expect(logsIn(moved, "third"), "the file is not read again")
            cluster.expect(try RESPClient.ask(moved, ["AUTH", "second"]) != .ok, "the former password holds")
            cluster.kill([node])

            try cluster.start(node, with: line(second, "serve", "--no-password"))
            cluster.expect(Deadline(60).wait { (try? RESPClient.ask(moved, ["GET", "a"]))?.text == "kept" }, cluster.lastLines(node))
            cluster.expect(try Deadline(60).wait { try RESPClient.ask(moved, ["ACL", "SETUSER", "default", "-keys"]) == .ok }, "no change")
            cluster.kill([node])

            try cluster.start(node, with: line(second, "serve"))
            cluster.expect(logsIn(moved, "third"), cluster.lastLines(node))
            cluster.expect(try RESPClient.ask(moved, ["GET", "a"]).errorCode == "NOAUTH", "a change of rights keeps the password away")
            let opening = [["AUTH", "third"], ["ACL", "SETUSER", "default", "nopass"]]
            cluster.expect(try Deadline(60).wait { try RESPClient(moved, seconds: 30).lastReplies([opening]) == [.ok] }, "no change")
            cluster.kill([node])
            try cluster.expectLine(line(second, "serve", "--bind", "0.0.0.0"), code: 78, has: "until ACL LOAD")
            let stored = try String(contentsOfFile: restored + "/cluster.yaml", encoding: .utf8)
            for text in [stored.replacing(moved.host, with: "0.0.0.0"), stored.replacing("client:", with: "listen: 0.0.0.0, client:")] {
                try text.write(toFile: restored + "/cluster.yaml", atomically: true, encoding: .utf8)
                try cluster.expectLine(line(second, "serve"), code: 78, has: "could read and write")
            }
        }
    }

    @Test(.timeLimit(.minutes(2))) func joinWithMissingPasswordVariableCreatesNoFiles() async throws {
        let users = "users: |\n  user default on nopass +@all\n  user a on password-env=APP_SECRET\n"
        try await withCluster(try Cluster(nodeCount: 2, shards: oneShard, settings: users)) { cluster in
            let (first, data) = (cluster.nodes[0], cluster.directory + "/joined")
            try cluster.start(first, with: ["env", "APP_SECRET=pw"] + cluster.command(first))
            cluster.expect(logsIn(first.client, "a", "pw"), cluster.lastLines(first))
            try cluster.expectLine(
                line([], "serve", "--join", "\(first.client)", "--node", "dc2", "--data", data), code: 78, has: "APP_SECRET")
            cluster.expect(!FileManager.default.fileExists(atPath: data), "the directory has been made")
        }
    }

    @Test(.timeLimit(.minutes(2)), .enabled(if: hasContainers, "needs root, unshare, nsenter and ip"))
    func serveAsPID1ProtectsItsPortsAndExitsOnSIGTERM() async throws {
        try await withCluster(try Cluster(nodeCount: 1)) { cluster in
            let node = cluster.nodes[0]
            let data = cluster.directory + "/data"
            let variables = ["DECREE_BIND=0.0.0.0", "DECREE_HTTP_PORT=7201", "DECREE_LOG_FORMAT=json"]
            let server = try cluster.startContainer(line(variables, "serve", "--data", data, "--password", "pw"), until: "monitoring at")
            let inside = ["nsenter", "--net", "--pid", "--mount", "--target", "\(server)"]
            try cluster.expectLine(inside + line([], "health", "--container"), code: 0, has: "answers at 127.0.0.1:6379")
            cluster.expect(cluster.logText(of: node).contains("clients on 0.0.0.0:6379, peers on 127.0.0.1:16379"), "the peer port is open")
            let question = "exec 3<>/dev/tcp/127.0.0.9/6379; printf 'AUTH pw\\r\\nSENTINEL MASTERS\\r\\nQUIT\\r\\n' >&3; cat <&3"
            let isNamed = try Deadline(20).wait { try Program.run(inside + ["bash", "-c", question]).output.contains("127.0.0.9") }
            cluster.expect(isNamed, "Sentinel clients are sent to another address than the one that they have reached")
            for (path, login, status) in [("metrics", "", "401"), ("metrics", "default:pw", "200"), ("health", "", "200")] {
                let request = "GET /\(path) HTTP/1.1\r\nHost: a\r\nAuthorization: Basic \(Data(login.utf8).base64EncodedString())\r\n\r\n"
                let script = "exec 3<>/dev/tcp/127.0.0.1/7201; printf %s \"$0\" >&3; head -c 12 <&3"
                try cluster.expectLine(inside + ["bash", "-c", script, request], code: 0, has: status)
            }
            kill(server, SIGTERM)
            cluster.expect(cluster.process(node)?.wait(seconds: 30) == .exited(0), cluster.lastLines(node))
            for text in cluster.logText(of: node).split(separator: "\n") {
                cluster.expect((try? JSONSerialization.jsonObject(with: Data(text.utf8))) != nil, "no JSON: \(text)")
            }

            // A command without its own signal handler blocks on its file. Opening the pipe for writing succeeds once the command reads it.
            let pipe = cluster.directory + "/pipe"
            mkfifo(pipe, 0o600)
            let shell = ["sh", "-c", "echo has begun; exec \"$@\"", "sh"]
            let command = try cluster.startContainer(shell + line([], "check", "--config", pipe), until: "has begun")
            var descriptor: Int32 = -1
            defer { close(descriptor) }
            _ = Deadline(30).wait {
                descriptor = open(pipe, O_WRONLY | O_NONBLOCK)
                return descriptor >= 0
            }
            kill(command, SIGTERM)
            cluster.expect(cluster.process(node)?.wait(seconds: 30) == .exited(143), "process 1 ignores SIGTERM")
        }
    }

    @Test(.timeLimit(.minutes(2))) func nodeReloadsCertificatesAndPasswordFromMountedSecret() async throws {
        let settings = "tls: secret\nusers: |\n  user default on password-file=secret/password ~* +@all\n"
        try await withCluster(try Cluster(nodeCount: 1, shards: oneShard, settings: settings)) { cluster in
            let node = cluster.nodes[0]
            let folder = cluster.directory + "/secret"
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
            for (name, target) in [("ca.crt", "authority.pem"), ("tls.crt", "dc1.pem"), ("tls.key", "dc1.key"), ("password", "password")] {
                symlink("..data/\(target)", "\(folder)/\(name)")
            }
            for version in ["one", "two"] {
                try cluster.succeed("certificates", "--config", cluster.configuration, "--out", "\(folder)/\(version)")
                try version.write(toFile: "\(folder)/\(version)/password", atomically: true, encoding: .utf8)
                symlink(version, folder + "/..next")
                rename(folder + "/..next", folder + "/..data")
                if cluster.process(node) == nil { try cluster.start(node) }
                let status = line(["DECREE_PASSWORD=\(version)", "DECREE_ENDPOINT=\(node.client)"], "status", "--tls", folder + "/ca.crt")
                let serves = try Deadline(40).wait(pollMilliseconds: 200) { try Program.run(status).ending == .exited(0) }
                cluster.expect(serves, cluster.lastLines(node))
            }
            try cluster.succeed("health", "--config", cluster.configuration, "--node", node.name, "--data", cluster.data(of: node))
            let findings = try cluster.succeed("check", "--config", cluster.configuration)
            cluster.expect(findings.contains("the certificate of dc1 is from the authority"), findings)
        }
    }
}
