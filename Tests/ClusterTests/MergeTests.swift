import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(6))) func shardsAreMergedRemovedAndSplitAgainUnderLoad() async throws {
        try await withCluster { cluster in
            try cluster.startServing(seconds: 30)
            let (node, away) = (cluster.nodes[0], cluster.nodes[2])
            let keys = (0..<600).map { "\($0.isMultiple(of: 2) ? "a" : "b"):\($0):kept" }
            let write = ["MSET"] + keys.flatMap { [$0, $0] }
            cluster.expect(Deadline(30).wait { (try? RESPClient.ask(node.client, write)) == .ok }, "MSET is refused")
            func expectAllKeys(at node: Cluster.Node, _ when: String) throws {
                let found = try RESPClient.ask(node.client, ["MGET"] + keys)
                cluster.expect(found == .array(keys.map { .bulk(Array($0.utf8)) }), "\(when), MGET gives \(found.shown)")
                guard case .array(let listed) = try RESPClient.ask(node.client, ["KEYS", "*:kept"]) else {
                    return cluster.fail("KEYS fails")
                }
                cluster.expect(listed.compactMap(\.text).sorted() == keys.sorted(), "\(when), KEYS gives \(listed.count) keys")
            }
            func refusal(of shards: String) -> String {
                do { try cluster.apply(shards: shards) } catch { return "\(error)" }
                return "nothing"
            }
            let load = Load(cluster, clientsPerNode: 1, seed: 45)
            do {
                defer { load.stop() }
                let (merged, joined) = ("  shard1: { keys: 'a*', into: shard2", "\n  shard2: { keys: a..c, leader: dc2 }")
                let early = refusal(of: merged + ", removed: true }" + joined)
                cluster.expect(early.contains("shard1 has not been merged yet"), "an early removal says \(early)")
                try cluster.apply(shards: merged + " }" + joined)
                try expectAllKeys(at: node, "after the merge")

                cluster.kill([away])
                let removed = merged + ", removed: true }\n"
                try cluster.apply(shards: removed + joined)
                cluster.expect(!FileManager.default.fileExists(atPath: cluster.data(of: node) + "/shard1"), "the replica is still there")
                // The nodes share one cluster file here. A node that was down would still have the old one, so write that back.
                try cluster.writeConfiguration(shards: merged + " }" + joined)
                try cluster.start(away)
                cluster.expect(Deadline(60).wait { cluster.status(away)?.shards.count == 1 }, "the node that was away keeps its map")
                try expectAllKeys(at: away, "after the removal")

                try cluster.apply(shards: removed + joined)
                cluster.expect(!FileManager.default.fileExists(atPath: cluster.data(of: away) + "/shard1"), "a replica is left")

                let split = removed + "  shard2: { keys: a..a:5 }\n  third: { keys: a:5..c, from: shard2 }"
                try cluster.apply(shards: split)
                let late = refusal(of: removed + joined + "\n  third: { keys: a:5..c, from: shard2, removed: true }")
                cluster.expect(late.contains("it has its keys already"), "a late call-off says \(late)")
            }
            cluster.kill(cluster.nodes)
            let applied = try String(contentsOfFile: cluster.configuration, encoding: .utf8)
            try cluster.writeConfiguration(shards: Cluster.usualShards)
            let first = try Program.run(cluster.command(node), seconds: 20)
            cluster.expect(first.ending == .exited(78) && first.output.contains("does not fit the map"), "with the first file: \(first)")
            try applied.write(toFile: cluster.configuration, atomically: true, encoding: .utf8)
            try cluster.startServing(seconds: 30)
            try expectAllKeys(at: node, "after a restart")
            try load.expectNothingLost(cluster, "merge")
        }
    }

    @Test(.timeLimit(.minutes(4)), arguments: [false, true]) func applyPlanSucceedsDuringElectionInSplitOrMergedShard(isRemoval: Bool)
        async throws
    {
        try await withCluster(try Cluster(shards: "  low: { keys: ..m }\n  high: { keys: m.. }")) { cluster in
            try cluster.startServing(seconds: 30)
            let merged = "  low: { keys: ..m, into: high }\n  high: { keys: '*' }"
            let split = "  low: { keys: ..c }\n  high: { keys: m.. }\n  middle: { keys: c..m, from: low }"
            try cluster.apply(shards: isRemoval ? merged : split)
            let next =
                isRemoval
                ? merged.replacing("into: high", with: "into: high, removed: true")
                : split.replacing("c..m", with: "c..g") + "\n  last: { keys: g..m, from: middle }"
            let path = cluster.directory + "/next.yaml"
            try cluster.writeConfiguration(shards: next, to: path)
            cluster.kill(Array(cluster.nodes.filter { cluster.status($0)?.shard("low")?.role == "leader" }.prefix(1)))
            let plan = try Program.run([DecreeExecutable.path, "apply", "--config", path, "--plan"], seconds: 90)
            cluster.expect(plan.ending == .exited(0), "during an election: \(plan)")
        }
    }

    /// The new shard's only node is down, so the split can't finish.
    @Test(.timeLimit(.minutes(3))) func stalledSplitCanBeCancelled() async throws {
        let stuck = "  low: { keys: ..m }\n  high: { keys: m.., from: low, nodes: [dc3] }"
        try await withCluster(try Cluster(shards: stuck)) { cluster in
            try cluster.startAll()
            let node = cluster.nodes[0]
            cluster.expect(
                Deadline(60).wait { cluster.status(node)?.shard("low")?.featureLevel == 8 && cluster.status(node)?.map?.epoch == 1 },
                "no map")
            // The source shard serves the keys of a pending split only after the receiver has reported that it lacks them.
            cluster.insist("GET", "x")
            cluster.kill([cluster.nodes[2]])
            cluster.expect(Deadline(30).wait { (try? RESPClient.ask(node.client, ["SET", "x", "kept"])) == .ok }, "SET is refused")
            try cluster.apply(shards: "  low: { keys: '*' }\n  high: { keys: m.., from: low, removed: true }")
            let listed = try RESPClient.ask(node.client, ["KEYS", "*"])
            cluster.expect(listed == .array([.bulk(Array("x".utf8))]), "KEYS gives \(listed.shown)")
        }
    }
}
