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

        /// Writes keys and restarts the first node, so that they are in its table's file and not in memory. Returns once it leads again.
        private static func fill(_ cluster: Cluster, whileStopped: () throws -> Void = {}) throws {
            try cluster.startServing()
            for number in 40..<60 { cluster.insist("SET", "a:user:\(number):balance", "1000") }
            cluster.expect(Deadline(60).wait { cluster.leader(of: "shard1") == cluster.nodes[0] }, "dc1 does not lead")
            cluster.expect(cluster.terminate(cluster.nodes[0]) == .exited(0), "it does not stop")
            try whileStopped()
            try cluster.start(cluster.nodes[0])
            cluster.expect(Deadline(60).wait { cluster.leader(of: "shard1") == cluster.nodes[0] }, "dc1 does not lead again")
        }

        private static func spoilAcceptor(of replica: String) -> String {
            let page = "$(sqlite3 \(replica)/ledger.sqlite \"SELECT rootpage - 1 FROM sqlite_schema WHERE name = 'acceptor'\")"
            return "dd if=/dev/zero of=\(replica)/ledger.sqlite bs=4096 seek=\(page) count=1 conv=notrunc"
        }

        private static func expectHealing(_ cluster: Cluster) {
            let node = cluster.nodes[0]
            cluster.expect(Deadline(90).wait { cluster.logText(of: node).contains("it is made again") }, cluster.lastLines(node))
            cluster.expect(Deadline(60).wait { cluster.leader(of: "shard1") == node }, "dc1 does not lead after its repair")
            cluster.expect(cluster.insist("GET", key).text == "1000", "the key is lost")
            cluster.expect(cluster.process(node)?.poll() == nil, "the process has ended")
        }

        @Test(.timeLimit(.minutes(5)), arguments: [1, 3]) func pipelineGetsAllRepliesWhileLeaderRebuildsItsTable(nodeCount: Int)
            async throws
        {
            try await withCluster(try Cluster(nodeCount: nodeCount, shards: CheckedCluster.shard)) { cluster in
                try Self.fill(cluster)
                let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
                let reader = try RESPClient(cluster.nodes[0].client, seconds: 60)
                cluster.expect(try reader.ask(["READONLY"]) == .ok, "no READONLY")
                // No statement reads this page, so only the scrub finds the damage, at some point during the commands.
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

        @Test(.timeLimit(.minutes(5))) func subscriberGetsNoDuplicateEventsDuringTableChecks() async throws {
            try await withCluster(try Cluster(shards: CheckedCluster.shard, settings: "keyspace-events: EA")) { cluster in
                try Self.fill(cluster)
                let node = cluster.nodes[2]
                let subscriber = try RESPClient(node.client, seconds: 60)
                _ = try subscriber.ask(["SUBSCRIBE", "__keyevent@0__:set"])
                var count = 0
                func write() {
                    count += 1
                    cluster.insist("SET", "a:\(count)", "1", "NX")
                }
                // Reopening a replica backs off, so the last rounds leave time for events to arrive from a peer.
                for round in 1...6 {
                    let mark = try Self.table(cluster, 2) + "-suspect"
                    try cluster.script("echo doubted > \(mark)", says: "")
                    let isChecked = Deadline(60).wait(pollMilliseconds: 5) {
                        write()
                        return !FileManager.default.fileExists(atPath: mark)
                    }
                    cluster.expect(isChecked, "check \(round) does not end")
                }
                cluster.waitUntilServing()
                let last = count
                var numbers: [Int] = []
                while numbers.last ?? 0 <= last {
                    write()
                    numbers.append(try subscriber.reply().items.last?.text.flatMap { Int($0.dropFirst(2)) } ?? .max)
                }
                cluster.expect(Set(numbers).count == numbers.count, "the events: \(numbers)")
            }
        }

        /// The first node lags. Either its table has a flipped bit and the others have no table, or it is intact and the second is ruined.
        @Test(.timeLimit(.minutes(5)), arguments: [true, false]) func salvageCombinesIntactTablesAndLogsOfAllNodes(hasOtherLogs: Bool)
            async throws
        {
            try await withCluster(try Cluster(shards: CheckedCluster.shard)) { cluster in
                try cluster.startServing()
                for number in 40..<60 { cluster.insist("SET", "a:user:\(number):balance", "value\(number)") }
                try cluster.succeed("backup", "--endpoint", "\(cluster.nodes[0].client)", "--out", cluster.directory + "/backup")
                cluster.kill(cluster.nodes)
                try cluster.script("for n in dc?; do rm -r $n; decree restore --from backup --node $n --data $n; done", says: "")
                try cluster.startServing()
                _ = cluster.terminate(cluster.nodes[0])
                cluster.insist("SET", "a:late", "1", at: 1)
                let chosen = cluster.nodes.compactMap { cluster.status($0)?.shard("shard1")?.chosenUpTo }.max() ?? 0
                let isApplied = Deadline(30).wait { cluster.status(cluster.nodes[1])?.shard("shard1")?.appliedUpTo ?? 0 >= chosen }
                cluster.expect(isApplied, "dc2 does not apply the late write")
                for node in cluster.nodes.dropFirst() { _ = cluster.terminate(node) }
                let ruin = "rm -r dc3 dc2/shard1/ledger*; sed -i s/value[45]/valuex/g dc2/shard1/table-*.sqlite"
                let bit = "rm dc[23]/shard1/table*; sed -i s/value50/valuf50/ dc1/shard1/table-*.sqlite"
                let salvage = "decree restore --salvage $(printf -- '--from %s ' dc?) --out saved"
                try cluster.script("\(hasOtherLogs ? bit : ruin); \(salvage)", endsWith: 65, says: "keys, lost \(hasOtherLogs ? 1 : 0)\n")
                let query = "SELECT count(*) || ' are saved' FROM strings WHERE key GLOB 'a:user*' OR key = 'a:late'"
                try cluster.script("decree sql saved \"\(query)\"", says: "\(hasOtherLogs ? 20 : 21) are saved")
            }
        }

        @Test(.timeLimit(.minutes(5))) func damagedRowStopsOnlyItsShardAndAdvisedSalvageWorks() async throws {
            let shards = #"  shard1: { keys: "a*" }\#n  shard2: { keys: "b*" }"#
            try await withCluster(try Cluster(nodeCount: 1, shards: shards)) { cluster in
                let node = cluster.nodes[0]
                try cluster.startServing()
                for key in ["a:lost", "a:kept", "b:kept"] { cluster.insist("SET", key, "value of \(key)") }
                // Restore from a backup, so that the table can't be rebuilt from the log.
                try cluster.succeed("backup", "--endpoint", "\(node.client)", "--out", cluster.directory + "/backup")
                cluster.kill([node])
                try cluster.script("rm -r dc1; decree restore --from backup --node dc1 --data dc1", says: "")
                try cluster.startServing()
                _ = cluster.terminate(node)
                try cluster.script("sed -i 's/of a:lost/of a:lust/' dc1/shard1/table-*.sqlite", says: "")
                try cluster.start(node)
                var reason: String?
                let isStopped = Deadline(60).wait {
                    reason = cluster.status(node)?.shard("shard1")?.stoppedByDamage
                    return reason != nil
                }
                cluster.expect(isStopped, cluster.lastLines(node))
                let refusal = try RESPClient.ask(node.client, ["GET", "a:kept"])
                cluster.expect(refusal.shown.contains("is damaged"), refusal.shown)
                cluster.insist("SET", "b:later", "1")
                for name in ["leader", "votes"] {
                    let sample = "decree_shard_\(name){shard=\"shard1\"} 0"
                    cluster.expect(Deadline(30).wait { HTTPClient.get("/metrics", from: node.http)?.body.contains(sample) == true }, name)
                }
                try cluster.script("decree status --check --endpoint \(node.client)", endsWith: 2, says: "has stopped its damaged")
                cluster.expect(cluster.terminate(node) == .exited(0), "it does not stop")
                let command = try #require(reason?.firstMatch(of: /decree restore --salvage .*/))
                try cluster.script(String(command.0), endsWith: 65, says: "the key 'a:lost' IS LOST")
                try cluster.start(node, with: cluster.command(node, data: cluster.data(of: node) + ".salvaged"))
                cluster.expect(cluster.insist("GET", "a:kept").text == "value of a:kept", "a sound key is lost")
                cluster.expect(cluster.insist("GET", "b:later").text == "1", "a later write of the other shard is lost")
            }
        }

        @Test(.timeLimit(.minutes(5)), arguments: [false, true]) func replicaStoppedByDamageCanBeReplacedOrMoved(isMoved: Bool) async throws
        {
            try await withCluster { cluster in
                let node = cluster.nodes[2]
                try cluster.startServing()
                cluster.insist("SET", "b:key", "1")
                _ = cluster.terminate(node)
                try cluster.script(Self.spoilAcceptor(of: "dc3/shard2"), says: "")
                try cluster.start(node)
                cluster.expect(Deadline(60).wait { cluster.status(node)?.shard("shard2")?.stoppedByDamage != nil }, cluster.lastLines(node))
                cluster.expect(cluster.insist("GET", "b:key", at: 2).text == "1", "the peers do not answer for it")
                if isMoved {
                    try cluster.apply(shards: Cluster.usualShards.replacing("leader: dc2", with: "leader: dc2, nodes: [dc1, dc2]"))
                } else {
                    try cluster.succeed("replace", "--endpoint", "\(cluster.nodes[0].client)", "--node", "dc3")
                }
                let check = [DecreeExecutable.path, "status", "--check", "--endpoint", "\(node.client)"]
                cluster.expect(try Deadline(60).wait { try Program.run(check).ending == .exited(0) }, cluster.lastLines(node))
                try cluster.script("ls dc3/set-aside.*/shard2", says: "ledger.sqlite")
            }
        }

        @Test(.timeLimit(.minutes(5))) func startChecksKeyRangesOfOtherShardsDespiteDamagedShard() async throws {
            @Sendable func shards(_ keys: String) -> String {
                zip("abc", keys).map { "  \($0): { keys: \"\($1)*\" }" }.joined(separator: "\n")
            }
            try await withCluster(try Cluster(nodeCount: 1, shards: shards("abc"))) { cluster in
                try cluster.startServing()
                cluster.insist("MSET", "b1", "1", "c1", "1")
                _ = cluster.terminate(cluster.nodes[0])
                try cluster.script(Self.spoilAcceptor(of: "dc1/a"), says: "")
                try cluster.writeConfiguration(shards: shards("acb"))
                try cluster.script("decree serve --config cluster.yaml --node dc1 --data dc1", endsWith: 78, says: "")
            }
        }

        /// The damaged pages have valid checksums, as after a memory fault.
        @Test(.timeLimit(.minutes(5)), arguments: ["backup", "verify"]) func damageFoundByBackupOrVerifyMakesNodeRebuildTable(tool: String)
            async throws
        {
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
