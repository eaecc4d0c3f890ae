import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import DecreeSharding
import Testing

/// Four shards own the keys that begin with a, b, c and d. The test decides when they answer.
private final class FourShards: CrossShardPort, NodeStatusProvider {
    private final class Shard: StandInShard {
        var pending: [(command: Command, completion: (ServiceReply) -> Void)] = []

        func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
            pending.append((command, completion))
        }
        func setKeyChangeReporting(_ isWanted: Bool) {}
        func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void) {}
    }

    private let shards = (0..<4).map { _ in Shard() }
    private var router: Router?
    private(set) var now = Instant.zero
    private(set) var succeeded: [Int: Bool] = [:]
    /// The index of a shard whose requests time out.
    var lostShard: Int?
    /// A prepare with this key is refused immediately.
    var refusedKey = ""
    /// A read of this key times out, though its shard is reachable.
    var busyKey = ""

    /// Returns what the shards are asked in each round trip, without decisions and the checks of reads.
    func run(_ pipeline: String) throws -> [String] {
        let described = try ["a", "b", "c", "d"].map {
            ShardDescription(id: ShardID(name: $0), name: $0, keys: try KeyRange(text: $0 + "*"), preferredLeader: nil)
        }
        router = Router(
            cluster: ClusterDescription(name: "demo", nodes: [], shards: described, settings: ClusterSettings()), shards: shards,
            nodeStatusProvider: self, random: { 3 },
            clock: RouterClock(wallMilliseconds: { 0 }, now: { [unowned self] in now }, runAfter: { _, _ in }), crossShardPort: self)
        var commands: [PipelinedCommand] = []
        for (index, line) in pipeline.split(separator: ";").enumerated() {
            let command = try Command(request: line.split(separator: " ").map { Array($0.utf8) })
            commands.append((command, { [self] in succeeded[index] = if case .outcome = $0 { true } else { false } }))
        }
        router?.execute(inOrder: commands, connection: .nodeInternal)
        return (0..<30).map { _ in roundTrip() }.filter { !$0.isEmpty }
    }

    private func roundTrip() -> String {
        var asked: [String] = []
        for (index, requests) in shards.map({ exchange(&$0.pending, with: []) }).enumerated() {
            for (command, completion) in requests {
                let (keys, outcome) = answer(command)
                let names = keys.map { String(decoding: $0, as: UTF8.self) }
                if !names.isEmpty { asked.append(names.joined(separator: "+")) }
                if index == lostShard || names.contains(busyKey) { now = now + .milliseconds(5_000) }
                if names.contains(busyKey) {
                    completion(.failed(.busy("locked")))
                    continue
                }
                completion(index == lostShard || names.contains(refusedKey) ? .failed(.unavailable("refused")) : .outcome(outcome))
            }
        }
        return asked.joined(separator: " ")
    }

    private func answer(_ command: Command) -> ([Key], Outcome) {
        switch command {
        case .mutation(.twoPhase(.prepare(let prepare))):
            let parts = prepare.transaction.commands
            return (parts.flatMap(\.usedKeys), .transaction([.integer(7)] + parts.map { _ in .integer(1) }))
        case .query(.part(let read)):
            let header: [Outcome] = [.integers([0, 0]), .integers(read.keys.map { _ in 1 }), .items([])]
            return (
                read.transaction.commands.flatMap(\.usedKeys), .transaction(header + read.transaction.commands.map { _ in .integer(1) })
            )
        case .query: return (command.usedKeys, .integer(1))
        case .mutation: return ([], .done)
        }
    }

    func run(_ command: Command, rows: any CrossShardRowSource, killCalls: Int, completion: @escaping (CrossShardResult?) -> Void) {}
    func statusJSON(completion: @escaping (String) -> Void) {}
    func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) {}
}

@Suite struct PipelineRunTests {
    private let shards = FourShards()

    @Test(arguments: [
        ("DEL a1 b1;DEL a2 b2;DEL a3 b3", ["a1+a2+a3 b1+b2+b3"]),
        ("DEL a1 b1;DEL c2 d2", ["a1 b1 c2 d2"]),
        ("DEL a1 b1;DEL c2 d2;DEL b3 c3", ["a1 b1+b3 c2+c3 d2"]),
        ("EXISTS a1 b1;EXISTS a2;EXISTS a3 b3;EXISTS c4;EXISTS a5;EXISTS a6", ["a1+a2+a3 c4", "b1+b3", "a5 a6"]),
    ])
    func adjacentCrossShardCommandsAreBatchedInOrder(pipeline: String, expected: [String]) throws {
        #expect(try shards.run(pipeline) == expected)
        #expect(shards.succeeded.values.count { $0 } == pipeline.split(separator: ";").count)
    }

    @Test func singleShardCollectionReadsAreNotBatchedWithCrossShardRead() throws {
        let asked = try shards.run("SCARD a1;SCARD a2;SCARD a3;SINTER a4 b4")
        #expect(asked.first == "a1+a2+a3")
    }

    @Test func refusalFailsOnlyItsOwnCommand() throws {
        shards.refusedKey = "b2"
        _ = try shards.run("DEL a1 b1;DEL a2 b2;DEL a3 b3;DEL a4 b4")
        #expect(shards.succeeded == [0: true, 1: false, 2: true, 3: true])
    }

    @Test func busyKeyFailsOnlyTheReadsThatUseIt() throws {
        shards.busyKey = "a1"
        _ = try shards.run("SCARD a1;SINTER a1 b1;SCARD a3;EXISTS a4 b4")
        #expect(shards.succeeded == [0: false, 1: false, 2: true, 3: true])
    }

    @Test func unreachableShardCostsOneTimeoutAndLocksNothing() throws {
        shards.lostShard = 3
        #expect(try shards.run("DEL a1 b1;DEL a2 d2;DEL b3 d3;DEL a4 b4") == ["a1+a4 b1+b4"])
        #expect(shards.succeeded == [0: true, 1: false, 2: false, 3: true] && shards.now == .zero + .milliseconds(5_000))
    }
}
