import DecreeGateway
import DecreeMeasurements
import DecreeReplica
import NIOCore
import NIOEmbedded
import Testing

/// One measurement serves the slow log and the histograms of `/metrics`.
@Suite struct SlowLogTests {
    /// Sends a command that is answered after some time.
    private func ask(_ client: TestClient, _ words: [String], milliseconds: Int64) throws {
        client.service.answersAtOnce = false
        try client.send(request(words))
        client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(milliseconds))
        client.service.answer()
        client.service.answersAtOnce = true
        _ = try client.received()
    }

    @Test func slowLogEntryFormatMatchesRedis() throws {
        let client = try TestClient()
        _ = try client.ask("CLIENT", "SETNAME", "shop")
        try ask(client, ["GET", "quick"], milliseconds: 99)
        try ask(client, ["SET", "slow", String(repeating: "v", count: 130)], milliseconds: 250)
        #expect(try client.ask("SLOWLOG", "LEN") == ":1\r\n")
        let value = String(repeating: "v", count: 128) + "... (2 more bytes)"
        #expect(
            try client.ask("SLOWLOG", "GET")
                == "*1\r\n*6\r\n:0\r\n:1700000000\r\n:250000\r\n*3\r\n$3\r\nSET\r\n$4\r\nslow\r\n$146\r\n\(value)\r\n"
                + "$15\r\n127.0.0.1:50000\r\n$4\r\nshop\r\n")
        #expect(try client.ask("SLOWLOG", "RESET") == "+OK\r\n")
        #expect(try client.ask("SLOWLOG", "LEN") == ":0\r\n")
    }

    @Test func slowLogTruncatesLongArgumentLists() throws {
        let client = try TestClient()
        try ask(client, ["MGET"] + (1...40).map { "k\($0)" }, milliseconds: 200)
        let log = try client.ask("SLOWLOG", "GET", "1")
        #expect(log.contains("*32\r\n$4\r\nMGET\r\n") && log.contains("\r\n$3\r\nk30\r\n$23\r\n... (10 more arguments)\r\n"), "\(log)")
    }

    @Test func commandsOfAPipelineKeepTheirOwnArgumentsAndTimes() throws {
        let client = try TestClient()
        client.service.answersAtOnce = false
        for key in ["a", "b", "c"] {
            try client.send(request("GET", key))
            client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(60))
        }
        client.service.answerAllBackwards()
        let log = try client.ask("SLOWLOG", "GET")
        let keys = log.split(separator: "\r\n").filter { ["a", "b", "c"].contains($0) }
        #expect(keys == ["a", "b"] || keys == ["b", "a"], "c took 60 ms only: \(log)")
        #expect(log.contains(":180000\r\n") && log.contains(":120000\r\n"), "\(log)")
    }

    @Test func settingsLimitAndDisableSlowLog() throws {
        let client = try TestClient()
        #expect(try client.ask("CONFIG", "SET", "slowlog-log-slower-than", "5000", "slowlog-max-len", "2") == "+OK\r\n")
        for key in ["a", "b", "c"] { try ask(client, ["GET", key], milliseconds: 5) }
        #expect(try client.ask("SLOWLOG", "LEN") == ":2\r\n")
        #expect(try client.ask("SLOWLOG", "GET", "1").hasPrefix("*1\r\n*6\r\n:2\r\n"), "the newest comes first")
        #expect(try client.ask("CONFIG", "SET", "slowlog-max-len", "1") == "+OK\r\n")
        #expect(try client.ask("SLOWLOG", "LEN") == ":1\r\n")
        #expect(try client.ask("CONFIG", "SET", "slowlog-log-slower-than", "-1") == "+OK\r\n")
        try ask(client, ["GET", "d"], milliseconds: 5000)
        #expect(try client.ask("SLOWLOG", "LEN") == ":1\r\n")
        #expect(try client.ask("CONFIG", "GET", "slowlog*").contains("slowlog-log-slower-than\r\n$2\r\n-1\r\n"))
        for value in ["-2", "x", "99999999999999999999"] {
            #expect(try client.ask("CONFIG", "SET", "slowlog-log-slower-than", value).hasPrefix("-ERR CONFIG SET failed"))
        }
        #expect(try client.ask("CONFIG", "SET", "slowlog-max-len", "1000000").hasPrefix("-ERR CONFIG SET failed"))
        #expect(try client.ask("SLOWLOG", "GET", "-2") == "-ERR count should be greater than or equal to -1\r\n")
    }

    @Test func slowLogRedactsPasswords() throws {
        let client = try TestClient()
        _ = try client.ask("CONFIG", "SET", "slowlog-log-slower-than", "0")
        _ = try client.ask("AUTH", "default", "secret")
        _ = try client.ask("HELLO", "2", "AUTH", "default", "secret")
        _ = try client.ask("MIGRATE", "h", "1", "k", "0", "5", "AUTH", "secret")
        _ = try client.ask("MIGRATE", "h", "1", "", "0", "5", "auth2", "default", "secret", "KEYS", "k")
        _ = try client.ask("COMMAND", "GETKEYS", "MIGRATE", "h", "1", "k", "0", "5", "AUTH", "secret")
        _ = try client.ask("ACL", "DRYRUN", "default", "AUTH", "secret")
        _ = try client.ask("SENTINEL", "SET", "main", "auth-pass", "secret")
        let log = try client.ask("SLOWLOG", "GET", "-1")
        #expect(log.contains("AUTH\r\n$10\r\n(redacted)\r\n") && log.contains("HELLO"), "\(log)")
        #expect(!log.contains("secret"))
    }

    @Test func everyCommandIsCountedOnceByKindAndShard() throws {
        let client = try TestClient()
        try ask(client, ["SET", "a", "1"], milliseconds: 3)
        try ask(client, ["GET", "a"], milliseconds: 30)
        _ = try client.ask("PING")
        client.service.replies = [.failed(.busy("full"))]
        _ = try client.ask("GET", "a")
        var report: GatewayStatistics?
        client.gateway.collectStatistics { report = $0 }
        let times = try #require(report).latencyMetrics
        #expect(times.histogram(.write, shard: 0).quantile(1) == 0.005)
        #expect(times.histogram(.read, shard: 0).quantile(1) == 0.05)
        #expect(times.histogram(.read, shard: nil).count == 1, "it was refused before a shard had it")
        #expect(times.histogram(.other, shard: nil).count == 1)
        #expect(times.readWriteAndScriptHistogram.count == 3 && times.failureCountsByReason[FailureReason.busy.rawValue] == 1)
    }
}
