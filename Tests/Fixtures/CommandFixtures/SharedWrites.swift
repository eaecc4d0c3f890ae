import DecreeCommands
package import DecreeShardState

extension Mutation {
    /// One write of each kind that may share an entry, and some writes that fail.
    package static let shortWrites = [
        "SET s text", "SET s other NX", "SET s next IFEQ text", "INCR s", "SET t \(String(repeating: "v", count: 300)) PX 5000",
        "INCRBY n -7", "HSET h f 1 g 2", "HINCRBY h f 2", "HDEL h g", "RPUSH l a b", "LPUSH s a", "PEXPIRE l 900", "SADD e a b", "SREM e a",
        "ZADD z 1 a 2 b", "ZINCRBY z 5 a", "XADD x * f v", "DEL n",
    ]

    package static func shared(_ lines: [String]) -> Mutation {
        .shared(SharedWrites(lines.compactMap { Command.mutation(.request($0)).write }))
    }
}
