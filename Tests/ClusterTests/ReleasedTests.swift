import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    /// All data that an earlier release stored is still there.
    @Suite("takes over from earlier releases", .serialized)
    struct ReleasedTests {
        @Test(.timeLimit(.minutes(5)), arguments: ReleasedFiles.all, ["stopped", "killed"])
        func directoriesOfEarlierReleasesOpenWithAllData(released: ReleasedFiles, archive: String) async throws {
            try await withCluster { cluster in
                try released.unpack(archive, for: cluster)
                for node in cluster.nodes {
                    let (ending, output) = try Program.run([DecreeExecutable.path, "verify", cluster.data(of: node)])
                    cluster.expect(ending == .exited(0), "verify of \(node.name): \(ending) \(output)")
                }
                try cluster.startServing()
                try Self.expectContents(of: released, cluster, at: cluster.nodes)
                let notice = "/ledger.sqlite from version"
                cluster.expect(cluster.logText(of: cluster.nodes[0]).contains(notice), "the log does not say: \(notice)")
                try cluster.expectIntegrity()
            }
        }

        /// A group below the floor takes no commands, so its level must rise without the absent member. Release 0.1.0 has no map, and
        /// founding one takes all nodes.
        @Test(.timeLimit(.minutes(5)), arguments: ReleasedFiles.all.dropFirst())
        func clusterServesOlderReleasesDataWithOneNodeDown(released: ReleasedFiles) async throws {
            try await withCluster { cluster in
                try released.unpack("stopped", for: cluster)
                let majority = Array(cluster.nodes.dropLast())
                for node in majority { try cluster.start(node) }
                guard cluster.waitUntilServing(majority, seconds: 60) else { return }
                try Self.expectContents(of: released, cluster, at: majority)
            }
        }

        @Test(
            .timeLimit(.minutes(5)),
            arguments: ReleasedFiles.all.map { ($0, "backup") } + ReleasedFiles.all.dropFirst(2).map { ($0, "followed") })
        func backupsOfEarlierReleasesAreRestored(released: ReleasedFiles, backup: String) async throws {
            try await withCluster { cluster in
                try released.unpack(backup, for: cluster)
                for node in cluster.nodes {
                    let options = ["--config", cluster.configuration, "--node", node.name, "--data", cluster.data(of: node)]
                    let (ending, output) = try Program.run(
                        [DecreeExecutable.path, "restore", "--from", "\(cluster.directory)/\(backup)"] + options)
                    cluster.expect(ending == .exited(0), "restore for \(node.name): \(ending) \(output)")
                }
                try cluster.startServing()
                try Self.expectContents(of: released, cluster, at: cluster.nodes)
            }
        }

        private static func expectContents(of released: ReleasedFiles, _ cluster: Cluster, at nodes: [Cluster.Node]) throws {
            guard released != .first else { return try expectKeys(try released.expected(), cluster, at: nodes) }
            let answers = try released.answers()
            for node in nodes {
                let client = try RESPClient(node.client, seconds: 20)
                for answer in answers {
                    _ = try client.ask(["SELECT", "\(answer.database)"])
                    let reply = try client.ask(bytes: answer.words)
                    guard reply != answer.reply else { continue }
                    let command = Reply.array(answer.words.prefix(3).map(Reply.bulk)).shown
                    cluster.fail("\(node.name), database \(answer.database): \(command) is answered \(reply.shown.prefix(200))")
                }
            }
        }

        /// Every key has its value at every node. The only other keys are those that the harness writes.
        private static func expectKeys(_ expected: [String: String], _ cluster: Cluster, at nodes: [Cluster.Node]) throws {
            for node in nodes {
                let client = try RESPClient(node.client, seconds: 10)
                for shard in ["a", "b"] {
                    let keys = expected.keys.filter { $0.hasPrefix(shard) }.sorted()
                    for start in stride(from: 0, to: keys.count, by: 200) {
                        let some = keys[start..<min(keys.count, start + 200)]
                        guard case .array(let values) = try client.ask(["MGET"] + some), values.count == some.count else {
                            return cluster.fail("MGET through \(node.name) fails")
                        }
                        for (key, value) in zip(some, values) where value.text != expected[key] {
                            return cluster.fail("\(key) is \(value) at \(node.name), and was \(expected[key] ?? "")")
                        }
                    }
                }
                let ready = nodes.count * 2
                let count = try client.ask(["DBSIZE"])
                cluster.expect(
                    count == .integer(Int64(expected.count + ready)), "\(node.name) has \(count) keys, and there were \(expected.count)")
            }
        }
    }
}
