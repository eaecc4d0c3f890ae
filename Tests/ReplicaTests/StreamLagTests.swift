import DecreeCommandFixtures
import DecreeCommands
import DecreeRandomness
import DecreeRows
import DecreeShardState
import Testing

@Suite struct StreamLagTests {
    @Test(arguments: [(EntryRules.level7, Int64(3)), (.level8, 1)])
    func consumerGroupLagExcludesTrimmedEntriesFromFeatureLevelEight(rules: EntryRules, lag: Int64) throws {
        var shard = ShardTable()
        for id in 1...4 { try shard.run(.request("XADD s \(id) f v")) }
        for line in ["XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 1 STREAMS s >", "XTRIM s MAXLEN 1"] {
            try shard.run(.request(line))
        }
        let read = try #require(try Command(request: ["XINFO", "GROUPS", "s"].map(bytes)).operation as? any ReadOperation)
        var context = Interpreter().context(now: 0)
        context.rules = rules
        let group = Outcome.items([.value(bytes("g")), .integer(1), .integer(1), .value(bytes("1-0")), .integers([1, lag])])
        let outcome = try read.answer(from: shard.table.rows, in: context)
        #expect(outcome == .items([group]))
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>) func consumerGroupLagIsNullOrEqualsUnreadEntryCount(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var shard = ShardTable()
        shard.rules = .level8
        try shard.run(.request("XGROUP CREATE s g 0 MKSTREAM"))
        for id in 1...40 {
            let others = [
                "XREADGROUP GROUP g c COUNT \(Int.random(in: 1...2, using: &random)) STREAMS s >",
                "XTRIM s MAXLEN \(Int.random(in: 2...6, using: &random))", "XDEL s \(Int.random(in: 1...id, using: &random))",
            ]
            for line in ["XADD s \(id) f v"] + others.filter({ _ in Int.random(in: 0..<4, using: &random) == 0 }) {
                try shard.run(.request(line))
            }
            guard case .items(let groups) = try shard.table.answer(.request("XINFO GROUPS s")), case .items(let fields) = groups[0],
                case .value(let last?) = fields[3], case .integers(let counts) = fields[4],
                case .items(let unread) = try shard.table.answer(.request("XRANGE s (\(String(decoding: last, as: UTF8.self)) +"))
            else { throw CancellationError() }
            try #require(counts[1] ?? Int64(unread.count) == Int64(unread.count), "after entry \(id)")
        }
    }
}
