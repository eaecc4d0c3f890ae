import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import DecreeStorageFixtures
import Foundation
import Synchronization
import Testing

extension ClusterTests {
    @Suite("heals a damaged table")
    struct Healing {
        private static let key = "a:user:50:balance"

        private static func table(_ cluster: Cluster, _ node: Int) throws -> String {
            try ReplicaFiles(cluster: cluster, node: cluster.nodes[node]).path(.table)
        }

        /// Returns once the first node leads again, with all keys in its table's file and none in memory.
        private static func fill(_ cluster: Cluster, whileStopped: () throws -> Void = {}) throws {
            try cluster.startServing()
            for number in 40..<60 { cluster.insist("SET", "a:user:\(number):balance", "1000") }
            cluster.expect(Deadline(60).wait { cluster.leader(of: "shard1") == cluster.nodes[0] }, "dc1 does not lead")
            cluster.expect(cluster.terminate(cluster.nodes[0]) == .exited(0), "it does not stop")
            try whileStopped()
            try cluster.start(cluster.nodes[0])
            cluster.expect(Deadline(60).wait { cluster.leader(of: "shard1") == cluster.nodes[0] }, "dc1 does not lead again")
        }

        private static func expectHealing(_ cluster: Cluster) {
            let node = cluster.nodes[0]
            cluster.expect(Deadline(90).wait { cluster.logText(of: node).contains("it is made again") }, cluster.lastLines(node))
            cluster.expect(Deadline(60).wait { cluster.leader(of: "shard1") == node }, "dc1 does not lead after its repair")
            cluster.expect(cluster.insist("GET", key).text == "1000", "the key is lost")
            cluster.expect(cluster.process(node)?.poll() == nil, "the process has ended")
        }

        @Test(.timeLimit(.minutes(5)), arguments: [1, 3]) func aPipelineAtTheDamagedLeaderGetsAllItsAnswers(nodeCount: Int) async throws {
            try await withCluster(try Cluster(nodeCount: nodeCount, shards: CheckedCluster.shard)) { cluster in
                try Self.fill(cluster)
                let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
                let reader = try RESPClient(cluster.nodes[0].client, seconds: 60)
                cluster.expect(try reader.ask(["READONLY"]) == .ok, "no READONLY")
                // No statement reads this page, so the scrub finds it at some moment among the commands.
                let page = try Program.sqlite(Self.table(cluster, 0), ["SELECT rootpage FROM sqlite_schema WHERE name = 'long_values'"])
                let start = (Int(page.filter(\.isNumber)) ?? 1) - 1
                try cluster.script("dd if=/dev/zero of=\(Self.table(cluster, 0)) bs=4096 seek=\(start) count=1 conv=notrunc", says: "")
                var count: Int64 = 0
                _ = try Deadline(90).wait(pollMilliseconds: 1) {
                    try client.send(Array(repeating: ["INCR", "a:counter"], count: 20))
                    let read = try reader.ask(["GET", Self.key])
                    guard read.text == "1000" else { throw HarnessFailure(description: "a local read gets \(read)") }
                    for _ in 0..<20 {
                        count += 1
                        let reply = try client.reply()
                        guard reply == .integer(count) else { throw HarnessFailure(description: "reply \(count) is \(reply)") }
                    }
                    return cluster.logText(of: cluster.nodes[0]).contains("it is made again")
                        && cluster.leader(of: "shard1") == cluster.nodes[0]
                }
                Self.expectHealing(cluster)
            }
        }

        /// The damage matches its sums, as after bad memory.
        @Test(.timeLimit(.minutes(5)), arguments: ["backup", "verify"]) func aToolThatFindsDamageTellsTheNode(tool: String) async throws {
            try await withCluster(try Cluster(shards: CheckedCluster.shard)) { cluster in
                try Self.fill(cluster) {
                    try flipInIndex(Self.key, of: Self.table(cluster, 0))
                    try blessPages(of: Self.table(cluster, 0))
                }
                let out = cluster.directory + "/backup"
                if tool == "backup" {
                    let output = try cluster.succeed("backup", "--endpoint", "\(cluster.nodes[0].client)", "--out", out)
                    cluster.expect(output.contains("is damaged"), output)
                    try cluster.succeed("verify", out)
                } else {
                    let output = try cluster.succeed("verify", cluster.data(of: cluster.nodes[0]))
                    cluster.expect(output.contains("the node has been told"), output)
                }
                Self.expectHealing(cluster)
            }
        }
    }
}
