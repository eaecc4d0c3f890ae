import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    private static let spreadKeys = ["a", "g", "l", "x"]

    private func set(_ cluster: Cluster, to value: String) { for key in Self.spreadKeys { cluster.insist("SET", key, value) } }

    private func expect(_ cluster: Cluster, toHave values: [String]) throws {
        guard cluster.waitUntilServing() else { return }
        let found = try Self.spreadKeys.map { try RESPClient.ask(cluster.nodes[0].client, ["GET", $0]).text }
        cluster.expect(found == values, "the keys have \(found) instead of \(values)")
    }

    /// Merges and then removes the shards whose lines have a `%`.
    private func mergeAndRemove(_ cluster: Cluster, _ shards: String) throws {
        for field in ["", ", removed: true"] { try cluster.apply(shards: shards.replacing("%", with: field)) }
    }

    private func backup(of cluster: Cluster) throws -> String {
        let backup = cluster.directory + "/backup"
        let take = try Program.run([DecreeExecutable.path, "backup", "--endpoint", "\(cluster.nodes[0].client)", "--out", backup])
        cluster.expect(take.ending == .exited(0), "no backup: \(take)")
        return backup
    }

    /// Stops a node, and returns a copy of its directory.
    private func copy(_ cluster: Cluster, _ index: Int, as name: String) throws -> String {
        cluster.kill([cluster.nodes[index]])
        try FileManager.default.copyItem(atPath: cluster.data(of: cluster.nodes[index]), toPath: "\(cluster.directory)/\(name)")
        return "\(cluster.directory)/\(name)"
    }

    private func restart(
        _ cluster: Cluster, from sources: [String], shards: String, until: String? = nil, saying text: String = "as of slot"
    ) throws {
        cluster.kill(cluster.nodes)
        try cluster.writeConfiguration(shards: shards)
        for node in cluster.nodes {
            try FileManager.default.removeItem(atPath: cluster.data(of: node))
            let place = ["--config", cluster.configuration, "--node", node.name, "--data", cluster.data(of: node)]
            let source = sources.flatMap { ["--from", $0] } + (until.map { ["--until", $0] } ?? [])
            let run = try Program.run([DecreeExecutable.path, "restore"] + source + place)
            let lacksWrites = until == nil && ["WRITES MAY BE MISSING", "lack their later writes"].contains { run.output.contains($0) }
            try #require(run.ending == .exited(lacksWrites ? 65 : 0) && run.output.contains(text), "\(run)")
        }
        try cluster.startAll()
    }

    @Test(.timeLimit(.minutes(4))) func namesOfRemovedShardsAreReusableAfterRestore() async throws {
        @Sendable func shards(_ boundary: String, movedFrom former: String? = nil) -> String {
            "  low: { keys: ..\(boundary) }\n  high: { keys: \(boundary).. }\n"
                + (former.map { "  between: { keys: \(boundary)..\($0), from: low, into: high% }" } ?? "")
        }
        try await withCluster(try Cluster(nodeCount: 1, shards: shards("m"))) { cluster in
            try cluster.startAll()
            set(cluster, to: "kept")
            try mergeAndRemove(cluster, shards("k", movedFrom: "m"))
            try restart(cluster, from: [try backup(of: cluster)], shards: shards("k"))
            guard cluster.waitUntilServing() else { return }
            try mergeAndRemove(cluster, shards("f", movedFrom: "k"))
            try expect(cluster, toHave: ["kept", "kept", "kept", "kept"])
        }
    }

    @Test(.timeLimit(.minutes(4))) func restoreAcceptsClusterFileWithRemovedShardAbsentFromBackup() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  high: { keys: '*' }")) { cluster in
            try cluster.startAll()
            set(cluster, to: "kept")
            let shards = "  low: { keys: ..m, into: high, removed: true }\n  high: { keys: '*' }"
            try restart(cluster, from: [try backup(of: cluster)], shards: shards, saying: "copied into")
            try expect(cluster, toHave: ["kept", "kept", "kept", "kept"])
        }
    }

    @Test(.timeLimit(.minutes(4))) func restoreAcceptsDirectoryThatMissedMergesAndRemovals() async throws {
        let first = "  low: { keys: ..f, nodes: [dc1] }\n  middle: { keys: f..m, nodes: [dc1] }\n  high: { keys: m.., nodes: [dc2] }"
        try await withCluster(try Cluster(shards: first)) { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "0", "g", "0", "x", "0")
            set(cluster, to: "old")
            let stale = try copy(cluster, 0, as: "stale")
            try cluster.start(cluster.nodes[0])
            guard cluster.waitUntilServing() else { return }
            try mergeAndRemove(
                cluster,
                """
                  low: { keys: ..f, nodes: [dc1], into: middle% }
                  middle: { keys: ..k, nodes: [dc1] }
                  between: { keys: k..m, nodes: [dc2], from: middle, into: high% }
                  high: { keys: k.., nodes: [dc2] }
                """)
            set(cluster, to: "new")
            let (fresh, other) = (try copy(cluster, 0, as: "fresh"), try copy(cluster, 1, as: "other"))
            try restart(cluster, from: [stale, other], shards: "  all: { keys: '*' }", saying: "lack their later writes")
            try expect(cluster, toHave: ["old", "old", "new", "new"])
            // A leftover copy of a removed shard must not roll back the shard that took over its keys.
            try restart(cluster, from: [stale, fresh, other], shards: "  all: { keys: '*' }")
            try expect(cluster, toHave: ["new", "new", "new", "new"])
        }
    }

    @Test(.timeLimit(.minutes(4))) func restoreKeepsPostMergeWritesDespiteStaleCopyOfSourceShard() async throws {
        try await withCluster(try Cluster(shards: "  low: { keys: ..m, nodes: [dc1] }\n  high: { keys: m.., nodes: [dc2] }")) { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "0", "x", "0")
            set(cluster, to: "old")
            let stale = (low: try copy(cluster, 0, as: "stale-low"), high: try copy(cluster, 1, as: "stale-high"))
            for node in cluster.nodes.prefix(2) { try cluster.start(node) }
            guard cluster.waitUntilServing() else { return }
            try cluster.apply(shards: "  low: { keys: ..m, nodes: [dc1], into: high }\n  high: { keys: '*', nodes: [dc2] }")
            set(cluster, to: "new")
            let (low, high) = (try copy(cluster, 0, as: "low"), try copy(cluster, 1, as: "high"))
            try restart(cluster, from: [stale.low, high], shards: "  all: { keys: '*' }")
            try expect(cluster, toHave: ["new", "new", "new", "new"])
            // Now the keys exist only in the source shard's state from before the merge.
            try restart(cluster, from: [low, stale.high], shards: "  all: { keys: '*' }", saying: "low: WRITES MAY BE MISSING")
            try expect(cluster, toHave: ["old", "old", "old", "old"])
        }
    }

    /// The replica's volume is not mounted. The restore must not silently use the older copy in the other directory instead.
    @Test(.timeLimit(.minutes(4))) func restoreFailsAndNamesUnreadableReplica() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  low: { keys: ..m }\n  high: { keys: m.. }")) { cluster in
            try cluster.startAll()
            set(cluster, to: "old")
            let stale = try staleCopy(cluster)
            set(cluster, to: "new")
            let fresh = try copy(cluster, 0, as: "fresh")
            for shard in ["low", "high"] {
                try FileManager.default.removeItem(atPath: "\(fresh)/\(shard)")
                try FileManager.default.createSymbolicLink(atPath: "\(fresh)/\(shard)", withDestinationPath: cluster.directory + "/volume")
                let place = ["--config", cluster.configuration, "--node", "dc1", "--data", "\(cluster.directory)/without-\(shard)"]
                let run = try Program.run([DecreeExecutable.path, "restore", "--from", stale, "--from", fresh] + place)
                cluster.expect(run.ending != .exited(0) && "\(run)".contains("read \(fresh)/\(shard)"), "\(run)")
            }
        }
    }

    /// Copies the first node's directory, and restarts the node.
    private func staleCopy(_ cluster: Cluster) throws -> String {
        let stale = try copy(cluster, 0, as: "stale")
        try cluster.start(cluster.nodes[0])
        try #require(cluster.waitUntilServing())
        return stale
    }

    private static let twoApart = "  low: { keys: ..m, nodes: [dc1] }\n  high: { keys: m.., nodes: [dc2] }"

    @Test(.timeLimit(.minutes(4))) func restoreUsesOldCopyOfMergedShardOnlyForTimesBeforeMerge() async throws {
        try await withCluster(try Cluster(shards: Self.twoApart)) { cluster in
            func now() -> String { Date().formatted(Date.ISO8601FormatStyle(includingFractionalSeconds: true)) }
            try cluster.startAll()
            set(cluster, to: "old")
            let (stale, before) = (try staleCopy(cluster), now())
            let merged = "  low: { keys: ..m, nodes: [dc1], into: high% }\n  high: { keys: '*', nodes: [dc2] }"
            cluster.insist("MSET", "b", "0", "y", "0")
            try cluster.apply(shards: merged.replacing("%", with: ""))
            set(cluster, to: "new")
            let high = try copy(cluster, 1, as: "high")
            try cluster.start(cluster.nodes[1])
            guard cluster.waitUntilServing() else { return }
            try mergeAndRemove(cluster, merged)
            let (later, withoutReplica) = (try copy(cluster, 1, as: "later"), try copy(cluster, 2, as: "third"))
            try cluster.script(
                """
                cp -a later aside; mkdir aside/set-aside.1; cp -a stale/low aside/set-aside.1
                decree restore --from aside --config applied.yaml --out aside.saved
                """, says: "is a plain backup")
            try restart(cluster, from: [stale, high], shards: "  all: { keys: '*' }", until: now())
            try expect(cluster, toHave: ["new", "new", "new", "new"])
            try restart(cluster, from: [stale, later, withoutReplica], shards: "  all: { keys: '*' }", until: before)
            try expect(cluster, toHave: ["old", "old", "old", "old"])
            try FileManager.default.removeItem(atPath: later + "/cluster.map/copy.json")
            try restart(cluster, from: [stale, later, withoutReplica], shards: "  all: { keys: '*' }", saying: "has no copy of the map")
            try expect(cluster, toHave: ["new", "new", "new", "new"])

            let map = withoutReplica + "/cluster.map/copy.json"
            let foreign = try String(contentsOfFile: map, encoding: .utf8).replacing("chaos", with: "foreign").replacing(
                /"checksum".*/, with: "")
            try foreign.write(toFile: map, atomically: true, encoding: .utf8)
            let place = ["--config", cluster.configuration, "--out", cluster.directory + "/mixed"]
            let mixed = try Program.run([DecreeExecutable.path, "restore", "--from", later, "--from", withoutReplica] + place)
            cluster.expect(mixed.ending == .exited(78) && mixed.output.contains("of two clusters"), "with another cluster's map: \(mixed)")
        }
    }

    @Test(.timeLimit(.minutes(4))) func restoreUsesStaleCopyOnlyForKeysMissingFromNewerShards() async throws {
        let high = "  top: { keys: t.., nodes: [dc2] }\n"
        let first = high + "  low: { keys: ..m, nodes: [dc1] }\n  middle: { keys: m..t, nodes: [dc1] }"
        try await withCluster(try Cluster(shards: first)) { cluster in
            func write(_ value: String) {
                cluster.insist(
                    "FUNCTION", "LOAD", "REPLACE", "#!lua name=l\nredis.register_function('f', function() return '\(value)' end)")
                set(cluster, to: value)
            }
            try cluster.startAll()
            write("old")
            let stale = try staleCopy(cluster)
            let merged = high + "  low: { keys: ..m, nodes: [dc1], into: middle }\n"
            try cluster.apply(shards: merged + "  middle: { keys: ..t, nodes: [dc1] }")
            try cluster.apply(
                shards: merged + """
                      middle: { keys: ..f, nodes: [dc1] }
                      lost: { keys: f..k, from: middle, nodes: [dc1] }
                      saved: { keys: k..t, from: middle, nodes: [dc2] }
                    """)
            write("new")
            let sources = [stale, try copy(cluster, 1, as: "other")]
            try restart(cluster, from: sources, shards: "  all: { keys: '*' }", saying: "lost: WRITES MAY BE MISSING, also its parts")
            try expect(cluster, toHave: ["old", "old", "new", "new"])
            cluster.expect(try RESPClient.ask(cluster.nodes[0].client, ["FCALL", "f", "0"]).text == "new", "the library is old")
        }
    }

    @Test(.timeLimit(.minutes(4))) func restoreAcceptsDifferentKeyRangeForRemovedShard() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  low: { keys: ..m }\n  high: { keys: m.. }")) { cluster in
            try cluster.startAll()
            set(cluster, to: "kept")
            let shards = "  low: { keys: ..k }\n  high: { keys: k.. }\n  between: { from: low, into: high, keys: "
            try mergeAndRemove(cluster, shards + "k..m% }")
            try restart(cluster, from: [try backup(of: cluster)], shards: shards + "k..y, removed: true }", saying: "copied into")
            try expect(cluster, toHave: ["kept", "kept", "kept", "kept"])
        }
    }
}
