import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeShardState
import DecreeSharding
import Testing

/// `SCAN` over 26 shards, one for each letter, which answer only when the test lets a round trip pass.
@Suite struct ScanReadAheadTests {
    private final class Shard: StandInShard, NodeStatusProvider {
        let letter: String
        var keyCount = 1
        var isDown = false
        private var waiting: [(command: Command, completion: (ServiceReply) -> Void)] = []

        init(_ letter: String) { self.letter = letter }

        func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
            guard case .query(.scan) = command else { return completion(.outcome(.done)) }
            waiting.append((command, completion))
        }

        func takeAnswers() -> [() -> Void] {
            guard !isDown else { return [] }
            return exchange(&waiting, with: []).compactMap { command, completion in
                guard case .query(.scan(_, let count, _, _, _)) = command else { return nil }
                let keys = (0..<min(count, keyCount)).map { bytes("\(letter)\($0)") }
                let next = count < keyCount ? UInt64(count) : 0
                return { completion(.outcome(.page(next: next, keys: keys))) }
            }
        }

        func setKeyChangeReporting(_ isWanted: Bool) {}
        func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void) {}
        func statusJSON(completion: @escaping (String) -> Void) {}
        func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) {}
    }

    private let shards = "abcdefghijklmnopqrstuvwxyz".map { Shard(String($0)) }

    /// Later shards answer first. With `isSplitting`, the last shard still gets its keys from the one before it.
    private func scan(count: Int, isSplitting: Bool = false) throws -> (keys: String, roundTrips: Int) {
        let described = try shards.map { shard in
            ShardDescription(
                id: ShardID(name: shard.letter), name: shard.letter, keys: try KeyRange(text: shard.letter + "*"), preferredLeader: nil,
                source: isSplitting && shard.letter == "z" ? ShardID(name: "y") : nil)
        }
        let router = Router(
            cluster: ClusterDescription(name: "demo", nodes: [], shards: described, settings: ClusterSettings()), shards: shards,
            nodeStatusProvider: shards[0], random: { 3 },
            clock: RouterClock(wallMilliseconds: { 0 }, now: { .zero }, runAfter: { _, _ in }),
            crossShardPort: NoCrossShardRuns())
        var replies: [ServiceReply] = []
        router.execute(.scan(cursor: 0, count: count, pattern: nil, isLocal: false)) { replies.append($0) }
        var roundTrips = 0
        while replies.isEmpty, roundTrips < 100 {
            for answer in shards.reversed().flatMap({ $0.takeAnswers() }) { answer() }
            roundTrips += 1
        }
        guard replies.count == 1, case .outcome(.page(_, let keys)) = replies[0] else { return ("\(replies)", roundTrips) }
        return (keys.map { String(decoding: $0, as: UTF8.self) }.joined(), roundTrips)
    }

    @Test func manyShardsTakeFewRoundTripsAndKeepTheirOrder() throws {
        #expect(try scan(count: 100) == (shards.map { $0.letter + "0" }.joined(), 4))
    }

    @Test func pageHasNoMoreKeysThanRequested() throws {
        shards[2].keyCount = 4
        #expect(try scan(count: 5).keys == "a0b0c0c1c2")
    }

    @Test func fullPageDoesNotWaitForALaterShard() throws {
        shards[3].isDown = true
        #expect(try scan(count: 3) == ("a0b0c0", 2))
    }

    @Test func shardsAreReadOneByOneWhileKeysMove() throws {
        #expect(try scan(count: 20, isSplitting: true).roundTrips == 20)
    }
}
