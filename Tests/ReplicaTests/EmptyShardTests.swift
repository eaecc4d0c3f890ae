import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding
import Testing

@Suite struct EmptyShardTests {
    @Test func aGroupThatBeginsEmptyServesNothingBeforeItsNodeKnowsTheMap() throws {
        let shard = try LoneShard(firstRange: try KeyRange(text: "*"))
        var replies: [ServiceReply] = []
        for command in [Command.mutation(Mutation.request("INCR k")), .query(Query.request("GET absent"))] {
            shard.server.execute(command, isLocal: false) { replies.append($0) }
        }
        shard.run()
        #expect(replies.isEmpty)
        #expect(shard.server.leasedTable() == nil)
        #expect(!shard.server.checkFreshness())
        #expect(shard.server.report.keyRangeWaitTime != nil)
        #expect(shard.administer(.setMembers([NodeID(rawValue: 1), NodeID(rawValue: 2)])) == .notLeader(nil))
        shard.server.mapIsKnown()
        shard.run()
        #expect(replies.count == 2)
        #expect(replies.contains(.outcome(.integer(1))))
    }
}
