import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeShardState
import DecreeSharding
import Testing

@Suite struct FanOutWaitTests {
    /// Plays the leaders of both shards.
    private final class Shards: StandInShard, NodeStatusProvider {
        var waits: [(ServiceReply) -> Void] = []
        var stopCount = 0
        var timers: [() -> Void] = []

        func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
            if command.operation is AwaitElements { waits.append(completion) }
            if command.operation is StopAwaiting { stopCount += 1 }
        }

        func setKeyChangeReporting(_ isWanted: Bool) {}
        func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void) {}
        func statusJSON(completion: @escaping (String) -> Void) {}
        func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) {}
    }

    /// If `second` is nil, the second leader does not answer.
    @Test(arguments: [false, true], [-1, 0, 1, nil] as [Int64?])
    func multiShardWaitCountsAsCheckedOnlyAfterEveryShardAnswers(hasWaited: Bool, second: Int64?) throws {
        let shards = Shards()
        let described = try [("low", "..m"), ("high", "m..")].map {
            ShardDescription(id: ShardID(name: $0), name: $0, keys: try KeyRange(text: $1), preferredLeader: nil)
        }
        let router = Router(
            cluster: ClusterDescription(name: "demo", nodes: [], shards: described, settings: ClusterSettings()), shards: [shards, shards],
            nodeStatusProvider: shards, random: { 3 },
            clock: RouterClock(wallMilliseconds: { 0 }, now: { .zero }, runAfter: { shards.timers.append($1) }),
            crossShardPort: NoCrossShardRuns())
        var replies: [ServiceReply] = []
        let wait = AwaitElements(keys: ["a", "x"].map { Array($0.utf8) }, arrival: 1, hasWaited: hasWaited)
        router.execute(.command(.query(.read(wait)))) { replies.append($0) }
        try #require(shards.waits.count == 2)
        shards.waits[0](.outcome(.integer(0)))
        #expect(shards.stopCount == 1)
        if let second { shards.waits[1](.outcome(.integer(second))) }
        for timer in shards.timers { timer() }
        #expect(replies == [.outcome(.integer(hasWaited ? 0 : second ?? -1))] && shards.stopCount == 1)
    }
}
