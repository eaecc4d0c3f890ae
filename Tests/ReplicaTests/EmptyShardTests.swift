import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding
import Testing

@Suite struct EmptyShardTests {
    @Test func emptyGroupServesNothingUntilShardMapIsKnown() throws {
        let shard = try LoneShard(firstRange: try KeyRange(text: "*"))
        var replies: [ServiceReply] = []
        for command in [Command.mutation(Mutation.request("INCR k")), .query(Query.request("GET absent"))] {
            shard.server.execute(command, isLocal: false) { replies.append($0) }
        }
        shard.run(for: .milliseconds(1000))
        #expect(replies.isEmpty)
        #expect(shard.server.tableForInlineReads() == nil)
        #expect(!shard.server.checkTableIsFreshEnough())
        #expect(shard.server.report.timeWaitingToLearnKeyRange != nil)
        #expect(shard.administer(.setMembers([NodeID(rawValue: 1), NodeID(rawValue: 2)])) == .notLeader(nil))
        shard.server.clusterMapBecameKnown(isDirectoryClaimed: true)
        shard.run()
        #expect(replies.count == 2)
        #expect(replies.contains(.outcome(.integer(1))))
    }

    @Test func emptyShardServesNothingUntilItsDataDirectoryIsClaimed() throws {
        let shard = try LoneShard(firstRange: try KeyRange(text: "*"))
        var replies: [ServiceReply] = []
        shard.server.clusterMapBecameKnown(isDirectoryClaimed: false)
        shard.server.execute(.query(Query.request("GET absent")), isLocal: false) { replies.append($0) }
        shard.run()
        #expect(replies.isEmpty)
        #expect(shard.server.report.timeWaitingToLearnKeyRange != nil)
    }
}
