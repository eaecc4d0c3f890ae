import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(2))) func nodeWithoutMajorityRedirectsSentinelClients() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            let (own, others) = (cluster.nodes[0], cluster.nodes.dropFirst())
            func named(by node: Cluster.Node) -> String? {
                let fields = (try? RESPClient.ask(node.client, ["SENTINEL", "MASTERS"]))?.items.first?.items.compactMap(\.text) ?? []
                return fields.count > 5 ? "\(fields[3]):\(fields[5])" : nil
            }
            // Reset first, since a client's host stays with the primary that it was given while its own node did not serve.
            func namesItself() -> Bool {
                _ = try? RESPClient.ask(own.client, ["SENTINEL", "RESET", "*"])
                return named(by: own) == "\(own.client)"
            }
            cluster.expect(
                Deadline(30).wait { namesItself() && others.allSatisfy { named(by: $0) == "\(own.client)" } },
                "a healthy node names another one")
            let client = try RESPClient(own.client, seconds: 30)
            cluster.expect(try client.ask(["SET", "a", "1"]) == .ok, "the write failed")
            for node in others { cluster.pause(node) }
            let blocked = try? client.ask(["BLPOP", "a:list", "0"])
            cluster.expect(blocked == nil, "the connection has stayed: \(String(describing: blocked))")
            cluster.expect(named(by: own) != "\(own.client)", "it names itself without a majority")
            cluster.expect("\(try RESPClient.ask(own.client, ["GET", "a"]))".contains("READONLY"), "it takes a command without a majority")
            for node in others { cluster.resume(node) }
            cluster.expect(Deadline(30).wait { namesItself() }, "it does not come back")
        }
    }

    @Test(.timeLimit(.minutes(2))) func userChangeReachesAllNodesAndSurvivesRestart() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            let nodes = cluster.nodes
            func logsIn(at node: Cluster.Node) -> Bool { (try? RESPClient.ask(node.client, ["AUTH", "app", "pass word"])) == .ok }
            let request = ["ACL", "SETUSER", "app", "on", ">pass word", "~a*", "+@read"]
            cluster.expect(Deadline(30).wait { (try? RESPClient.ask(nodes[0].client, request)) == .ok }, "no user is made")
            cluster.expect(logsIn(at: nodes[0]), "the node that has answered lacks the user")
            cluster.expect(Deadline(30).wait { nodes.allSatisfy(logsIn) }, "another node lacks the user")
            cluster.kill(nodes)
            try cluster.start(nodes[2])
            cluster.expect(Deadline(30).wait { logsIn(at: nodes[2]) }, "a node without a majority has forgotten the user")
            try cluster.start(nodes[1])
            cluster.expect(
                Deadline(30).wait { (try? RESPClient.ask(nodes[1].client, ["ACL", "DELUSER", "app"])) == .integer(1) }, "it stays")
            try cluster.start(nodes[0])
            cluster.waitUntilServing(seconds: 60)
            cluster.expect(Deadline(30).wait { !nodes.contains(where: logsIn) }, "a node that was down keeps the user")
        }
    }

    @Test(.timeLimit(.minutes(3))) func aSingleNodeNeedsNoFileToStartAndGrowsToThreeDatacenters() async throws {
        try await withCluster { cluster in
            let port = FreePorts.pick(1)[0]
            let (data, address) = (cluster.directory + "/single", SocketAddress(host: "127.0.0.1", port: port))
            try cluster.start(cluster.nodes[0], with: [DecreeExecutable.path, "serve", "--data", data, "--port", "\(port)"])
            cluster.expect(Deadline(60).wait { (try? RESPClient.ask(address, ["SET", "any key", "kept"])) == .ok }, "it does not serve")

            let (added, file) = (cluster.nodes.dropFirst(), cluster.directory + "/grown.yaml")
            let lines = added.map { "  \($0.name): { datacenter: \($0.name), peer: \($0.peer), client: \($0.client) }\n" }.joined()
            try String(contentsOfFile: data + "/cluster.yaml", encoding: .utf8).replacingOccurrences(of: "shards:", with: lines + "shards:")
                .write(toFile: file, atomically: true, encoding: .utf8)
            for node in added {
                let options = ["--config", file, "--node", node.name, "--data", cluster.data(of: node)]
                try cluster.start(node, with: [DecreeExecutable.path, "serve"] + options)
                cluster.expect(Deadline(60).wait { (try? RESPClient.ask(node.client, ["PING"])) != nil }, "\(node.name) does not start")
            }
            let (ending, output) = try Program.run([DecreeExecutable.path, "apply", "--config", file], seconds: 120)
            cluster.expect(ending == .exited(0), output)
            cluster.kill([cluster.nodes[0]])
            let isKept = Deadline(60).wait { (try? RESPClient.ask(cluster.nodes[2].client, ["GET", "any key"]))?.text == "kept" }
            cluster.expect(isKept, "the new nodes do not serve without the first")
        }
    }
}
