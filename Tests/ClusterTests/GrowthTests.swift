import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    /// Three of six nodes have a replica of each shard. One shard moves to the other three while clients increment and a node is killed.
    @Test(.timeLimit(.minutes(5))) func replicasMoveToOtherNodesUnderLoad() async throws {
        let before = """
              shard1: { keys: "a*", nodes: [dc1, dc2, dc3] }
              shard2: { keys: "b*", nodes: [dc1, dc2, dc3] }
            """
        try await withCluster(try Cluster(nodeCount: 6, shards: before)) { cluster in
            try cluster.startServing()
            let (first, last) = (cluster.nodes[0], cluster.nodes[5])
            cluster.expect(!cluster.hasReplica(last, of: "shard1"), "a node has a replica that the cluster file places elsewhere")
            try cluster.expectNews(of: "a:news", at: last, from: first)
            for number in 0..<100 { _ = try RESPClient.ask(first.client, ["SET", "a:\(number)", "value \(number)"]) }

            try cluster.writeConfiguration(
                shards: """
                      shard1: { keys: "a*", nodes: [dc4, dc5, dc6], leader: dc4 }
                      shard2: { keys: "b*", nodes: [dc1, dc2, dc3] }
                    """)
            let counted = try cluster.apply(killing: cluster.nodes[4], once: "copies to", keys: ["a:count"])["a:count"] ?? 0
            let count = try RESPClient.ask(last.client, ["GET", "a:count"]).text.flatMap { Int($0) } ?? 0
            cluster.expect(counted > 0 && count >= counted, "\(counted) increments were acknowledged, and the counter is at \(count)")
            for number in 0..<100 {
                let value = try RESPClient.ask(last.client, ["GET", "a:\(number)"]).text
                cluster.expect(value == "value \(number)", "a:\(number) is \(value ?? "gone")")
            }
            let holders = cluster.nodes.filter { cluster.hasReplica($0, of: "shard1") }.map(\.name)
            cluster.expect(holders == ["dc4", "dc5", "dc6"], "shard1 lies on \(holders)")
        }
    }

    /// The new node has no cluster file of its own.
    @Test(.timeLimit(.minutes(3))) func joiningNodeFetchesClusterFileFromPeer() async throws {
        try await withCluster(try Cluster(nodeCount: 4, shards: "  all: { keys: \"*\", nodes: [dc1, dc2, dc3] }")) { cluster in
            for node in cluster.nodes.dropLast() { try cluster.start(node) }
            let (first, last) = (cluster.nodes[0], cluster.nodes[3])
            cluster.expect(Deadline(30).wait { (try? RESPClient.ask(first.client, ["PING"])) != nil }, "the first node does not answer")
            let join: [String] = [
                DecreeExecutable.path, "serve", "--join", "\(first.client)", "--node", last.name, "--data", cluster.data(of: last),
            ]
            for _ in 0..<2 {
                let joined = try cluster.start(last, with: join)
                let isServed = Deadline(60).wait { (try? RESPClient.ask(last.client, ["SET", "key", "value"])) == .ok }
                cluster.expect(isServed, "the node that has joined does not serve:\n\(cluster.lastLines(last))")
                joined.signal(SIGTERM)
                cluster.expect(joined.wait(seconds: 30) == .exited(0), "the node that has joined does not stop")
                // The second start must work without an answer from the first node.
                cluster.pause(first)
            }
            cluster.resume(first)
        }
    }

    @Test(.timeLimit(.minutes(3))) func nodesAcceptOnlySafeClusterFileChanges() async throws {
        try await withCluster(try Cluster()) { cluster in
            try cluster.startServing()
            func stored() throws -> String { try String(contentsOfFile: cluster.configuration, encoding: .utf8) }
            func apply(_ text: String, wait: Int = 60, says expected: String) throws {
                let (path, log) = (cluster.directory + "/next.yaml", cluster.directory + "/apply-\(text.count).log")
                try text.write(toFile: path, atomically: true, encoding: .utf8)
                _ = try ChildProcess([DecreeExecutable.path, "apply", "--config", path, "--wait", "\(wait)"], standardError: log).wait(
                    seconds: 120)
                let said = try String(contentsOfFile: log, encoding: .utf8)
                cluster.expect(said.contains(expected), "decree apply does not say '\(expected)':\n\(said)")
            }
            let former = try stored()
            try apply(former.replacing("\"b*\"", with: "\"c*\""), says: "gives keys to other shards")
            try apply(former + "\nusers-file: other.acl\n", says: "only on the node's own machine")
            try apply(former.replacing(/dc3: \{.*/, with: "dc3: removed"), says: "dc3 still has a replica")
            cluster.expect(try stored() == former, "a file that was refused has been stored")

            let next = former + "\nstaleness: 7s\n"
            try apply(next, says: "dc3: runs with the new cluster file")
            cluster.expect(cluster.waitUntilServing(seconds: 30), "the cluster does not serve with the new file")

            cluster.kill([cluster.nodes[2]])
            try apply(former + "\nstaleness: 17s\n", wait: 1, says: "would lose its majority while dc1 starts again")
            cluster.expect(try stored() == next, "the nodes would not start with the file that they have taken")

            let withUsers = next + "users: |\n  user default on nopass ~* &* +@all\n"
            try withUsers.write(toFile: cluster.configuration, atomically: true, encoding: .utf8)
            _ = try? RESPClient.ask(cluster.nodes[0].client, ["DECREE", "CONFIG", next])
            cluster.expect(try stored() == withUsers, "an older file has undone a change of users")
        }
    }

    /// Half of a shard's keys move to a new shard while clients increment counters in both halves, and the node that moves them is killed.
    @Test(.timeLimit(.minutes(5))) func shardSplitUnderLoadSurvivesKillAndLosesNoWrite() async throws {
        try await withCluster(try Cluster()) { cluster in
            try cluster.startServing()
            let first = cluster.nodes[0]
            let client = try RESPClient(first.client, seconds: 10)
            let value = String(repeating: "v", count: 5_000)
            for number in 0..<2_000 { _ = try client.ask(["SET", "a:\(number)", value + "\(number)"]) }
            for number in 0..<1_000 { _ = try client.ask(["ZADD", "a:ranking", "\(number)", "player \(number)"]) }

            try cluster.writeConfiguration(
                shards: """
                      shard1: { keys: "a..a:5", leader: dc1 }
                      half: { keys: "a:5..b", from: shard1, leader: dc2 }
                      shard2: { keys: "b*", leader: dc2 }
                    """)
            // Nodes with the old and the new cluster file work together. The last one gets it from `decree apply`.
            for node in cluster.nodes.dropLast() {
                _ = cluster.terminate(node)
                try cluster.start(node)
                cluster.expect(cluster.waitUntilServing(seconds: 30), "the cluster does not serve after \(node.name) has got the new file")
            }
            let counted = try cluster.apply(killing: first, once: "begins to move", keys: ["a:0:count", "a:count"])
            for (key, count) in counted {
                let found = try RESPClient.ask(cluster.nodes[2].client, ["GET", key]).text.flatMap { Int($0) } ?? 0
                cluster.expect(count > 0 && found >= count, "\(count) increments of \(key) were acknowledged, and it is at \(found)")
            }
            let reader = try RESPClient(cluster.nodes[1].client, seconds: 10)
            for number in 0..<2_000 {
                let found = try reader.ask(["GET", "a:\(number)"]).text
                cluster.expect(found == value + "\(number)", "a:\(number) is \(found?.suffix(8) ?? "gone")")
            }
            cluster.expect(try reader.ask(["ZCARD", "a:ranking"]) == .integer(1_000), "the ranking has lost players")
            cluster.expect(try reader.ask(["ZRANK", "a:ranking", "player 700"]) == .integer(700), "the ranking has another order")
        }
    }
}

extension Cluster {
    fileprivate func hasReplica(_ node: Node, of shard: String) -> Bool {
        FileManager.default.fileExists(atPath: "\(data(of: node))/\(shard)/ledger.sqlite")
    }

    /// Expects that `node` publishes a keyspace event for a write through `writer`, even if it has no replica of the key.
    func expectNews(of key: String, at node: Node, from writer: Node) throws {
        let listener = try RESPClient(node.client, seconds: 5)
        expect(try listener.ask(["CONFIG", "SET", "notify-keyspace-events", "KEA"]) == .ok, "the events can't be turned on")
        _ = try listener.ask(["SUBSCRIBE", "__keyspace@0__:\(key)"])
        let hasCome = Deadline(20).wait {
            _ = try? RESPClient.ask(writer.client, ["SET", key, "1"])
            guard case .array(let items)? = try? listener.ask(["PING"]) else { return false }
            return items.first?.text == "message"
        }
        expect(hasCome, "\(node.name) does not hear that \(key) has changed")
    }

    /// Runs `decree apply` while clients increment `keys`, and kills `victim` once the command prints `word`. Returns the number of
    /// acknowledged increments of each key.
    fileprivate func apply(killing victim: Node, once word: String, keys: [String]) throws -> [String: Int] {
        let log = directory + "/apply.log"
        let command = try ChildProcess([DecreeExecutable.path, "apply", "--config", configuration, "--wait", "60"], standardError: log)
        var (counted, isKilled) = ([String: Int](), false)
        let deadline = Deadline(180)
        while command.poll() == nil, !deadline.hasPassed {
            for node in [nodes[0], nodes[nodes.count / 2]] {
                for key in keys {
                    if case .integer? = try? RESPClient.ask(node.client, ["INCR", key], seconds: 6) { counted[key, default: 0] += 1 }
                }
            }
            let text = (try? String(contentsOfFile: log, encoding: .utf8)) ?? ""
            guard !isKilled, text.contains(word) else { continue }
            isKilled = true
            kill([victim])
            try start(victim)
        }
        let text = (try? String(contentsOfFile: log, encoding: .utf8)) ?? ""
        expect(command.wait(seconds: 1) == .exited(0), "decree apply has not succeeded:\n\(text)")
        expect(isKilled, "the move was over before a node could be killed:\n\(text)")
        return counted
    }
}
