import DecreeCommands
import DecreeRandomness
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import DecreeSharding
import Testing

/// Strings that Redis 7 dumped: text, numbers of one, two and four bytes, and compressed text.
private let dumped: [(payload: String, value: String)] = [
    ("000568656c6c6f0a006372df766534200a", "hello"),
    ("00c0f90a005e26d130d7a242ab", "-7"),
    ("00c139300a009d94ea2793fc08b9", "12345"),
    ("00c2701101000a0001a408fe953095a5", "70000"),
    ("00c30c412c016161e0ff00e017000161610a004b1bc2625246e713", String(repeating: "a", count: 300)),
    (
        "00c315405d0361626361e011020058e0121b201ae0151e0163580a008f5bbc2a19e5af88",
        String(repeating: String(repeating: "abc", count: 10) + "X", count: 3)
    ),
]

/// Collections that Redis 7 dumped, in each of its encodings, each with a command and its expected reply. The last four are constructed by
/// Redis's rules: two in the format of Redis 6 and earlier, and two in that of 7.4 and later.
private let dumpedCollections: [(payload: String, command: [String], reply: String)] = [
    ("1013130000000400816602817602816e02dc1802ff0a002a3bdfadb43dbff4", ["HMGET", "a", "f", "n"], "*2\r\n$1\r\nv\r\n$5\r\n-1000\r\n"),
    ("0402016ec1e803016601760a00e00cfc6b09b90caa", ["HMGET", "a", "f", "n"], "*2\r\n$1\r\nv\r\n$4\r\n1000\r\n"),
    ("0b100400000002000000fdffffff701101000a0049af53eaf2eb95c2", ["SMISMEMBER", "a", "-3", "70000", "3"], "*3\r\n:1\r\n:1\r\n:0\r\n"),
    ("0202016101620a00fe642125eb033d0d", ["SMISMEMBER", "a", "a", "b", "c"], "*3\r\n:1\r\n:1\r\n:0\r\n"),
    (
        "111d1d0000000600816302dff90281610283312e350481620283696e6604ff0a00277e7d208046b3a9", ["ZRANGE", "a", "0", "-1", "WITHSCORES"],
        "*6\r\n$1\r\nc\r\n$2\r\n-7\r\n$1\r\na\r\n$3\r\n1.5\r\n$1\r\nb\r\n$3\r\ninf\r\n"
    ),
    (
        "05020161000000000000f83f0162000000000000f0ff0a0048977e33659e660b", ["ZRANGE", "a", "0", "-1", "WITHSCORES"],
        "*4\r\n$1\r\nb\r\n$4\r\n-inf\r\n$1\r\na\r\n$3\r\n1.5\r\n"
    ),
    (
        "1203020a0a0000000100816102ff020b0b0000000100f1881303ff02c310405008500000000100e0467ae03c000148ff0a0084f30119f4ab2e8c",
        ["LRANGE", "a", "0", "-1"], "*3\r\n$1\r\na\r\n$4\r\n5000\r\n$70\r\n\(String(repeating: "z", count: 70))\r\n"
    ),
    ("0e0111110000000d000000020000016103feff" + "ff06000000000000000000", ["LRANGE", "a", "0", "-1"], "*2\r\n$1\r\na\r\n$2\r\n-1\r\n"),
    ("0d10100000000c0000000200000166" + "03f8ff06000000000000000000", ["HGET", "a", "f"], "$1\r\n7\r\n"),
    (
        "180068e5cf8b0100000201016601760001670177" + "0c000000000000000000", ["HPEXPIRETIME", "a", "FIELDS", "2", "f", "g"],
        "*2\r\n:1700000000000\r\n:-1\r\n"
    ),
    (
        "190000000000000000" + "171700000003008166028176" + "02f400a0e5cf8b01000009ff" + "0c000000000000000000",
        ["HPEXPIRETIME", "a", "FIELDS", "1", "f"], "*1\r\n:1700000014336\r\n"
    ),
]

/// Two entries, one that was removed, and a group with a consumer that got the first one.
private let dumpedStream =
    "130210000000000000000500000000000000012d2d00000012000101010102018161028162020001020100010001010102010501030100010101030104010501ff100000"
    + "00000000000700000000000000001c1c0000000a00010100010101816302000102010001000105010401ff0207000501050203010167050181ffffffffffffffff010000"
    + "000000000005000000000000000146e8a892a20100000101026d6546e8a892a201000001000000000000000500000000000000010a0034a3a778d0bc9ef4"

private func bytes(hexadecimal text: String) -> [UInt8] {
    stride(from: 0, to: text.utf8.count, by: 2).compactMap { UInt8(text.dropFirst($0).prefix(2), radix: 16) }
}

@Suite struct DumpTests {
    private func restore(_ client: TestClient, _ key: String, _ time: String, _ payload: [UInt8], _ options: String...) throws -> String {
        try client.send(request(["RESTORE", key, time].map { Array($0.utf8) } + [payload] + options.map { Array($0.utf8) }))
        return try client.received()
    }

    private func dump(_ client: TestClient, _ key: String) throws -> [UInt8] {
        try client.send(request("DUMP", key))
        return Array(try client.receivedBytes().drop { $0 != UInt8(ascii: "\n") }.dropFirst().dropLast(2))
    }

    @Test func stringsDumpedByRedisAreRestored() throws {
        let client = try TestClient()
        for (payload, value) in dumped {
            #expect(try restore(client, "a", "0", bytes(hexadecimal: payload), "REPLACE") == "+OK\r\n")
            #expect(try client.ask("GET", "a") == "$\(value.utf8.count)\r\n\(value)\r\n")
        }
    }

    @Test func collectionsThatRedisHasDumpedAreRestored() throws {
        let client = try TestClient()
        for (payload, command, reply) in dumpedCollections {
            #expect(try restore(client, "a", "0", bytes(hexadecimal: payload), "REPLACE") == "+OK\r\n", "\(payload)")
            try client.send(request(command.map { Array($0.utf8) }))
            #expect(try client.received() == reply, "\(payload)")
            // A round trip through Decree's own DUMP gives the same reply.
            let own = try dump(client, "a")
            #expect(try restore(client, "a", "100", own, "REPLACE") == "+OK\r\n", "\(payload)")
            try client.send(request(command.map { Array($0.utf8) }))
            #expect(try client.received() == reply, "\(payload)")
            #expect(try client.ask("PTTL", "a") == ":100\r\n")
        }
        #expect(
            try restore(client, "a", "0", bytes(hexadecimal: dumpedCollections[0].payload))
                == "-BUSYKEY Target key name already exists.\r\n")
    }

    @Test func aStreamIsRestoredWithItsGroups() throws {
        let client = try TestClient()
        #expect(try restore(client, "a", "0", bytes(hexadecimal: dumpedStream)) == "+OK\r\n")
        #expect(try restore(client, "b", "0", dump(client, "a")) == "+OK\r\n")
        for key in ["a", "b"] {
            let entries = try client.ask("XRANGE", key, "-", "+").split(separator: "\r\n").filter { !"*$".contains($0.first ?? "*") }
            #expect(entries == ["5-1", "a", "1", "b", "2", "7-0", "c", "5"])
            let next = try client.ask("XREADGROUP", "GROUP", "g", "you", "STREAMS", key, ">")
            #expect(next.contains("7-0") && !next.contains("5-1"))
            #expect(try client.ask("XPENDING", key, "g").hasPrefix("*4\r\n:2\r\n$3\r\n5-1\r\n$3\r\n7-0\r\n"))
            #expect(try client.ask("XACK", key, "g", "5-1", "5-2", "7-0") == ":2\r\n")
        }
    }

    /// If another node's answer lacks numbers, the command fails and the process does not crash.
    @Test func dumpReturnsNullIfPeerAnswerIsIncomplete() throws {
        let client = try TestClient()
        func isDumped(_ kind: Collection.Kind, _ numbers: [Int64?], _ items: [[UInt8]?]) throws -> Bool {
            client.service.replies = [.outcome(.items([.integer(Int64(kind.rawValue)), .integers(numbers), .values(items)]))]
            return try client.ask("DUMP", "k") != "$-1\r\n"
        }
        #expect(try !isDumped(.sortedSet, [], [[1]]))
        #expect(try isDumped(.sortedSet, [0], [[1]]))
        #expect(try !isDumped(.hash, [5], [[1], [2], [3], [4]]))
        #expect(try isDumped(.hash, [], [[1], [2]]))
    }

    /// Any corrupted payload is either refused with an error, or gives a value that can be read.
    @Test func corruptedCollectionPayloadsAreRefusedOrReadable() throws {
        let client = try TestClient()
        var generator = SplitMix64(seed: 7)
        for payload in dumpedCollections.map(\.payload) + [dumpedStream] {
            let whole = bytes(hexadecimal: payload).dropLast(8) + Array(repeating: 0, count: 8)
            for _ in 0..<200 {
                var changed = whole
                let end = changed.count - 10
                changed[Int.random(in: 0..<end, using: &generator)] = UInt8.random(in: 0...255, using: &generator)
                if Bool.random(using: &generator) { changed.remove(at: Int.random(in: 1..<end, using: &generator)) }
                let reply = try restore(client, "a", "0", Array(changed), "REPLACE")
                #expect(reply == "+OK\r\n" || reply.hasPrefix("-ERR "), "\(changed)")
                _ = try dump(client, "a")
            }
        }
    }

    @Test(arguments: [0, 1, 63, 64, 16_383, 16_384, 100_000]) func stringRoundTripsThroughDumpAndRestore(byteCount: Int) throws {
        let client = try TestClient()
        let value = String(repeating: "v", count: byteCount)
        _ = try client.ask("SET", "a", value)
        let payload = try dump(client, "a")
        #expect(try restore(client, "b", "5000", payload) == "+OK\r\n")
        #expect(try client.ask("GET", "b") == "$\(byteCount)\r\n\(value)\r\n")
        #expect(try client.ask("PTTL", "b") == ":5000\r\n")
        #expect(try restore(client, "b", "0", payload) == "-BUSYKEY Target key name already exists.\r\n")
        #expect(try restore(client, "b", "1", payload, "REPLACE", "ABSTTL", "IDLETIME", "5") == "+OK\r\n")
        #expect(try client.ask("DUMP", "nothing") == "$-1\r\n")
    }

    @Test func restoreRefusesPayloadWithChangedByte() throws {
        let client = try TestClient()
        let payload = bytes(hexadecimal: dumped[0].payload)
        for index in payload.indices {
            var changed = payload
            changed[index] ^= 0x10
            #expect(try restore(client, "a", "0", changed) == "-ERR DUMP payload version or checksum are wrong\r\n")
        }
        #expect(try restore(client, "a", "0", []) == "-ERR DUMP payload version or checksum are wrong\r\n")
        #expect(client.service.requests.allSatisfy { if case .command(.query) = $0 { true } else { false } })
    }

    /// From Redis 8.8: a stream with a released entry and a producer. From Valkey 9.1: a hash with a TTL.
    @Test func payloadsOfRedis8AndValkey9AreRestored() throws {
        let client = try TestClient()
        let stream =
            "1b0110000000000000000100000000000000001d1d0000000a0001010001010181610200010201000100018162020401ff0101000100000001"
            + "01" + "016701000101" + "00000000000000010000000000000000" + "0000000000000000" + "01" + "00" + "01"
            + "00000000000000010000000000000000" + "4064406401017001016901000100"
        #expect(try restore(client, "s", "0", bytes(hexadecimal: stream + "0e000000000000000000")) == "+OK\r\n")
        #expect(try client.ask("XAUTOCLAIM", "s", "g", "c", "0", "0", "JUSTID").contains("*1\r\n$3\r\n1-0\r\n"))
        let hash = bytes(hexadecimal: "16020161c00100d8c32cbb0300000162c002ffffffffffffffff50005f5f2bc0a7e3b8d3")
        #expect(try restore(client, "h", "0", hash) == "+OK\r\n")
        #expect(try client.ask("HPEXPIRETIME", "h", "FIELDS", "2", "a", "b") == "*2\r\n:4102444800000\r\n:-1\r\n")
        #expect(try restore(client, "h", "0", [1]).hasPrefix("-BUSYKEY"))
    }

    /// Redis writes a checksum of 0 if checksums are off, so the payload before it can be anything.
    @Test func restoreRefusesMalformedAndOversizedPayloads() throws {
        var settings = ClusterSettings()
        settings.valueBytesMax = 100
        let client = try TestClient(settings: settings)
        // Truncated, too long, a length of 2^63, a back-reference too far, no length, a list without its text, a set without members.
        for text in [
            "00056865", "000168656c", "0081ffffffffffffffff", "00c3020520", "00c303052005", "00cf", "12010261", "0200",
        ] {
            let payload = bytes(hexadecimal: text + "0a000000000000000000")
            #expect(try restore(client, "a", "0", payload) == "-ERR Bad data format\r\n", "\(text)")
        }
        let long = bytes(hexadecimal: dumped[4].payload)
        #expect(try restore(client, "a", "0", long) == "-ERR value of 300 bytes is over the limit of 100 (value-bytes)\r\n")
        // A few bytes that decompress to 2 GiB.
        let bomb = bytes(hexadecimal: "00c3028080000000" + "0161" + "0a000000000000000000")
        #expect(try restore(client, "a", "0", bomb).hasPrefix("-ERR the payload becomes longer than a write may be"))
        _ = try (client.ask("MULTI"), client.ask("DEL", "a"), restore(client, "a", "0", bomb))
        #expect(try client.ask("EXEC").hasPrefix("-EXECABORT"))
        let module = bytes(hexadecimal: "070100" + "0a000000000000000000")
        #expect(
            try restore(client, "a", "0", module)
                == "-ERR the payload has a kind of value that can't be restored here: a value of the module type AAAAAAAAA\r\n")
        #expect(try restore(client, "a", "-1", bytes(hexadecimal: dumped[0].payload)) == "-ERR Invalid TTL value, must be >= 0\r\n")
        #expect(try restore(client, "a", "0", bytes(hexadecimal: dumped[0].payload), "NOW") == "-ERR syntax error\r\n")
        #expect(client.service.requests.allSatisfy { if case .command(.query) = $0 { true } else { false } })
    }
}
