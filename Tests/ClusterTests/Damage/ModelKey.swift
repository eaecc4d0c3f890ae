/// One key of the data that trials damage: the commands that create it, and the answers that Redis would give for it.
/// An answer is the list of a reply's strings and numbers.
struct ModelKey: Sendable {
    struct Read: Sendable {
        let words: [String]
        /// The answers before and after the key's `write`.
        let before: [String]
        let after: [String]

        init(_ words: String..., before: [String], after: [String]? = nil) {
            self.words = words
            self.before = before
            self.after = after ?? before
        }
    }

    let name: String
    var database = 0
    /// The commands that produce the state of the older file.
    let early: [[String]]
    /// The commands that follow `early`, and produce the state at which a trial begins.
    let late: [[String]]
    /// The key's write and its expected answer. A trial sends it at most once.
    let write: (words: [String], answer: [String])
    let reads: [Read]

    static let null = ["null"]
    static let all: [ModelKey] = {
        let kinds: [(count: Int, make: (Int) -> ModelKey)] = [
            (400, counter), (60, deleted), (60, added), (40, expiring), (4, long), (4, hash), (4, set), (4, sortedSet), (4, list),
            (4, stream),
        ]
        return (0..<400).flatMap { number in kinds.filter { number % (400 / $0.count) == 0 }.map { $0.make(number) } } + [library]
    }()

    private static let members = (100..<180).map { "member-\($0)" }

    private static func counter(_ number: Int) -> ModelKey {
        let key = "counter:\(number):" + String(repeating: "k", count: 40)
        let script = "local n = (redis.call('GET', KEYS[1]) or 0) + 1; redis.call('SET', KEYS[1], n); return n"
        let next = ["\(2001 + number)"]
        return ModelKey(
            name: key, database: number % 5 == 0 ? 3 : 0, early: [["SET", key, "1000"]], late: [["SET", key, "\(2000 + number)"]],
            write: (number % 4 == 0 ? ["EVAL", script, "1", key] : ["INCR", key], next),
            reads: [Read("GET", key, before: ["\(2000 + number)"], after: next)])
    }

    private static func deleted(_ number: Int) -> ModelKey {
        let key = "deleted:\(number)"
        return ModelKey(
            name: key, early: [["SET", key, "old"]], late: [["DEL", key]], write: (["SETNX", key, "again"], ["1"]),
            reads: [Read("GET", key, before: null, after: ["again"])])
    }

    private static func added(_ number: Int) -> ModelKey {
        let key = "added:\(number)"
        return ModelKey(
            name: key, early: [], late: [["SET", key, "new"]], write: (["GETDEL", key], ["new"]),
            reads: [Read("EVAL", "return redis.call('GET', KEYS[1])", "1", key, before: ["new"], after: null)])
    }

    private static func expiring(_ number: Int) -> ModelKey {
        let key = "expiring:\(number)"
        let time = "\(9_000_000_000 + number)"
        return ModelKey(
            name: key, early: [["SET", key, "v", "EXAT", "8000000000"]], late: [["EXPIREAT", key, time]], write: (["PERSIST", key], ["1"]),
            reads: [Read("EXPIRETIME", key, before: [time], after: ["-1"])])
    }

    private static func long(_ number: Int) -> ModelKey {
        let key = "long:\(number)"
        let value = (0..<2000).map { "\(10_000 + number + $0)" }.joined()
        return ModelKey(
            name: key, early: [["SET", key, String(value.reversed())]], late: [["SET", key, value]],
            write: (["APPEND", key, "!"], ["10001"]),
            reads: [Read("GET", key, before: [value], after: [value + "!"])])
    }

    private static func hash(_ number: Int) -> ModelKey {
        let key = "hash:\(number)"
        func fields(_ value: String) -> [String] {
            members.flatMap { [$0, $0 + value] } + ["long", String(repeating: value, count: 1500)]
        }
        return ModelKey(
            name: key, early: [["HSET", key] + fields("old")],
            late: [["HSET", key, "count", "7"] + fields("new"), ["HEXPIREAT", key, "9000000000", "FIELDS", "1", "long"]],
            write: (["HINCRBY", key, "count", "1"], ["8"]),
            reads: [
                Read("HGET", key, "member-150", before: ["member-150new"]),
                Read("HEXPIRETIME", key, "FIELDS", "1", "long", before: ["9000000000"]),
                Read("HGETALL", key, before: (fields("new") + ["count", "7"]).sorted(), after: (fields("new") + ["count", "8"]).sorted()),
            ])
    }

    private static func set(_ number: Int) -> ModelKey {
        let key = "set:\(number)"
        return ModelKey(
            name: key, database: 1, early: [["SADD", key] + members], late: [["SREM", key] + members[..<20]],
            write: (["SADD", key] + members, ["20"]), reads: [Read("SMEMBERS", key, before: Array(members[20...]), after: members)])
    }

    private static func sortedSet(_ number: Int) -> ModelKey {
        let key = "sorted:\(number)"
        func add(sign: Int) -> [String] { ["ZADD", key] + members.enumerated().flatMap { ["\(sign * $0.offset)", $0.element] } }
        return ModelKey(
            name: key, early: [add(sign: -1)], late: [add(sign: 1)], write: (["ZPOPMIN", key], [members[0], "0"]),
            reads: [
                Read("ZRANK", key, members[50], before: ["50"], after: ["49"]),
                Read("ZRANGE", key, "0", "-1", before: members, after: Array(members[1...])),
            ])
    }

    private static func list(_ number: Int) -> ModelKey {
        let key = "list:\(number)"
        let items = members[10...] + ["last"]
        return ModelKey(
            name: key, early: [["RPUSH", key] + members], late: [["LPOP", key, "10"], ["RPUSH", key, "last"]],
            write: (["RPOP", key], ["last"]),
            reads: [Read("LRANGE", key, "0", "-1", before: Array(items), after: Array(items.dropLast()))])
    }

    private static func stream(_ number: Int) -> ModelKey {
        let key = "stream:\(number)"
        let entries = (1...30).map { ["\($0)-1", "field", members[$0]] }
        func take(_ count: Int) -> [String] { ["XREADGROUP", "GROUP", "group", "reader", "COUNT", "\(count)", "STREAMS", key, ">"] }
        return ModelKey(
            name: key, early: entries.map { ["XADD", key] + $0 } + [["XGROUP", "CREATE", key, "group", "0"], take(5)],
            late: [take(5), ["XACK", key, "group", "1-1"]], write: (take(1), [key] + entries[10]),
            reads: [
                Read("XRANGE", key, "-", "+", before: entries.flatMap(\.self)),
                Read("XPENDING", key, "group", before: ["9", "2-1", "10-1", "reader", "9"], after: ["10", "2-1", "11-1", "reader", "10"]),
            ])
    }

    static let library: ModelKey = {
        func load(_ version: String) -> [String] {
            ["FUNCTION", "LOAD", "REPLACE", "#!lua name=library\nredis.register_function('version', function() return '\(version)' end)"]
        }
        return ModelKey(
            name: "library", early: [load("old")], late: [load("new")], write: (load("next"), ["library"]),
            reads: [Read("FCALL", "version", "0", before: ["new"], after: ["next"])])
    }()
}
