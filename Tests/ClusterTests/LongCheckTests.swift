import DecreeProcesses
import DecreeRESP
import DecreeSQLite
import DecreeStorageFixtures
import Foundation
import Testing

extension ClusterTests {
    /// A lock on the large table keeps its check from finishing, and so keeps its replica closed.
    @Test(.timeLimit(.minutes(3))) func otherShardsServeWhileALargeTableIsChecked() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"..m\" }\n  b: { keys: \"m..\" }")) { cluster in
            let node = cluster.nodes[0]
            try cluster.startServing()
            cluster.insist("MSET", "a", "1", "z", "2")
            cluster.expect(cluster.terminate(node) == .exited(0), "it does not stop")
            let table = cluster.data(of: node) + "/a/table-000001.sqlite"
            try dropGuards(of: table)
            _ = try shell(table, "CREATE TABLE gone AS SELECT zeroblob(17 << 20); DROP TABLE gone; " + tableOfRelease5)
            unlink(table + "-sums")
            do {
                let holder = try Connection(path: table, access: .readWrite, busyTimeout: 0)
                try holder.execute("BEGIN IMMEDIATE")
                try cluster.start(node)
                cluster.expect(cluster.insist("GET", "z").text == "2", "the other shard does not serve")
                let isShown = Deadline(30).wait {
                    (try? Program.run([DecreeExecutable.path, "status", "--endpoint", "\(node.client)"]))?.output.contains(" of 4 (")
                        == true
                }
                cluster.expect(isShown, "the status does not show the check")
                try holder.execute("ROLLBACK")
            }
            cluster.expect(cluster.insist("GET", "a").text == "1", "the checked shard does not serve")
        }
    }
}
