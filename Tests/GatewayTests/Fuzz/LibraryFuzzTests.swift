import DecreeRESP
import DecreeFuzzing
import DecreeReplica
import DecreeShardState
import Testing

/// The libraries that scripts get: `cjson`, `cmsgpack`, `struct` and `bit`, and the conversion of values to replies.
@Suite struct LibraryFuzzTests {
    /// Tries each decoder on each argument, and encodes what it gets. A library may refuse its input, but what it encodes must decode.
    private static let decoding: String = """
        for _, input in ipairs(ARGV) do
          local ok, value = pcall(cjson.decode, input)
          if ok then
            local encoded, text = pcall(cjson.encode, value)
            if encoded then cjson.decode(text) end
          end
          ok, value = pcall(cmsgpack.unpack, input)
          if ok then
            local packed = cmsgpack.pack(value)
            -- A table at depth 16 is packed as nil, and nil can't be the key of a map.
            if #input < 16 then cmsgpack.unpack(packed) else pcall(cmsgpack.unpack, packed) end
          end
          pcall(cmsgpack.unpack_limit, input, #input % 3, #input % 5)
        end
        return 'fine'
        """

    private static let functions: [String] = [
        "cjson.encode", "cjson.decode", "cjson.encode_number_precision", "cjson.encode_max_depth", "cjson.decode_max_depth",
        "cjson.encode_invalid_numbers", "cjson.decode_invalid_numbers", "cmsgpack.pack", "cmsgpack.unpack", "cmsgpack.unpack_one",
        "cmsgpack.unpack_limit", "bit.tobit", "bit.bnot", "bit.band", "bit.bxor", "bit.lshift", "bit.rshift", "bit.arshift", "bit.rol",
        "bit.ror", "bit.bswap", "bit.tohex", "unpack", "redis.sha1hex", "redis.error_reply", "redis.status_reply", "redis.setresp",
        "redis.pcall", "string.find", "string.gsub",
    ]

    @Test func fuzzLibraries() throws {
        try Fuzzer.run(.libraries, rounds: 4) { fuzzer in
            // The settings of `cjson` outlive a script, so each round has its own Lua state.
            let shard = try ScriptShard(requestTimeout: 600_000)
            for _ in 0..<10 {
                let inputs = (0..<10).map { _ in
                    let valid = fuzzer.isTrue(oneIn: 2) ? Array(Self.json(depth: 3, &fuzzer).utf8) : Self.messagePack(depth: 3, &fuzzer)
                    return fuzzer.isTrue(oneIn: 4) ? valid : fuzzer.mutated(valid)
                }
                let reply = try Self.run(Self.decoding, inputs, on: shard, &fuzzer)
                try fuzzer.require(
                    reply == Array("$4\r\nfine\r\n".utf8), "what is encoded decodes: \(String(decoding: reply, as: UTF8.self))")
            }
            for _ in 0..<10 {
                let calls = (0..<20).map { _ in "{pcall(\(Self.call(&fuzzer)))}" } + [Self.value(depth: 3, &fuzzer)]
                let reply = try Self.run("return {\(calls.joined(separator: ", "))}", [fuzzer.bytes(0...40)], on: shard, &fuzzer)
                try fuzzer.require(
                    reply.first == UInt8(ascii: "*") && isRESP(reply), "the reply is an array: \(String(decoding: reply, as: UTF8.self))")
            }
        }
    }

    private static func run(_ script: String, _ arguments: [[UInt8]], on shard: ScriptShard, _ fuzzer: inout Fuzzer) throws -> [UInt8] {
        let words = ["EVAL", script, "0"].map { Array($0.utf8) } + arguments
        fuzzer.willTry(request(words))
        let result = try shard.run(Procedure(requests: [CopiedArguments(words)], replyVersion: fuzzer.pick([2, 3]), keys: []))
        return Array((result.transactionWithReadChecks.reply ?? []).dropFirst())
    }

    /// A function and its arguments.
    private static func call(_ fuzzer: inout Fuzzer) -> String {
        let arguments = (0..<fuzzer.number(0...4)).map { _ in value(depth: 2, &fuzzer) }
        guard fuzzer.isTrue(oneIn: 3) else { return ([fuzzer.pick(functions)] + arguments).joined(separator: ", ") }
        let items = [
            "<", ">", "!", "!4", "b", "B", "h", "l", "L", "T", "i", "I3", "i8", "i9", "f", "d", "s", "c", "c0", "c2147483647", "x", "9",
        ]
        let format = "'" + (0..<fuzzer.number(0...5)).map { _ in fuzzer.pick(items) }.joined() + "'"
        let function = fuzzer.pick(["struct.pack, \(format)", "struct.unpack, \(format), ARGV[1]", "struct.size, \(format)"])
        return ([function] + arguments).joined(separator: ", ")
    }

    /// A random Lua expression.
    private static func value(depth: Int, _ fuzzer: inout Fuzzer) -> String {
        switch fuzzer.number(0...(depth > 0 ? 5 : 3)) {
        case 0: return String(fuzzer.boundary())
        case 1: return fuzzer.pick(["0/0", "1/0", "-1/0", "0.5", "1e308", "-1", "0", "1", "3"])
        case 2: return fuzzer.pick(["nil", "true", "false", "cjson.null", "pairs", "redis"])
        case 3: return fuzzer.pick(["ARGV[1]", "''", "'txt'", "'a\\r\\nb'", "'\\0'", "string.rep('x', 9000)"])
        case 4: return "{" + (0..<fuzzer.number(0...3)).map { _ in value(depth: depth - 1, &fuzzer) }.joined(separator: ", ") + "}"
        default:
            let names = [
                "err", "ok", "double", "map", "set", "big_number", "verbatim_string", "format", "string", "[2^31]", "[20]", "[true]",
            ]
            return "{" + (0..<2).map { _ in "\(fuzzer.pick(names)) = \(value(depth: depth - 1, &fuzzer))" }.joined(separator: ", ") + "}"
        }
    }

    private static func json(depth: Int, _ fuzzer: inout Fuzzer) -> String {
        let strings = [#""a""#, #""""#, #""\u00e9\n\\""#, #""\ud83d\ude00""#, #""\ud83d""#, #""\u0000""#]
        switch fuzzer.number(0...(depth > 0 ? 4 : 1)) {
        case 0: return fuzzer.pick(["null", "true", "-0", "1e999", "0x10", "nan", "-inf", "1.5e-3", String(fuzzer.boundary())])
        case 1: return fuzzer.pick(strings)
        case 2: return "[" + (0..<fuzzer.number(0...3)).map { _ in json(depth: depth - 1, &fuzzer) }.joined(separator: ",") + "]"
        case 3:
            let fields = (0..<fuzzer.number(0...3)).map { _ in "\(fuzzer.pick(strings)): \(json(depth: depth - 1, &fuzzer))" }
            return "{" + fields.joined(separator: ",") + "}"
        default:
            let count = fuzzer.pick([2, 999, 1001])
            return String(repeating: "[", count: count) + String(repeating: "]", count: count)
        }
    }

    private static func messagePack(depth: Int, _ fuzzer: inout Fuzzer) -> [UInt8] {
        switch fuzzer.number(0...(depth > 0 ? 4 : 1)) {
        case 0: return [fuzzer.pick([0xCB, 0xCF, 0xD3])] + withUnsafeBytes(of: fuzzer.boundary().bigEndian) { Array($0) }
        case 1:
            return fuzzer.pick([[0xC0], [0xC3], [0xE0], [0xA1, 0x61], [0xC4, 1, 0], [0xDB, 0, 0, 0, 1, 0x62], [0xCA, 0x7F, 0xC0, 0, 0]])
        case 2:
            return fuzzer.pick([[0x92], [0xDC, 0, 2], [0xDD, 0, 0, 0, 2]]) + (0..<2).flatMap { _ in messagePack(depth: depth - 1, &fuzzer) }
        case 3:
            return fuzzer.pick([[0x81], [0xDE, 0, 1], [0xDF, 0, 0, 0, 1]]) + (0..<2).flatMap { _ in messagePack(depth: depth - 1, &fuzzer) }
        default: return Array(repeating: 0x91, count: fuzzer.pick([15, 17, 199, 202])) + [1]
        }
    }
}
