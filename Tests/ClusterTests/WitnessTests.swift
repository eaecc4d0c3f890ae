import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(5))) func aWitnessBreaksTiesAndSwapsRolesWithAFullReplica() async throws {
        try await withCluster(try Cluster(shards: "  all: { keys: '*', witnesses: [dc3] }")) { cluster in
            try cluster.startServing()
            let (first, second, third) = (cluster.nodes[0], cluster.nodes[1], cluster.nodes[2])
            try cluster.expectNews(of: "news", at: third, from: first)

            // Only the first node and the witness get this write.
            cluster.kill([second])
            guard cluster.waitUntilServing([first, third]) else { return }
            cluster.expect(try RESPClient.ask(third.client, ["SET", "kept", "value"]) == .ok, "the write failed")
            cluster.kill([first, third])
            // Editing the cluster file alone changes no role.
            try cluster.writeConfiguration(shards: "  all: { keys: '*', witnesses: [dc2] }")
            for node in [second, third] { try cluster.start(node) }
            try cluster.expectWitness(third)
            try cluster.start(first)
            guard cluster.waitUntilServing() else { return }

            try cluster.decree("apply", "--config", cluster.configuration, says: "dc1, dc2, dc3 (witness) → dc1, dc2 (witness), dc3")
            try cluster.expectWitness(second)

            cluster.kill([second])
            try cluster.decree("verify", cluster.data(of: second), says: "1 replica: sound")
            try FileManager.default.removeItem(atPath: cluster.data(of: second))
            // With its outdated file the node makes a full replica at first.
            let outdated = cluster.directory + "/outdated.yaml"
            try cluster.writeConfiguration(shards: "  all: { keys: '*', witnesses: [dc3] }", to: outdated)
            try cluster.start(second, with: cluster.command(second, configuration: outdated))
            guard cluster.waitUntilServing() else { return }
            try cluster.decree("replace", "--endpoint", "\(first.client)", "--node", second.name, says: "votes in every shard")
            cluster.kill([first])
            try cluster.expectWitness(second)

            let backup = cluster.directory + "/backup"
            try cluster.decree("backup", "--endpoint", "\(second.client)", "--out", backup, says: "from \(third.client)")
            cluster.kill([second, third])
            for node in cluster.nodes {
                let data = cluster.data(of: node)
                try FileManager.default.removeItem(atPath: data)
                try cluster.decree("restore", "--from", backup, "--config", cluster.configuration, "--node", node.name, "--data", data)
            }
            try cluster.startAll()
            try cluster.expectWitness(second)
        }
    }
}

extension Cluster {
    @discardableResult fileprivate func decree(_ words: String..., says text: String? = nil) throws -> String {
        let result = try Program.run([DecreeExecutable.path] + words, seconds: 120)
        expect(result.ending == .exited(0) && text.map { result.output.contains($0) } ?? true, "decree \(words[0]): \(result)")
        return result.output
    }

    /// Expects that the node is a witness: it stores no keys, but still serves its clients.
    fileprivate func expectWitness(_ node: Node) throws {
        guard waitUntilServing([node], seconds: 60) else { return }
        let client = try RESPClient(node.client, seconds: 10)
        _ = try client.ask(["READONLY"])
        expect(try client.ask(["GET", "kept"]).text == "value", "\(node.name) does not find the value")
        expect(try client.ask(["SET", "brief", "1", "PX", "100"]) == .ok, "the witness's clock does not count for the group's time")
        try decree("status", "--endpoint", "\(node.client)", says: "witness")
        let files = try decree("inspect", data(of: node), says: "witness: keeps the log")
        expect(files.contains(/keys +0\n/), "a witness has keys:\n\(files)")
    }
}
