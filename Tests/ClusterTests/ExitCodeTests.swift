import DecreeProcesses
import Testing

/// A tool that exits with 0 has done all of its job.
extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func toolsThatLeaveTheirJobUndoneFail() async throws {
        try await withCluster(try Cluster(nodeCount: 2, shards: "  all: { keys: '*', leader: dc1 }")) { cluster in
            let (file, endpoint) = ("--config \(cluster.configuration)", "--endpoint \(cluster.nodes[0].client)")
            try cluster.script(
                "for name in one two; do decree certificates \(file) --out $name; done; cp two/authority.key one; decree certificates \(file) --out one",
                endsWith: 78, says: "is not the key")
            try cluster.startServing()
            try cluster.script("decree status --json \(endpoint) > /dev/full", endsWith: 74, says: "can't write standard output")
            cluster.kill([cluster.nodes[1]])
            try cluster.script("decree bench --endpoint \(cluster.nodes[1].client) --html page || grep '<title>' page", says: "FAILED")
            try #require(Deadline(30).wait { cluster.status(cluster.nodes[0])?.shards.allSatisfy { $0.leader == nil } == true })
            try cluster.script("decree trust --node dc2 \(endpoint)", endsWith: 69, says: "dc2 does not answer")
            try cluster.script("decree backup --out saved \(endpoint)", endsWith: 69, says: "--without-majority")
        }
    }
}
