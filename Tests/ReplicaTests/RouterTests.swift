import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import DecreeSharding
import Testing

/// A router over shards with prepared answers. The shards record the requests that they get.
@Suite struct RouterTests {
    private final class Shard: StandInShard {
        var asked: [Command] = []
        var answeredAt = Instant.zero
        var answer: (Command) -> ServiceReply = { _ in .outcome(.done) }

        func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
            asked.append(command)
            completion(answer(command))
        }

        var tasks: [ShardOperatorTask] = []
        var reply = AdministrationReply.done

        func setKeyChangeReporting(_ isWanted: Bool) {}
        func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void) {
            tasks.append(task)
            completion(reply)
        }
    }

    private static let node = NodeDescription(
        id: NodeID(rawValue: 1), name: "dc1", datacenter: "D", peer: Address(host: "h", port: 1), client: Address(host: "h", port: 2),
        http: nil)

    private final class Describer: NodeStatusProvider {
        func statusJSON(completion: @escaping (String) -> Void) { completion("{}") }
        func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) { completion([]) }
    }

    /// The reply to an administrative request.
    private func administer(_ request: AdministrationRequest) -> AdministrationReply? {
        var reply: AdministrationReply?
        router.administer(request) { reply = $0 }
        return reply
    }

    @Test func adminRequestIsRoutedToNamedShard() {
        #expect(administer(.makeSnapshot(shard: "shard2")) == .done)
        #expect(second.tasks == [.makeSnapshot])
        #expect(first.tasks.isEmpty)
        #expect(administer(.readSnapshot(shard: "shard1", slot: 5, offset: 6)) == .done)
        #expect(first.tasks == [.readSnapshot(slot: Slot(5), offset: 6)])
        #expect(administer(.makeSnapshot(shard: "shard3")) == .refused("ERR there is no shard of that name: the shards are shard1, shard2"))
    }

    @Test func operatorErrorsNameTheLeaderOrTheKnownNodes() {
        let reply = administer(.replaceMember(shard: "shard1", node: "dc9"))
        #expect(reply == .refused("ERR there is no node of that name: the nodes are dc1"))
        first.reply = .notLeader(NodeID(rawValue: 1))
        #expect(administer(.replaceMember(shard: "shard1", node: "dc1")) == .refused("NOTLEADER shard1 is led by dc1: ask there"))
        first.reply = .notLeader(nil)
        #expect(administer(.replaceMember(shard: "shard1", node: "dc1")) == .refused("NOTLEADER shard1 has no leader; try again"))
    }

    private let first = Shard()
    private let second = Shard()
    private let router: Router

    init() throws {
        let shards = try [("shard1", "a*"), ("shard2", "b*")].map { name, keys in
            ShardDescription(id: ShardID(name: name), name: name, keys: try KeyRange(text: keys), preferredLeader: nil)
        }
        let cluster = ClusterDescription(name: "demo", nodes: [Self.node], shards: shards, settings: ClusterSettings())
        let clock = RouterClock(wallMilliseconds: { 0 }, now: { [first] in first.answeredAt }, runAfter: { $1() })
        router = Router(
            cluster: cluster, shards: [first, second], nodeStatusProvider: Describer(), random: { 3 }, clock: clock,
            crossShardPort: NoCrossShardRuns())
    }

    private func reply(to request: ServiceRequest) -> ServiceReply? {
        var replies: [ServiceReply] = []
        router.execute(request) { replies.append($0) }
        #expect(replies.count == 1, "answered exactly once")
        return replies.first
    }

    @Test func singleKeyCommandGoesToItsShardUnchanged() {
        let command = Command.mutation(.write(Increment(key: bytes("b1"), by: 2)))
        second.answer = { _ in .outcome(.integer(5)) }
        #expect(reply(to: .command(command)) == .outcome(.integer(5)))
        #expect(second.asked == [command])
        #expect(first.asked.isEmpty)
    }

    @Test func errorForAnUnownedKeyListsTheRanges() {
        let failure = ServiceReply.failed(.noShardForKey("no shard owns 'foo': shard1 a*, shard2 b*"))
        #expect(reply(to: .command(.query(.get(key: bytes("foo"))))) == failure)
        #expect(reply(to: .command(.mutation(.write(DeleteKeys(keys: [bytes("a"), bytes("foo")]))))) == failure)
        #expect(first.asked.isEmpty, "nothing happened")
    }

    @Test func sortPatternIsCrossShardEvenIfRangeBoundHas0xFFBytes() throws {
        let shards = try [("shard1", #"..a\xff\xffm"#), ("shard2", #"a\xff\xffm.."#)].map { name, keys in
            ShardDescription(id: ShardID(name: name), name: name, keys: try KeyRange(text: keys), preferredLeader: nil)
        }
        let router = Router(
            cluster: ClusterDescription(name: "demo", nodes: [Self.node], shards: shards, settings: ClusterSettings()),
            shards: [first, second], nodeStatusProvider: Describer(), random: { 3 },
            clock: RouterClock(wallMilliseconds: { 0 }, now: { .zero }, runAfter: { _, _ in }),
            crossShardPort: NoCrossShardRuns())
        let sort = try Command(request: ["SORT", "a", "GET", "a*"].map(bytes))
        #expect(router.shardPlacement(of: sort.keys.all) == .severalShards)
        router.execute(.command(sort)) { _ in }
        #expect(!first.asked.contains(sort))
    }

    @Test func multiKeyCommandWithinOneShardIsNotSplit() {
        let command = Command.query(.read(GetStrings(keys: [bytes("a1"), bytes("a2")])))
        first.answer = { _ in .outcome(.values([nil, [1]])) }
        #expect(reply(to: .command(command)) == .outcome(.values([nil, [1]])))
        #expect(first.asked == [command])
    }

    @Test func localMgetAcrossShardsKeepsKeyOrder() {
        let answer: (Command) -> ServiceReply = { command in
            guard let keys = (command.operation as? GetStrings)?.keys else { return .outcome(.done) }
            return .outcome(.values(keys))
        }
        (first.answer, second.answer) = (answer, answer)
        let keys = ["b1", "a1", "b2", "a1", "b1"].map(bytes)
        #expect(reply(to: .localReplicaQuery(.read(GetStrings(keys: keys)))) == .outcome(.values(keys)))
        #expect(first.asked == [.query(.read(GetStrings(keys: [bytes("a1"), bytes("a1")])))])
        #expect(second.asked == [.query(.read(GetStrings(keys: [bytes("b1"), bytes("b2"), bytes("b1")])))])
    }

    @Test func localExistsAcrossShardsSumsTheCounts() {
        first.answer = { _ in .outcome(.integer(1)) }
        second.answer = { _ in .outcome(.integer(2)) }
        let keys = ["a1", "b1", "b2"].map(bytes)
        #expect(reply(to: .localReplicaQuery(.read(CountExisting(keys: keys)))) == .outcome(.integer(3)))
    }

    @Test func partlyFailedReadIsADefiniteFailure() {
        first.answer = { _ in .outcome(.values([[1]])) }
        second.answer = { _ in .failed(.replicaTooStale("too old")) }
        #expect(reply(to: .localReplicaQuery(.read(GetStrings(keys: ["a1", "b1"].map(bytes))))) == .failed(.replicaTooStale("too old")))
        second.answer = { _ in .outcome(.values([])) }
        guard case .failed(.unavailable) = reply(to: .localReplicaQuery(.read(GetStrings(keys: ["a1", "b1"].map(bytes))))) else {
            return #expect(Bool(false), "an answer that does not fit is no answer")
        }
    }

    @Test func scanPageContinuesInTheNextShard() {
        func page(_ count: Int) -> ServiceReply? { reply(to: .scan(cursor: 0, count: count, pattern: nil, isLocal: false)) }
        first.answer = { _ in .outcome(.page(next: 0, keys: [[1]])) }
        second.answer = { _ in .outcome(.page(next: 0, keys: [[2]])) }
        #expect(page(1) == .outcome(.page(next: 1 << 48, keys: [[1]])) && second.asked.isEmpty)
        #expect(page(10) == .outcome(.page(next: 0, keys: [[1], [2]])))
        #expect(second.asked.first == .query(.scan(after: 0, count: 9, pattern: nil)))
        second.answer = { _ in .failed(.unavailable("down")) }
        #expect(page(10) == .outcome(.page(next: 1 << 48, keys: [[1]])))
        first.answer = { _ in .outcome(.page(next: 0, keys: [])) }
        #expect(page(10) == .failed(.unavailable("down")))
    }

    @Test func slowScanPageEndsAtTheShardBoundary() {
        first.answer = { [unowned first] _ in
            first.answeredAt = Instant.zero + .milliseconds(1000)
            return .outcome(.page(next: 0, keys: []))
        }
        #expect(reply(to: .scan(cursor: 0, count: 10, pattern: nil, isLocal: false)) == .outcome(.page(next: 1 << 48, keys: [])))
    }

    @Test func aScanGoesThroughEveryShardOnce() {
        func answer(_ prefix: String) -> (Command) -> ServiceReply {
            { command in
                guard case .query(.scan(let after, _, _, _, _)) = command else { return .outcome(.done) }
                return .outcome(.page(next: after < 2 ? after + 1 : 0, keys: [Array("\(prefix)\(after)".utf8)]))
            }
        }
        (first.answer, second.answer) = (answer("a"), answer("b"))
        var cursor: UInt64 = 0
        var keys: [[UInt8]] = []
        for _ in 0..<6 {
            guard case .outcome(.page(let next, let page)) = reply(to: .scan(cursor: cursor, count: 10, pattern: nil, isLocal: false))
            else { break }
            keys += page
            cursor = next
            if next == 0 { break }
        }
        #expect(keys == ["a0", "a1", "a2", "b0", "b1", "b2"].map(bytes))
        #expect(cursor == 0)
        #expect(reply(to: .scan(cursor: .max, count: 10, pattern: nil, isLocal: false)) == .outcome(.page(next: 0, keys: [])))
    }

    @Test func cursorFitsInt64AndRejectsOversizedRowIDs() throws {
        let largest = try #require(ScanCursor(shardOrdinal: 0x7FFF, afterRowID: ScanCursor.rowIDMax))
        #expect(largest.rawValue == UInt64(Int64.max))
        #expect(ScanCursor(rawValue: largest.rawValue) == largest)
        #expect(ScanCursor(shardOrdinal: 0, afterRowID: ScanCursor.rowIDMax + 1) == nil)
    }

    /// Some clients store numbers as doubles.
    @Test func scanCursorRoundTripsThroughDouble() throws {
        for ordinal in [0, 1, 31, 32, 33, 511, 1023] {
            for after: UInt64 in [0, 1, 4096, 1 << 37 - 1, 1 << 37, 1 << 40 + 5, 1 << 42 - 1] {
                let cursor = try #require(ScanCursor(shardOrdinal: ordinal, afterRowID: after))
                #expect(cursor.rawValue < 1 << 53, "\(cursor)")
                #expect(ScanCursor(rawValue: UInt64(Double(cursor.rawValue))) == cursor)
            }
        }
    }

    /// The first release stores the shard in the bits from 48 up, and the row id below them, for every shard.
    @Test func scanCursorSharedWithFirstReleaseSkipsNoKeys() throws {
        for ordinal in [0, 1, 31, 32, 33, 511, 1023] {
            for after: UInt64 in [0, 1, 4096, 1 << 37, 1 << 42, 1 << 46] {
                #expect(ScanCursor(rawValue: UInt64(ordinal) << 48 | after) == ScanCursor(shardOrdinal: ordinal, afterRowID: after))
                let given = try #require(ScanCursor(shardOrdinal: ordinal, afterRowID: after)).rawValue
                let (readOrdinal, readAfter) = (Int(given >> 48), given & (1 << 48 - 1))
                let isUnderstood = readOrdinal == ordinal && readAfter == after
                let isBeforeAndAtAnEnd = readOrdinal < ordinal && readAfter >= 1 << 47
                #expect(isUnderstood || isBeforeAndAtAnEnd, "\(ordinal), \(after)")
            }
        }
    }

    @Test func keysAreCountedOverAllShards() {
        first.answer = { _ in .outcome(.integer(2)) }
        second.answer = { _ in .outcome(.integer(5)) }
        #expect(reply(to: .totalKeyCount(isLocal: false)) == .outcome(.integer(7)))
        second.answer = { _ in .failed(.unavailable("no leader")) }
        #expect(reply(to: .totalKeyCount(isLocal: false)) == .failed(.unavailable("no leader")))
    }

    @Test func aRandomKeyComesFromAShardThatHasKeys() {
        let answer: (Int64) -> (Command) -> ServiceReply = { count in
            { $0 == .query(.count) ? .outcome(.integer(count)) : .outcome(.value([UInt8(count)])) }
        }
        (first.answer, second.answer) = (answer(3), answer(1))
        #expect(reply(to: .randomKey(isLocal: false)) == .outcome(.value([1])), "the fourth of four keys is the second shard's")
        (first.answer, second.answer) = (answer(4), answer(1))
        #expect(reply(to: .randomKey(isLocal: false)) == .outcome(.value([4])))
        (first.answer, second.answer) = (answer(0), answer(0))
        #expect(reply(to: .randomKey(isLocal: false)) == .outcome(.value(nil)))
    }

    @Test func randomKeySkipsShardsWithOnlyExpiredKeys() throws {
        let descriptions = try "abcdefghijkl".map { name in
            ShardDescription(id: ShardID(name: "\(name)"), name: "\(name)", keys: try KeyRange(text: "\(name)*"), preferredLeader: nil)
        }
        let shards = descriptions.map { _ in Shard() }
        for shard in shards { shard.answer = { .outcome($0 == .query(.count) ? .integer(9) : .value(nil)) } }
        shards.last?.answer = { .outcome($0 == .query(.count) ? .integer(1) : .value([7])) }
        let router = Router(
            cluster: ClusterDescription(name: "demo", nodes: [Self.node], shards: descriptions, settings: ClusterSettings()),
            shards: shards, nodeStatusProvider: Describer(), random: { 3 },
            clock: RouterClock(wallMilliseconds: { 0 }, now: { .zero }, runAfter: { $1() }),
            crossShardPort: NoCrossShardRuns())
        var reply: ServiceReply?
        router.execute(.randomKey(isLocal: false)) { reply = $0 }
        #expect(reply == .outcome(.value([7])))
    }
}
