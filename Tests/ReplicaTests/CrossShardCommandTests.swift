import Commands
import Paxos
import Replica
import Routing
import ShardState
import Sharding
import Testing

@Suite struct CrossShardCommandTests {
    /// Plays both shards. The first prepare is queued for 20 s, and all are refused for a while after that.
    private final class Shards: CommandExecutor, CrossShardPort, NodeDescriber {
        let featureLevel = FeatureLevel.newest.rawValue
        var now = Instant.zero
        var refusesUntil = Instant.zero
        var pending: [(delay: TimeSpan, body: () -> Void)] = []

        func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
            var reply = ServiceReply.outcome(.done)
            if case .mutation(.twoPhase(.prepare)) = command {
                now = max(now, .zero + .milliseconds(20_000))
                reply = now < refusesUntil ? .failed(.busy("barred")) : .outcome(.transaction([.integer(7), .integer(1)]))
            }
            pending.append((.zero, { completion(reply) }))
        }

        func reportChanges(_ isWanted: Bool) {}
        func administer(_ task: ShardTask, completion: @escaping (AdministrationReply) -> Void) {}
        func run(_ command: Command, rows: any CrossShardRows, completion: @escaping (CrossShardResult?) -> Void) {}
        func statusJSON(completion: @escaping (String) -> Void) {}
        func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) {}
    }

    @Test(arguments: [1_000, 4_000] as [Int64]) func aCommandThatWasQueuedForLongStillWaitsForAHandOver(milliseconds: Int64) throws {
        let shards = Shards()
        shards.refusesUntil = .zero + .milliseconds(20_000 + milliseconds)
        let described = try [("low", "..m"), ("high", "m..")].map {
            ShardDescription(id: ShardID(name: $0), name: $0, keys: try KeyRange(text: $1), preferredLeader: nil)
        }
        let router = Router(
            cluster: ClusterDescription(name: "demo", nodes: [], shards: described, settings: ClusterSettings()), shards: [shards, shards],
            describer: shards, random: { 3 }, clock: RouterClock(now: { shards.now }, later: { shards.pending.append(($0, $1)) }))
        router.coordinate(with: shards)
        var reply: ServiceReply?
        router.execute(.command(try Command(request: ["DEL", "a", "x"].map { Array($0.utf8) }))) { reply = $0 }
        for _ in 0..<10_000 where reply == nil && !shards.pending.isEmpty {
            let (delay, body) = shards.pending.removeFirst()
            shards.now = shards.now + delay
            body()
        }
        #expect(reply == (milliseconds == 1_000 ? .outcome(.integer(2)) : .failed(.busy("barred"))))
    }
}
