import DecreeCommands
import DecreeRESP
import DecreeRandomness
import DecreeRows
import DecreeShardState
import Testing

/// Every replica applies a chosen command, and applies it again when it starts. So no operands that decode may stop a replica.
@Suite struct OperandTests {
    private static let extremes: [Int64] = [
        .min, -.max / 2, -4_097, -1, 0, 1, 4_097, 1 << 32, .max / 10 + 1, .max / 2 + 1, .max,
        Int64(bitPattern: Double.infinity.bitPattern), Int64(bitPattern: Double.nan.bitPattern),
    ]
    private static let items: [Bytes] = ["", "a", "b", "1", "9223372036854775807", "1e300", "group", "ada", "*", "hash->*", "#"].map(bytes)
    private static let keys: [Key] = words("string number counter hash set sorted places list stream none")

    /// Requests that have an effect on the keys of `filled`.
    private static let requests: [String] = """
        SET string a GET, SET string a XX PX 50, MSET string a none b, MSETNX none a, APPEND string a, SETRANGE string 2 a, GETDEL string, \
        INCRBY number 2, INCRBYFLOAT number 0.5, MGET string hash, STRLEN string, GETRANGE string 1 2, LCS string number IDX MINMATCHLEN 1, \
        BITFIELD string INCRBY i7 3 9 GET u4 1, BITOP XOR none string number, GETBIT string 3, BITCOUNT string 1 9 BIT, BITPOS string 1 0 2, \
        PFADD counter c, PFCOUNT counter, PFMERGE none counter, DEL hash string, COPY hash none, RENAME stream hash, PEXPIRE hash 50, \
        GETEX string PX 50, PTTL hash, EXISTS hash, TYPE hash, OBJECT ENCODING list, MEMORY USAGE set, SCARD set, HSCAN hash 0 COUNT 10, \
        HRANDFIELD hash 2 WITHVALUES, HSET hash a 1, HDEL hash a, HGETDEL hash FIELDS 1 a, HINCRBY hash a 1, HINCRBYFLOAT hash a 0.5, \
        HMGET hash a b, HGETALL hash, HSTRLEN hash a, HPEXPIRE hash 50 FIELDS 1 a, HPERSIST hash FIELDS 1 a, HGETEX hash PX 50 FIELDS 1 a, \
        HSETEX hash PX 50 FIELDS 1 a 1, HPTTL hash FIELDS 1 a, SADD set a c, SREM set a c, SPOP set 2, SMOVE set none a, SISMEMBER set a, \
        SMEMBERS set, SINTER set set, SINTERCARD 2 set set LIMIT 1, SUNIONSTORE none set set, SORT list BY hash->* GET # LIMIT 0 2 ALPHA, \
        SORT list LIMIT 0 2 ALPHA STORE none, ZADD sorted 1 7 2 8, ZINCRBY sorted 1 7, ZREM sorted 7 8, ZPOPMIN sorted 2, \
        ZREMRANGEBYSCORE sorted 5 1000, ZREMRANGEBYRANK sorted 5 9, ZMSCORE sorted 7 8, ZRANK sorted 7, ZCOUNT sorted 5 1000, \
        ZRANGE sorted 5 1000 BYSCORE LIMIT 1 2, ZRANGE sorted 5 9 REV, ZRANGE sorted [1 (2 BYLEX, ZRANGESTORE none sorted 5 9 BYSCORE LIMIT 1 2, \
        ZUNION 2 set set WEIGHTS 1 2, ZINTERSTORE none 2 set set WEIGHTS 1 2, GEOSEARCH places FROMMEMBER a BYRADIUS 200 km ASC COUNT 1, \
        GEOSEARCH places FROMLONLAT 13 38 BYBOX 200 200 km, GEOSEARCHSTORE none places FROMLONLAT 13 38 BYRADIUS 200 km STOREDIST, \
        RPUSH list a b, LPOP list 2, LMOVE list none LEFT RIGHT, LSET list 1 a, LINSERT list BEFORE a b, LREM list 1 a, LTRIM list 1 2, \
        LRANGE list 1 2, LINDEX list 1, LPOS list a RANK 1 COUNT 2 MAXLEN 3, XADD stream MAXLEN 2 * a b, XADD stream 9-* a b, XDEL stream 1-1, \
        XTRIM stream MINID ~ 2-0 LIMIT 5, XRANGE stream - +, XREAD STREAMS stream 0, XSETID stream 9-0 ENTRIESADDED 9 MAXDELETEDID 1-0, \
        XINFO STREAM stream, XINFO STREAM stream FULL, XINFO GROUPS stream, XINFO CONSUMERS stream group, XGROUP CREATE stream other 0, \
        XGROUP SETID stream group 0 ENTRIESREAD 1, XGROUP DESTROY stream group, XGROUP CREATECONSUMER stream group bob, \
        XGROUP DELCONSUMER stream group ada, XREADGROUP GROUP group ada COUNT 2 STREAMS stream >, XREADGROUP GROUP group ada STREAMS stream 0, \
        XACK stream group 1-1, XPENDING stream group, XPENDING stream group - + 2, XCLAIM stream group bob 0 1-1 IDLE 3 RETRYCOUNT 2 FORCE, \
        XAUTOCLAIM stream group bob 0 0 COUNT 1, DUMP stream, XDELEX stream DELREF IDS 1 1-1, XACKDEL stream group ACKED IDS 2 1-1 2-0, \
        XTRIM stream MAXLEN 1 ACKED, XADD stream DELREF MAXLEN 1 * a b, SET string a IFNE b GET PX 5, DELEX string IFNE a, DIGEST string
        """.split(separator: ", ").map(String.init)

    private static func filled() throws -> Shard {
        // A small limit keeps values short despite extreme offsets.
        var shard = try Shard(machine: StateMachine(valueBytesMax: 20_000))
        for line in [
            "MSET string text number 5", "PFADD counter a b", "HSET hash a 1 b text", "SADD set a b 1", "RPUSH list a b a 1",
            "ZADD places 3479099956230698 a 3479447370796909 b", "XADD stream 1-1 a b", "XADD stream 1-2 a b", "XADD stream 2-0 a b",
            "XGROUP CREATE stream group 0", "XREADGROUP GROUP group ada COUNT 2 STREAMS stream >",
            // Enough members for an index of the ranks.
            "ZADD sorted " + (0..<200).map { "\($0) \($0)" }.joined(separator: " "),
        ] { try shard.run(.request(line)) }
        return shard
    }

    private static let fixture = Result<(shard: Shard, examples: [any DataOperation]), any Error> {
        let shard = try filled()
        let restores = try words("string hash set places list stream").map { key in
            let (dump, form) = try CommandParser.unlimited.command([bytes("DUMP"), key])
            guard case .query(let query) = dump, case .bulk(let payload) = form.reply(to: try shard.table.answer(query)) else {
                throw RequestError("DUMP gives no payload")
            }
            return [bytes("RESTORE"), key, bytes("0"), payload, bytes("REPLACE")]
        }
        return (shard, try (requests.map(words) + restores).compactMap { try Command(request: $0).operation })
    }

    /// The operands of an operation on collections, as its byte form has them.
    private struct Lists {
        var keys: [Key] = []
        var numbers: [Int64] = []
        var strings: [Bytes] = []

        init(_ operation: any DataOperation) throws {
            (keys, numbers, strings) = try ByteReader.reading(encoded(operation)) { (reader) throws(CodingError) in
                let (keys, count) = (try reader.readList(), try reader.readCount())
                var numbers: [Int64] = []
                for _ in 0..<count { numbers.append(try reader.read()) }
                return (keys, numbers, try reader.readList())
            }
        }

        var bytes: Bytes {
            var writer = ByteWriter()
            writer.write(list: keys)
            writer.writeVarint(UInt64(numbers.count))
            for number in numbers { writer.write(number) }
            writer.write(list: strings)
            return writer.bytes
        }
    }

    private static func encoded(_ operation: any DataOperation) -> Bytes {
        var writer = ByteWriter()
        operation.writeOperands(to: &writer, withFirstKey: true)
        return writer.bytes
    }

    /// The example with each number replaced by each extreme, and with random lists of operands.
    private func changedLists(of example: Lists, _ random: inout SplitMix64) -> [Bytes] {
        func pick<Value>(_ values: [Value]) -> Value { values[random.number(below: values.count)] }
        var all = [example.bytes]
        for index in example.numbers.indices {
            for extreme in Self.extremes {
                var lists = example
                lists.numbers[index] = extreme
                all.append(lists.bytes)
            }
        }
        for round in 0..<100 {
            var lists = example
            if round.isMultiple(of: 2) {
                lists.numbers = (0..<pick(Array(0..<10))).map { _ in pick(Self.extremes) }
            } else {
                // Lists whose numbers are all random rarely decode.
                lists.numbers = lists.numbers.map { pick([$0, $0, $0, pick(Self.extremes)]) }
            }
            if pick([true, false]) { lists.strings = (0..<pick(Array(0..<5))).map { _ in pick(Self.items) } }
            if round.isMultiple(of: 5) { lists.keys = (0..<pick([1, 2, 3])).map { _ in pick(Self.keys) } }
            all.append(lists.bytes)
        }
        return all
    }

    /// The other layout does not show where its numbers are, so extremes of each width are written at each offset.
    private func changedBytes(of example: Bytes) -> [Bytes] {
        let patches: [Bytes] =
            Self.extremes.map { withUnsafeBytes(of: $0.littleEndian, Bytes.init) } + [
                [0], [1], [2], [3], [0x7F], [0xFF], [255, 255, 255, 255],
            ]
        return [example]
            + patches.flatMap { patch in
                example.indices.dropLast(patch.count - 1).map { Bytes(example[..<$0]) + patch + example[($0 + patch.count)...] }
            }
    }

    private func run(_ operation: any DataOperation, on shard: inout Shard) throws {
        if let read = operation as? any ReadOperation { _ = try shard.table.answer(.read(read)) }
        if let write = operation as? any WriteOperation { try shard.run(.write(write), at: 1) }
    }

    @Test(arguments: Catalog.variants.indices) func mutatedOperandsNeverCrashAReplica(variant: Int) throws {
        let (blank, fixture) = (Catalog.variants[variant], try Self.fixture.get())
        var random = SplitMix64(seed: UInt64(variant))
        let requested = fixture.examples.filter { type(of: $0) == type(of: blank) && $0.code.number == blank.code.number }
        var decodedCount = 0
        for example in requested.isEmpty ? [blank] : requested {
            var inputs: [Bytes] = []
            if !blank.code.isCollection {
                inputs = changedBytes(of: Self.encoded(example))
            } else if !requested.isEmpty {
                inputs = changedLists(of: try Lists(example), &random)
            } else {
                // No request parses directly to this operation, so it is tried on every kind of key.
                var lists = try Lists(blank)
                for key in Self.keys {
                    lists.keys = Array(repeating: key, count: max(lists.keys.count, 1))
                    inputs += changedLists(of: lists, &random)
                }
            }
            for input in inputs {
                let decoded = try? ByteReader.reading(input) { (reader) throws(CodingError) -> any DataOperation in
                    try blank.decoded(from: &reader, firstKey: nil)
                }
                guard let decoded else { continue }
                decodedCount += 1
                // As in release 0.2.0, an unused number is ignored and a score that is NaN counts as 0. So the bytes may differ.
                let again = try ByteReader.reading(Self.encoded(decoded)) { (reader) throws(CodingError) -> any DataOperation in
                    try blank.decoded(from: &reader, firstKey: nil)
                }
                #expect(again.isEqual(to: decoded), "\(decoded)")
                var shard = fixture.shard
                try run(decoded, on: &shard)
                // The resulting key has to work like any other.
                if !requested.isEmpty { try run(example, on: &shard) }
                #expect(try shard.run(.set("string", "text")) == .set(isApplied: true, previous: nil))
            }
        }
        #expect(decodedCount > 0, "\(blank)")
    }
}
