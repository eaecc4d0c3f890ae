import DecreeProcesses
import DecreeRESP
import Synchronization
import Testing

/// Upgrades five nodes of the last release one after the other, under load and while shards are split.
///
/// The first three nodes hold all shards but `held`. Only dc4 has that one, so its split stalls while dc4 is down: it begins under the old
/// release and ends under the new one. dc5 has no shard, so it still runs the old release when the shards use the new level.
struct RollingUpgrade {
    private let cluster: Cluster
    private let seed: UInt64
    private let load: Load
    private let collections: CollectionLoad
    private let bank = Bank()

    /// The leader of `mixed` runs the new release, and gets its keys from a leader on the old one. For `late` it is the other way round.
    static let shards = """
          shard1: { keys: "a..a:s", leader: dc1, nodes: [dc1, dc2, dc3] }
          held: { keys: "a:s..b", from: shard1, nodes: [dc4] }
          shard2: { keys: "b..b:p", leader: dc2, nodes: [dc1, dc2, dc3] }
          mixed: { keys: "b:s..c", from: shard2, leader: dc1, nodes: [dc1, dc2, dc3] }
          late: { keys: "b:p..b:s", from: shard2, leader: dc3, nodes: [dc1, dc2, dc3] }
          shard3: { keys: "c*", leader: dc3, nodes: [dc1, dc2, dc3] }
        """
    /// One key of each shard that has three replicas.
    private static let fillers = ["shard1": "a:filler", "shard2": "b:filler", "mixed": "b:u", "late": "b:q", "shard3": "c:filler"]
    private static let (oldLevel, newLevel) = (7, 8)
    private static let readLeases = "reads: everywhere\n"
    /// The nodes that coordinate transfers: the first to be upgraded, the last one with replicas, and one without any.
    private static let coordinators = [0, 2, 4]
    /// Enough values to keep the split of `held` busy until its node is killed.
    private static let ballastCount = 400
    private static let ballast = String(repeating: "v", count: 50_000)

    private var replicated: [Cluster.Node] { Array(cluster.nodes.prefix(3)) }

    init(_ cluster: Cluster, seed: UInt64) throws {
        self.cluster = cluster
        self.seed = seed
        let connection = try RESPClient(cluster.nodes[0].client, seconds: 20)
        for number in 0..<Self.ballastCount {
            let reply = try connection.ask(["SET", "a:v:\(number)", Self.ballast])
            cluster.expect(reply == .ok, "a value is refused: \(reply.shown)")
        }
        collections = try CollectionLoad(
            cluster, prefixes: ["a:jobs:", "a:work:", "b:queue:", "b:work:"], randomPrefixes: ["a:any:", "b:any:"],
            shortLivedPrefix: "b:brief:", seed: seed)
        load = Load(cluster, clientsPerNode: 1, seed: seed)
    }

    func run() throws {
        do {
            let clients = Self.coordinators.map { [bank, cluster] number in
                Worker("transfers") { bank.transfer(as: number, at: cluster.nodes[number].client) }
            }
            defer {
                bank.isOver.store(true, ordering: .relaxed)
                for client in clients { client.join() }
                load.stop()
                collections.stop()
            }
            try upgradeAll()
        }
        try load.expectNothingLost(cluster, "upgrade, seed \(seed)")
        try collections.expectNothingLost(cluster)
        let connection = try RESPClient(cluster.nodes[1].client, seconds: 20)
        let lost = try (0..<Self.ballastCount).filter { try connection.ask(["GET", "a:v:\($0)"]).text != Self.ballast }
        cluster.expect(lost.isEmpty, "the split that began under the old release has lost the values \(lost)")
        cluster.expectNoTableHasDiffered()
    }

    private func upgradeAll() throws {
        let nodes = cluster.nodes
        try wait("the old release makes no map") { nodes.allSatisfy { cluster.status($0)?.map?.epoch == 1 } }
        try wait("the shards do not reach the old level") { levels(at: nodes) == [Self.oldLevel] }
        try expectProgress("under the old release")
        try beginHeldSplit()

        try upgrade(nodes[0])
        try wait("the old leader does not split its shard") { split("mixed", from: "shard2") == .ok }
        try expectProgress("after the split between the releases")
        try expectOldLevelAndEqualTables()
        try upgrade(nodes[1])
        try wait("the new leader does not split its shard") { split("late", from: "shard2") == .ok }
        try expectOldLevelAndEqualTables()
        try upgrade(nodes[2])
        try wait("the level does not rise") { levels(at: replicated) == [Self.newLevel] }
        try expectProgress("at the new level")

        try upgrade(nodes[3])
        try wait("the split that began under the old release does not end") { split("held", from: "shard1") == .ok }
        try expectProgress("after the split that was held")
        try upgrade(nodes[4])
        try wait("not every shard has the new level") { levels(at: nodes) == [Self.newLevel] }
        try cluster.apply(shards: Self.shards)
        try expectTransactionsAcrossShards()
        try cluster.apply(shards: Self.shards, settings: Self.readLeases)
        for shard in Self.fillers.keys.sorted() { try wait("\(shard) gets no read leases") { cluster.holderCount(of: shard) == 2 } }
        try expectProgress("with read leases")
        try expectTransactionsAcrossShards()
        try cluster.apply(shards: Self.shards)
        for shard in Self.fillers.keys.sorted() { try wait("\(shard) keeps its read leases") { cluster.holderCount(of: shard) == 0 } }
        try expectEqualTables(of: Self.fillers.keys.sorted())
    }

    private func expectTransactionsAcrossShards() throws {
        let keys = ["a:both", "a:w:both", "b:both", "b:q:both", "b:u:both"]
        for (index, node) in cluster.nodes.enumerated() {
            let written = try RESPClient.ask(node.client, ["MSET"] + keys.flatMap { [$0, node.name] })
            let copy = ["EVAL", "return redis.call('APPEND', KEYS[1], redis.call('GET', KEYS[5]))", "5"] + keys
            let (length, other) = (try RESPClient.ask(node.client, copy), cluster.nodes[(index + 1) % cluster.nodes.count])
            let expected = Reply.array(([node.name + node.name] + keys.dropFirst().map { _ in node.name }).map { .bulk(Array($0.utf8)) })
            let found = try RESPClient.ask(other.client, ["MGET"] + keys)
            cluster.expect(
                written == .ok && found == expected, "across shards at \(node.name): \(written.shown), \(length.shown), \(found.shown)")
        }
    }

    private func expectOldLevelAndEqualTables() throws {
        try expectEqualTables(of: ["shard1", "shard2", "shard3", "mixed"])
        let found = levels(at: replicated)
        cluster.expect(found == [Self.oldLevel], "with dc3 of the old release the levels are \(found)")
    }

    private func beginHeldSplit() throws {
        try wait("the split does not begin") { split("held", from: "shard1").map { $0.errorCode == nil } ?? false }
        try wait("the split copies nothing") { heldMove?.copiedCount ?? 0 > 50 }
        cluster.kill([cluster.nodes[3]])
        cluster.expect(heldMove?.stage == "copying", "the split that should stand still is at \(heldMove?.stage ?? "no stage")")
    }

    private func upgrade(_ node: Cluster.Node) throws {
        if cluster.process(node)?.poll() == nil {
            let ending = cluster.terminate(node)
            cluster.expect(ending == .exited(0), "\(node.name) ended with \(String(describing: ending)):\n\(cluster.lastLines(node))")
        }
        cluster.use(nil, for: node)
        try cluster.start(node)
        cluster.waitUntilServing([node], seconds: 60)
        // The new program is killed soon after its start, with files that it has only just migrated.
        cluster.kill([node])
        try cluster.start(node)
        cluster.waitUntilServing([node], seconds: 60)
        try expectProgress("with \(node.name) upgraded")
    }

    private var heldMove: NodeStatus.KeyMove? {
        cluster.leader(of: "shard1").flatMap { cluster.status($0)?.shard("shard1")?.keyMoves?.first { $0.shard == "held" } }
    }

    /// Sends `DECREE SPLIT` to the preferred leader of the source shard, which answers `OK` once the keys have moved.
    private func split(_ shard: String, from former: String) -> Reply? {
        try? RESPClient.ask(cluster.nodes[former == "shard1" ? 0 : 1].client, ["DECREE", "SPLIT", shard])
    }

    /// The feature levels of these nodes' replicas. 0 stands for a node that does not answer.
    private func levels(at nodes: [Cluster.Node]) -> Set<Int> {
        Set(nodes.flatMap { cluster.status($0)?.shards.filter(\.hasReplica).map { $0.featureLevel ?? 0 } ?? [0] })
    }

    /// Writes until all replicas of each shard report a table hash for the same new slot, and expects the hashes to be equal.
    private func expectEqualTables(of shards: [String]) throws {
        let connection = try RESPClient(cluster.nodes[0].client, seconds: 20)
        for (shard, key) in Self.fillers.sorted(by: { $0.key < $1.key }) where shards.contains(shard) {
            let begun = replicated.compactMap { cluster.status($0)?.shard(shard)?.chosenUpTo }.max() ?? 0
            var hashes: [NodeStatus.TableHash] = []
            try wait("the replicas of \(shard) show no hashes of one slot") {
                hashes = replicated.compactMap { cluster.status($0)?.shard(shard)?.tableHash }
                if hashes.count == replicated.count, hashes.allSatisfy({ $0.slot == hashes[0].slot && $0.slot > begun }) { return true }
                // Unlike SET, MSET takes a slot of its own in a pipeline.
                _ = try? connection.lastReplies([Array(repeating: ["MSET", key, "filler"], count: 200)])
                return false
            }
            cluster.expect(Set(hashes).count == 1, "the tables of \(shard) differ: \(hashes)")
        }
    }

    private func expectProgress(_ when: String) throws {
        guard load.waitForProgress(100, seconds: 60), collections.waitForProgress(20, seconds: 60) else {
            throw HarnessFailure(description: "no progress \(when)")
        }
        try expectWholeTransfers(when)
    }

    private func expectWholeTransfers(_ when: String) throws {
        let before = bank.acknowledged.withLock { $0 }
        try wait("a node coordinates no transfer \(when)") {
            bank.acknowledged.withLock { now in Self.coordinators.allSatisfy { now[$0] > before[$0] } }
        }
        for node in cluster.nodes where cluster.process(node)?.poll() == nil {
            let least = bank.acknowledged.withLock { $0 }
            var values: [Reply] = []
            try wait("\(node.name) reads no accounts \(when)") {
                values = (try? RESPClient.ask(node.client, ["MGET"] + Bank.keys, seconds: 20))?.items ?? []
                return values.count == Bank.keys.count
            }
            let numbers = Dictionary(uniqueKeysWithValues: zip(Bank.keys, values.map { Int($0.text ?? "") ?? 0 }))
            if let problem = Bank.problem(with: numbers, least: least) { cluster.fail("\(node.name), \(when): \(problem)") }
        }
    }

    private func wait(_ failure: String, until condition: () -> Bool) throws {
        guard Deadline(120).wait(until: condition) else { throw HarnessFailure(description: failure) }
    }
}
