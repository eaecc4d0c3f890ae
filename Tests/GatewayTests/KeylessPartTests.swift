import DecreeCommands
import DecreeRouting
import DecreeRows
import DecreeShardState
import NIOCore
import NIOEmbedded
import Testing

/// Keyless commands in a transaction, while the pipeline continues after `EXEC`.
@Suite struct KeylessPartTests {
    private func replies(to commands: [String], inFlight: Int) throws -> String {
        let client = try TestClient()
        client.service.answersAtOnce = false
        try client.send(commands.map { $0 + "\r\n" }.joined())
        #expect(client.service.waitingCount == inFlight)
        var replies = try client.received()
        while client.service.waitingCount > 0 {
            client.service.answer()
            replies += try client.received()
        }
        return replies.replacing("\r\n", with: " ")
    }

    @Test func flushQueuedInMULTIStaysOneTransactionAfterShardSplit() throws {
        let client = try TestClient()
        _ = try client.ask("MULTI")
        #expect(try client.ask("FLUSHDB") == "+QUEUED\r\n")
        client.service.shardCount = 2
        #expect(try client.ask("EXEC") == "*1\r\n+OK\r\n")
        #expect(
            client.service.requests == [
                .command(.mutation(.transaction(Transaction(conditions: [], commands: [.mutation(.write(Flush(database: .first)))]))))
            ])
    }

    @Test(arguments: [("PUBLISH news m", ":0", 2), ("PING", "+PONG", 2), ("ECHO e", "$1 e", 2), ("CLIENT GETNAME", "$-1", 1)])
    func keylessCommandRepliesInItsPositionInExec(command: String, reply: String, inFlight: Int) throws {
        let replies = try replies(to: ["MULTI", "SET a 1", command, "EXEC", "MULTI", "INCR a", "EXEC"], inFlight: inFlight)
        #expect(replies == "+OK +QUEUED +QUEUED *2 +OK \(reply) +OK +QUEUED *1 :2 ")
    }

    @Test func selectQueuedInMULTIDoesNotOverrideSelectAfterEXEC() throws {
        let replies = try replies(to: ["MULTI", "SET a 1", "SELECT 0", "EXEC", "SELECT 1", "GET a", "GET a"], inFlight: 1)
        #expect(replies == "+OK +QUEUED +QUEUED *2 +OK +OK +OK $-1 $-1 ")
    }
}
