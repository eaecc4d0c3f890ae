import DecreeGateway
import DecreeShardState
import NIOEmbedded
import Testing

/// Commands with the replies that Redis 7 gives.
private let exchanges: [Exchange] = [
    Exchange("SET a 1 EX 100", "+OK\r\n"),
    Exchange("TTL a", ":100\r\n"),
    Exchange("PTTL a", ":100000\r\n"),
    Exchange("EXPIRETIME a", ":100\r\n"),
    Exchange("SET a 2 KEEPTTL", "+OK\r\n"),
    Exchange("TTL a", ":100\r\n"),
    Exchange("SET a 2 PX 1500 GET", "$1\r\n2\r\n"),
    Exchange("PEXPIRETIME a", ":1500\r\n"),
    Exchange("TTL a", ":2\r\n"),
    Exchange("SET a 2", "+OK\r\n"),
    Exchange("TTL a", ":-1\r\n"),
    Exchange("TTL nothing", ":-2\r\n"),
    Exchange("SET a 2 EX 0", "-ERR invalid expire time in 'set' command\r\n"),
    Exchange("SET a 2 PXAT -1", "-ERR invalid expire time in 'set' command\r\n"),
    Exchange("SET a 2 EX 9223372036854775807", "-ERR invalid expire time in 'set' command\r\n"),
    Exchange("SET a 2 PX 9223372036854775807", "-ERR invalid expire time in 'set' command\r\n"),
    Exchange("SET a 2 EX x", "-ERR value is not an integer or out of range\r\n"),
    Exchange("SET a 2 EX", "-ERR syntax error\r\n"),
    Exchange("SET a 2 EX 1 PX 1", "-ERR syntax error\r\n"),
    Exchange("SET a 2 KEEPTTL EX 1", "-ERR syntax error\r\n"),
    Exchange("SETEX a 10 3", "+OK\r\n"),
    Exchange("SETEX a -10 3", "-ERR invalid expire time in 'setex' command\r\n"),
    Exchange("PSETEX a 0 3", "-ERR invalid expire time in 'psetex' command\r\n"),
    Exchange("GETEX a", "$1\r\n3\r\n"),
    Exchange("TTL a", ":10\r\n"),
    Exchange("GETEX a PERSIST", "$1\r\n3\r\n"),
    Exchange("TTL a", ":-1\r\n"),
    Exchange("GETEX a EX 5", "$1\r\n3\r\n"),
    Exchange("GETEX a EX 5 PERSIST", "-ERR syntax error\r\n"),
    Exchange("GETEX a EX -5", "-ERR invalid expire time in 'getex' command\r\n"),
    Exchange("EXPIRE a 3 GT", ":0\r\n"),
    Exchange("EXPIRE a 30 XX GT", ":1\r\n"),
    Exchange("PEXPIRE a 20000 LT", ":1\r\n"),
    Exchange("TTL a", ":20\r\n"),
    Exchange("EXPIRE a 30 NX", ":0\r\n"),
    Exchange("EXPIRE a 30 NX XX", "-ERR NX and XX, GT or LT options at the same time are not compatible\r\n"),
    Exchange("EXPIRE a 30 GT LT", "-ERR GT and LT options at the same time are not compatible\r\n"),
    Exchange("EXPIRE a 30 AB", "-ERR Unsupported option AB\r\n"),
    Exchange("EXPIRE a 9223372036854776", "-ERR invalid expire time in 'expire' command\r\n"),
    Exchange("EXPIRE nothing 30", ":0\r\n"),
    Exchange("PERSIST a", ":1\r\n"),
    Exchange("PERSIST a", ":0\r\n"),
    Exchange("EXPIREAT a 50", ":1\r\n"),
    Exchange("PEXPIREAT a 60500", ":1\r\n"),
    Exchange("EXPIRETIME a", ":61\r\n"),
    Exchange("EXPIRE a -1", ":1\r\n"),
    Exchange("EXISTS a", ":0\r\n"),
    Exchange("WAIT 2 100", ":1\r\n"),
    Exchange("WAIT 2 -1", "-ERR timeout is negative\r\n"),
    Exchange("SWAPDB 0 1", "-ERR databases can't be swapped here: SELECT the other one\r\n"),
    Exchange("SWAPDB 0 16", noDatabase),
    Exchange("SWAPDB x 1", "-ERR invalid first DB index\r\n"),
    Exchange("MSET a 1 b 2", "+OK\r\n"),
    Exchange("FLUSHDB NOW", "-ERR syntax error\r\n"),
    Exchange("FLUSHDB ASYNC", "+OK\r\n"),
    Exchange("DBSIZE", ":0\r\n"),

    Exchange("EXEC", "-ERR EXEC without MULTI\r\n"),
    Exchange("DISCARD", "-ERR DISCARD without MULTI\r\n"),
    Exchange("MULTI", "+OK\r\n"),
    Exchange("EXEC", "*0\r\n"),
    Exchange("MULTI", "+OK\r\n"),
    Exchange("SET a 5", "+QUEUED\r\n"),
    Exchange("MULTI", "-ERR MULTI calls can not be nested\r\n"),
    Exchange("WATCH a", "-ERR WATCH inside MULTI is not allowed\r\n"),
    Exchange("APPEND a x", "+QUEUED\r\n"),
    Exchange("INCR a", "+QUEUED\r\n"),
    Exchange("ECHO hello", "+QUEUED\r\n"),
    Exchange("CLIENT SETNAME me", "+QUEUED\r\n"),
    Exchange("CLIENT GETNAME", "+QUEUED\r\n"),
    Exchange("GET nothing", "+QUEUED\r\n"),
    Exchange("DBSIZE", "+QUEUED\r\n"),
    Exchange(
        "EXEC", "*8\r\n+OK\r\n:2\r\n-ERR value is not an integer or out of range\r\n$5\r\nhello\r\n+OK\r\n$2\r\nme\r\n$-1\r\n:1\r\n",
        resp3: "*8\r\n+OK\r\n:2\r\n-ERR value is not an integer or out of range\r\n$5\r\nhello\r\n+OK\r\n$2\r\nme\r\n_\r\n:1\r\n"),
    Exchange("MULTI", "+OK\r\n"),
    Exchange("SET a 6", "+QUEUED\r\n"),
    Exchange("DISCARD", "+OK\r\n"),
    Exchange("GET a", "$2\r\n5x\r\n"),
    Exchange("MULTI", "+OK\r\n"),
    Exchange("SET a 6", "+QUEUED\r\n"),
    Exchange("NOSUCH a", "-ERR unknown command 'NOSUCH', with args beginning with: 'a' \r\n"),
    Exchange("EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n"),
    Exchange("MULTI", "+OK\r\n"),
    Exchange("SET a", "-ERR wrong number of arguments for 'set' command\r\n"),
    Exchange("SET a 7", "+QUEUED\r\n"),
    Exchange("EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n"),
    Exchange("GET a", "$2\r\n5x\r\n"),
    Exchange("WATCH a b", "+OK\r\n"),
    Exchange("MULTI", "+OK\r\n"),
    Exchange("GET a", "+QUEUED\r\n"),
    Exchange("EXEC", "*1\r\n$2\r\n5x\r\n"),
    Exchange("WATCH a b", "+OK\r\n"),
    Exchange("SET b 1", "+OK\r\n"),
    Exchange("MULTI", "+OK\r\n"),
    Exchange("SET a 8", "+QUEUED\r\n"),
    Exchange("EXEC", "*-1\r\n", resp3: "_\r\n"),
    Exchange("GET a", "$2\r\n5x\r\n"),
    Exchange("WATCH a", "+OK\r\n"),
    Exchange("SET a 9", "+OK\r\n"),
    Exchange("UNWATCH", "+OK\r\n"),
    Exchange("MULTI", "+OK\r\n"),
    Exchange("INCR a", "+QUEUED\r\n"),
    Exchange("EXEC", "*1\r\n:10\r\n"),
]

@Suite struct ExpiryCommandTests {
    @Test(arguments: [2, 3]) func expiryAndTransactionRepliesMatchRedis(version: Int) throws {
        let client = try TestClient()
        _ = try client.ask("HELLO", String(version))
        for exchange in exchanges {
            try client.send(request(exchange.command.split(separator: " ").map(String.init)))
            #expect(try client.received() == (version == 3 ? exchange.reply3 : exchange.reply), "\(exchange.command)")
        }
    }

    /// A client may pipeline the whole transaction, as redis-py does.
    @Test func pipelinedTransactionWaitsForItsWatchResult() throws {
        let client = try TestClient()
        client.service.answersAtOnce = false
        try client.send(request("SET", "a", "1") + request("WATCH", "a") + request("MULTI") + request("INCR", "a") + request("EXEC"))
        while client.service.waitingCount > 0 {
            client.service.answerAllBackwards()
            client.channel.embeddedEventLoop.run()
        }
        #expect(try client.received() == "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n")
    }

    @Test func transactionAboveSizeLimitIsAborted() throws {
        var limits = GatewayLimits()
        limits.commandBytesMax = 1000
        let client = try TestClient(limits: limits)
        #expect(try client.ask("MULTI") == "+OK\r\n")
        for _ in 0..<4 { #expect(try client.ask("SET", "a", String(repeating: "x", count: 200)) == "+QUEUED\r\n") }
        #expect(try client.ask("SET", "a", String(repeating: "x", count: 200)).hasPrefix("-ERR a transaction of"))
        #expect(try client.ask("EXEC").hasPrefix("-EXECABORT"))
        #expect(try client.ask("GET", "a") == "$-1\r\n")
    }
}
