import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Foundation
import Testing

extension ClusterTests {
    private static let halves = "keys: \"a..am\", leader: dc3 }\n  cluster: { keys: \"am..b\", from: shard1"
    private static let whole = "keys: \"a*\", leader: dc1"

    @Test(.timeLimit(.minutes(3))) func nodesFollowMapWhenClusterFileIsNotWritable() async throws {
        try await withCluster { cluster in
            let former = try cluster.startWithMap()
            let late = cluster.nodes[2]
            // A directory at the temporary file's path keeps the nodes from rewriting the cluster file, even as root.
            try FileManager.default.createDirectory(atPath: cluster.configuration + ".part", withIntermediateDirectories: false)
            cluster.kill([late])
            let next = former.replacing(Self.whole, with: Self.halves)
            try cluster.apply(next, ["--plan"], says: "new shards wait for dc3")
            try cluster.apply(next, ["--wait", "2"], exits: 69, says: "keeps its former cluster file", "cluster: waits for dc3")
            try cluster.run(
                ["status", "--endpoint", "\(cluster.nodes[0].client)"],
                says: ["map: epoch 2", "in progress: shards/shard1, shards/cluster"])
            try cluster.start(late)
            cluster.expect(Deadline(30).wait { cluster.status(late)?.shards.count == 3 }, "the node that was down does not follow")
            try cluster.apply(next, says: "epoch 2 goes on")
            try cluster.apply(former, exits: 78, says: "takes back the split")

            // Started alone, the node has only its copy of the map and its cluster file.
            cluster.kill(cluster.nodes)
            try (former + "reads: quorum\n").write(toFile: cluster.configuration, atomically: true, encoding: .utf8)
            try cluster.start(late)
            cluster.expect(Deadline(30).wait { cluster.setting("reads", late) == "quorum" }, "an edit of the file does not count")
            cluster.expect(cluster.status(late)?.shards.map(\.name) == ["shard1", "cluster", "shard2"], "it does not start from its copy")
            try cluster.run(["verify", cluster.data(of: cluster.nodes[0])], says: ["cluster.map/replica", "3 replicas"])
        }
    }

    @Test(.timeLimit(.minutes(3))) func mapChangeFromStaleEpochIsRefused() async throws {
        try await withCluster { cluster in
            let former = try cluster.startWithMap()
            let map = (try RESPClient.ask(cluster.nodes[0].client, ["DECREE", "MAP"]).text ?? "").replacing(
                "\"epoch\" : 1", with: "\"epoch\" : 2")
            func set(_ name: String, _ value: String) -> [String] {
                let rows = "\"settings\" : \"cluster \(name)\", \"settings/\(name)\" : \"\(value)\""
                return ["DECREE", "MAP", "SET", "1", map.replacing("\"settings\" : \"cluster\"", with: rows)]
            }
            let one = try RESPClient(cluster.nodes[0].client, seconds: 30)
            let other = try RESPClient(cluster.nodes[1].client, seconds: 30)
            cluster.expect("\(try one.ask(set("users-file", "other")))".contains("no map may have"), "users have come into the map")
            try one.send([set("staleness", "7s")])
            try other.send([set("staleness", "8s")])
            let replies = [try one.reply(), try other.reply()]
            cluster.expect(replies.count { $0 == .ok } == 1, "two changes from one epoch got \(replies)")
            let staleness = replies[0] == .ok ? "7000" : "8000"
            let isFollowed = Deadline(60).wait { cluster.nodes.allSatisfy { cluster.setting("staleness", $0) == staleness } }
            cluster.expect(isFollowed, "the nodes do not start again with the map's settings")
            try cluster.apply(former, ["--epoch", "1"], exits: 78, says: "somebody else has changed the map")
            try cluster.apply(former, ["--plan"], says: "- settings/staleness")
        }
    }

    @Test(.timeLimit(.minutes(3))) func clientStateSurvivesNewShardsNodesAndAddresses() async throws {
        try await withCluster { cluster in
            var next = try cluster.startWithMap().replacing(Self.whole, with: Self.halves)
            let node = cluster.nodes[1]
            let client = try RESPClient(node.client, seconds: 30)
            let listener = try RESPClient(node.client, seconds: 30)
            let waiter = try RESPClient(node.client, seconds: 30)
            let script = try client.ask(["SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])"]).text ?? ""
            for words in [["SET", "az", "1"], ["WATCH", "az:lock", "az"], ["MULTI"], ["INCR", "az"]] { _ = try client.ask(words) }
            let loser = try RESPClient(node.client, seconds: 30)
            for words in [["WATCH", "az"], ["MULTI"], ["SET", "az", "lost"]] { _ = try loser.ask(words) }
            _ = try listener.ask(["SUBSCRIBE", "news"])
            try waiter.send([["BLPOP", "az:jobs", "0"]])

            let free = FreePorts.pick(7).map { SocketAddress(host: "127.0.0.1", port: $0) }
            for (former, new) in zip([node.client, node.http] + cluster.nodes.map(\.peer), free) {
                next.replace("\(former)", with: "\(new)")
            }
            next = next.replacing("{ keys", with: "{ nodes: [dc1, dc2, dc3], keys")
            try cluster.apply(next, says: "shard1: leadership goes from dc1 to dc3")
            cluster.expect(cluster.status(cluster.nodes[2])?.shards.first?.role == "leader", "decree apply has not waited for the leader")
            next.replace("shards:", with: "  dc4: { datacenter: D, peer: \(free[5]), client: \(free[6]) }\nshards:")
            try cluster.apply(next, says: "dc4: does not answer")
            cluster.expect(NodeStatus.ask(free[0])?.peers.count == 3 && cluster.status(node) == nil, "the node has not moved")

            for words in [["PUBLISH", "news", "1"], ["RPUSH", "az:jobs", "job"]] { _ = try RESPClient.ask(cluster.nodes[0].client, words) }
            let replies = [
                try client.ask(["EXEC"]), try client.ask(["EVALSHA", script, "1", "az"]), try listener.reply(), try waiter.reply(),
            ]
            func texts(_ words: String...) -> Reply { .array(words.map { .bulk(Array($0.utf8)) }) }
            let expected = [.array([.integer(2)]), .integer(3), texts("message", "news", "1"), texts("az:jobs", "job")]
            cluster.expect(replies == expected, "the clients got \(replies)")
            _ = try loser.ask(["EXEC"])
            cluster.expect(try loser.ask(["GET", "az"]).text == "3", "WATCH has been forgotten")
        }
    }

    /// The same change makes the node create a new replica, which takes some time.
    @Test(.timeLimit(.minutes(3))) func statusListsNewNodeOnlyAfterClusterFileIncludesIt() async throws {
        try await withCluster { cluster in
            let (node, ports) = (cluster.nodes[0], FreePorts.pick(2))
            let next = try cluster.startWithMap().replacing(Self.whole, with: Self.halves).replacing(
                "shards:", with: "  dc4: { datacenter: D, peer: 127.0.0.1:\(ports[0]), client: 127.0.0.1:\(ports[1]) }\nshards:")
            let editor = try RESPClient(node.client, seconds: 30)
            let joiner = try RESPClient(node.client, seconds: 30)
            try editor.send([["DECREE", "CONFIG", next]])
            _ = Deadline(30).wait(pollMilliseconds: 0) { (try? joiner.ask(["DECREE", "STATUS"]))?.text?.contains("\"dc4\"") == true }
            cluster.expect(try joiner.ask(["DECREE", "CONFIG"]).text?.contains("dc4:") == true, "the file does not name the node")
            cluster.expect(try editor.reply() == .ok, "the file was refused")
        }
    }

    @Test(.timeLimit(.minutes(3))) func clusterMapSurvivesReplacementRemovalAndLossOfItsReplicas() async throws {
        try await withCluster(try Cluster(nodeCount: 4, shards: "  all: { keys: \"*\", nodes: [dc3, dc4] }")) { cluster in
            let former = try cluster.startWithMap()
            let (first, endpoint) = (cluster.nodes[0], ["--endpoint", "\(cluster.nodes[3].client)"])
            cluster.kill([first])
            try FileManager.default.removeItem(atPath: cluster.data(of: first))
            try cluster.start(first)
            cluster.expect(Deadline(30).wait { cluster.status(first)?.map?.epoch == 1 }, "an empty node gets no copy")
            try cluster.run(["replace", "--node", first.name] + endpoint, says: ["cluster.map: dc1 votes"])
            try cluster.apply(former.replacing(/dc1: \{.*/, with: "dc1: removed").replacing(/dc2: \{.*/, with: "dc2: removed"))
            try cluster.run(["status"] + endpoint, says: ["map: epoch 2, on dc3, dc4"])

            for node in cluster.nodes.prefix(2) {
                cluster.expect(cluster.process(node)?.wait(seconds: 30) == .exited(0), "\(node.name) goes on after its removal")
            }

            // All replicas of the map are lost.
            cluster.kill(Array(cluster.nodes.suffix(2)))
            for node in cluster.nodes.suffix(2) {
                try FileManager.default.removeItem(atPath: cluster.data(of: node) + "/cluster.map/replica")
                try cluster.start(node)
            }
            let isBack = Deadline(30).wait {
                (try? RESPClient.ask(cluster.nodes[3].client, ["DECREE", "MAP"]))?.text?.contains("\"epoch\" : 2") == true
            }
            cluster.expect(isBack, "the map does not go on from a copy")
        }
    }

    @Test(.timeLimit(.minutes(3))) func balanceProposesSplitAtMiddleOfShardsBytes() async throws {
        try await withCluster(try Cluster(settings: "family-delimiter: \":\"")) { cluster in
            let former = try cluster.startWithMap()
            let client = try RESPClient(cluster.nodes[0].client, seconds: 30)
            let value = String(repeating: "v", count: 2_000)
            // The list is as large as six families, so half of the bytes lie before the ninth.
            for number in 0..<100 { _ = try client.ask(["SET", "a\(number / 10)x:\(number)", value]) }
            _ = try client.ask(["RPUSH", "az:list"] + Array(repeating: value, count: 60))
            let lines = "  shard1: { keys: 'a..a8', leader: dc1 }\n  shard1-2: { keys: 'a8..b', from: shard1, leader: dc1 }\n"
            var said = ""
            let isNamed = Deadline(30).wait(pollMilliseconds: 200) {
                said =
                    (try? Program.run([DecreeExecutable.path, "balance", "--plan", "--split", "shard1", "--config", cluster.configuration]))?
                    .output ?? ""
                return said.hasPrefix(lines)
            }
            cluster.expect(isNamed, "decree balance says:\n\(said)")
            try cluster.apply(former.replacing("  shard1: { \(Self.whole) }\n", with: lines), says: "shard1-2: gets its keys")
        }
    }
}

extension Cluster {
    /// Returns the cluster file, once all nodes have the map and the preferred leader of the first shard leads.
    fileprivate func startWithMap() throws -> String {
        try startAll()
        waitUntilServing(seconds: 60)
        let isReady = Deadline(60).wait { nodes.allSatisfy { status($0)?.map?.epoch == 1 } && leader(of: "shard1") ?? nodes[0] == nodes[0] }
        expect(isReady, "the cluster gets no map")
        return try String(contentsOfFile: configuration, encoding: .utf8) + "\n"
    }

    fileprivate func apply(_ text: String, _ options: [String] = [], exits code: Int32 = 0, says parts: String...) throws {
        try text.write(toFile: directory + "/next.yaml", atomically: true, encoding: .utf8)
        try run(["apply", "--config", directory + "/next.yaml"] + options, exits: code, says: parts)
    }

    fileprivate func run(_ words: [String], exits code: Int32 = 0, says parts: [String]) throws {
        let (ending, output) = try Program.run([DecreeExecutable.path] + words, seconds: 90)
        expect(
            ending == .exited(code) && parts.allSatisfy { output.contains($0) },
            "decree \(words[0]) does not end with \(code) and \(parts):\n\(output)")
    }

    fileprivate func setting(_ name: String, _ node: Node) -> String? {
        guard case .array(let items)? = try? RESPClient.ask(node.client, ["CONFIG", "GET", name]) else { return nil }
        return items.last?.text
    }
}
