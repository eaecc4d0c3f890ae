import Testing

@Suite("What a node tells of its clients' commands")
struct ObservationTests {
    @Test func monitorShowsCommandsAndRedactsPasswords() throws {
        let client = try TestClient()
        let monitor = try TestClient(beside: client)
        #expect(try monitor.ask("MONITOR") == "+OK\r\n")
        _ = try client.ask("SET", "a \"b\"\n", "\u{1}")
        _ = try client.ask("AUTH", "secret")
        _ = try client.ask("CONFIG", "GET", "x")
        let lines = try monitor.received().split(separator: "\r\n")
        #expect(lines.count == 2)
        #expect(lines.first?.hasSuffix(#"] "SET" "a \"b\"\n" "\x01""#) == true)
        #expect(lines.last?.hasSuffix(#"] "AUTH" "(redacted)""#) == true)
        _ = try monitor.ask("RESET")
        _ = try client.ask("GET", "a")
        #expect(try monitor.received().isEmpty)
    }

    @Test func infoCountsErrorReplies() throws {
        let client = try TestClient()
        _ = try client.ask("SET", "a", "text")
        _ = try client.ask("LPUSH", "a", "1")
        _ = try client.ask("NOTHING")
        let info = try client.ask("INFO", "all")
        #expect(info.contains("# Errorstats\r\nerrorstat_ERR:count=1\r\nerrorstat_WRONGTYPE:count=1\r\n"))
        #expect(info.contains("total_error_replies:2\r\n") && info.contains("rejected_calls=0,failed_calls=1\r\n"))
    }

    @Test func infoReportsKeyspaceAndCommandStatistics() throws {
        let client = try TestClient()
        _ = try client.ask("SET", "a", "1")
        _ = try client.ask("SET", "b", "1")
        _ = try client.ask("INFO")
        #expect(try client.ask("INFO", "keyspace").contains("# Keyspace\r\ndb0:keys=2,expires=0,avg_ttl=0\r\n"))
        #expect(try client.ask("INFO", "commandstats").contains("\r\ncmdstat_set:calls=2,usec="))
        #expect(try client.ask("INFO", "latencystats").contains("\r\nlatency_percentiles_usec_set:p50=0.750,p99=0.995,p99.9="))
        #expect(try !client.ask("INFO").contains("cmdstat"), "only who asks for them gets so many lines")
        _ = try client.ask("CONFIG", "RESETSTAT")
        #expect(try !client.ask("INFO", "all").contains("cmdstat_set"))
    }
}
