import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import DecreeSharding
import Testing

@Suite struct FeatureLevelTests {
    private let key = [UInt8]("a".utf8)
    private let levelEightCommand = Command.mutation(.transfer(.prepare(attempt: 1, .all, keepsSizes: true)))

    /// Only the command that needs the higher level is refused, and not the one after it.
    @Test func newCommandIsRefusedUntilEveryNodeKnowsIt() throws {
        let shard = try LoneShard(supportedLevel: .floor)
        var replies: [ServiceReply] = []
        shard.server.execute(levelEightCommand, isLocal: false) { replies.append($0) }
        shard.server.execute(.mutation(.write(Increment(key: key, by: 1))), isLocal: false) { replies.append($0) }
        shard.run()
        let text = "this command can be used once every node runs decree 0.8.0 or newer: decree status says which do not"
        #expect(replies == [.failed(.unavailable(text)), .outcome(.integer(1))])
    }

    /// A new group's first leader raises the level a moment after its election.
    @Test func commandsWaitForTheFirstLeader() throws {
        let shard = try LoneShard()
        var replies: [ServiceReply] = []
        shard.server.execute(.mutation(.request("SETRANGE ? 0 ?", [key], [key])), isLocal: false) { replies.append($0) }
        // Commands take effect in their order.
        shard.server.execute(.mutation(.write(Append(key: key, value: key))), isLocal: false) { replies.append($0) }
        #expect(replies.isEmpty)
        shard.run()
        #expect(replies == [.outcome(.integer(1)), .outcome(.integer(2))])
    }

    @Test func newGroupReachesTheNewestLevelDespiteLosingAMember() throws {
        let world = World(seed: 42, cluster: ClusterSettings(), preferredLeader: NodeID(rawValue: 1))
        for machine in world.machines {
            machine.startNumber = 7
            machine.start()
        }
        #expect(world.run { world.machines.allSatisfy { $0.life?.server.report.role == .follower } })
        world[3].crash()
        world.run(for: .milliseconds(3_000))
        let server = try #require(world.leader?.life?.server)
        var reply: ServiceReply?
        server.execute(.query(.part(ParticipantRead())), isLocal: false) { reply = $0 }
        world.run(for: .milliseconds(500))
        #expect(server.report.featureLevel == .newest)
        guard case .outcome? = reply else {
            Issue.record("the reply is \(String(describing: reply))")
            return
        }
    }

    @Test func commandWaitingForTheLevelSurvivesReplicaRemoval() throws {
        let shard = try LoneShard(nodes: 3)
        shard.holdsReads = true
        var replies: [ServiceReply] = []
        shard.server.execute(.query(.count), isLocal: true) { replies.append($0) }
        shard.server.execute(.query(.transfers), isLocal: false) { replies.append($0) }
        shard.server.close()
        shard.clients.learnLeaderFromStatus(nil)
        shard.server.execute(.query(.count), isLocal: false) { replies.append($0) }
        #expect(shard.clients.unansweredQueryCount == 1)
        #expect(replies == Array(repeating: .failed(.replicaRemoved), count: 2))
    }

    @Test func commandTimesOutWithoutALeader() throws {
        let shard = try LoneShard(nodes: 3)
        shard.run()
        var replies: [ServiceReply] = []
        shard.server.execute(.mutation(.request("SETRANGE ? 0 ?", [key], [key])), isLocal: false) { replies.append($0) }
        #expect(shard.server.queueLengths.commandsAwaitingFeatureLevel == 1)
        shard.run(for: .milliseconds(6_000))
        #expect(shard.server.queueLengths.commandsAwaitingFeatureLevel == 0)
        #expect(replies == [.failed(.unavailable("no leader of shard shard1 answered within 4000 ms"))])
    }
}
