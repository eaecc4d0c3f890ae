import DecreeGateway
import Testing

/// Requests at and beyond the limits, and short requests that expand to a lot of data or work.
@Suite struct SizeTests {
    private let lookalike: [UInt8] = Array("a".utf8) + [0x00, 0xFF, 0x64, 0x62, 0xFF, 0x01]

    /// `KEY` stands for a key of database 0 whose bytes equal the stored form of `a` in database 1.
    private func ask(_ client: TestClient, _ command: String) throws -> [UInt8] {
        try client.send(request(command.split(separator: " ").map { $0 == "KEY" ? lookalike : Array($0.utf8) }))
        return try client.receivedBytes()
    }

    private func reply(_ text: String) -> [UInt8] {
        Array(text.split(separator: "KEY", omittingEmptySubsequences: false).map { Array($0.utf8) }.joined(separator: lookalike))
    }

    @Test func keyEndingInDatabaseSuffixDoesNotCollide() throws {
        let client = try TestClient()
        let exchanges: [(command: String, reply: String)] = [
            ("SELECT 1", "+OK\r\n"), ("SET a other", "+OK\r\n"), ("SELECT 0", "+OK\r\n"), ("GET KEY", "$-1\r\n"), ("DEL KEY", ":0\r\n"),
            ("RPUSH KEY x KEY", ":2\r\n"), ("DBSIZE", ":1\r\n"), ("KEYS *", "*1\r\n$7\r\nKEY\r\n"), ("RANDOMKEY", "$7\r\nKEY\r\n"),
            ("LMPOP 1 KEY LEFT", "*2\r\n$7\r\nKEY\r\n*1\r\n$1\r\nx\r\n"), ("SORT KEY ALPHA GET *", "*1\r\n$-1\r\n"),
            ("MOVE KEY 1", ":1\r\n"), ("SELECT 1", "+OK\r\n"), ("DBSIZE", ":2\r\n"), ("MOVE KEY 0", ":1\r\n"),
            ("GET a", "$5\r\nother\r\n"), ("FLUSHDB", "+OK\r\n"), ("SELECT 0", "+OK\r\n"), ("LLEN KEY", ":1\r\n"),
            ("SUBSCRIBE KEY", "*3\r\n$9\r\nsubscribe\r\n$7\r\nKEY\r\n:1\r\n"),
        ]
        for (command, expected) in exchanges { #expect(try ask(client, command) == reply(expected), "\(command)") }
    }

    @Test func fcallRefusesTooLongKeys() throws {
        let client = try TestClient()
        let key = String(repeating: "k", count: 70_000)
        let refusal = "-ERR key of 70000 bytes is over the limit of 4096 (key-bytes)\r\n"
        #expect(try client.ask("FCALL", "f", "1", key) == refusal)
        _ = try client.ask("MULTI")
        #expect(try client.ask("FCALL_RO", "f", "2", "a", key) == refusal)
        #expect(client.service.requests.isEmpty)
    }

    @Test func dumpsThatExpandBeyondTheLimitAbortTheirTransaction() throws {
        var limits = GatewayLimits()
        limits.commandBytesMax = 1000
        let client = try TestClient(limits: limits)
        // A string of 793 bytes: one literal, and three copies of 264 bytes.
        let copy: [UInt8] = [0xE0, 0xFF, 0x00]
        let payload: [UInt8] = [0, 0xC3, 11, 0x43, 0x19, 0, 0x61] + copy + copy + copy + Array(repeating: 0, count: 10)
        _ = try client.ask("MULTI")
        let replies = try (1...5).map { _ in
            try client.send(request([Array("RESTORE".utf8), [1], Array("0".utf8), payload]))
            return try client.received()
        }
        let refusal = "-ERR the commands of a transaction expand to more than 4000 bytes: split it\r\n"
        #expect(replies == Array(repeating: "+QUEUED\r\n", count: 4) + [refusal])
        for _ in 0..<3 { _ = try client.ask("GET", "a") }
        #expect(try TestClient(beside: client).ask("CLIENT", "LIST").contains(" multi=5 "), "an aborted transaction keeps nothing more")
    }

    @Test func watchedKeyBytesAreLimited() throws {
        var limits = GatewayLimits()
        limits.commandBytesMax = 1000
        let client = try TestClient(limits: limits)
        let key = String(repeating: "k", count: 692)
        for _ in 0..<2 { #expect(try client.ask("WATCH", key) == "+OK\r\n") }
        #expect(try client.ask("WATCH", key) == "-ERR watched keys of 2100 bytes are over the limit of 2000: watch fewer keys\r\n")
        _ = try client.ask("UNWATCH")
        #expect(try client.ask("WATCH", key) == "+OK\r\n")
    }

    @Test func restoreRefusesFieldExpiryThatOverflows() throws {
        let client = try TestClient()
        let latest: [UInt8] = Array(repeating: 0xFF, count: 7) + [0x7F]
        for (distance, expected) in [(1 as UInt8, "+OK\r\n"), (2, "-ERR Bad data format\r\n")] {
            let field: [UInt8] = [1, distance, 1, 0x66, 1, 0x76]
            let payload: [UInt8] = [24] + latest + field + Array(repeating: 0, count: 10)
            try client.send(request([Array("RESTORE".utf8), [distance], Array("0".utf8), payload]))
            #expect(try client.received() == expected)
        }
    }

    /// `DUMP` writes such a payload for fields whose times are far apart.
    @Test func restoreAcceptsFieldExpiriesFarApart() throws {
        let client = try TestClient()
        let first: [UInt8] = [1, 0, 0, 0, 0, 0, 0, 0]
        let field: [UInt8] = [1, 0x81, 0, 0x20, 0, 0, 0, 0, 0, 0, 1, 0x66, 1, 0x76]
        let payload: [UInt8] = [24] + first + field + Array(repeating: 0, count: 10)
        try client.send(request([Array("RESTORE".utf8), [1], Array("0".utf8), payload]))
        #expect(try client.received() == "+OK\r\n")
    }

    @Test func xreadRefusesTooManyRepeatedKeys() throws {
        let client = try TestClient()
        try client.send(request(["XREAD", "STREAMS"] + Array(repeating: "s", count: 18) + Array(repeating: "0", count: 18)))
        #expect(try client.received() == "-ERR the list of streams repeats keys more than 16 times: name each stream once\r\n")
        #expect(try client.ask("XREAD", "STREAMS", "s", "s", "0", "0") == "*-1\r\n")
    }

    @Test(arguments: [
        ("local t = {string.rep('x', 100000)} t[2] = t t[3] = t return t", "MiB of memory"),
        ("local s, t = string.rep('x', 1000000), {} for i = 1, 7000 do t[i] = s end return redis.pcall('DEL', unpack(t))", "longer than"),
        ("local s = string.rep('x', 1000000) for i = 1, 70 do redis.pcall('SET', 'a', s) end", "MiB of memory"),
        ("local s = string.rep('x', 1000000) for i = 1, 70 do redis.pcall('PUBLISH', 'c', s) end", "MiB of memory"),
        (
            "redis.call('SET', 'a', string.rep('x', 1000000)) local t = {} for i = 1, 7000 do t[i] = 'a' end redis.pcall('MGET', unpack(t))",
            "MiB of memory"
        ),
        ("return string.find(string.rep('a', 500000), string.rep('a?', 500000))", "pattern too complex"),
        ("return string.rep('a', 500000):gsub(string.rep('a-', 500000), '')", "pattern too complex"),
        ("local s = string.rep('a?', 500000) return s:find(s, 1, true)", ":1\r\n"),
        ("return #string.match(string.rep('a', 5000), string.rep('a?', 5000))", ":5000\r\n"),
    ])
    func aShortScriptCannotTakeAllMemoryOrStack(script: String, expected: String) throws {
        #expect(try ScriptShard(requestTimeout: 600_000).evaluate(script).reply.contains(expected))
    }
}
