import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    private static let whole = "  low: { keys: \"*\" }"
    private static let apart = "  low: { keys: \"..m\" }\n  high: { keys: \"m..\" }"
    private static let split = "  low: { keys: \"..m\" }\n  high: { keys: \"m..\", from: low }"

    @Test(.timeLimit(.minutes(2))) func clusterFileThatWouldHideKeysIsRefused() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: Self.whole)) { cluster in
            let node = cluster.nodes[0]
            try cluster.serve(Self.whole, writing: "x")
            // The key may be only in the log.
            cluster.kill([node])
            try cluster.expectRefusal(of: Self.apart, "low has the key 'x', which the cluster file gives to high")
            try cluster.serve(Self.whole, reading: "x")
            _ = cluster.terminate(node)
            try cluster.serve(Self.split, reading: "x")
            try cluster.expectSuccess(["apply", "--config", cluster.configuration])
            _ = cluster.terminate(node)
            let moved = "  low: { keys: \"..p\" }\n  high: { keys: \"p..\", from: low }"
            try cluster.expectRefusal(of: moved, "a split has given high the keys 'm..'")
        }
    }

    @Test(.timeLimit(.minutes(2))) func editingClusterFileAloneCannotRemoveShard() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: Self.apart)) { cluster in
            try cluster.serve(Self.apart, writing: "a")
            _ = cluster.terminate(cluster.nodes[0])
            let removed = "  low: { keys: ..m, into: high, removed: true }\n  high: { keys: '*' }"
            try cluster.expectRefusal(of: removed, "low has a replica here, and may have keys")
            try cluster.serve(Self.apart, reading: "a")
        }
    }

    @Test(.timeLimit(.minutes(2))) func shardRangesCanBeEditedIfNoStoredKeyChangesShard() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: Self.whole)) { cluster in
            let node = cluster.nodes[0]
            try cluster.serve(Self.whole, writing: "a")
            _ = cluster.terminate(node)
            try cluster.serve(Self.apart, writing: "x")
            _ = cluster.terminate(node)
            try cluster.serve("  low: { keys: \"..p\" }\n  high: { keys: \"p..\" }", writing: "n")
            for key in ["a", "x"] { cluster.expect(try RESPClient.ask(node.client, ["GET", key]).text == "kept", "\(key) is gone") }
            _ = cluster.terminate(node)
            try cluster.expectRefusal(of: "  low: { keys: \"..p\" }\n  high: { keys: \"p..\", from: low }", "remove its from:")
        }
    }

    @Test(.timeLimit(.minutes(2)), arguments: [false, true]) func restoreRefusesClusterFileWithDifferentSplitSource(wasSplit: Bool)
        async throws
    {
        let (own, other) = wasSplit ? (Self.split, Self.apart) : (Self.apart, Self.split)
        try await withCluster(try Cluster(nodeCount: 1, shards: own)) { cluster in
            let (node, backup) = (cluster.nodes[0], cluster.directory + "/backup")
            try cluster.serve(own, writing: "x")
            cluster.expect(Deadline(30).wait { cluster.status(node)?.shards.allSatisfy { $0.leader != nil } ?? false }, "no leaders")
            _ = try RESPClient.ask(node.client, ["DBSIZE"])
            try cluster.expectSuccess(["backup", "--endpoint", "\(node.client)", "--out", backup])
            _ = cluster.terminate(node)
            try FileManager.default.removeItem(atPath: cluster.data(of: node))
            let restore = [
                "restore", "--from", backup, "--config", cluster.configuration, "--node", node.name, "--data", cluster.data(of: node),
            ]
            try cluster.writeConfiguration(shards: other)
            let refused = try Program.run([DecreeExecutable.path] + restore)
            let advice = wasSplit ? "write from: low for high" : "remove its from:"
            cluster.expect(refused.ending == .exited(78) && refused.output.contains(advice), "the restore says \(refused)")
            try cluster.writeConfiguration(shards: own)
            try cluster.expectSuccess(restore)
            try cluster.serve(own, reading: "x")
        }
    }

    /// The second split is in the file before the first begins, so the keys of `high` have to pass through `middle`.
    @Test(.timeLimit(.minutes(3))) func chainedShardSplitsLoseNoKeys() async throws {
        let chain = "  low: { keys: \"..m\" }\n  middle: { keys: \"m..t\", from: low }\n  high: { keys: \"t..\", from: middle }"
        try await withCluster(try Cluster(nodeCount: 1, shards: chain)) { cluster in
            let node = cluster.nodes[0]
            try cluster.serve(chain, writing: "x")
            try cluster.expectSuccess(["apply", "--config", cluster.configuration])
            cluster.expect(try RESPClient.ask(node.client, ["GET", "x"]).text == "kept", "the key is gone")
            _ = cluster.terminate(node)
            let table = try #require(cluster.databases(of: node).first { $0.contains("/high/table") })
            let rows = try Program.run(["sqlite3", table, "SELECT key FROM keys; SELECT * FROM key_range"]).output
            cluster.expect(rows.split(separator: "\n") == ["x", "t||served"], "high has \(rows)")
            try cluster.expectRefusal(of: chain.replacing("from: middle", with: "from: low"), "high has got its keys from middle")
            try cluster.serve(chain, reading: "x")
        }
    }
}

extension Cluster {
    fileprivate func serve(_ shards: String, writing key: String) throws { try serve(shards, ["SET", key, "kept"], "OK") }

    fileprivate func serve(_ shards: String, reading key: String) throws { try serve(shards, ["GET", key], "kept") }

    private func serve(_ shards: String, _ command: [String], _ reply: String) throws {
        try writeConfiguration(shards: shards)
        try start(nodes[0])
        let isServed = Deadline(30).wait { (try? RESPClient.ask(nodes[0].client, command))?.text == reply }
        expect(isServed, "\(command) is not served:\n\(lastLines(nodes[0]))")
    }

    fileprivate func expectSuccess(_ arguments: [String]) throws {
        let run = try Program.run([DecreeExecutable.path] + arguments, seconds: 90)
        expect(run.ending == .exited(0), "\(arguments): \(run)")
    }

    /// Expects both a start and `decree check` to refuse these shards, and to name the cause.
    fileprivate func expectRefusal(of shards: String, _ text: String) throws {
        try writeConfiguration(shards: shards)
        let check = [DecreeExecutable.path, "check", "--config", configuration, "--node", nodes[0].name, "--data", data(of: nodes[0])]
        for words in [check, command(nodes[0])] {
            let run = try Program.run(words, seconds: 20)
            expect(run.ending == .exited(78) && run.output.contains(text), "\(words[1]) does not say '\(text)': \(run)")
        }
    }
}
