import ArgumentParser

/// The steps that `LargeScenario` runs on a key of one type, in order. The key is `a:one`, and results go to `a:other`.
struct LargeKey {
    enum Kind: String, CaseIterable, ExpressibleByArgument { case list, set, zset, geo, hash, stream, string }

    enum Action {
        /// The commands that add a range of the elements.
        case fill((Range<Int>) -> [[String]])
        /// `expected` is the integer of the reply, or the number of its items.
        case send([String], expected: Int?)
        case dump, restore
    }

    struct Step {
        let name: String
        let action: Action
    }

    let type: Kind
    let steps: [Step]

    private static func element(_ number: Int) -> String { "element:\(10_000_000 + number)" }

    private static func fill(_ name: String, _ commands: @escaping (Range<Int>) -> [[String]]) -> Step {
        Step(name: name + ", 1,000 at a time", action: .fill(commands))
    }

    /// A step that sends one command. In `line`, `one` and `other` stand for the keys.
    private static func send(_ line: String, _ expected: Int? = nil, then arguments: [String] = []) -> Step {
        let words = line.split(separator: " ").map { $0 == "one" || $0 == "other" ? "a:\($0)" : String($0) }
        let name = words.filter { $0.allSatisfy(\.isUppercase) }.joined(separator: " ")
        return Step(name: name, action: .send(words + arguments, expected: expected))
    }

    static func all(count: Int) -> [LargeKey] {
        let half = count / 2
        let quarter = count / 4
        let copies: [Step] = [
            Step(name: "DUMP", action: .dump), Step(name: "RESTORE", action: .restore), send("COPY one other REPLACE", 1),
        ]
        let firstHalf = (0..<half).map(element)
        let firstQuarter = Array(firstHalf[..<quarter])
        let list: [Step] = [
            fill("RPUSH") { [["RPUSH", "a:one"] + $0.map(element)] }, send("LRANGE one 0 -1", count), send("LPOS one absent"),
            send("LINDEX one \(half)"), send("LSET one \(half) \(element(half))"),
            send("LINSERT one BEFORE \(element(half)) new", count + 1),
            send("LREM one 0 new", 1), send("SORT one ALPHA LIMIT 0 10", min(count, 10)), send("SORT one ALPHA STORE other", count),
        ]
        let set: [Step] = [
            fill("SADD") { [["SADD", "a:one"] + $0.map(element)] }, send("SMEMBERS one", count), send("SRANDMEMBER one \(half)", half),
        ]
        let setOperations: [Step] = [
            send("SINTERCARD 2 one other", count), send("SUNION one other", count), send("SINTERSTORE other one other", count),
            send("SREM one", half, then: firstHalf), send("SUNIONSTORE other one other", count), send("SDIFFSTORE other other one", half),
            send("SPOP one \(quarter)", quarter),
        ]
        let sortedSet: [Step] = [
            fill("ZADD") { [["ZADD", "a:one"] + $0.flatMap { ["\($0)", element($0)] }] }, send("ZRANGE one 0 -1", count),
            send("ZCOUNT one 1 +inf", count - 1), send("ZRANK one \(element(half))", half),
        ]
        let sortedSetOperations: [Step] = [
            send("ZINTER 2 one other", count), send("ZUNIONSTORE other 2 one other", count), send("ZINTERSTORE other 2 one other", count),
            send("ZREMRANGEBYSCORE one 0 (\(half)", half), send("ZDIFFSTORE other 2 other one", half),
            send("ZRANGESTORE other one 0 -1", count - half), send("ZREMRANGEBYRANK one 1 \(quarter)", quarter),
            send("ZPOPMIN other \(quarter)", 2 * quarter),
        ]
        let geo: [Step] = [
            fill("GEOADD") {
                [["GEOADD", "a:one"] + $0.flatMap { ["\(Double($0 % 1000) / 100)", "\(Double($0 / 1000) / 100)", element($0)] }]
            },
            send("GEOSEARCHSTORE other one FROMLONLAT 0 0 BYRADIUS 5000 km COUNT \(quarter) ANY", quarter),
        ]
        let hash = [fill("HSET") { [["HSET", "a:one"] + $0.flatMap { [element($0), "value"] }] }, send("HGETALL one", 2 * count)]
        let hashOperations: [Step] = [
            send("HGETEX one EX 9000 FIELDS \(quarter)", quarter, then: firstQuarter),
            send("HGETDEL one FIELDS \(quarter)", quarter, then: firstQuarter),
            send("HSETEX one FNX EX 9000 FIELDS \(quarter)", 1, then: firstQuarter.flatMap { [$0, "value"] }),
            send("HDEL one", half, then: firstHalf), send("HPEXPIRE other 1 FIELDS \(half)", half, then: firstHalf),
            Step(name: "HSET, which waits for these fields to expire", action: .send(["HSET", "a:other", "f", "v"], expected: 1)),
            send("DEL one other", 2),
        ]
        let stream: [Step] = [
            fill("XADD") { $0.map { ["XADD", "a:one", "\($0 + 1)", "f", element($0)] } },
            // Read only half of the entries, since at the largest size a reply with all of them would exceed the size limit.
            send("XRANGE one - + COUNT \(half)", half),
            send("XGROUP CREATE one g 0"), send("XREADGROUP GROUP g c COUNT \(quarter) STREAMS one >", 1), send("XPENDING one g", 4),
        ]
        let firstIDs = (0..<quarter / 2).map { "\($0 + 1)" }
        let streamOperations: [Step] = [
            send("XREADGROUP GROUP g c STREAMS one 0", 1), send("XCLAIM one g c 0", firstIDs.count, then: firstIDs),
            send("XACK one g", firstIDs.count, then: firstIDs), send("XGROUP DELCONSUMER one g c", quarter - firstIDs.count),
            send("XGROUP DESTROY other g", 1), send("XTRIM one MAXLEN 0", count),
        ]
        let strings: [Step] = [
            fill("MSET") { [["MSET"] + $0.flatMap { ["a" + element($0), "value"] }] }, send("KEYS aelement*", count),
            send("MGET", half, then: firstHalf.map { "a" + $0 }), send("DEL", half, then: firstHalf.map { "a" + $0 }),
            send("MSETNX", 1, then: firstQuarter.flatMap { ["a" + $0, "value"] }),
            send("MSETEX \(quarter)", 1, then: firstQuarter.flatMap { ["a" + $0, "value"] } + ["XX"]),
            send("COPY aelement:\(10_000_000 + count - 1) one DB 1", 1), send("FLUSHDB"),
        ]
        return [
            LargeKey(type: .list, steps: list + copies + [send("LTRIM one \(half) -1"), send("LPOP other \(half)", half)]),
            LargeKey(type: .set, steps: set + copies + setOperations),
            LargeKey(type: .zset, steps: sortedSet + copies + sortedSetOperations),
            LargeKey(type: .geo, steps: geo), LargeKey(type: .hash, steps: hash + copies + hashOperations),
            // Omit `DUMP` for the largest stream, since its reply would exceed the size limit.
            LargeKey(type: .stream, steps: stream + copies.suffix(count > 500_000 ? 1 : 3) + streamOperations),
            LargeKey(type: .string, steps: strings),
        ]
    }
}
