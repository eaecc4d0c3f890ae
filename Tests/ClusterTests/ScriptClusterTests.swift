import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Testing

extension ClusterTests {
    /// Each node restarts before the others notice that its connections are gone.
    @Test(.timeLimit(.minutes(3))) func loadedScriptsSurviveARollingRestart() async throws {
        try await withCluster { cluster in
            try cluster.startServing(seconds: 30)
            let hash = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
            let client = try RESPClient(cluster.nodes[0].client, seconds: 10)
            try client.send([["SCRIPT", "LOAD", "return 1"], ["EVALSHA", hash, "1", "a"]])
            cluster.expect(try client.reply().text == hash, "the script has another hash")
            cluster.expect(try client.reply() == .integer(1), "EVALSHA has overtaken SCRIPT LOAD")
            func knowsScript(_ node: Cluster.Node) -> Bool {
                Deadline(20).wait { (try? RESPClient.ask(node.client, ["SCRIPT", "EXISTS", hash])) == .array([.integer(1)]) }
            }
            for node in cluster.nodes {
                cluster.expect(cluster.nodes.allSatisfy(knowsScript), "a node lacks the script before \(node.name) is restarted")
                cluster.kill([node])
                try cluster.start(node)
            }
            cluster.expect(cluster.nodes.allSatisfy(knowsScript), "a node lacks the script")
        }
    }

    @Test(.timeLimit(.minutes(3))) func previouslyReadOnlyScriptCanWriteWithNewestCommands() async throws {
        try await withCluster(try Cluster(settings: "reads: everywhere")) { cluster in
            try cluster.startServing()
            cluster.expect(Deadline(60).wait { cluster.holderCount(of: "shard1") == 2 }, "no read leases")
            let script = "if ARGV[1] ~= 'read' then redis.call('SET', KEYS[1], ARGV[1], 'IFNE', ARGV[1]) end return 1"
            for node in cluster.nodes {
                let client = try RESPClient(node.client, seconds: 20)
                for argument in Array(repeating: "read", count: 20) + [node.name] {
                    let reply = try client.ask(["EVAL", script, "1", "a", argument])
                    cluster.expect(reply == .integer(1), "\(node.name) answers \(reply.shown)")
                }
            }
        }
    }
}
