import Foundation
import Processes
import RESP
import Testing

extension ClusterTests {
    /// The file is from before the setting. It makes dc3 a witness of `low`, places `high` elsewhere, and lacks `top`.
    @Test(.timeLimit(.minutes(5))) func aNodeThatComesBackEmptyWithAnOldFileGetsItsVotesByItself() async throws {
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
            let votes = Deadline(120).wait {
                guard let status = cluster.status(lost), let map = status.map?.replica, status.shards.count == 3 else { return false }
                return (status.shards + [map]).allSatisfy { shard in
                    shard.isConfigurationPending != true
                        && shard.members?.contains { $0.incarnation == shard.incarnation && $0.isVoter } == true
                }
            }
            guard votes else { return cluster.fail("dc3 does not vote: \(cluster.lastLines(lost, 40))") }
            cluster.expect(cluster.status(lost)?.shard("low")?.isWitness != true, "dc3 has taken its role from the old file")
            cluster.kill([cluster.nodes[0]])
            for key in ["a", "n", "x"] { cluster.expect(cluster.insist("GET", key, at: 2).text == "kept", "\(key) is lost") }
        }
    }
}
