import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(2))) func incompleteRestoreBlocksStartAndCanBeRerun() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            cluster.expect(try RESPClient.ask(cluster.nodes[0].client, ["SET", "a:kept", "value"]) == .ok, "the write failed")
            let backup = cluster.directory + "/backup"
            let take = [DecreeExecutable.path, "backup", "--endpoint", "\(cluster.nodes[0].client)", "--out", backup]
            cluster.expect(try Program.run(take).ending == .exited(0), "no backup")
            cluster.kill(cluster.nodes)
            for node in cluster.nodes { try FileManager.default.removeItem(atPath: cluster.data(of: node)) }

            func restore(_ node: Cluster.Node) -> [String] {
                [DecreeExecutable.path, "restore", "--from", backup]
                    + ["--config", cluster.configuration, "--node", node.name, "--data", cluster.data(of: node)]
            }
            for node in cluster.nodes {
                // A limit on file sizes ends the restore before it is complete.
                let half = try Program.run(["sh", "-c", "trap '' XFSZ; ulimit -f 8; exec \"$0\" \"$@\""] + restore(node))
                cluster.expect(half.ending == .exited(74), "half a restore ended with \(half)")
                let start = try Program.run(cluster.command(node), seconds: 20)
                let lines = start.output.split(separator: "\n")
                cluster.expect(start.ending == .exited(78) && lines.count == 1, "a node starts with half a restore: \(start)")
                cluster.expect(lines.first?.contains("run decree restore again") ?? false, "no line says what to do: \(lines)")
                let check = try Program.run([DecreeExecutable.path, "verify", cluster.data(of: node)])
                cluster.expect(check.ending == .exited(74), "half a restore is sound: \(check)")
            }
            for node in cluster.nodes {
                let whole = try Program.run(restore(node))
                cluster.expect(whole.ending == .exited(0), "it can't be begun anew: \(whole)")
                let again = try Program.run(restore(node))
                cluster.expect(again.ending == .exited(78), "it is restored over: \(again)")
            }
            try cluster.startServing()
            cluster.expect(try RESPClient.ask(cluster.nodes[2].client, ["GET", "a:kept"]).text == "value", "the value is gone")
        }
    }
}
