import DecreeRESP
import DecreeGateway
import DecreeRouting
import DecreeRows
import DecreeShardState
import Testing

/// Requests in a transaction that change the meaning of its later requests.
@Suite struct QueuedRequestTests {
    private func procedure(_ lines: [String]) -> Procedure {
        Procedure(
            requests: lines.map { $0.split(separator: " ").map { Array($0.utf8) } }.map(CopiedArguments.init), isTransaction: true,
            keys: [], position: .amongProcedures)
    }

    @Test func selectInTransactionPersistsButSelectInScriptDoesNot() throws {
        let shard = try ScriptShard()
        let lines = ["EXISTS a", "SELECT 1", "EVAL redis.call('SELECT',0) 0", "EXISTS a"]
        #expect(try shard.reply(try shard.run(procedure(lines))) == "*4\r\n:1\r\n+OK\r\n$-1\r\n:0\r\n")
    }

    @Test func transactionRunsCommandsQueuedAfterSubscribe() throws {
        let client = try TestClient()
        try client.send("MULTI\r\nSUBSCRIBE c\r\nSELECT 1\r\nSET a 1\r\nEXEC\r\nUNSUBSCRIBE\r\n")
        #expect(try !client.received().contains("-ERR"))
        #expect(try client.ask("GET", "a") == "$1\r\n1\r\n")
    }

    @Test func transactionPermissionsAreCheckedInSelectedDatabase() throws {
        let client = try TestClient()
        client.gateway.setUsers(try Users(text: "user default on nopass +multi +exec +select (~a db=0 +@all) (~b db=1 +@all)"))
        for (key, reply) in [("a", "-EXECABORT"), ("b", "*3\r\n")] {
            for words in [["MULTI"], ["INCR", "a"], ["SELECT", "1"], ["INCR", key]] { try client.send(request(words)) }
            _ = try client.received()
            #expect(try client.ask("EXEC").hasPrefix(reply))
        }
    }

    @Test func repeatedWatchCountsOnceAndKeepsFirstVersion() throws {
        let client = try TestClient()
        _ = try (client.ask("WATCH", "a", "a"), client.ask("SET", "a", "1"), client.ask("WATCH", "a"))
        #expect(try client.ask("CLIENT", "INFO").contains(" watch=1"))
        _ = try (client.ask("MULTI"), client.ask("INCR", "a"))
        #expect(try client.ask("EXEC") == "*-1\r\n")
    }
}
