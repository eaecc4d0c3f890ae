import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import DecreeSharding
import Testing

/// Tests a router over three shards: `middle` splits from `low`, and `high` from `middle`. The shards are real tables, and answer when the
/// test says so.
@Suite struct ArrivingShardTests {
    private final class Shard: StandInShard {
        let id: ShardID
        var table = ShardTable()
        /// This node's own replica, if it lags behind `table`.
        var local: ShardTable?
        var isDown = false
        private var waiting: [(command: Command, isLocal: Bool, completion: (ServiceReply) -> Void)] = []

        init(_ name: String) { id = ShardID(name: name) }

        func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
            waiting.append((command, isLocal, completion))
        }

        /// Answers the first `count` waiting requests. Among them, queries are answered first.
        func answer(_ count: Int = .max) throws {
            guard !isDown else { return }
            let answered = waiting.prefix(count)
            waiting.removeFirst(answered.count)
            for case (.query(let query), let isLocal, let completion) in answered {
                completion(.outcome(try ((isLocal ? local : nil) ?? table).table.answer(query)))
            }
            for case (.mutation(let mutation), _, let completion) in answered { completion(.outcome(try table.run(mutation))) }
        }

        func timeOut() {
            let failed = waiting
            waiting = []
            for request in failed { request.completion(.failed(.unavailable("no leader"))) }
        }

        func value(_ key: String) -> String? { table.table.rows.row(of: bytes(key)).map { String(decoding: $0.value, as: UTF8.self) } }

        func setKeyChangeReporting(_ isWanted: Bool) {}
        func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void) {}
    }

    private final class Describer: NodeStatusProvider {
        func statusJSON(completion: @escaping (String) -> Void) { completion("{}") }
        func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) { completion([]) }
    }

    private final class World {
        var timers: [() -> Void] = []
        var now = Instant.zero
        var replies: [ServiceReply] = []
    }

    private let low = Shard("low")
    private let middle = Shard("middle")
    private let high = Shard("high")
    private let world = World()
    private let router: Router

    private static func cluster(_ shards: [(name: String, keys: String, from: String?)]) throws -> ClusterDescription {
        let node = NodeDescription(
            id: NodeID(rawValue: 1), name: "dc1", datacenter: "D", peer: Address(host: "h", port: 1), client: Address(host: "h", port: 2),
            http: nil)
        let described = try shards.map { name, keys, from in
            ShardDescription(
                id: ShardID(name: name), name: name, keys: try KeyRange(text: keys), preferredLeader: nil,
                source: from.map(ShardID.init(name:)))
        }
        return ClusterDescription(name: "demo", nodes: [node], shards: described, settings: ClusterSettings())
    }

    /// The router begins with a map of `low` alone.
    init() throws {
        router = Router(
            cluster: try Self.cluster([("low", "*", nil)]), shards: [low], nodeStatusProvider: Describer(), random: { 3 },
            clock: RouterClock(
                wallMilliseconds: { 0 }, now: { [world] in world.now }, runAfter: { [world] _, body in world.timers.append(body) }),
            crossShardPort: NoCrossShardRuns())
    }

    private func takeUpMap(highFrom source: String = "middle") throws {
        router.switchClusterMap(
            try Self.cluster([("low", "..m", nil), ("middle", "m..t", "low"), ("high", "t..", source)]), shards: [low, middle, high])
    }

    private func send(_ request: ServiceRequest) { router.execute(request) { [world] in world.replies.append($0) } }

    private func append(_ text: String, to key: String) { send(.command(.mutation(.write(Append(key: bytes(key), value: bytes(text)))))) }

    /// In each round every shard answers, and 5 ms pass.
    private func run(rounds: Int = 8) throws {
        for _ in 0..<rounds {
            for shard in [low, middle, high] { try shard.answer() }
            world.now = world.now + .milliseconds(5)
            let timers = world.timers
            world.timers = []
            for body in timers { body() }
        }
    }

    private func reply(to request: ServiceRequest) throws -> ServiceReply? {
        world.replies = []
        send(request)
        try run()
        return world.replies.first
    }

    private func get(_ key: String) throws -> ServiceReply? { try reply(to: .command(.query(.get(key: bytes(key))))) }

    private func found(_ value: String) -> ServiceReply { .outcome(.value(bytes(value))) }

    /// Hands keys over to `target`. Returns a closure that finishes the transfer.
    @discardableResult
    private func handOver(from lower: String, to upper: String? = nil, _ source: Shard, _ target: Shard) throws -> () throws -> Void {
        let (keys, receiver) = (KeyBounds(lower: bytes(lower), upper: upper.map(bytes)), target.id.rawValue)
        try source.table.run(.transfer(.begin(receiver: receiver, keys)))
        let attempt = source.table.table.appliedUpTo
        try target.table.run(.transfer(.prepare(attempt: attempt, keys)))
        try source.table.run(.transfer(.handOver(receiver: receiver, attempt: attempt)))
        let rows = source.table.table.rows.rows.filter { keys.contains($0.key) }
        try target.table.run(.transfer(.put(attempt: attempt, rows.map { .string(key: $0.key, value: $0.value, expiresAt: nil) })))
        return {
            try target.table.run(.transfer(.open(attempt: attempt, time: 0, sourceSlotCount: 0)))
            try source.table.run(.transfer(.remove(receiver: receiver, after: 0)))
        }
    }

    /// `low` is merged into `middle`, and has lost its group if `isRemoved`.
    private func takeUpMerge(isRemoved: Bool) throws {
        let split = try Self.cluster([("low", "..m", nil), ("middle", "..t", "low"), ("high", "t..", "middle")])
        let shards = split.shards.map { shard in
            shard.name != "low"
                ? shard
                : ShardDescription(
                    id: shard.id, name: "low", keys: shard.keys, preferredLeader: nil, target: middle.id, isRemoved: isRemoved)
        }
        let merged = ClusterDescription(name: "demo", nodes: split.nodes, shards: shards, settings: split.settings)
        router.switchClusterMap(merged, shards: (isRemoved ? [] : [low]) + [middle, high])
    }

    @Test func keyCountIncludesKeysThatMoveWhileItRuns() throws {
        append("1", to: "x")
        try run()
        try takeUpMap()
        world.replies = []
        send(.totalKeyCount(isLocal: false))
        for shard in [middle, high] { try shard.answer() }
        try handOver(from: "m", low, middle)()
        for shard in [low, low, high] { try shard.answer() }
        try handOver(from: "t", middle, high)()
        try run()
        #expect(world.replies == [.outcome(.integer(1))])
        send(.totalKeyCount(isLocal: false))
        try run(rounds: 2)
        #expect(world.replies.count == 2, "once the keys have arrived, all shards are asked at once")
    }

    @Test func keyCountRestartsIfKeysMoveAfterSourceShardWasCounted() throws {
        append("1", to: "n")
        try run()
        try takeUpMap()
        world.replies = []
        send(.totalKeyCount(isLocal: false))
        // The source shards report their transfers. Then `low` counts its keys, and reports its transfers again.
        for shard in [low, middle, low, low] { try shard.answer() }
        try handOver(from: "m", low, middle)()
        try run(rounds: 20)
        #expect(world.replies == [.outcome(.integer(1))])
    }

    @Test(arguments: [false, true]) func statisticsCountMovedKeyOnceWhileLocalReplicaLags(isSourceBehind: Bool) throws {
        append("1", to: "n")
        try run()
        try takeUpMap()
        if isSourceBehind { low.local = low.table } else { middle.local = middle.table }
        try handOver(from: "m", low, middle)()
        try handOver(from: "t", middle, high)()
        for _ in 0..<3 {
            world.replies = []
            send(.keyspaceStatistics)
            try run(rounds: 20)
            let counts: [KeyCounts?] = world.replies.map { if case .outcome(let outcome) = $0 { KeyCounts(outcome) } else { nil } }
            #expect(counts.map { $0?.keyCount } == [1])
        }
    }

    @Test func randomKeyIsRetriedIfKeysMoveWhileItRuns() throws {
        append("1", to: "n")
        try run()
        try takeUpMap()
        world.replies = []
        send(.randomKey(isLocal: false))
        for shard in [low, low, middle, middle, high, high] { try shard.answer() }
        try handOver(from: "m", low, middle)()
        try run()
        #expect(world.replies == [found("n")])
    }

    @Test func aNewMapDuringAHandOverLeavesNoCommandUnanswered() throws {
        router.switchClusterMap(try Self.cluster([("low", "..m", nil), ("middle", "m..", "low")]), shards: [low, middle])
        let open = try handOver(from: "m", low, middle)
        append("1", to: "n")
        // Both shards have replied that they lack the key, and the route pauses.
        for shard in [low, middle] { try shard.answer() }
        let split = try Self.cluster([("low", "..m", nil), ("middle", "m..t", "low"), ("high", "m..", "middle")])
        let merged = ShardDescription(
            id: middle.id, name: "middle", keys: split.shards[1].keys, preferredLeader: nil, source: low.id, target: high.id)
        let shards = [split.shards[0], merged, split.shards[2]]
        router.switchClusterMap(
            ClusterDescription(name: "demo", nodes: split.nodes, shards: shards, settings: split.settings), shards: [low, middle, high])
        append("2", to: "n")
        try open()
        try run(rounds: 20)
        #expect(world.replies.count == 2 && middle.value("n") == "12")
    }

    @Test(arguments: [false, true]) func refusedWriteIsNotRetriedAfterALaterWriteRan(keysMoveOn: Bool) throws {
        router.switchClusterMap(try Self.cluster([("low", "..m", nil), ("middle", "m..", "low")]), shards: [low, middle])
        append("0", to: "n")
        try run()
        world.replies = []
        append("1", to: "n")
        append("2", to: "n")
        try handOver(from: "m", low, middle)
        try low.answer(1)
        let receiver = middle.id.rawValue
        try low.table.run(.transfer(.begin(receiver: receiver, KeyBounds(lower: bytes("m"), upper: nil))))
        try low.table.run(.transfer(.resumeServing(receiver: receiver, attempt: low.table.table.appliedUpTo)))
        try low.answer(1)
        if keysMoveOn { try handOver(from: "m", low, middle)() }
        try run()
        #expect((keysMoveOn ? middle : low).value("n") == "02")
        let refusal = "the keys were moving, and a later command of this connection may have run first: nothing happened"
        #expect(world.replies == [.outcome(.integer(2)), .failed(.unavailable(refusal))])
    }

    @Test func aScanSkipsNoShardWhenAnEarlierOneIsRemoved() throws {
        try takeUpMap()
        for key in ["n", "x"] { append("1", to: key) }
        try run()
        try handOver(from: "m", low, middle)()
        try handOver(from: "t", middle, high)()
        try takeUpMerge(isRemoved: false)
        var (cursor, found) = (UInt64(0), [Bytes]())
        repeat {
            guard case .outcome(.page(let next, let keys))? = try reply(to: .scan(cursor: cursor, count: 1, pattern: nil, isLocal: false))
            else {
                break
            }
            if cursor == 0 { try takeUpMerge(isRemoved: true) }
            (cursor, found) = (next, found + keys)
        } while cursor != 0
        #expect(found == [bytes("n"), bytes("x")])
    }

    @Test func writesFollowTheirKeyThroughTwoSplits() throws {
        try takeUpMap()
        append("1", to: "x")
        try run()
        #expect(low.value("x") == "1")
        try handOver(from: "m", low, middle)()
        append("2", to: "x")
        try run()
        #expect(middle.value("x") == "12")
        try handOver(from: "t", middle, high)()
        append("3", to: "x")
        try run()
        #expect(high.value("x") == "123")
        #expect(world.replies == [.outcome(.integer(1)), .outcome(.integer(2)), .outcome(.integer(3))])
    }

    /// A client sends several commands without waiting for answers. The keys are handed over in between.
    @Test func pipelinedCommandsKeepTheirOrderDuringHandover() throws {
        try takeUpMap()
        #expect(try get("m") == .outcome(.value(nil)))
        for text in ["1", "2"] { append(text, to: "m") }
        try low.answer(1)
        let finish = try handOver(from: "m", low, middle)
        send(.command(.query(.get(key: bytes("m")))))
        append("3", to: "m")
        try low.answer()
        append("4", to: "m")
        try run()
        try finish()
        try run()
        #expect(middle.value("m") == "1234")
        #expect(world.replies.count == 6)
    }

    /// The new shard has recorded nothing, so it would take the commands.
    @Test func moveOfOtherKeysDoesNotRerouteCommandsToEmptyShard() throws {
        try low.table.run(.write(Append(key: bytes("x"), value: bytes("old"))))
        try takeUpMap(highFrom: "low")
        try handOver(from: "m", to: "t", low, middle)()
        // A script names its first key, and then reads another one.
        let script = Transaction(conditions: [], commands: [.query(.get(key: bytes("n")))])
        router.directShardExecutor(low.id)?.execute(.query(.transaction(script)), isLocal: false) { [world] in world.replies.append($0) }
        try run()
        #expect(world.replies == [.outcome(.failed(.keysElsewhere))])
        let finish = try handOver(from: "a", to: "b", low, Shard("other"))
        try finish()
        #expect(try get("x") == found("old"))
        #expect(high.table.table.appliedUpTo == 1, "it has only its session")
    }

    @Test(arguments: [false, true]) func readAfterASplitSucceedsWhileSourceShardsAreDown(wasUsedBefore: Bool) throws {
        try low.table.run(.write(Append(key: bytes("x"), value: bytes("kept"))))
        try takeUpMap()
        if wasUsedBefore { #expect(try get("x") == found("kept")) }
        try handOver(from: "m", low, middle)()
        try handOver(from: "t", middle, high)()
        (low.isDown, middle.isDown) = (true, true)
        world.now = world.now + .milliseconds(1_000)
        #expect(try get("x") == found("kept"))
        #expect(try reply(to: .localReplicaQuery(.get(key: bytes("x")))) == found("kept"))
    }

    @Test func readBeforeASplitSucceedsWhileNewShardsAreDown() throws {
        try low.table.run(.write(Append(key: bytes("x"), value: bytes("kept"))))
        try takeUpMap()
        (middle.isDown, high.isDown) = (true, true)
        #expect(try get("x") == found("kept"))
    }

    @Test func clientGetsErrorOfSourceShardWhileKeyHasNotMovedYet() throws {
        try takeUpMap()
        low.isDown = true
        #expect(try get("x") == nil)
        low.timeOut()
        #expect(world.replies == [.failed(.unavailable("no leader"))])
    }

    /// The source shard has handed the keys over, but the local replica of the target has not yet applied the start of the transfer. It
    /// would find nothing, without refusing the read.
    @Test(arguments: [false, true]) func localReadWaitsUntilTheLocalReplicaHasTheKeys(isScan: Bool) throws {
        try low.table.run(.write(Append(key: bytes("m"), value: bytes("kept"))))
        try takeUpMap()
        middle.local = middle.table
        try handOver(from: "m", low, middle)()
        let cursor = try #require(ScanCursor(shardOrdinal: 1, afterRowID: 0)).rawValue
        #expect(
            try reply(to: isScan ? .scan(cursor: cursor, count: 1, pattern: nil, isLocal: true) : .localReplicaQuery(.get(key: bytes("m"))))
                == nil
        )
        middle.local = nil
        try run()
        let next = try #require(ScanCursor(shardOrdinal: 2, afterRowID: 0)).rawValue
        #expect(world.replies == [isScan ? .outcome(.page(next: next, keys: [bytes("m")])) : found("kept")])
    }

    @Test func commandTimesOutIfHandoverNeverFinishes() throws {
        try takeUpMap()
        try handOver(from: "m", low, middle)
        append("1", to: "m")
        try run(rounds: 2_000)
        #expect(world.replies == [.failed(.unavailable("the keys of shard middle have been moving for too long: nothing happened"))])
    }

    /// `FLUSHALL` names no key. It waits for the hand-over, and has to reach the keys that `high` has yet to get.
    @Test func flushDuringHandoverDeletesKeysInAllShards() throws {
        for key in ["a", "m", "x"] { try low.table.run(.write(Append(key: bytes(key), value: [1]))) }
        try takeUpMap()
        let finish = try handOver(from: "m", low, middle)
        #expect(try reply(to: .command(.mutation(.write(Flush())))) == nil)
        try finish()
        try run()
        #expect(world.replies == [.outcome(.done)])
        #expect([low, middle, high].map(\.table.table.rows.count) == [0, 0, 0])
    }

    /// The sender may have read the libraries for the last time.
    @Test func aLibraryThatIsLoadedDuringAHandOverReachesTheNewShard() throws {
        let library = FunctionLibrary(name: bytes("jobs"), source: bytes("new"), functions: [])
        try takeUpMap()
        let finish = try handOver(from: "m", low, middle)
        #expect(try reply(to: .command(.mutation(.changeLibraries(.load([library], .append))))) == nil)
        try finish()
        try run()
        #expect(world.replies == [.outcome(.done)])
        #expect([low, middle].map(\.table.table.machine.libraries.all) == [[library], [library]])
    }

    /// A sender of release 0.2.0 would not copy it.
    @Test func functionLoadReachesShardStillAwaitingItsKeys() throws {
        let library = FunctionLibrary(name: bytes("jobs"), source: [], functions: [])
        try takeUpMap()
        #expect(try reply(to: .command(.mutation(.changeLibraries(.load([library], .append))))) == .outcome(.done))
        #expect(middle.table.table.machine.libraries.all == [library])
    }

    /// The first try has reached `low` alone.
    @Test func theRetryOfALibraryChangeReachesTheShardsThatMissedIt() throws {
        let load = Mutation.changeLibraries(.load([FunctionLibrary(name: bytes("jobs"), source: [], functions: [])], .append))
        try takeUpMap()
        try handOver(from: "m", low, middle)()
        try low.table.run(load)
        #expect(try reply(to: .command(.mutation(load))) != nil)
        #expect(middle.table.table.machine.libraries == low.table.table.machine.libraries)
        #expect(try reply(to: .command(.mutation(load))) == .outcome(.failed(.libraryExists)))
    }

    @Test func wholeKeyspaceCommandsFailWhileShardMapIsStale() throws {
        for key in ["a", "m"] { try low.table.run(.write(Append(key: bytes(key), value: [1]))) }
        #expect(try reply(to: .totalKeyCount(isLocal: false)) == .outcome(.integer(2)))
        try handOver(from: "m", low, middle)()
        let cause = "keys of shard low have moved to a shard that this node does not know yet"
        #expect(try reply(to: .scan(cursor: 0, count: 9, pattern: nil, isLocal: false)) == .failed(.unavailable("\(cause): try again")))
        #expect(try reply(to: .totalKeyCount(isLocal: false)) == .failed(.unavailable("\(cause): try again")))
        let partly = ServiceReply.failed(.indeterminate("\(cause), so the command has reached only the others: try again"))
        #expect(try reply(to: .command(.mutation(.write(Flush())))) == partly)
        #expect(
            try reply(to: .command(.mutation(.transaction(Transaction(conditions: [], commands: [.mutation(.write(Flush()))]))))) == partly)
        try takeUpMap()
        #expect(try reply(to: .totalKeyCount(isLocal: false)) == .outcome(.integer(1)))
    }
}
