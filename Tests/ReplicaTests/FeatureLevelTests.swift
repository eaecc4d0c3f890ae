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
    private let text = "this command can be used once every node runs decree 0.2.0 or newer: decree status says which do not"

    @Test func aNewCommandIsRefusedUntilEveryNodeKnowsIt() throws {
        let shard = try LoneShard(supportedLevel: .v1)
        shard.run()
        var replies: [ServiceReply] = []
        shard.server.execute(.query(.request("GETRANGE ? 0 -1", [key])), isLocal: false) { replies.append($0) }
        shard.server.execute(.mutation(.request("SETRANGE ? 0 ?", [key], [key])), isLocal: false) { replies.append($0) }
        #expect(replies == [.failed(.unavailable(text)), .failed(.unavailable(text))])
        // The node's own table can answer. Older commands go to any leader.
        shard.server.execute(.query(.request("GETRANGE ? 0 -1", [key])), isLocal: true) { replies.append($0) }
        #expect(shard.ask(.write(Increment(key: key, by: 1))) == .outcome(.integer(1)))
        #expect(replies.last == .outcome(.value(nil)))
    }

    /// A new group's first leader raises the level a moment after its election.
    @Test func aNewCommandWaitsForTheFirstLeader() throws {
        let shard = try LoneShard()
        var replies: [ServiceReply] = []
        shard.server.execute(.mutation(.request("SETRANGE ? 0 ?", [key], [key])), isLocal: false) { replies.append($0) }
        // Commands take effect in their order.
        shard.server.execute(.mutation(.write(Append(key: key, value: key))), isLocal: false) { replies.append($0) }
        #expect(replies.isEmpty)
        shard.run()
        #expect(replies == [.outcome(.integer(1)), .outcome(.integer(2))])
    }

    /// Only the command that needs the higher level is refused, and not the one after it.
    @Test func oldCommandQueuedBehindARefusedNewOneStillRuns() throws {
        let shard = try LoneShard(supportedLevel: .v1)
        var replies: [ServiceReply] = []
        shard.server.execute(.mutation(.request("SETRANGE ? 0 ?", [key], [key])), isLocal: false) { replies.append($0) }
        shard.run(for: .milliseconds(900))
        #expect(replies.isEmpty)
        // The server has run no iteration since the wait for the group's level ended.
        shard.now = shard.now + .milliseconds(1_000)
        shard.server.execute(.mutation(.write(Increment(key: key, by: 1))), isLocal: false) { replies.append($0) }
        shard.run()
        #expect(replies == [.failed(.unavailable(text)), .outcome(.integer(1))])
    }

    /// After a `featureLevelNotReached` refusal, a router would split `MGET` and answer `CROSSSHARD`.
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
        server.execute(.query(.part(PartRead())), isLocal: false) { reply = $0 }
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

    @Test func newCommandTimesOutWithoutALeader() throws {
        let shard = try LoneShard(nodes: 3)
        shard.run()
        var replies: [ServiceReply] = []
        shard.server.execute(.mutation(.request("SETRANGE ? 0 ?", [key], [key])), isLocal: false) { replies.append($0) }
        #expect(shard.server.queueLengths.commandsAwaitingFeatureLevel == 1)
        shard.run(for: .milliseconds(6_000))
        #expect(shard.server.queueLengths.commandsAwaitingFeatureLevel == 0)
        #expect(replies == [.failed(.unavailable("no leader was reached in time: nothing happened"))])
    }
}
