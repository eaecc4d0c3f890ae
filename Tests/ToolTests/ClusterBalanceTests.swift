import DecreeClusterFile
import DecreeOperator
import DecreeStatus
import Foundation
import Testing

/// Tests what `decree balance` advises. Six nodes lie in three datacenters, two in each.
@Suite struct ClusterBalanceTests {
    private func advice(_ shards: [(line: String, leader: String, mebibytes: Int)]) throws -> [String] {
        let lines = (1...6).map { "  n\($0): { datacenter: D\(($0 - 1) / 2), peer: \"h:\($0)\", client: \"h:\($0 + 10)\" }\n" }
        let letters = "abcdefgh"
        let file = zip(letters, shards).map { letter, shard in "  s\(letter): { keys: \"\(letter)*\"\(shard.line) }\n" }
        let cluster = try ClusterFile.parse("cluster: demo\nnodes:\n\(lines.joined())shards:\n\(file.joined())", file: "c")
        let answers = (1...6).map { node in
            let replicas = zip(letters, shards).filter { $1.leader == "n\(node)" }.map { letter, shard in
                """
                { "name": "s\(letter)", "keys": "", "role": "leader", "promised": { "round": 1, "node": "a" }, "chosenUpTo": 1, "appliedUpTo": 1,
                  "lastSlot": 1, "incarnation": "1", "boot": 1, "configuration": 1, "voters": [], "waitingFor": [], "holdsLease": true,
                  "isHandingOver": false, "followers": [], "fileBytes": \(shard.mebibytes << 20) }
                """
            }
            return """
                { "name": "n\(node)", "datacenter": "", "client": "", "status": {
                  "version": "0.2.0", "cluster": "demo", "node": "n\(node)", "datacenter": "D", "processID": 1, "uptimeSeconds": 1, "clients": 0,
                  "nodes": [], "shards": [\(replicas.joined(separator: ", "))], "peers": [], "transport": {
                    "datagramsSent": 0, "datagramsReceived": 0, "datagramBytesSent": 0, "datagramBytesReceived": 0, "streamFramesSent": 0,
                    "streamFramesReceived": 0, "streamBytesSent": 0, "streamBytesReceived": 0, "dropped": {}, "queueDropped": 0,
                    "oversizeDropped": 0, "reconnects": 0, "sendErrors": 0 } } }
                """
        }
        let text = #"{ "cluster": "demo", "nodes": [\#(answers.joined(separator: ", "))] }"#
        return ClusterBalance(cluster, try JSONDecoder().decode(ClusterStatus.self, from: Data(text.utf8))).advice.map(\.description)
    }

    @Test func balancedClusterGetsNoAdvice() throws {
        #expect(try advice([(", nodes: [n1, n3, n5]", "n1", 1), (", nodes: [n2, n4, n6]", "n4", 2_000), ("", "n5", 1_500)]) == [])
    }

    /// New nodes have joined, and everything is still on the old ones. Each shard stays in three datacenters.
    @Test func adviceMovesReplicasAndLeadersToNewNodes() throws {
        let line = ", nodes: [n1, n3, n5]"
        let advice = try advice([(line, "n1", 1), (line, "n1", 1), (line, "n1", 1), (line, "n1", 1)])
        #expect(
            advice == [
                "sa: nodes: [n2, n4, n6]", "sb: nodes: [n2, n4, n6]", "sa: leader: n4", "sb: leader: n2", "sc: leader: n3",
            ])
    }

    @Test func shardFarLargerThanOthersGetsSplitAdvice() throws {
        let advice = try advice([("", "n1", 3_000), ("", "n2", 100), ("", "n3", 100)])
        #expect(advice == ["sa: split it, it has 3000 MiB: see \"Splitting a shard\" in docs/shards.md"])
    }
}
