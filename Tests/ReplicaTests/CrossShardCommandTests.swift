import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeShardState
import DecreeSharding
import Testing

@Suite struct CrossShardCommandTests {
    /// Simulates both shards. The first prepare is queued for 20 s, and all prepares are refused for a while after that.
    private final class Shards: StandInShard, CrossShardPort, NodeStatusProvider, InlineTable {
        var now = Instant.zero
        var refusesUntil = Instant.zero
        var heldReads: [(ServiceReply) -> Void]?
        var participantReads: [ParticipantRead] = []
        /// Whether each check of a shard finds that this node leads it without a lease. Shards are checked in the order of their names.
        var ledHere: [Bool] = []
        var scriptRows: [any CrossShardRowSource] = []
        var pending: [(delay: TimeSpan, body: () -> Void)] = []

        func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
            if case .query(.part(let read)) = command { participantReads.append(read) }
            if case .query(.part) = command, heldReads?.append(completion) != nil { return }
            var reply = ServiceReply.outcome(.done)
            if case .mutation(.twoPhase(.prepare)) = command {
                now = max(now, .zero + .milliseconds(20_000))
                reply = now < refusesUntil ? .failed(.busy("barred")) : .outcome(.transaction([.integer(7), .integer(1)]))
            }
            pending.append((.zero, { completion(reply) }))
        }

        func tableForInlineReads() -> PermittedTable? {
            guard !ledHere.isEmpty, ledHere.removeFirst() else { return nil }
            var table = PermittedTable(table: self, readRequirements: InlineReadRequirements(), featureLevel: .newest)
            table.confirmation = ReadConfirmation()
            return table
        }

        func runNext() {
            let (delay, body) = pending.removeFirst()
            now = now + delay
            body()
        }

        func setKeyChangeReporting(_ isWanted: Bool) {}
        func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void) {}
        func run(_ command: Command, rows: any CrossShardRowSource, killCalls: Int, completion: @escaping (CrossShardResult?) -> Void) {
            scriptRows.append(rows)
        }
        func statusJSON(completion: @escaping (String) -> Void) {}
        func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) {}
    }

    @Test(arguments: [1_000, 4_000] as [Int64]) func handoverTimeoutExcludesTimeSpentInQueue(milliseconds: Int64) throws {
        let shards = Shards()
        shards.refusesUntil = .zero + .milliseconds(20_000 + milliseconds)
        let reply = try reply(to: Command(request: ["DEL", "a", "x"].map { Array($0.utf8) }), from: shards)
        #expect(reply == (milliseconds == 1_000 ? .outcome(.integer(2)) : .failed(.busy("barred"))))
    }

    /// A script without keys prefetches the lowest key. That key's shard does not answer, so the script begins without it.
    @Test func lateAnswerToAnAbandonedReadIsIgnored() throws {
        let shards = Shards()
        shards.heldReads = []
        let router = try makeRouter(of: shards)
        router.execute(.crossShardProcedure(Procedure(requests: [], keys: []))) { _ in }
        for _ in 0..<100 where shards.scriptRows.isEmpty { shards.runNext() }
        try #require(shards.scriptRows.count == 1)
        var hasEnded = false
        shards.scriptRows[0].fetchRows([Array("x".utf8)]) { _ in hasEnded = true }
        let reads = try #require(shards.heldReads)
        try #require(reads.count == 2)
        reads[0](.outcome(.failed(.conflict)))
        #expect(shards.scriptRows.count == 1 && !hasEnded)
        reads[1](.outcome(.failed(.conflict)))
        #expect(hasEnded)
    }

    @Test(arguments: [("GET x", true), ("MGET b x", true), ("PTTL x", false)])
    func firstReadTakesARoundOnlyIfItMayShowTheTime(line: String, mayBeStale: Bool) throws {
        let shards = Shards()
        shards.heldReads = []
        let commands = ["EXISTS a x", line].map { Command.query(.request($0)) }
        let router = try makeRouter(of: shards)
        router.execute(.command(.query(.transaction(Transaction(conditions: [], commands: commands))))) { _ in }
        #expect(shards.participantReads.map(\.mayBeStale) == [mayBeStale], "the shard of x is read first")
    }

    @Test(arguments: [false, true]) func readAcrossShardsIsRepeatedIfItsCheckFindsAChange(hasChanged: Bool) throws {
        let shards = Shards()
        shards.heldReads = []
        let router = try makeRouter(of: shards)
        var reply: ServiceReply?
        router.execute(.command(.query(.request("EXISTS a x")))) { reply = $0 }
        func answer(stamp: Int64, _ outcomes: [Outcome]) throws {
            let waiting = shards.heldReads?.popLast()
            let completion = try #require(waiting)
            completion(.outcome(.transaction([.integers([0, 0]), .integers([stamp]), .items([])] + outcomes)))
        }
        try answer(stamp: 1, [.integer(1)])
        try answer(stamp: 1, [.integer(1)])
        try answer(stamp: hasChanged ? 3 : 1, [])
        #expect(shards.participantReads.prefix(3).map(\.mayBeStale) == [true, false, false])
        #expect(reply == (hasChanged ? nil : .outcome(.integer(2))))
        #expect(shards.heldReads?.count == (hasChanged ? 1 : 0))
    }

    @Test(arguments: [([true, false], ["x"]), ([false, true], ["a"]), ([true, true], ["x", "a"])])
    func shardsThatThisNodeLeadsAreReadFirst(ledHere: [Bool], keys: [String]) throws {
        let shards = Shards()
        (shards.heldReads, shards.ledHere) = ([], ledHere)
        let router = try makeRouter(of: shards)
        router.execute(.command(.query(.request("MGET a x")))) { _ in }
        #expect(shards.participantReads.flatMap(\.keys) == keys.map(bytes))
    }

    private func makeRouter(of shards: Shards) throws -> Router {
        let described = try [("low", "..m"), ("high", "m..")].map {
            ShardDescription(id: ShardID(name: $0), name: $0, keys: try KeyRange(text: $1), preferredLeader: nil)
        }
        return Router(
            cluster: ClusterDescription(name: "demo", nodes: [], shards: described, settings: ClusterSettings()), shards: [shards, shards],
            nodeStatusProvider: shards, random: { 3 },
            clock: RouterClock(wallMilliseconds: { 0 }, now: { shards.now }, runAfter: { shards.pending.append(($0, $1)) }),
            crossShardPort: shards)
    }

    private func reply(to command: Command, from shards: Shards) throws -> ServiceReply? {
        let router = try makeRouter(of: shards)
        var reply: ServiceReply?
        router.execute(.command(command)) { reply = $0 }
        for _ in 0..<10_000 where reply == nil && !shards.pending.isEmpty { shards.runNext() }
        return reply
    }
}
