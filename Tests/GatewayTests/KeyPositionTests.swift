import DecreeCommands
import DecreeHashing
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import Testing

/// The keys that ACLs check, which `COMMAND GETKEYS` returns, must be the keys that the command accesses.
@Suite struct KeyPositionTests {
    /// Commands that need more than numbers as arguments, or whose options could hide a key. Keywords are in upper case.
    private static let examples: [String] = [
        "set a v IFEQ w GET EX 10", "getex a EX 10", "bitop AND a b c", "bitfield a SET u8 0 1", "copy a b DB 1 REPLACE", "move a 1",
        "lcs a b IDX MINMATCHLEN 1", "bitpos a 1", "setbit a 0 1", "linsert a BEFORE p e", "lmove a b LEFT RIGHT",
        "blmove a b LEFT RIGHT 0", "lmpop 2 a b LEFT COUNT 1", "blmpop 0 2 a b LEFT COUNT 1", "zmpop 2 a b MIN COUNT 1",
        "bzmpop 0 2 a b MIN COUNT 1", "sintercard 2 a b LIMIT 1", "zintercard 2 a b LIMIT 1", "zunion 2 a b WEIGHTS 1 2 AGGREGATE MIN",
        "zinter 2 a b WITHSCORES", "zdiff 2 a b WITHSCORES", "zunionstore a 2 b c WEIGHTS 1 2", "zinterstore a 2 b c AGGREGATE MAX",
        "zdiffstore a 2 b c", "zrangestore a b 0 1 BYSCORE LIMIT 0 1", "zlexcount a - +", "zrangebylex a - +", "zrevrangebylex a + -",
        "zremrangebylex a - +", "hgetdel a FIELDS 1 f", "hgetex a FIELDS 1 f", "hsetex a FIELDS 1 f v", "hpersist a FIELDS 1 f",
        "hexpire a 1 FIELDS 1 f", "hpexpire a 1 FIELDS 1 f", "hexpireat a 1 FIELDS 1 f", "hpexpireat a 1 FIELDS 1 f", "httl a FIELDS 1 f",
        "hpttl a FIELDS 1 f", "hexpiretime a FIELDS 1 f", "hpexpiretime a FIELDS 1 f", "xtrim a MAXLEN 1",
        "xread COUNT 1 BLOCK 0 STREAMS a b 0 0", "xreadgroup GROUP g c COUNT 1 NOACK STREAMS a b 0 0",
        "xreadgroup BLOCK 0 GROUP g c STREAMS a b > >", "sort a STORE b BY w GET p LIMIT 0 1 ALPHA", "sort a GET p STORE b STORE c DESC",
        "sort_ro a BY w GET p", "memory usage a SAMPLES 1", "eval s 2 a b c", "eval_ro s 2 a b c", "fcall f 2 a b c",
        "fcall_ro f 2 a b c", "msetex 2 a 1 b 2 NX EX 1", "xdelex a IDS 1 1", "xackdel a g IDS 1 1",
    ]

    /// Commands to skip: those that the leader parses, and those with channels. A separate test covers the searches that store a result.
    private static let others: Set<String> = [
        "georadius", "georadius_ro", "georadiusbymember", "georadiusbymember_ro", "geosearch", "geosearchstore", "pfadd", "pfcount",
        "pfmerge", "spublish", "ssubscribe", "sunsubscribe",
    ]

    private let client: TestClient

    init() throws { client = try TestClient() }

    private func bulks(_ reply: String) -> [String] {
        reply.split(separator: "\r\n").filter { !"*$-".contains($0.prefix(1)) }.map(String.init)
    }

    private func checkedKeys(_ words: [String]) throws -> Set<String> {
        try client.send(request(["COMMAND", "GETKEYS"] + words))
        return Set(bulks(try client.received()))
    }

    /// The keys that the request accesses. Nil if it is refused.
    private func usedKeys(_ request: [UInt8]) throws -> Set<String>? {
        var keys: [[UInt8]]?
        client.service.answersAtOnce = false
        try client.send(request)
        while client.service.waitingCount > 0 {
            var reply = ServiceReply.failed(.unavailable("not carried out"))
            if case .command(let command)? = client.service.requests.last {
                keys = (keys ?? []) + command.keys.all
                if command.operation is AwaitElements { reply = .outcome(.integer(1)) }
            }
            client.service.replies = [reply]
            client.service.answer()
        }
        client.service.answersAtOnce = true
        _ = try client.received()
        return keys.map { Set($0.map { String(decoding: Database.name(of: $0), as: UTF8.self) }) }
    }

    /// Expects the checked keys to equal the accessed keys. Returns false if the request is refused.
    private func compare(_ words: [String]) throws -> Bool {
        guard let used = try usedKeys(request(words)) else { return false }
        #expect(try checkedKeys(words) == used, "\(words)")
        return true
    }

    @Test func getKeysMatchesKeysThatEachCommandAccesses() throws {
        let hash = try loadedScript()
        let examples = Self.examples + ["evalsha \(hash) 2 a b c", "evalsha_ro \(hash) 2 a b c"]
        for name in bulks(try client.ask("COMMAND", "LIST")) where !Self.others.contains(name) {
            let start = name.split(separator: "|").map(String.init)
            let numbered = (0...6).map { count in start + (0..<count).map { String(11 + $0) } }
            guard try client.ask("COMMAND", "INFO", name).contains("begin_search") else { continue }
            // Skip containers, whose subcommands are listed separately, and `RESTORE`, which needs a dump.
            guard !["restore", "object", "memory", "xgroup", "xinfo"].contains(name) else { continue }
            let own = examples.map { $0.split(separator: " ").map(String.init) }.filter { $0.starts(with: start) }
            #expect(try (numbered + own).filter(compare).count > 0, "\(name) needs an example")
        }
        _ = try client.ask("SET", "a", "v")
        try client.send(request("DUMP", "a"))
        let dump = Array(try client.receivedBytes().drop { $0 != UInt8(ascii: "\n") }.dropFirst().dropLast(2))
        #expect(
            try usedKeys(request(["RESTORE", "b", "0"].map { Array($0.utf8) } + [dump])) == checkedKeys(["RESTORE", "b", "0", "dump"]))
    }

    /// Caches a script by sending it with `EVAL`, and returns its hash.
    private func loadedScript() throws -> String {
        _ = try usedKeys(request("EVAL", "s", "0"))
        return String(decoding: SHA1.hexDigest(Array("s".utf8)), as: UTF8.self)
    }

    @Test func aCommandWithoutKeyPositionsUsesNoKeys() throws {
        let groups = ["keyspace", "read", "write"].map { "COMMAND LIST FILTERBY ACLCAT \($0)\r\n" }
        try client.send(groups.joined())
        for name in Set(bulks(try client.received())).sorted() where try !client.ask("COMMAND", "INFO", name).contains("begin_search") {
            for count in 0...3 {
                let words = name.split(separator: "|").map(String.init) + (0..<count).map { String(11 + $0) }
                #expect(try (usedKeys(request(words)) ?? []).isEmpty, "\(words)")
            }
        }
    }

    /// Replaces each pair of operands with words that are spelled like the command's keywords.
    @Test(arguments: examples) func keyPositionsAreCorrectWhenOperandsLookLikeKeywords(_ example: String) throws {
        let words = example.split(separator: " ").map(String.init)
        let keywords = Set(words.filter { $0.allSatisfy(\.isUppercase) }).sorted()
        let operands = words.indices.dropFirst().filter { words[$0].count == 1 && words[$0].allSatisfy(\.isLowercase) }
        #expect(try compare(words))
        for first in operands {
            for second in operands where first <= second {
                for one in keywords {
                    for other in first == second ? [one] : keywords {
                        var changed = words
                        changed[first] = one.lowercased()
                        changed[second] = other.lowercased()
                        #expect(try compare(changed), "\(changed)")
                    }
                }
            }
        }
    }

    @Test(arguments: [
        ("GEORADIUS a 0 0 1 km STORE store ASC", "store"), ("GEORADIUS a 0 0 1 km STOREDIST storedist COUNT 1", "storedist"),
        ("GEORADIUSBYMEMBER a store 1 km STORE b STOREDIST store DESC", "store"), ("GEORADIUSBYMEMBER a store 1 km ASC", "a"),
        ("GEOSEARCHSTORE store a FROMMEMBER store BYRADIUS 1 km STOREDIST ASC", "store"),
    ])
    func getKeysIncludesDestinationOfStoredGeoSearch(command: String, destination: String) throws {
        #expect(try checkedKeys(command.split(separator: " ").map(String.init)) == ["a", destination])
    }
}
