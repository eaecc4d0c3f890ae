import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func commandsAndScriptsCountTheSubscribersOfAllNodes() async throws {
        try await withCluster { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "b", "2")
            let subscribers = try cluster.nodes.map { try RESPClient($0.client, seconds: 60) }
            for subscriber in subscribers { _ = try subscriber.ask(["SUBSCRIBE", "news"]) }
            let script = "return redis.call('PUBLISH', 'news', 'x')"
            for words in [["PUBLISH", "news", "x"], ["EVAL", script, "1", "a"], ["EVAL", script, "2", "a", "b"]] {
                let isCounted = Deadline(40).wait {
                    (try? RESPClient.ask(cluster.nodes[1].client, words)) == .integer(Int64(subscribers.count))
                }
                cluster.expect(isCounted, "\(words) does not count all subscribers")
            }
            for subscriber in subscribers {
                let payload = try subscriber.reply().items.last?.text
                cluster.expect(payload == "x", "a subscriber gets \(payload ?? "nothing")")
            }
        }
    }
}
