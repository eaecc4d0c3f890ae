import NIOCore
import NIOEmbedded
import Testing

/// A new node assumes that replies are as large as the largest value. That must not limit pipelines with small replies.
@Suite struct ReplyEstimateTests {
    @Test func blockedClientsDoNotUseUpPipelineCapacity() throws {
        let client = try TestClient()
        client.service.answersAtOnce = false
        let workers = try (0..<200).map { _ in try TestClient(beside: client) }
        for worker in workers { try worker.send("BLPOP jobs 0\r\n") }
        let before = client.service.waitingCount
        try client.send(String(repeating: "GET a\r\n", count: 50))
        #expect(client.service.waitingCount - before == 50)
        withExtendedLifetime(workers) {}
    }

    @Test func longScriptPipelineIsSentToLeaderInBatches() throws {
        let client = try TestClient()
        try client.send(String(repeating: "GET a\r\n", count: 200))
        client.service.answersAtOnce = false
        try client.send(String(repeating: "EVAL return 0\r\n", count: 200))
        #expect(client.service.waitingCount == 96)
    }

    @Test func smallTransactionRepliesAllowMoreInFlight() throws {
        let client = try TestClient()
        let transactions = String(repeating: "MULTI\r\nINCR a\r\nEXEC\r\n", count: 200)
        try client.send(transactions)
        _ = try client.received()
        client.service.answersAtOnce = false
        try client.send(transactions)
        #expect(client.service.waitingCount == 200)
    }
}
