import DecreeCommands
import DecreeReplica
import DecreeRouting
import DecreeShardState
import DecreeSharding
import Testing

/// Commands with the replies that Redis 7 gives.
private let exchanges: [Exchange] = [
    Exchange("SET a Hello-World", "+OK\r\n"),
    Exchange("GETRANGE a 0 4", "$5\r\nHello\r\n"),
    Exchange("GETRANGE a -5 -1", "$5\r\nWorld\r\n"),
    Exchange("GETRANGE a -1 -5", "$0\r\n\r\n"),
    Exchange("GETRANGE a 6 100", "$5\r\nWorld\r\n"),
    Exchange("GETRANGE nothing 0 -1", "$0\r\n\r\n"),
    Exchange("GETRANGE a 0 x", "-ERR value is not an integer or out of range\r\n"),
    Exchange("SUBSTR a 1 1", "$1\r\ne\r\n"),
    Exchange("SETRANGE a 6 Redis", ":11\r\n"),
    Exchange("SETRANGE a 13 !", ":14\r\n"),
    Exchange("GET a", "$14\r\nHello-Redis\0\0!\r\n"),
    Exchange("SETRANGE a -1 x", "-ERR offset is out of range\r\n"),
    Exchange("SETRANGE a x x", "-ERR value is not an integer or out of range\r\n"),
    Exchange("INCRBYFLOAT f 10.50", "$4\r\n10.5\r\n"),
    Exchange("INCRBYFLOAT f 1.5e2", "$5\r\n160.5\r\n"),
    Exchange("INCRBYFLOAT f -160.5", "$1\r\n0\r\n"),
    Exchange("INCRBYFLOAT f x", "-ERR value is not a valid float\r\n"),
    Exchange("INCRBYFLOAT f inf", "-ERR increment would produce NaN or Infinity\r\n"),
    Exchange("INCRBYFLOAT a 1", "-ERR value is not a valid float\r\n"),
    Exchange("MSETNX m 1 n 2", ":1\r\n"),
    Exchange("MSETNX n 3 o 4", ":0\r\n"),
    Exchange("MSETNX n 3 o", "-ERR wrong number of arguments for 'msetnx' command\r\n"),
    Exchange("TOUCH m n o m", ":3\r\n"),
    Exchange("DEL m n o f a", ":4\r\n"),
    Exchange("SETBIT b 7 1", ":0\r\n"),
    Exchange("SETBIT b 7 0", ":1\r\n"),
    Exchange("SETBIT b 100 2", "-ERR bit is not an integer or out of range\r\n"),
    Exchange("SETBIT b -1 1", "-ERR bit offset is not an integer or out of range\r\n"),
    Exchange("SETBIT b 4294967296 1", "-ERR bit offset is not an integer or out of range\r\n"),
    Exchange("SETBIT b 10 1", ":0\r\n"),
    Exchange("GETBIT b 10", ":1\r\n"),
    Exchange("GETBIT b 4294967295", ":0\r\n"),
    Exchange("GETBIT b 4294967296", "-ERR bit offset is not an integer or out of range\r\n"),
    Exchange("GETBIT nothing 0", ":0\r\n"),
    Exchange("STRLEN b", ":2\r\n"),
    Exchange("SET b foobar", "+OK\r\n"),
    Exchange("BITCOUNT b", ":26\r\n"),
    Exchange("BITCOUNT b 1 1", ":6\r\n"),
    Exchange("BITCOUNT b 5 30 BIT", ":17\r\n"),
    Exchange("BITCOUNT b 0 -1 byte", ":26\r\n"),
    Exchange("BITCOUNT b 0", ":26\r\n"),
    Exchange("BITCOUNT b 0 1 WORD", "-ERR syntax error\r\n"),
    Exchange("BITCOUNT b 0 1 BIT 1", "-ERR syntax error\r\n"),
    Exchange("BITCOUNT nothing", ":0\r\n"),
    Exchange("BITPOS b 1", ":1\r\n"),
    Exchange("BITPOS b 0 1 2", ":8\r\n"),
    Exchange("BITPOS b 1 7 15 BIT", ":9\r\n"),
    Exchange("BITPOS b 2", "-ERR The bit argument must be 1 or 0.\r\n"),
    Exchange("BITPOS b 1 0 1 WORD", "-ERR syntax error\r\n"),
    Exchange("BITPOS nothing 0", ":0\r\n"),
    Exchange("BITPOS nothing 1", ":-1\r\n"),
    Exchange("BITFIELD c INCRBY i5 100 1 GET u4 0", "*2\r\n:1\r\n:0\r\n"),
    Exchange(
        "BITFIELD c SET u8 #1 200 OVERFLOW SAT INCRBY u8 #1 100 OVERFLOW FAIL INCRBY u8 #1 1 GET i8 #1",
        "*4\r\n:0\r\n:255\r\n$-1\r\n:-1\r\n", resp3: "*4\r\n:0\r\n:255\r\n_\r\n:-1\r\n"),
    Exchange("BITFIELD c", "*0\r\n"),
    Exchange(
        "BITFIELD c GET u64 0", "-ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.\r\n"),
    Exchange("BITFIELD c GET u8 -1", "-ERR bit offset is not an integer or out of range\r\n"),
    Exchange("BITFIELD c GET u8 #536870912", "-ERR bit offset is not an integer or out of range\r\n"),
    Exchange("BITFIELD c GET u8", "-ERR syntax error\r\n"),
    Exchange("BITFIELD c OVERFLOW NONE", "-ERR Invalid OVERFLOW type specified\r\n"),
    Exchange("BITFIELD c SET u8 0 x", "-ERR value is not an integer or out of range\r\n"),
    Exchange("BITFIELD_RO c GET u8 8", "*1\r\n:255\r\n"),
    Exchange("BITFIELD_RO c SET u8 8 1", "-ERR BITFIELD_RO only supports the GET subcommand\r\n"),
    Exchange("BITOP AND d b c", ":14\r\n"),
    Exchange("BITOP NOT d b", ":6\r\n"),
    Exchange("BITOP NOT d b c", "-ERR BITOP NOT must be called with a single source key.\r\n"),
    Exchange("BITOP NAND d b", "-ERR syntax error\r\n"),
    Exchange("BITOP OR d nothing", ":0\r\n"),
    Exchange("EXISTS d", ":0\r\n"),
    Exchange("COPY b e", ":1\r\n"),
    Exchange("COPY b e", ":0\r\n"),
    Exchange("COPY b e DB 0 REPLACE", ":1\r\n"),
    Exchange("COPY b e DB x", "-ERR value is not an integer or out of range\r\n"),
    Exchange("COPY b e DB 99", noDatabase),
    Exchange("COPY b e MORE", "-ERR syntax error\r\n"),
    Exchange("COPY b b", "-ERR source and destination objects are the same\r\n"),
    Exchange("COPY nothing e REPLACE", ":0\r\n"),
    Exchange("RENAME e f", "+OK\r\n"),
    Exchange("RENAME e f", "-ERR no such key\r\n"),
    Exchange("RENAME f f", "+OK\r\n"),
    Exchange("RENAMENX f b", ":0\r\n"),
    Exchange("RENAMENX f f", ":0\r\n"),
    Exchange("RENAMENX f g", ":1\r\n"),
    Exchange("RENAMENX f g", "-ERR no such key\r\n"),
    Exchange("DEL b c g", ":3\r\n"),
    Exchange("SET k ohmytext", "+OK\r\n"),
    Exchange("SET l mynewtext", "+OK\r\n"),
    Exchange("LCS k l", "$6\r\nmytext\r\n"),
    Exchange("LCS k l LEN", ":6\r\n"),
    Exchange(
        "LCS k l IDX",
        "*4\r\n$7\r\nmatches\r\n*2\r\n*2\r\n*2\r\n:4\r\n:7\r\n*2\r\n:5\r\n:8\r\n*2\r\n*2\r\n:2\r\n:3\r\n*2\r\n:0\r\n:1\r\n$3\r\nlen\r\n:6\r\n",
        resp3:
            "%2\r\n$7\r\nmatches\r\n*2\r\n*2\r\n*2\r\n:4\r\n:7\r\n*2\r\n:5\r\n:8\r\n*2\r\n*2\r\n:2\r\n:3\r\n*2\r\n:0\r\n:1\r\n$3\r\nlen\r\n:6\r\n"
    ),
    Exchange(
        "LCS k l IDX MINMATCHLEN 4 WITHMATCHLEN",
        "*4\r\n$7\r\nmatches\r\n*1\r\n*3\r\n*2\r\n:4\r\n:7\r\n*2\r\n:5\r\n:8\r\n:4\r\n$3\r\nlen\r\n:6\r\n",
        resp3: "%2\r\n$7\r\nmatches\r\n*1\r\n*3\r\n*2\r\n:4\r\n:7\r\n*2\r\n:5\r\n:8\r\n:4\r\n$3\r\nlen\r\n:6\r\n"),
    Exchange("LCS k l IDX LEN", "-ERR If you want both the length and indexes, please just use IDX.\r\n"),
    Exchange("LCS k l MINMATCHLEN x", "-ERR value is not an integer or out of range\r\n"),
    Exchange("LCS k l MINMATCHLEN", "-ERR syntax error\r\n"),
    Exchange("LCS k nothing", "$0\r\n\r\n"),
    Exchange(
        "LCS k nothing IDX", "*4\r\n$7\r\nmatches\r\n*0\r\n$3\r\nlen\r\n:0\r\n", resp3: "%2\r\n$7\r\nmatches\r\n*0\r\n$3\r\nlen\r\n:0\r\n"),
    Exchange("OBJECT ENCODING k", "$6\r\nembstr\r\n"),
    Exchange("OBJECT ENCODING nothing", "$-1\r\n", resp3: "_\r\n"),
    Exchange("OBJECT REFCOUNT k", ":1\r\n"),
    Exchange("OBJECT REFCOUNT nothing", "$-1\r\n", resp3: "_\r\n"),
    Exchange("OBJECT ENCODING", "-ERR wrong number of arguments for 'object|encoding' command\r\n"),
    Exchange("SET k 12", "+OK\r\n"),
    Exchange("OBJECT ENCODING k", "$3\r\nint\r\n"),
    Exchange("SET k 0123456789012345678901234567890123456789012345", "+OK\r\n"),
    Exchange("OBJECT ENCODING k", "$3\r\nraw\r\n"),
    Exchange("DEL k l", ":2\r\n"),
]

@Suite struct StringCommandTests {
    @Test(arguments: [2, 3]) func stringAndBitCommandRepliesMatchRedis(version: Int) throws {
        let client = try TestClient()
        _ = try client.ask("HELLO", String(version))
        for exchange in exchanges {
            try client.send(request(exchange.command.split(separator: " ").map(String.init)))
            #expect(try client.received() == (version == 3 ? exchange.reply3 : exchange.reply), "\(exchange.command)")
        }
        #expect(client.service.keyCount == 0)
    }

    @Test func writeThatWouldExceedValueLimitIsRefused() throws {
        var settings = ClusterSettings()
        settings.valueBytesMax = 4
        let client = try TestClient(settings: settings)
        let refusal = "-ERR string exceeds maximum allowed size (value-bytes)\r\n"
        #expect(try client.ask("SETRANGE", "a", "2", "xyz") == refusal)
        #expect(try client.ask("SETRANGE", "a", String(Int64.max), "x") == refusal)
        #expect(try client.ask("SETBIT", "a", "32", "1") == refusal)
        #expect(try client.ask("BITFIELD", "a", "SET", "u2", "31", "1") == refusal)
        #expect(client.service.requests.isEmpty)
        #expect(try client.ask("SETRANGE", "a", "1", "xyz") == ":4\r\n")
        #expect(try client.ask("SETBIT", "a", "31", "1") == ":0\r\n")
        #expect(try client.ask("BITFIELD", "a", "GET", "u2", "31") == "*1\r\n:2\r\n")
        #expect(try client.ask("INCRBYFLOAT", "f", "0.25") == "$4\r\n0.25\r\n")
        #expect(try client.ask("INCRBYFLOAT", "f", "0.005") == refusal)
    }

    @Test func emptySetrangeAndBitfieldGetCreateNoKey() throws {
        let client = try TestClient()
        #expect(try client.ask("SETRANGE", "a", "5", "") == ":0\r\n")
        #expect(try client.ask("BITFIELD", "a", "GET", "u8", "0") == "*1\r\n:0\r\n")
        #expect(client.service.keyCount == 0)
    }

    @Test(arguments: [("AND", 1), ("OR", 1), ("XOR", 2)]) func bitopDeduplicatesRepeatedSources(
        operation: String, count: Int
    ) throws {
        let client = try TestClient()
        try client.send(request(["BITOP", operation, "d"] + Array(repeating: "a", count: 1_000)))
        guard case .command(.mutation(.write(let write)))? = client.service.requests.first, case let operation = write.operation else {
            return #expect(Bool(false), "a mutation")
        }
        #expect(operation.keyUses.dropFirst().count == count)
    }
}
