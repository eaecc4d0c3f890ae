import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    /// The old file gives dc4 the removed shard `low`, and a spare replica of `high`.
    @Test(.timeLimit(.minutes(5))) func wipedNodeDoesNotServeRemovedShard() async throws {
        let first = "  low: { keys: ..m, nodes: [dc4] }\n  high: { keys: m.., nodes: [dc1] }"
        let merged = "  low: { keys: ..m, nodes: [dc4], into: high }\n  high: { keys: \"*\", nodes: [dc1] }"
        try await withCluster(try Cluster(nodeCount: 4, shards: first)) { cluster in
            try cluster.startAll()
            for key in ["a", "x"] { cluster.insist("SET", key, "kept") }
            try cluster.apply(shards: merged)
            try cluster.apply(shards: merged.replacing("into:", with: "removed: true, into:"), settings: "replace: automatic\n")
            let (lost, file) = (cluster.nodes[3], cluster.directory + "/old.yaml")
            cluster.kill([lost])
            try FileManager.default.removeItem(atPath: cluster.data(of: lost))
            try cluster.writeConfiguration(shards: first.replacing("[dc1]", with: "[dc1, dc4]"), to: file)
            // A directory at the path of the map copy's temporary file keeps the node from adopting the map. It still learns its users.
            let blocker = cluster.data(of: lost) + "/cluster.map/copy.json.part"
            try FileManager.default.createDirectory(atPath: blocker + "/full", withIntermediateDirectories: true)
            try cluster.start(lost, with: cluster.command(lost, configuration: file))
            cluster.expect(Deadline(60).wait { cluster.logText(of: lost).contains("can't take up epoch") }, cluster.lastLines(lost))
            let reply = try RESPClient.ask(lost.client, ["GET", "a"], seconds: 30)
            cluster.expect("\(reply)".contains("has not reached its cluster"), "the removed shard is asked: \(reply)")
            try FileManager.default.removeItem(atPath: blocker)
            cluster.expect(cluster.insist("GET", "a", at: 3).text == "kept", "the key is lost")
            for shard in ["low", "high"] {
                let isGone = Deadline(30).wait { !FileManager.default.fileExists(atPath: cluster.data(of: lost) + "/" + shard) }
                cluster.expect(isGone, "the replica of \(shard) stays")
            }
        }
    }

    /// The old file predates `replace: automatic`. It makes dc3 a witness of `low`, places `high` elsewhere, and lacks `top`.
    @Test(.timeLimit(.minutes(5))) func wipedNodeWithOldClusterFileBecomesVoterAutomatically() async throws {
        let first = "  low: { keys: ..m }\n  high: { keys: m.., nodes: [dc1, dc2] }"
        try await withCluster(try Cluster(shards: first)) { cluster in
            try cluster.startAll()
            for key in ["a", "n", "x"] { cluster.insist("SET", key, "kept") }
            try cluster.apply(
                shards: "  low: { keys: ..m }\n  high: { keys: m..t }\n  top: { keys: t.., from: high }", settings: "replace: automatic\n")
            let (lost, file) = (cluster.nodes[2], cluster.directory + "/old.yaml")
            cluster.kill([lost])
            try FileManager.default.removeItem(atPath: cluster.data(of: lost))
            try cluster.writeConfiguration(shards: first.replacing("..m }", with: "..m, witnesses: [dc3] }"), to: file)
            try cluster.start(lost, with: cluster.command(lost, configuration: file))
            try cluster.awaitVotes(of: lost, shardCount: 3)
            cluster.expect(cluster.status(lost)?.shard("low")?.isWitness != true, "dc3 has taken its role from the old file")
            cluster.kill([cluster.nodes[0]])
            for key in ["a", "n", "x"] { cluster.expect(cluster.insist("GET", key, at: 2).text == "kept", "\(key) is lost") }
        }
    }

    @Test(.timeLimit(.minutes(5))) func remountingOldVolumeArchivesItsStaleReplicaAndNodeVotesAgain() async throws {
        try await withCluster(try Cluster(shards: CheckedCluster.shard, settings: "replace: automatic")) { cluster in
            let late = cluster.nodes[2]
            try cluster.startAll()
            cluster.insist("SET", "a", "kept")
            for swap in ["mv dc3 volume", "rm -r dc3; mv volume dc3"] {
                try cluster.awaitVotes(of: late, shardCount: 1)
                cluster.kill([late])
                try cluster.script(swap, says: "")
                try cluster.start(late)
            }
            try cluster.awaitVotes(of: late, shardCount: 1)
            try cluster.script("ls dc3/set-aside.*/shard1", says: "ledger.sqlite")
        }
    }

    @Test(.timeLimit(.minutes(5))) func clusterStartsWhenLedgerIsLostBeforeBootstrap() async throws {
        try await withCluster { cluster in
            try cluster.start(cluster.nodes[1])
            cluster.expect(Deadline(60).wait { cluster.status(cluster.nodes[1]) != nil }, "it does not start")
            _ = cluster.terminate(cluster.nodes[1])
            try cluster.script("rm dc2/shard1/ledger.sqlite", says: "")
            try cluster.startAll()
            cluster.waitUntilServing(seconds: 60)
        }
    }

    /// The empty replicas that replace the lost ones must not bootstrap the shard again.
    @Test(.timeLimit(.minutes(5))) func shardThatLostAllLedgersWaitsAndCanBeSalvaged() async throws {
        try await withCluster(try Cluster(settings: "replace: automatic")) { cluster in
            try cluster.startAll()
            for key in ["a", "b"] { cluster.insist("SET", key, "kept") }
            for node in cluster.nodes { try cluster.awaitVotes(of: node, shardCount: 2) }
            for node in cluster.nodes { _ = cluster.terminate(node) }
            try cluster.script("rm dc?/shard1/ledger.sqlite", says: "")
            try cluster.startAll()
            cluster.expect(cluster.insist("GET", "b").text == "kept", "the other shard is not served")
            let roles = cluster.nodes.compactMap { cluster.status($0)?.shard("shard1")?.role }
            cluster.expect(Set(roles) == ["stranger"], "the empty replicas are \(roles)")
            cluster.kill(cluster.nodes)
            let restore = "decree restore --from dc1 --from dc2 --from dc3 --config cluster.yaml --out saved"
            try cluster.script(restore, endsWith: 74, says: "--salvage")
            try cluster.script("\(restore) --salvage", endsWith: 65, says: "may lack keys or acknowledged writes of shard1")
            try cluster.script("decree sql saved 'SELECT key, value FROM strings'", says: "a|kept")
        }
    }

    @Test(.timeLimit(.minutes(5))) func salvagePrefersNewerArchivedReplicaOverLaggingOne() async throws {
        try await withCluster(try Cluster(shards: CheckedCluster.shard)) { cluster in
            try cluster.startAll()
            cluster.insist("SET", "k", "old")
            try cluster.awaitVotes(of: cluster.nodes[2], shardCount: 1)
            cluster.kill([cluster.nodes[2]])
            cluster.insist("SET", "k", "new")
            for node in cluster.nodes.prefix(2) { _ = cluster.terminate(node) }
            try cluster.script("rm dc[12]/shard1/ledger.sqlite", says: "")
            try cluster.startAll()
            for node in 0..<3 { cluster.insist("PING", at: node) }
            cluster.kill(cluster.nodes)
            let restore = "decree restore --salvage --from dc1 --from dc2 --from dc3 --config cluster.yaml --out saved"
            try cluster.script("\(restore) --allow-missing-writes && decree sql saved 'SELECT key, value FROM strings'", says: "k|new")
        }
    }

    @Test(.timeLimit(.minutes(5))) func salvageRecoversEitherHalfOfSplitWhenOtherIsLost() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  low: { keys: '*' }")) { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "z", "1")
            try cluster.apply(shards: "  low: { keys: ..m }\n  high: { keys: m.., from: low }")
            cluster.insist("MSET", "a", "2", "z", "2")
            let isDecided = try Deadline(30).wait {
                try cluster.succeed("sql", cluster.data(of: cluster.nodes[0]), "SELECT count(*) FROM locks") == "0\n"
            }
            cluster.expect(isDecided && cluster.terminate(cluster.nodes[0]) == .exited(0), "it does not stop with both writes")
            for (lost, rows) in [("low", "[z|2]"), ("high", "[a|2]")] {
                try cluster.script(
                    """
                    cp -a dc1 \(lost); rm -r \(lost)/\(lost)
                    decree restore --salvage --from \(lost) --config applied.yaml --out \(lost).saved --allow-missing-writes
                    echo "[$(decree sql \(lost).saved 'SELECT key, value FROM strings')]"
                    """, says: rows)
            }
        }
    }
}

extension Cluster {
    fileprivate func awaitVotes(of node: Node, shardCount: Int) throws {
        let votes = Deadline(120).wait { status(node).map { $0.shards.count == shardCount && $0.votesEverywhere } == true }
        guard votes else { throw HarnessFailure(description: "\(node.name) does not vote: \(lastLines(node, 40))") }
    }
}
