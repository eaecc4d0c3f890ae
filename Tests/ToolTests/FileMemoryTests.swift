import DecreeClusterFile
import DecreeOperator
import DecreePaxos
import DecreeSharding
import DecreeStatus
import Testing

@Suite struct FileMemoryTests {
    private let twenty = (10..<30).map { "  s\($0): { keys: \"k\($0)*\" }" }

    private func file(nodes: Int = 6, _ shards: [String]) throws -> ParsedFile {
        let lines = (0..<nodes).map { "  n\($0): { datacenter: D\($0 % 3), peer: \"h:\(100 + $0)\", client: \"h:\(200 + $0)\" }" }
        return try ParsedFile(
            text: (["cluster: c  # ours", "replicas: 3", "nodes:"] + lines + ["shards:"] + shards).joined(separator: "\r\n"))
    }

    private func applied(_ next: ParsedFile, to running: ParsedFile) throws -> ParsedFile {
        let result = try RememberedRows.add(of: running.cluster, to: next, name: "file")
        #expect(running.cluster.blocker(to: result.cluster) == nil)
        #expect(result.text.contains("# ours"))
        for again in [next, result] { #expect(try RememberedRows.add(of: result.cluster, to: again, name: "file").rows == result.rows) }
        return result
    }

    /// The nodes that gain a replica of an existing shard, once for each such replica.
    private func copies(from running: ParsedFile, to next: ParsedFile) -> [UInt16] {
        running.cluster.shards.flatMap { shard in
            Set(next.cluster.history[shard.id]?.nodes ?? []).subtracting(shard.nodes ?? []).map(\.rawValue)
        }
    }

    @Test func splitMovesNoReplicasOfOtherShards() throws {
        let running = try file(twenty)
        let split = try file([#"  s10: { keys: "k10..k10m" }"#, #"  half: { keys: "k10m..k11", from: s10 }"#] + twenty.dropFirst())
        #expect(copies(from: running, to: split).count > 50)
        #expect(copies(from: running, to: try applied(split, to: running)) == [])
    }

    @Test func addingNodeMovesOnlyItsShareOfReplicas() throws {
        let running = try file(twenty)
        let grown = try applied(try file(nodes: 7, twenty), to: running)
        #expect(copies(from: running, to: grown) == Array(repeating: 7, count: 6))
        #expect(grown.cluster.shards.allSatisfy { Set(($0.nodes ?? []).map { grown.cluster.node($0)?.datacenter }).count == 3 })
    }

    @Test func drainingNodeMovesOnlyItsReplicas() throws {
        let running = try file(
            twenty + [#"  w: { keys: "w*", nodes: [n0, n1, n2], witnesses: [n0] }"#, #"  x: { keys: "x*", leader: n0 }"#])
        let (first, fourth) = (NodeID(rawValue: 1), NodeID(rawValue: 4))
        var rows = running.rows
        try NodeDrain(["n0"], of: running.cluster).edit(&rows)
        let next = try applied(try running.with(rows, name: "file"), to: running)
        let count = running.cluster.shards.count { $0.nodes?.contains(first) == true }
        #expect(count > 5 && copies(from: running, to: next) == Array(repeating: fourth.rawValue, count: count))
        #expect(next.cluster.shards.allSatisfy { $0.nodes?.count == 3 && $0.nodes?.contains(first) == false })
        #expect(next.cluster.shards.flatMap(\.witnesses) == [fourth])
    }

    @Test func drainRemovesNodeFromRemovedShardsToo() throws {
        let running = try file(["  a: { keys: ..m, nodes: [n0, n1], leader: n0, into: b, removed: true }", "  b: { keys: '*' }"])
        var rows = running.rows
        try NodeDrain(["n0"], of: running.cluster).edit(&rows)
        rows.set("nodes/n0", to: "removed")
        #expect(try running.with(rows, name: "file").cluster.nodes.count == 5)
    }

    @Test func drainedNodeGetsNoReplicasUntilUndrained() throws {
        let running = try file(twenty)
        var rows = running.rows
        try NodeDrain(["n0"], of: running.cluster).edit(&rows)
        try NodeDrain(["n3"], of: applied(running.with(rows, name: "file"), to: running).cluster).edit(&rows)
        rows.set("shards/new", to: "{ keys: 'z*' }")
        func isFilled() throws -> Bool {
            let cluster = try applied(running.with(rows, name: "file"), to: running).cluster
            let advice = ClusterBalance(cluster, ClusterStatus(cluster: "c", nodes: [])).advice
            return advice.contains { "\($0)".contains("n0") } || cluster.shards.flatMap(cluster.nodes).contains(NodeID(rawValue: 1))
        }
        #expect(try !isFilled())
        rows.change(node: "n0", isDrained: false)
        #expect(try isFilled())
    }

    @Test func applyingUnchangedFileAddsNoLines() throws {
        let running = try file(twenty)
        #expect(try applied(running, to: running).text == running.text)
    }

    @Test func addingShardForUnownedKeysKeepsClusterIdentity() throws {
        let running = try file(twenty)
        let next = try applied(try file([#"  first: { keys: "..b" }"#] + twenty), to: running)
        #expect(next.cluster.shards.filter(\.isAdded).map(\.name) == ["first"])
        #expect(next.cluster.history.originalRanges.map(\.text) == running.cluster.history.originalRanges.map(\.text))
        #expect(next.cluster.history.shardIdentifyingCluster == running.cluster.history.shardIdentifyingCluster)
        for shards in [twenty, [#"  first: { keys: "..c" }"#] + twenty, [#"  other: { keys: "..b" }"#] + twenty] {
            #expect(next.cluster.blocker(to: try RememberedRows.add(of: next.cluster, to: try file(shards), name: "file").cluster) != nil)
        }
        _ = try applied(try file([#"  first: { keys: "..a" }"#, #"  second: { keys: "a*", from: first }"#] + twenty), to: next)
    }

    @Test func reapplyingClusterFileKeepsGeneratedSettings() throws {
        let own = try file(nodes: 7, [#"  first: { keys: "..b" }"#] + twenty)
        let stored = try applied(own, to: try file(twenty))
        #expect(stored.rows.applyingEdits(from: stored.rows, to: own.rows) == stored.rows)
    }
}
