import Testing

/// The replies are those of Valkey 9.1.
@Suite struct SetWithTTLTests {
    private func expect(_ exchanges: [(String, String)]) throws {
        let client = try TestClient()
        for (command, reply) in exchanges {
            try client.send(request(command.split(separator: " ").map(String.init)))
            #expect(try client.received() == reply + "\r\n", "\(command)")
        }
    }

    @Test func msetexSetsAllKeysOrNone() throws {
        try expect([
            ("MSETEX 2 a 1 b 2", ":1"), ("MSETEX 2 c 3 a 3 NX", ":0"), ("MSETEX 2 a 3 c 3 XX", ":0"), ("EXISTS c", ":0"),
            ("GET a", "$1\r\n1"), ("MSETEX 2 a 3 b 4 XX XX", ":1"), ("GET b", "$1\r\n4"), ("MSETEX 2 d 1 d 2 NX", ":1"),
            ("GET d", "$1\r\n2"), ("RPUSH l 1", ":1"), ("MSETEX 1 l 1 NX", ":0"), ("MSETEX 1 l 1 XX", ":1"), ("TYPE l", "+string"),
            ("COMMAND GETKEYS MSETEX 2 a 1 b 2 NX", "*2\r\n$1\r\na\r\n$1\r\nb"),
        ])
    }

    @Test func msetexGivesEachKeyTheTTL() throws {
        try expect([
            ("MSETEX 2 a 1 b 2 PXAT 7 PXAT 9000000000000", ":1"), ("PEXPIRETIME b", ":9000000000000"), ("MSETEX 1 a 5 KEEPTTL", ":1"),
            ("PEXPIRETIME a", ":9000000000000"), ("MSETEX 1 a 5", ":1"), ("TTL a", ":-1"),
        ])
    }

    @Test func hsetexCanDependOnWhetherItsKeyExists() throws {
        try expect([
            ("HSETEX h XX FIELDS 1 f v", ":0"), ("HSETEX h NX FXX FIELDS 1 f v", ":0"), ("EXISTS h", ":0"),
            ("HSETEX h NX EX 100 FIELDS 1 f v", ":1"), ("HSETEX h NX FIELDS 1 g v", ":0"), ("HSETEX h XX FNX FIELDS 1 g v", ":1"),
            ("HSETEX h XX FNX FIELDS 1 g v", ":0"), ("HSETEX h NX XX FIELDS 1 g v", "-ERR syntax error"), ("HLEN h", ":2"),
            ("SET s 1", "+OK"),
            ("HSETEX s NX FIELDS 1 g v", "-WRONGTYPE Operation against a key holding the wrong kind of value"),
        ])
    }

    @Test func msetexRefusesWrongArguments() throws {
        let syntax = [
            "2 a 1 b", "1 a 1 NX XX", "1 a 1 EX", "1 a 1 EX 1 PX 1", "1 a 1 EX 1 KEEPTTL", "1 a 1 KEEPTTL EX 1", "1 a 1 EX 0 GET",
        ]
        try expect(
            syntax.map { ("MSETEX " + $0, "-ERR syntax error") }
                + ["0", "x", "9223372036854775807"].map { ("MSETEX \($0) a 1", "-ERR invalid numkeys value or out of range") }
                + [("MSETEX 1 a 1 EX 0", "-ERR invalid expire time in 'msetex' command"), ("EXISTS a", ":0")])
    }
}
