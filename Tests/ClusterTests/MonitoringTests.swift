import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Suite("shows operators how it is", .serialized)
    struct Monitoring {
        /// The parts of `/cluster.json` that the tests look at.
        private struct Picture: Decodable {
            struct Shard: Decodable {
                var name: String
                var leader: String?
            }
            struct Node: Decodable {
                var name: String
                var silentSince: String?
            }
            struct Finding: Decodable { var text: String }

            var nodes: [Node]
            var shards: [Shard]
            var findings: [Finding]

            static func of(_ node: Cluster.Node) -> Picture? { HTTPClient.json("/cluster.json", from: node.http, as: Picture.self) }
        }

        @Test(.timeLimit(.minutes(3))) func everyNodeReportsLeadersAndDownNodes() async throws {
            try await withCluster { cluster in
                // A write that waits for the bootstrap could leave a finding about slow commands.
                try cluster.startAll()
                for node in cluster.nodes { Self.expectReadiness(200, of: node, cluster, "after the start") }
                cluster.waitUntilServing()
                for node in cluster.nodes {
                    let isRight = Deadline(30).wait {
                        let picture = Picture.of(node)
                        return picture?.shards.map { [$0.name, $0.leader] } == [["shard1", "dc1"], ["shard2", "dc2"]]
                            && picture?.findings.isEmpty == true
                    }
                    cluster.expect(isRight, "\(node.name) shows \(String(describing: Picture.of(node)))")
                    let isReady = Deadline(30).wait { HTTPClient.get("/ready", from: node.http)?.status == 200 }
                    cluster.expect(isReady, "\(node.name): \(String(describing: HTTPClient.get("/ready", from: node.http)))")
                }
                let (first, others) = (cluster.nodes[0], Array(cluster.nodes.dropFirst()))
                cluster.kill([first])
                for node in others {
                    let isSeen = Deadline(60).wait {
                        guard let picture = Picture.of(node) else { return false }
                        return picture.nodes[0].silentSince != nil && picture.shards.allSatisfy { $0.leader != nil && $0.leader != "dc1" }
                            && picture.findings.contains { $0.text.hasPrefix("Datacenter1 (dc1) does not answer since ") }
                    }
                    cluster.expect(isSeen, "\(node.name) shows \(String(describing: Picture.of(node)))")
                }
                // One node alone has no majority: it is healthy, and not ready.
                cluster.kill([others[0]])
                let left = others[1]
                let saysSo = Deadline(60).wait { HTTPClient.get("/ready", from: left.http)?.status == 503 }
                cluster.expect(saysSo, "\(left.name) is ready without a majority")
                cluster.expect(HTTPClient.get("/health", from: left.http)?.status == 200, "\(left.name) is not healthy")
            }
        }

        private static func expectReadiness(_ code: Int, of node: Cluster.Node, _ cluster: Cluster, _ when: String) {
            let isRight = Deadline(30).wait { HTTPClient.get("/ready", from: node.http)?.status == code }
            cluster.expect(isRight, "\(when), \(node.name) says \(String(describing: HTTPClient.get("/ready", from: node.http)))")
        }

        @Test(.timeLimit(.minutes(5))) func aNodeIsReadyIfItServesEveryKey() async throws {
            let placed = "nodes: [dc1, dc2, dc3]"
            try await withCluster(try Cluster(nodeCount: 4, shards: "  low: { keys: '*', \(placed) }")) { cluster in
                try cluster.startAll()
                let (first, third, remote) = (cluster.nodes[0], cluster.nodes[2], cluster.nodes[3])
                for node in cluster.nodes { Self.expectReadiness(200, of: node, cluster, "at the start") }
                cluster.expect(Deadline(60).wait { cluster.nodes.allSatisfy { cluster.status($0)?.map?.epoch == 1 } }, "no map")
                cluster.kill([third])
                try FileManager.default.removeItem(atPath: cluster.data(of: third))
                try cluster.start(third)
                Self.expectReadiness(200, of: third, cluster, "without its directory")

                cluster.kill([third])
                let path = cluster.directory + "/split.yaml"
                try cluster.writeConfiguration(
                    shards: "  low: { keys: ..m, \(placed) }\n  high: { keys: m.., from: low, \(placed) }", to: path)
                _ = try Program.run([DecreeExecutable.path, "apply", "--config", path, "--wait", "3"], seconds: 90)
                for node in [first, remote] {
                    let knows = Deadline(30).wait { HTTPClient.get("/node.json", from: node.http)?.body.contains("m..") == true }
                    cluster.expect(knows, "\(node.name) does not know of the split")
                    Self.expectReadiness(200, of: node, cluster, "while a split waits")
                }
                cluster.kill([cluster.nodes[1]])
                for node in [first, remote] { Self.expectReadiness(503, of: node, cluster, "without a majority") }
            }
        }

        @Test(.timeLimit(.minutes(3))) func alertsAndDashboardUseOnlyExportedMetrics() async throws {
            let folder = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("../../monitoring").path
            try await withCluster(try Cluster(settings: "tls: { certificates: ., plain: accept }")) { cluster in
                try cluster.succeed("certificates", "--config", cluster.configuration, "--out", cluster.directory)
                try cluster.startServing()
                try cluster.succeed("backup", "--endpoint", "\(cluster.nodes[0].client)", "--out", cluster.directory + "/backup")
                let texts = { cluster.nodes.compactMap { HTTPClient.get("/metrics", from: $0.http)?.body } }
                for file in ["alerts.yaml", "grafana.json"] {
                    let text = try String(contentsOfFile: "\(folder)/\(file)", encoding: .utf8)
                    let used = Set(text.matches(of: /\b(?:decree|process)_[a-z_]+/).map { String($0.output) })
                    cluster.expect(used.count > 5, "\(file) uses only \(used)")
                    // Some metrics exist only where a leader is.
                    var unknown = used
                    _ = Deadline(30).wait {
                        unknown = used.subtracting(Self.names(in: texts()))
                        return unknown.isEmpty
                    }
                    cluster.expect(unknown.isEmpty, "\(file) uses what no node has: \(unknown.sorted())")
                }
                guard let promtool = Program.path(of: "promtool") else {
                    return print("skipped in part: no promtool: the form of the metrics is not checked")
                }
                let rules = try Program.run([promtool, "check", "rules", "\(folder)/alerts.yaml"])
                cluster.expect(rules.ending == .exited(0), rules.output)
                let alerts = try Program.run([promtool, "test", "rules", "\(folder)/../Tests/Alerts/outages.yaml"])
                cluster.expect(alerts.ending == .exited(0), alerts.output)
                for (node, text) in zip(cluster.nodes, texts()) {
                    let path = "\(cluster.directory)/\(node.name).metrics"
                    try text.write(toFile: path, atomically: true, encoding: .utf8)
                    let metrics = try Program.run(["sh", "-c", "exec \"$0\" check metrics <\"$1\"", promtool, path])
                    cluster.expect(metrics.ending == .exited(0) && metrics.output.isEmpty, "\(node.name): \(metrics.output)")
                }
            }
        }

        /// The names of all samples.
        private static func names(in texts: [String]) -> Set<String> {
            let lines = texts.flatMap { $0.split(separator: "\n") }.filter { !$0.hasPrefix("#") }
            return Set(lines.map { line in String(line.prefix { $0 != "{" && $0 != " " }) })
        }

        @Test(.timeLimit(.minutes(2))) func jsonLogHasOneObjectPerLine() async throws {
            struct Line: Decodable {
                var time: String
                var level: String
                var node: String
                var shard: String?
                var message: String
            }
            try await withCluster { cluster in
                let node = cluster.nodes[0]
                let options = ["--log-format", "json", "--log-level", "notice"]
                let process = try cluster.start(node, with: cluster.command(node) + options)
                let waits = Deadline(30).wait { cluster.logText(of: node).contains("the bootstrap waits") }
                cluster.expect(waits, "it does not say what it waits for:\n\(cluster.lastLines(node))")
                process.signal(SIGTERM)
                cluster.expect(process.wait(seconds: 30) == .exited(0), "it does not stop")
                // A second process fails to start, and must log the reason as JSON too.
                let failure = try Program.run(cluster.command(node, data: "/dev/null") + options).output
                let lines = try (cluster.logText(of: node) + failure).split(separator: "\n").map {
                    try JSONDecoder().decode(Line.self, from: Data($0.utf8))
                }
                cluster.expect(lines.allSatisfy { $0.node == node.name && $0.time.hasSuffix("Z") }, "\(lines)")
                cluster.expect(lines.contains { $0.shard == "shard2" && $0.message.hasPrefix("the bootstrap waits") }, "\(lines)")
                cluster.expect(lines.last?.level == "critical" && lines.last?.message.contains("/dev/null") == true, "\(lines)")
            }
        }

        @Test(.timeLimit(.minutes(2))) func nodeServesWhenHTTPPortIsInUse() async throws {
            try await withCluster { cluster in
                let node = cluster.nodes[0]
                let taker = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
                defer { close(taker) }
                cluster.expect(node.http.with { bind(taker, $0, $1) } == 0 && listen(taker, 1) == 0, "the port is not free")
                try cluster.startAll()
                cluster.waitUntilServing(seconds: 60)
                let line = "http port \(node.http) is in use by another process: the node serves without it"
                cluster.expect(cluster.logText(of: node).contains(line), "no '\(line)':\n\(cluster.lastLines(node))")
            }
        }
    }
}
