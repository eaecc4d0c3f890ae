import DecreeProcesses
import Foundation
import Testing

/// Operators' commands must not mistake a shard without a leader for a healthy one.
extension ClusterTests {
    private static func shards(low: String = "nodes: [dc3, dc4]", high: String = "m..") -> String {
        "  low: { keys: ..m, \(low) }\n  high: { keys: \(high), nodes: [dc1] }"
    }

    private func startWithMap(_ cluster: Cluster) throws {
        try cluster.startAll()
        cluster.insist("SET", "apple", "kept")
        try #require(Deadline(60).wait { cluster.nodes.allSatisfy { cluster.status($0)?.map?.epoch == 1 } })
    }

    /// Leaves `low` with only its replica on dc4, and so without a majority.
    private func takeMajorityOfLow(_ cluster: Cluster) throws {
        cluster.kill([cluster.nodes[2], cluster.nodes[3]])
        try cluster.start(cluster.nodes[3])
        try #require(Deadline(60).wait { cluster.status(cluster.nodes[3])?.shard("low") != nil })
    }

    private func expectRefusal(of shards: String, _ cluster: Cluster, code: Int32, saying text: String) throws {
        let path = cluster.directory + "/next.yaml"
        try cluster.writeConfiguration(shards: shards, to: path)
        let plan = try Program.run([DecreeExecutable.path, "apply", "--config", path, "--plan"], seconds: 90)
        cluster.expect(plan.ending == .exited(code) && plan.output.contains(text), "decree apply does not say '\(text)': \(plan)")
    }

    @Test(.timeLimit(.minutes(4))) func applyRefusesToRemoveUnmergedLeaderlessShard() async throws {
        try await withCluster(try Cluster(nodeCount: 4, shards: Self.shards())) { cluster in
            try startWithMap(cluster)
            try takeMajorityOfLow(cluster)
            let (edited, others) = (Self.shards(low: "nodes: [dc3, dc4], into: high, removed: true", high: "'*'"), cluster.nodes.prefix(2))
            cluster.kill(Array(others))
            try cluster.writeConfiguration(shards: edited)
            for node in others { try cluster.start(node) }
            try #require(Deadline(60).wait { others.allSatisfy { cluster.status($0) != nil } })
            try expectRefusal(of: edited, cluster, code: 78, saying: "merged")
        }
    }

    @Test(.timeLimit(.minutes(4))) func applyRefusesUnsafeMoveOfLeaderlessShard() async throws {
        try await withCluster(try Cluster(nodeCount: 4, shards: Self.shards())) { cluster in
            try startWithMap(cluster)
            try takeMajorityOfLow(cluster)
            try expectRefusal(of: Self.shards(low: "nodes: [dc4]"), cluster, code: 78, saying: "would have all its replicas in")
            try expectRefusal(of: Self.shards(low: "nodes: [dc1, dc3]"), cluster, code: 69, saying: "would lose its majority")
        }
    }

    @Test(.timeLimit(.minutes(4))) func replaceFailsWhileOneOfTheNodesShardsIsLeaderless() async throws {
        let first = Self.shards(low: "nodes: [dc4]")
        try await withCluster(try Cluster(nodeCount: 4, shards: first)) { cluster in
            try startWithMap(cluster)
            try cluster.apply(shards: Self.shards())
            try takeMajorityOfLow(cluster)
            let wiped = cluster.nodes[2]
            try FileManager.default.removeItem(atPath: cluster.data(of: wiped))
            try cluster.writeConfiguration(shards: first)
            try cluster.start(wiped)
            try #require(Deadline(60).wait { cluster.status(wiped) != nil })
            let words = ["replace", "--endpoint", "\(cluster.nodes[0].client)", "--node", wiped.name, "--wait", "1"]
            let run = try Program.run([DecreeExecutable.path] + words, seconds: 90)
            cluster.expect(run.ending == .exited(69) && run.output.contains("low: has no leader"), "decree replace: \(run)")
            // Now only the map says that the node belongs to the shard.
            cluster.kill([cluster.nodes[3]])
            try cluster.script("decree \(words.joined(separator: " "))", endsWith: 69, says: "dc3 does not vote in low")
        }
    }
}
