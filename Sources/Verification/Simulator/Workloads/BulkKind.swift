import DecreeRESP

/// Commands that take effect together, and the words of the last reply in any order. `reply` is nil where they are random.
struct BulkStep {
    let commands: [[String]]
    let reply: [String]?

    init(together commands: [[String]], _ reply: [String]?) {
        self.commands = commands
        self.reply = reply
    }
    init(_ command: [String], _ reply: [String]?) { self.init(together: [command], reply) }
}

/// Elements that are numbered from 1, in blocks of equal size.
struct Blocks {
    let size: Int

    subscript(blocks: Range<Int>) -> [String] { (blocks.lowerBound * size..<blocks.upperBound * size).map { "\($0 + 1)" } }

    /// The number of elements in this many blocks.
    func count(_ blocks: Int) -> String { "\(blocks * size)" }

    /// Each element twice: as a member and its score, or as a field and its value.
    func pairs(_ blocks: Range<Int>) -> [String] { self[blocks].flatMap { [$0, $0] } }
}

/// What `BulkWorkload` does with the keys of each type.
enum BulkKind: CaseIterable {
    case list, set, sortedSet, hash, stream, strings

    /// The steps for this type. The last one reads `one`.
    func steps(_ one: String, _ other: String, _ blocks: Blocks) -> [BulkStep] {
        let count: (Int) -> String = blocks.count
        let copy = BulkStep(["COPY", one, other], ["1"])
        let listing = listing(one, blocks)
        switch self {
        case .list:
            return [
                BulkStep(["RPUSH", one] + blocks[0..<4], [count(4)]), copy, BulkStep(["LTRIM", one, count(1), "-1"], ["OK"]),
                BulkStep(["LPOP", one, count(1)], blocks[1..<2]), BulkStep(["LPUSH", one] + blocks[0..<1].map { _ in "x" }, [count(3)]),
                BulkStep(["LREM", one, "0", "x"], [count(1)]), BulkStep(["LSET", one, count(1), "\(blocks.size * 3 + 1)"], ["OK"]),
                BulkStep(["SORT", other, "DESC", "STORE", other], [count(4)]), BulkStep(["LINDEX", other, "0"], [count(4)]),
                BulkStep(["LRANGE", other, "0", "-1"], blocks[0..<4]), BulkStep(listing, blocks[2..<4]),
            ]
        case .set:
            return [
                BulkStep(["SADD", one] + blocks[0..<4], [count(4)]), BulkStep(["SUNIONSTORE", other, one], [count(4)]),
                BulkStep(["SREM", other] + blocks[0..<1], [count(1)]), BulkStep(["SINTERSTORE", other, one, other], [count(3)]),
                BulkStep(["SDIFFSTORE", one, one, other], [count(1)]), BulkStep(["SPOP", other, count(2)], nil),
                BulkStep(["SCARD", other], [count(1)]), BulkStep(listing, blocks[0..<1]),
            ]
        case .sortedSet:
            let fill = ["ZADD", one] + blocks.pairs(0..<4)
            // Later reads skip what these pops have emptied, until it is filled again.
            let pops = [["ZPOPMIN", one, "4"], ["ZPOPMAX", one, "4"], ["ZPOPMIN", one], ["ZPOPMAX", one]]
            return [
                BulkStep(fill, [count(4)]), BulkStep(together: pops + [fill, listing], blocks[0..<4]),
                BulkStep(["ZUNIONSTORE", other, "1", one], [count(4)]),
                BulkStep(["ZREMRANGEBYSCORE", one, "0", count(1)], [count(1)]), BulkStep(["ZPOPMIN", one, count(1)], blocks.pairs(1..<2)),
                BulkStep(["ZDIFFSTORE", other, "2", other, one], [count(2)]), BulkStep(["ZRANGESTORE", one, other, "0", "-1"], [count(2)]),
                BulkStep(["ZREM", one] + blocks[0..<1], [count(1)]), BulkStep(listing, blocks[1..<2]),
            ]
        case .hash:
            return [
                BulkStep(["HSET", one] + blocks.pairs(0..<4), [count(4)]), copy, BulkStep(["HDEL", one] + blocks[0..<1], [count(1)]),
                BulkStep(["HGETDEL", one, "FIELDS", count(2)] + blocks[0..<2], blocks[1..<2]),
                BulkStep(["HSETEX", one, "FNX", "FIELDS", count(1)] + blocks.pairs(1..<2), ["1"]),
                BulkStep(["HPEXPIRE", other, "30", "FIELDS", count(2)] + blocks[0..<2], blocks[0..<2].map { _ in "1" }),
                BulkStep(listing, blocks[1..<4]),
            ]
        case .stream:
            let read = ["XREADGROUP", "GROUP", "g", "c", "COUNT", count(2), "STREAMS", one, ">"]
            let entries = { blocks[$0].flatMap { [$0 + "-0", "f", "v"] } }
            return [
                BulkStep(together: blocks[0..<4].map { ["XADD", one, $0, "f", "v"] }, [count(4) + "-0"]),
                BulkStep(["XTRIM", one, "MAXLEN", count(3)], [count(1)]), BulkStep(["XGROUP", "CREATE", one, "g", "0"], ["OK"]),
                BulkStep(read, [one] + entries(1..<3)), BulkStep(["XCLAIM", one, "g", "c", "0"] + blocks[0..<4], entries(1..<3)),
                BulkStep(["XREADGROUP", "GROUP", "g", "c", "STREAMS", one, "0"], [one] + entries(1..<3)), copy,
                BulkStep(["XACK", one, "g"] + blocks[1..<2], [count(1)]),
                BulkStep(["XGROUP", "DELCONSUMER", one, "g", "c"], [count(1)]),
                BulkStep(["XACKDEL", other, "g", "ACKED", "IDS", count(1)] + blocks[1..<2], blocks[1..<2].map { _ in "1" }),
                BulkStep(["XDELEX", other, "ACKED", "IDS", count(2)] + blocks[2..<4], blocks[2..<4].map { _ in "2" }),
                BulkStep(["XTRIM", other, "MAXLEN", "0", "ACKED"], ["0"]), BulkStep(["XGROUP", "DESTROY", other, "g"], ["1"]),
                BulkStep(["XDEL", one] + blocks[3..<4], [count(1)]), BulkStep(listing, entries(1..<3)),
            ]
        case .strings:
            return [
                BulkStep(["MSET"] + blocks[0..<3].flatMap { [one + ":" + $0, $0] }, ["OK"]),
                BulkStep(["MSETNX"] + blocks[2..<4].reversed().flatMap { [one + ":" + $0, "other"] }, ["0"]),
                BulkStep(["DEL"] + blocks[0..<2].map { one + ":" + $0 }, [count(2)]), BulkStep(listing, blocks[2..<3]),
            ]
        }
    }

    func length(_ key: String, _ blocks: Blocks) -> [String] {
        switch self {
        case .list: ["LLEN", key]
        case .set: ["SCARD", key]
        case .sortedSet: ["ZCOUNT", key, "-inf", "+inf"]
        case .hash: ["HLEN", key]
        case .stream: ["XLEN", key]
        case .strings: ["EXISTS"] + blocks[0..<3].map { key + ":" + $0 }
        }
    }

    func listing(_ key: String, _ blocks: Blocks) -> [String] {
        switch self {
        case .list: ["LRANGE", key, "0", "-1"]
        case .set: ["SMEMBERS", key]
        case .sortedSet: ["ZRANGE", key, "0", "-1"]
        case .hash: ["HKEYS", key]
        case .stream: ["XRANGE", key, "-", "+"]
        case .strings: ["MGET"] + blocks[0..<3].map { key + ":" + $0 }
        }
    }

    func size(ofListing reply: Reply) -> Int { self == .strings ? reply.words.count : reply.items.count }

    /// Two commands that add an element and take it away again.
    func visit(_ key: String) -> (add: [String], remove: [String])? {
        switch self {
        case .list: (["RPUSH", key, "visitor"], ["RPOP", key])
        case .set: (["SADD", key, "visitor"], ["SREM", key, "visitor"])
        case .sortedSet: (["ZADD", key, "0", "visitor"], ["ZREM", key, "visitor"])
        case .hash: (["HSET", key, "visitor", "1"], ["HDEL", key, "visitor"])
        case .stream, .strings: nil
        }
    }
}
