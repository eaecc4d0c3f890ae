import Foundation
import Linearizability
import RESP
import Testing

extension ClusterTests {
    /// The program of the last release. `make test-upgrade` builds it and sets `DECREE_RELEASED` to its path.
    private static var releasedProgram: String? { ProcessInfo.processInfo.environment["DECREE_RELEASED"] }

    @Test(
        "is upgraded node by node while it serves", .tags(.long), .timeLimit(.minutes(10)),
        .enabled(if: releasedProgram != nil, "DECREE_RELEASED names no released program: see make test-upgrade"))
    func upgrade() async throws {
        let old = try #require(Self.releasedProgram)
        let seed = ProcessInfo.processInfo.environment["DECREE_SEED"].flatMap(UInt64.init) ?? UInt64.random(in: 1...999_999)
        print("upgrade: DECREE_SEED=\(seed)")
        try await withCluster { try Self.runUpgrade($0, from: old, seed: seed) }
    }

    private static func runUpgrade(_ cluster: Cluster, from old: String, seed: UInt64) throws {
        for node in cluster.nodes { cluster.use(old, for: node) }
        try cluster.startAll()
        guard cluster.waitUntilServing(seconds: 60) else { return }
        let load = Load(cluster, clientsPerNode: 3, seed: seed)
        let began = monotonicNanoseconds()
        for node in cluster.nodes { try restart(node, cluster, load) }
        let upgraded = monotonicNanoseconds()
        for node in cluster.nodes {
            expectLevel(1, cluster, before: node)
            cluster.expect(cluster.nodes.allSatisfy { cluster.status($0)?.map?.epoch ?? 0 == 0 }, "there is a map before the last upgrade")
            cluster.use(nil, for: node)
            try restart(node, cluster, load)
            // The new program is killed soon after its start. It leaves an old table and log, or half migrated ones.
            cluster.kill([node])
            _ = load.waitForProgress(200, seconds: 3)
            try cluster.start(node)
            guard cluster.waitUntilServing(seconds: 60) else { return }
            cluster.expect(load.waitForProgress(300, seconds: 30), "no progress with \(node.name) upgraded")
            if node != cluster.nodes.last {
                try expectNewCommand("-UNAVAILABLE this command can be used once every node runs", node, cluster)
            }
        }
        let ended = monotonicNanoseconds()
        let isRaised = Deadline(30).wait { levels(cluster) == [2, 2, 2, 2, 2, 2] }
        cluster.expect(isRaised, "every node is upgraded, and the shards' levels are \(levels(cluster))")
        for node in cluster.nodes { try expectNewCommand(":1", node, cluster) }
        cluster.expect(Deadline(30).wait { cluster.nodes.allSatisfy { cluster.status($0)?.map?.epoch == 1 } }, "the cluster gets no map")
        _ = load.waitForProgress(300, seconds: 30)
        load.stop()
        try load.expectNothingLost(cluster, "upgrade, seed \(seed)")
        expectEqualTables(cluster)
        let restarts = load.records.filter { began..<upgraded ~= $0.call.invoked }
        print("upgrade: restarts of the released program: \(LoadSummary(restarts))")
        print("upgrade: upgrades and kills: \(LoadSummary(load.records.filter { upgraded..<ended ~= $0.call.invoked }))")
        expectRefusalByTheOldProgram(old, cluster)
    }

    /// While some node runs the old release, a command that it could not apply is refused with one line.
    private static func expectNewCommand(_ start: String, _ node: Cluster.Node, _ cluster: Cluster) throws {
        let key = "a:lock:\(node.name)"
        _ = try RESPClient.ask(node.client, ["SET", key, "mine"])
        let reply =
            switch try RESPClient.ask(node.client, ["DELIFEQ", key, "mine"]) {
            case .error(let text): "-" + text
            case .integer(let number): ":\(number)"
            case let other: "\(other)"
            }
        cluster.expect(reply.hasPrefix(start), "\(node.name) answers DELIFEQ with \(reply)")
    }

    private static func restart(_ node: Cluster.Node, _ cluster: Cluster, _ load: Load) throws {
        let ending = cluster.terminate(node)
        cluster.expect(ending == .exited(0), "\(node.name) ended with \(String(describing: ending)):\n\(cluster.lastLines(node))")
        try cluster.start(node)
        cluster.waitUntilServing(seconds: 60)
        cluster.expect(load.waitForProgress(300, seconds: 30), "no progress after a restart of \(node.name)")
    }

    /// The feature level of each shard at each node. The old release does not report one; that means level 1.
    private static func levels(_ cluster: Cluster) -> [Int] {
        cluster.nodes.flatMap { cluster.status($0)?.shards.map { $0.featureLevel ?? 1 } ?? [0] }
    }

    private static func expectLevel(_ level: Int, _ cluster: Cluster, before node: Cluster.Node) {
        let levels = levels(cluster)
        cluster.expect(levels.allSatisfy { $0 == level }, "with \(node.name) of the old release the shards' levels are \(levels)")
    }

    private static func expectEqualTables(_ cluster: Cluster) {
        for shard in 0..<2 {
            let hashes = cluster.nodes.compactMap { cluster.status($0)?.shards[shard].tableHash }
            let newest = hashes.map(\.slot).min()
            let same = Set(hashes.filter { $0.slot == newest })
            cluster.expect(same.count <= 1, "the tables differ: \(hashes)")
        }
    }

    /// A downgrade is possible only from a backup. The old program says so, and does not change the files.
    private static func expectRefusalByTheOldProgram(_ old: String, _ cluster: Cluster) {
        let node = cluster.nodes[0]
        cluster.expect(cluster.terminate(node) == .exited(0), "\(node.name) does not stop")
        cluster.use(old, for: node)
        do {
            try cluster.start(node)
            let ending = cluster.process(node)?.wait(seconds: 30)
            cluster.expect(ending == .exited(74), "the old program ended with \(String(describing: ending))")
            cluster.expect(cluster.lastLines(node, 1).contains("start a newer decree on it"), "it says: \(cluster.lastLines(node, 1))")
            cluster.use(nil, for: node)
            try cluster.start(node)
            cluster.waitUntilServing(seconds: 60)
        } catch {
            cluster.fail("\(error)")
        }
    }
}
