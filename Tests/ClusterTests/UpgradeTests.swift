import DecreeFuzzing
import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Foundation
import Testing

extension ClusterTests {
    @Test(
        "is upgraded node by node while it serves", .timeLimit(.minutes(15)),
        .enabled(if: DecreeExecutable.released != nil, "DECREE_RELEASED names no released program: see make test-upgrade"))
    func upgradeNodeByNodeKeepsClusterServing() async throws {
        let old = try #require(DecreeExecutable.released)
        let seed = TestSeeds.first
        print("upgrade: DECREE_SEED=\(seed)")
        try await withCluster(try Cluster(nodeCount: 5, shards: RollingUpgrade.shards)) { cluster in
            for node in cluster.nodes { cluster.use(old, for: node) }
            try cluster.startServing()
            try RollingUpgrade(cluster, seed: seed).run()
            try Self.expectRefusal(by: old, cluster)
        }
    }

    @Test(
        .timeLimit(.minutes(3)),
        .enabled(if: DecreeExecutable.released != nil, "DECREE_RELEASED names no released program: see make test-upgrade"))
    func upgradeOfOneShardKeepsCrossShardUndoAtomic() async throws {
        try await withCluster(try Cluster(shards: "  low: { keys: ..n, nodes: [dc1] }\n  high: { keys: n.., nodes: [dc2] }")) { cluster in
            cluster.use(DecreeExecutable.released, for: cluster.nodes[1])
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "z", "1")
            let follower = try cluster.startFollower()
            defer { follower.killAndWait() }
            let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
            try client.send((0..<6).map { ["MSET", "a\($0)", "1", "z\($0)", "1"] })
            for _ in 0..<6 { _ = try client.reply() }
            cluster.reachedInstant()
            let keys = try cluster.undo(try cluster.lastCommand(of: "a3")).keys(to: "delete")
            let halves = ["a", "z"].map { half in keys.filter { $0.hasPrefix(half) }.map { $0.dropFirst() } }
            cluster.expect(keys.contains("a3") && halves[0] == halves[1], "it would delete \(keys)")
        }
    }

    @Test(
        .timeLimit(.minutes(3)),
        .enabled(if: DecreeExecutable.released != nil, "DECREE_RELEASED names no released program: see make test-upgrade"))
    func upgradeOfSoleSurvivingNodeAllowsRecovery() async throws {
        try await withCluster { cluster in
            for node in cluster.nodes { cluster.use(DecreeExecutable.released, for: node) }
            try cluster.startServing()
            let (last, endpoint) = (cluster.nodes[2], ["--endpoint", "\(cluster.nodes[2].client)"])
            cluster.insist("SET", "a:kept", "1", at: 2)
            let hasWrite = Deadline(30).wait {
                Set(cluster.nodes.map { cluster.status($0)?.shard("shard1")?.chosenUpTo }).count == 1
            }
            cluster.expect(hasWrite, "dc3 stays behind")
            cluster.kill(Array(cluster.nodes.prefix(2)))
            cluster.expect(Deadline(30).wait { cluster.status(last)?.shards.allSatisfy { $0.leader == nil } ?? false }, "a leader")
            let saved = try cluster.decree(["backup", "--without-majority", "--out", cluster.directory + "/backup"] + endpoint)
            cluster.expect(saved.contains("may lack the last acknowledged writes"), saved)
            let recover = ["recover", "--lost", "dc1,dc2"] + endpoint
            cluster.kill([last])
            cluster.use(nil, for: last)
            try cluster.start(last)
            cluster.insist("PING", at: 2)
            try cluster.decree(recover)
            cluster.expect(cluster.insist("GET", "a:kept", at: 2).text == "1", "the write is missing")
        }
    }

    @Test(
        .timeLimit(.minutes(3)),
        .enabled(if: DecreeExecutable.released != nil, "DECREE_RELEASED names no released program: see make test-upgrade"))
    func upgradeLetsTheLastOldNodeInstallASnapshot() async throws {
        try await withCluster(try Cluster(shards: "  all: { keys: '*', leader: dc1 }", settings: "limits: { log-slots: 1024 }\n")) {
            cluster in
            let old = cluster.nodes[2]
            cluster.use(DecreeExecutable.released, for: old)
            try cluster.startServing()
            // Restart the leader too, since it keeps its log for a follower that it heard from recently.
            cluster.kill([old, cluster.nodes[0]])
            try cluster.start(cluster.nodes[0])
            cluster.insist("SET", "key", "first")
            let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
            let isCompacted = try Deadline(90).wait {
                // Unlike SET, MSET takes a slot of its own in a pipeline.
                _ = try client.lastReplies([Array(repeating: ["MSET", "key", "filler"], count: 200)])
                return cluster.nodes.prefix(2).allSatisfy { cluster.status($0)?.shard("all")?.compactedUpTo ?? 0 > 1000 }
            }
            cluster.expect(isCompacted, "the logs are not compacted")
            let chosen = try #require(cluster.status(cluster.nodes[0])?.shard("all")?.chosenUpTo)
            try cluster.start(old)
            let hasCaughtUp = Deadline(60).wait { cluster.status(old)?.shard("all")?.appliedUpTo ?? 0 >= chosen }
            cluster.expect(hasCaughtUp, "the old node stays behind:\n\(cluster.lastLines(old))")
            cluster.expect(cluster.lastLines(old, 50).contains("snapshot"), "it has needed no snapshot:\n\(cluster.lastLines(old))")
        }
    }

    /// A downgrade is possible only from a backup. The old program says so, and does not change the files.
    private static func expectRefusal(by old: String, _ cluster: Cluster) throws {
        let node = cluster.nodes[0]
        cluster.expect(cluster.terminate(node) == .exited(0), "\(node.name) does not stop")
        cluster.use(old, for: node)
        try cluster.start(node)
        let ending = cluster.process(node)?.wait(seconds: 30)
        cluster.expect(ending == .exited(74), "the old program ended with \(String(describing: ending))")
        cluster.expect(cluster.lastLines(node, 1).contains("start decree 0.8.0 or newer on it"), "it says: \(cluster.lastLines(node, 1))")
        cluster.use(nil, for: node)
        try cluster.start(node)
        cluster.waitUntilServing(seconds: 60)
    }
}
