import DecreeCommandFixtures
import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

@Suite struct StreamLagTests {
    @Test(arguments: [(EntryRules.seventh, Int64(3)), (.eighth, 1)])
    func lagLeavesOutTrimmedEntriesFromLevelEight(rules: EntryRules, lag: Int64) throws {
        var shard = try Shard()
        for id in 1...4 { try shard.run(.request("XADD s \(id) f v")) }
        for line in ["XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 1 STREAMS s >", "XTRIM s MAXLEN 1"] {
            try shard.run(.request(line))
        }
        let read = try #require(try Command(request: words("XINFO GROUPS s")).operation as? any ReadOperation)
        var context = Interpreter().context(now: 0)
        context.rules = rules
        let group = Outcome.items([.value(bytes("g")), .integer(1), .integer(1), .value(bytes("1-0")), .integers([1, lag])])
        let outcome = try read.answer(from: shard.table.rows, in: context)
        #expect(outcome == .items([group]))
    }
}
