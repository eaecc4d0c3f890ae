import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension Cluster {
    /// Creates `tls/dc1.pem`, which is valid for the name `localhost` but for no IP address.
    fileprivate func makeCertificateWithoutAddress() throws {
        try script(
            """
            mkdir scratch tls; cd tls; new='openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
            $new -x509 -subj /CN=authority -keyout authority.key -out authority.pem; echo subjectAltName=DNS:localhost > names
            $new -subj /CN=dc1 -keyout dc1.key | openssl x509 -req -CA authority.pem -CAkey authority.key -set_serial 1 -extfile names > dc1.pem
            """, says: "")
    }
}

extension ClusterTests {
    @Test(.timeLimit(.minutes(2)), .enabled(if: Program.path(of: "openssl") != nil, "no openssl"), arguments: [true, false])
    func tlsErrorsAreExplainedWithoutOpenSSLJargon(encrypts: Bool) async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }", settings: encrypts ? "tls: tls\n" : "")) {
            cluster in
            let node = cluster.nodes[0]
            try cluster.makeCertificateWithoutAddress()
            try cluster.start(node)
            cluster.expect(Deadline(60).wait { cluster.logText(of: node).contains("serving clients") }, cluster.lastLines(node))
            let words = ["status", "--endpoint", "\(node.client)", "--tls", cluster.directory + "/tls/authority.pem"]
            var said = ""
            let isExplained = try Deadline(30).wait {
                said = try cluster.decree(words, endsWith: 69)
                return said.contains(encrypts ? "is not for this address" : "without TLS")
            }
            cluster.expect(isExplained && !said.contains("SSL"), said)
        }
    }

    @Test(
        .timeLimit(.minutes(3)), .enabled(if: Program.path(of: "openssl") != nil && RedisServer.program != nil, "needs openssl and Redis"))
    func importChecksCertificatesOfAllPrimariesAgainstHostInURL() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
            try cluster.makeCertificateWithoutAddress()
            try cluster.startAll()
            let (ports, tls) = (FreePorts.pick(4), cluster.directory + "/tls")
            var servers: [RedisServer] = []
            defer { for server in servers { server.stop() } }
            for index in 0..<2 {
                let folder = cluster.directory + "/redis\(index)"
                try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
                let options = [
                    "--cluster-enabled", "yes", "--tls-cluster", "yes", "--tls-auth-clients", "no", "--repl-diskless-sync-delay", "0",
                    "--tls-port", "\(ports[index])", "--cluster-port", "\(ports[index + 2])", "--tls-cert-file", "\(tls)/dc1.pem",
                    "--tls-key-file", "\(tls)/dc1.key", "--tls-ca-cert-file", "\(tls)/authority.pem",
                ]
                servers.append(try RedisServer(in: folder, options: options))
                _ = try RESPClient.ask(servers[index].address, ["CLUSTER", "ADDSLOTSRANGE", "\(index * 8192)", "\(index * 8192 + 8191)"])
            }
            _ = try RESPClient.ask(servers[0].address, ["CLUSTER", "MEET", "127.0.0.1", "\(ports[1])", "\(ports[3])"])
            for (server, key) in zip(servers, ["b", "a"]) {
                cluster.expect(try Deadline(60).wait { try RESPClient.ask(server.address, ["SET", key, "1"]) == .ok }, "no Redis Cluster")
            }
            cluster.insist("FLUSHALL")
            let command = "decree import --cut-over --source-tls tls/authority.pem --endpoint \(cluster.nodes[0].client) --from"
            try cluster.script("\(command) rediss://127.0.0.1:\(ports[0])", endsWith: 69, says: "is not for 127.0.0.1")
            try cluster.script("\(command) rediss://localhost:\(ports[0])", says: "")
            cluster.expect(cluster.insist("DBSIZE") == .integer(2), "keys are missing")
        }
    }
}
