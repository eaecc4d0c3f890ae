import DecreePaxos
import DecreeProcesses
import DecreeRESP
import DecreeSharding
import Foundation
import Testing

extension ClusterTests {
    @Suite("loses the only replica of a shard", .serialized)
    struct LostShard {
        private static let whole = "  low: { keys: '*', nodes: [dc1] }"
        private static let split = "  low: { keys: ..m, nodes: [dc1] }\n  high: { keys: m.., from: low, nodes: [dc2] }"

        @Test(.timeLimit(.minutes(4))) func shardRefusesCommandsUntilItsVolumeIsMounted() async throws {
            try await withCluster(try Cluster(shards: Self.whole)) { cluster in
                let (late, volume) = (cluster.nodes[0], cluster.directory + "/volume")
                try cluster.startAll()
                cluster.insist("SET", "visits", "1000")
                cluster.kill([late])
                try FileManager.default.moveItem(atPath: cluster.data(of: late), toPath: volume)
                try cluster.start(late)
                cluster.expectFailure(naming: "low has begun empty")
                let reply = try? RESPClient.ask(late.client, ["INCR", "visits"], seconds: 30)
                cluster.expect(reply?.isRefusal == true, "INCR answers \(String(describing: reply))")

                cluster.kill([late])
                try FileManager.default.removeItem(atPath: cluster.data(of: late))
                try FileManager.default.moveItem(atPath: volume, toPath: cluster.data(of: late))
                try cluster.start(late)
                cluster.expect(cluster.insist("INCR", "visits") == .integer(1001), "the key has lost its value")
            }
        }

        @Test(.timeLimit(.minutes(4))) func newShardBootstrapsOnNodeWhoseDiskWasReplaced() async throws {
            try await withCluster(try Cluster(shards: "  low: { keys: ..m }")) { cluster in
                try cluster.startAll()
                cluster.insist("SET", "a", "1")
                try cluster.loseDisk(of: cluster.nodes[2])
                try cluster.succeed("replace", "--endpoint", "\(cluster.nodes[0].client)", "--node", "dc3")
                try cluster.apply(shards: "  low: { keys: ..m }\n  high: { keys: m.., nodes: [dc3] }")
                cluster.insist("SET", "visits", "1")
            }
        }

        @Test(.timeLimit(.minutes(4))) func nodeThatLostItsDiskCanHostNewShardAfterItsReplicaMoved() async throws {
            try await withCluster(try Cluster(nodeCount: 4, shards: "  low: { keys: ..m, nodes: [dc1, dc2, dc3] }")) { cluster in
                let moved = "  low: { keys: ..m, nodes: [dc1, dc2, dc4] }"
                try cluster.startAll()
                cluster.insist("SET", "a", "1")
                try cluster.loseDisk(of: cluster.nodes[2])
                cluster.insist("GET", "a", at: 2)
                try cluster.apply(shards: moved)
                try cluster.succeed("replace", "--endpoint", "\(cluster.nodes[0].client)", "--node", "dc3")
                try cluster.apply(shards: moved + "\n  high: { keys: m.., nodes: [dc3] }")
                cluster.insist("SET", "visits", "1")
            }
        }

        @Test(.timeLimit(.minutes(4))) func shardLeftOutOfRestoreRefusesCommands() async throws {
            try await withCluster(try Cluster(shards: "  low: { keys: ..m }\n  high: { keys: m.., nodes: [dc3] }")) { cluster in
                let backup = cluster.directory + "/backup"
                try cluster.startAll()
                cluster.insist("MSET", "a", "1", "visits", "1000")
                try cluster.succeed("backup", "--endpoint", "\(cluster.nodes[0].client)", "--out", backup)
                cluster.kill(cluster.nodes)
                for node in cluster.nodes { try FileManager.default.removeItem(atPath: cluster.data(of: node)) }
                for node in cluster.nodes.dropLast() {
                    try cluster.succeed("restore", "--from", backup, "--node", node.name, "--data", cluster.data(of: node))
                }
                for node in cluster.nodes { try cluster.start(node) }
                cluster.expectFailure(naming: "high has begun empty")
                let reply = try? RESPClient.ask(cluster.nodes[2].client, ["INCR", "visits"], seconds: 30)
                cluster.expect(reply?.isRefusal == true, "INCR answers \(String(describing: reply))")
            }
        }

        /// The last node has no replica of the shard that identifies the cluster. Of four nodes, it has none of the map either.
        @Test(.timeLimit(.minutes(4)), arguments: [3, 4]) func nodeWithOldClustersDirectoryServesNoShard(nodeCount: Int) async throws {
            let (identifying, other) = ShardID(name: "low") < ShardID(name: "high") ? ("low", "high") : ("high", "low")
            let shards = "  \(identifying): { keys: ..m, nodes: [dc1] }\n  \(other): { keys: m.., nodes: [dc\(nodeCount)] }"
            try await withCluster(try Cluster(nodeCount: nodeCount, shards: shards)) { cluster in
                let (first, last, former) = (cluster.nodes[0], cluster.nodes[nodeCount - 1], cluster.directory + "/former")
                try cluster.startAll()
                cluster.insist("SET", "visits", "former")
                cluster.kill(cluster.nodes)
                try FileManager.default.moveItem(atPath: cluster.data(of: last), toPath: former)
                for node in cluster.nodes.dropLast() { try FileManager.default.removeItem(atPath: cluster.data(of: node)) }
                try cluster.startAll()
                cluster.insist("SET", "visits", "present")
                cluster.kill([last])
                try cluster.start(last, with: cluster.command(last, data: former))
                var reply: Reply?
                let isSettled = Deadline(60).wait {
                    let isRefused = cluster.logText(of: first).contains("another cluster")
                    reply = try? RESPClient.ask(first.client, ["GET", "visits"], seconds: 30)
                    return isRefused || reply?.isRefusal == false
                }
                cluster.expect(isSettled, "the former cluster's node is not refused")
                cluster.expect(reply?.isRefusal == true, "GET answers \(String(describing: reply))")
                let saved = cluster.directory + "/saved"
                let backup = try cluster.decree(["backup", "--endpoint", "\(first.client)", "--out", saved], endsWith: 69)
                cluster.expect(backup.contains("two clusters"), backup)
                cluster.kill(cluster.nodes)
                let sources = ["--from", cluster.data(of: first), "--from", former, "--config", cluster.configuration]
                let restore = try cluster.decree(["restore", "--out", saved] + sources, endsWith: 78)
                cluster.expect(restore.contains("two clusters"), restore)
            }
        }

        /// Connections go to the event loops in turn.
        @Test(.timeLimit(.minutes(2))) func everyEventLoopReportsTheMapIdentity() async throws {
            try await withCluster { cluster in
                try cluster.startServing()
                let isReported = try Deadline(30).wait {
                    try (0..<6).allSatisfy { _ in
                        try RESPClient.ask(cluster.nodes[1].client, ["DECREE", "STATUS"]).text?.contains(#""identity""#) == true
                    }
                }
                cluster.expect(isReported, "a status lacks the map's identity")
            }
        }

        @Test(.timeLimit(.minutes(4))) func restoredClusterRefusesNodeStillRunningTheOldCluster() async throws {
            let (identifying, other) = ShardID(name: "low") < ShardID(name: "high") ? ("low", "high") : ("high", "low")
            let shards = "  \(identifying): { keys: ..m, nodes: [dc1] }\n  \(other): { keys: m.., nodes: [dc4] }"
            try await withCluster(try Cluster(nodeCount: 4, shards: shards)) { cluster in
                let (first, restored, backup) = (cluster.nodes[0], Array(cluster.nodes.dropLast()), cluster.directory + "/backup")
                try cluster.startAll()
                for key in ["a", "visits"] { cluster.insist("SET", key, "saved") }
                try cluster.succeed("backup", "--endpoint", "\(first.client)", "--out", backup)
                cluster.insist("SET", "visits", "later")
                cluster.kill(restored)
                for node in restored {
                    try FileManager.default.removeItem(atPath: cluster.data(of: node))
                    try cluster.succeed("restore", "--from", backup, "--node", node.name, "--data", cluster.data(of: node))
                }
                for node in restored { try cluster.start(node) }
                let isRefused = Deadline(60).wait {
                    let reply = try? RESPClient.ask(first.client, ["GET", "visits"], seconds: 30)
                    cluster.expect(reply?.text != "later", "the former cluster has answered")
                    return cluster.logText(of: first).contains("another cluster")
                }
                cluster.expect(isRefused, "the former cluster's node is not refused")
            }
        }

        /// The last node has only the map's identity to go by. With `losesDirectories`, the map's nodes have forgotten that too.
        @Test(.timeLimit(.minutes(4)), arguments: [false, true]) func recreatedMapKeepsClusterID(losesDirectories: Bool) async throws {
            let (identifying, other) = ShardID(name: "low") < ShardID(name: "high") ? ("low", "high") : ("high", "low")
            let shards = "  \(identifying): { keys: ..m, nodes: [dc1] }\n  \(other): { keys: m.., nodes: [dc4] }"
            try await withCluster(try Cluster(nodeCount: 4, shards: shards)) { cluster in
                func identity(_ node: Cluster.Node) -> Data? {
                    FileManager.default.contents(atPath: cluster.data(of: node) + "/cluster.map/identity")
                }
                try cluster.startAll()
                cluster.insist("SET", "visits", "kept")
                let former = try #require(identity(cluster.nodes[3]))
                cluster.kill(cluster.nodes)
                for node in cluster.nodes.dropLast() {
                    try FileManager.default.removeItem(atPath: cluster.data(of: node) + (losesDirectories ? "" : "/cluster.map/replica"))
                }
                try cluster.startAll()
                cluster.expect(Deadline(60).wait { cluster.nodes.allSatisfy { identity($0) == former } }, "the identity has changed")
                let isServed = Deadline(60).wait { (try? RESPClient.ask(cluster.nodes[1].client, ["GET", "visits"]))?.text == "kept" }
                cluster.expect(isServed, "the last node is refused")
            }
        }

        @Test(.timeLimit(.minutes(4)), arguments: [false, true])
        func healthChecksFailIfSplitTargetLosesItsData(isSourceRemoved: Bool) async throws {
            try await withCluster(try Cluster(shards: Self.whole)) { cluster in
                let (first, lost) = (cluster.nodes[0], cluster.nodes[1])
                try cluster.startAll()
                cluster.insist("SET", "visits", "1")
                try cluster.apply(shards: Self.split)
                for removal in isSourceRemoved ? ["", ", removed: true"] : [] {
                    try cluster.apply(
                        shards: "  low: { keys: ..m, nodes: [dc1], into: high\(removal) }\n  high: { keys: '*', from: low, nodes: [dc2] }")
                }
                try cluster.loseDisk(of: lost)
                cluster.expectFailure(naming: "high waits for keys that low")
                for node in isSourceRemoved ? [lost] : [first, lost] { cluster.expectNotReady(node) }
                let metrics = HTTPClient.get("/metrics", from: lost.http)?.body ?? ""
                cluster.expect(metrics.contains(#"decree_shard_keys_unserved{shard="high"} 1"#), "no alert would fire")
                guard !isSourceRemoved else { return }

                try cluster.script("decree apply --config applied.yaml --wait 1", endsWith: 69, says: "no step can change that")
                let backup = ["backup", "--endpoint", "\(first.client)", "--out", cluster.directory + "/backup"]
                let refusal = try cluster.decree(backup, endsWith: 69)
                cluster.expect(refusal.contains("--without-majority"), refusal)
                try cluster.decree(backup + ["--without-majority"])
            }
        }

        /// A restored cluster's map has epoch 1, which does not override a node's cluster file.
        @Test(.timeLimit(.minutes(4))) func outdatedClusterFileDoesNotBootstrapEmptyShardAfterRestore() async throws {
            try await withCluster(try Cluster(shards: Self.whole)) { cluster in
                let (lost, backup, oldFile) = (cluster.nodes[0], cluster.directory + "/backup", cluster.directory + "/old.yaml")
                try cluster.writeConfiguration(shards: Self.whole, to: oldFile)
                try cluster.startAll()
                cluster.insist("SET", "visits", "1000")
                try cluster.apply(shards: Self.split)
                try cluster.succeed("backup", "--endpoint", "\(lost.client)", "--out", backup)
                cluster.kill(cluster.nodes)
                for node in cluster.nodes {
                    try FileManager.default.removeItem(atPath: cluster.data(of: node))
                    try cluster.succeed("restore", "--from", backup, "--node", node.name, "--data", cluster.data(of: node))
                }
                try cluster.writeConfiguration(shards: Self.split)
                try cluster.startAll()
                cluster.expect(Deadline(60).wait { cluster.nodes.allSatisfy { cluster.status($0)?.map?.epoch == 1 } }, "no map")

                try cluster.loseDisk(of: lost, configuration: oldFile)
                cluster.expectFailure(naming: "lacks a split or a merge of high")
                cluster.expectFailure(naming: "low has begun empty")
                cluster.expectNotReady(lost)
                let reply = try? RESPClient.ask(lost.client, ["INCR", "visits"], seconds: 30)
                cluster.expect(reply?.isRefusal == true, "INCR answers \(String(describing: reply))")

                cluster.kill([lost])
                try cluster.start(lost)
                cluster.expect(cluster.insist("INCR", "visits") == .integer(1001), "the key has lost its value")
                let replace = "decree replace --endpoint \(lost.client) --node dc1"
                try cluster.script(replace + " --wait 5", endsWith: 69, says: "dc1")
                try cluster.script(replace + " --empty", says: "dc1 votes in every shard")
                cluster.insist("SET", "a", "served")
            }
        }

        @Test(.timeLimit(.minutes(4))) func losingSoleReplicaOfMergedAwayShardLosesNoKeys() async throws {
            let first = "  low: { keys: ..g }\n"
            let merged = "  middle: { keys: g..p, from: low, nodes: [dc2], into: high }\n  high: { keys: g.. }"
            try await withCluster(try Cluster(shards: "  low: { keys: ..p }\n  high: { keys: p.. }")) { cluster in
                let endpoint = "\(cluster.nodes[0].client)"
                try cluster.startAll()
                cluster.insist("SET", "h", "kept")
                try cluster.apply(shards: first + "  middle: { keys: g..p, from: low, nodes: [dc2] }\n  high: { keys: p.. }")
                try cluster.apply(shards: first + merged)
                try cluster.loseDisk(of: cluster.nodes[1])
                try cluster.succeed("replace", "--endpoint", endpoint, "--node", "dc2")
                try cluster.apply(shards: first + merged)
                try cluster.succeed("backup", "--endpoint", endpoint, "--out", cluster.directory + "/backup")
                try cluster.apply(shards: first + merged.replacing("into: high", with: "into: high, removed: true"))
                cluster.expect(cluster.insist("STRLEN", "h") == .integer(4), "the key has lost its value")
            }
        }
    }
}

extension Cluster {
    fileprivate func loseDisk(of node: Node, configuration: String? = nil) throws {
        kill([node])
        try FileManager.default.removeItem(atPath: data(of: node))
        try start(node, with: command(node, configuration: configuration))
    }

    fileprivate func expectFailure(naming cause: String) {
        var run: (ending: ChildProcess.ExitStatus, output: String)?
        let namesCause = Deadline(60).wait {
            run = try? Program.run([DecreeExecutable.path, "status", "--check", "--endpoint", "\(nodes[2].client)"])
            return run?.ending == .exited(2) && run?.output.contains(cause) == true
        }
        expect(namesCause, "decree status --check does not say '\(cause)': \(run?.output ?? "")")
    }

    fileprivate func expectNotReady(_ node: Node) {
        expect(Deadline(30).wait { HTTPClient.get("/ready", from: node.http)?.status == 503 }, "\(node.name) is ready")
    }
}
