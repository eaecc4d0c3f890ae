import Processes
import Foundation
import Testing

extension ClusterTests {
    /// The program of the last release. `make test-upgrade` builds it and sets `DECREE_RELEASED` to its path.
    private static var releasedProgram: String? { ProcessInfo.processInfo.environment["DECREE_RELEASED"] }

    @Test(
        "is upgraded node by node while it serves", .tags(.long), .timeLimit(.minutes(15)),
        .enabled(if: releasedProgram != nil, "DECREE_RELEASED names no released program: see make test-upgrade"))
    func upgrade() async throws {
        let old = try #require(Self.releasedProgram)
        let seed = ProcessInfo.processInfo.environment["DECREE_SEED"].flatMap(UInt64.init) ?? UInt64.random(in: 1...999_999)
        print("upgrade: DECREE_SEED=\(seed)")
        try await withCluster(try Cluster(nodeCount: 5, shards: RollingUpgrade.shards)) { cluster in
            for node in cluster.nodes { cluster.use(old, for: node) }
            try cluster.startAll()
            guard cluster.waitUntilServing(seconds: 60) else { return }
            try RollingUpgrade(cluster, seed: seed).run()
            try Self.expectRefusal(by: old, cluster)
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
        cluster.expect(cluster.lastLines(node, 1).contains("start decree 0.3.0 or newer on it"), "it says: \(cluster.lastLines(node, 1))")
        cluster.use(nil, for: node)
        try cluster.start(node)
        cluster.waitUntilServing(seconds: 60)
    }
}
