import KeyValue
import Paxos
import Replica
import Sharding
import Testing

/// A router whose second shard gets its keys from the first. The shards answer when the test says so.
@Suite struct ArrivingShardTests {
    private final class Shard: CommandExecutor {
        var hasKeys: Bool
        private(set) var applied: [Command] = []
        private var waiting: [(command: Command, completion: (ServiceReply) -> Void)] = []

        init(hasKeys: Bool) { self.hasKeys = hasKeys }

        func execute(_ command: Command, isLocal: Bool, completion: @escaping (ServiceReply) -> Void) {
            waiting.append((command, completion))
        }

        /// Answers so many requests, or all. Queries are answered first.
        func answer(_ count: Int = .max) {
            let answered = waiting.prefix(count)
            waiting.removeFirst(answered.count)
            for request in answered where request.command.isQuery { reply(to: request) }
            for request in answered where !request.command.isQuery { reply(to: request) }
        }

        /// What the replica of this node knows of moved keys.
        var transfers: [KeyTransfer] = []

        private func reply(to request: (command: Command, completion: (ServiceReply) -> Void)) {
            if request.command == .query(.transfers) { return request.completion(.outcome(.values(transfers.map(\.bytes)))) }
            if hasKeys { applied.append(request.command) }
            request.completion(.outcome(hasKeys ? .done : .failed(.keysElsewhere)))
        }

        func reportChanges(_ isWanted: Bool) {}
        func administer(_ task: ShardTask, completion: @escaping (AdministrationReply) -> Void) {}
    }

    private final class Describer: NodeDescriber {
        func statusJSON(completion: @escaping (String) -> Void) { completion("{}") }
        func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) { completion([]) }
    }

    private final class Moments {
        var waiting: [() -> Void] = []
        var now = Instant.zero
    }

    private let former = Shard(hasKeys: true)
    private let new = Shard(hasKeys: false)
    private let moments = Moments()
    private let router: Router

    init() throws {
        let node = NodeDescription(
            id: NodeID(rawValue: 1), name: "dc1", datacenter: "D", peer: Address(host: "h", port: 1), client: Address(host: "h", port: 2),
            http: nil)
        let source = ShardID(name: "s1")
        let shards = [
            ShardDescription(id: source, name: "s1", keys: try KeyRange(text: "a..m"), preferredLeader: nil),
            ShardDescription(id: ShardID(name: "s2"), name: "s2", keys: try KeyRange(text: "m..z"), preferredLeader: nil, source: source),
        ]
        let cluster = ClusterDescription(name: "demo", nodes: [node], shards: shards, settings: ClusterSettings())
        router = Router(
            cluster: cluster, shards: [former, new], describer: Describer(), random: { 3 },
            clock: RouterClock(now: { [moments] in moments.now }, later: { [moments] _, body in moments.waiting.append(body) }))
    }

    private func moment() {
        moments.now = moments.now + .milliseconds(5)
        let waiting = moments.waiting
        moments.waiting = []
        for body in waiting { body() }
    }

    private func set(_ number: Int) -> Command { .mutation(.increment(key: Array("m".utf8), by: Int64(number))) }
    private let read = Command.query(.get(key: Array("m".utf8)))

    private final class Replies { var all: [ServiceReply] = [] }

    @Test func keysAreServedWhereTheyAre() {
        let replies = Replies()
        router.execute(.command(set(1))) { replies.all.append($0) }
        former.answer()
        #expect(former.applied == [set(1)])
        (former.hasKeys, new.hasKeys) = (false, true)
        router.execute(.command(set(2))) { replies.all.append($0) }
        former.answer()
        new.answer()
        #expect(new.applied == [set(2)])
        router.execute(.command(set(3))) { replies.all.append($0) }
        new.answer()
        #expect(new.applied == [set(2), set(3)], "this node knows now")
        #expect(replies.all == [.outcome(.done), .outcome(.done), .outcome(.done)])
    }

    /// A client sends several commands without waiting for answers. The keys are handed over in between.
    @Test func commandsKeepTheirOrder() {
        for number in 1...2 { router.execute(.command(set(number))) { _ in } }
        former.answer(1)
        (former.hasKeys, new.hasKeys) = (false, false)
        router.execute(.command(read)) { _ in }
        router.execute(.command(set(3))) { _ in }
        former.answer()
        router.execute(.command(set(4))) { _ in }
        new.answer()
        // Neither has the keys.
        moment()
        former.answer()
        new.hasKeys = true
        for _ in 0..<3 { new.answer() }
        #expect(former.applied == [set(1)])
        #expect(new.applied.filter { !$0.isQuery } == [set(2), set(3), set(4)])
        #expect(new.applied.contains(read))
    }

    /// The former shard has handed the keys over, and the replica here has not applied yet that they come. It finds nothing, and refuses nothing.
    @Test func aLocalReadWaitsUntilTheKeysAreHere() {
        let replies = Replies()
        (former.hasKeys, new.hasKeys) = (false, true)
        router.execute(.localQuery(.get(key: Array("m".utf8)))) { replies.all.append($0) }
        func answer() { for shard in [former, new, new] { shard.answer() } }
        answer()
        #expect(new.applied.isEmpty)
        let bounds = KeyBounds(lower: Array("m".utf8), upper: nil)
        for stage in [KeyTransfer.Stage.copying, .handedOver] {
            new.transfers = [KeyTransfer(receiver: nil, keys: bounds, attempt: 1, stage: stage)]
            #expect(new.applied.isEmpty)
            moment()
            answer()
        }
        #expect(new.applied == [read] && replies.all == [.outcome(.done)])
    }

    @Test func aCommandDoesNotWaitForEver() {
        (former.hasKeys, new.hasKeys) = (false, false)
        let replies = Replies()
        router.execute(.command(set(1))) { replies.all.append($0) }
        for _ in 0..<2_000 where replies.all.isEmpty {
            former.answer()
            new.answer()
            moment()
        }
        #expect(replies.all == [.failed(.unavailable("the keys of shard s2 have been moving for too long: nothing happened"))])
    }

    /// `FLUSHDB` names no key, and has to reach those that are still in the other shard.
    @Test func allKeysAreDeletedWhereTheyAre() throws {
        let replies = Replies()
        (former.hasKeys, new.hasKeys) = (false, true)
        router.execute(.command(.mutation(.deleteAll))) { replies.all.append($0) }
        for _ in 0..<3 {
            former.answer()
            new.answer()
        }
        #expect(new.applied == [.mutation(.deleteAll)])
    }
}

extension Command {
    fileprivate var isQuery: Bool { if case .query = self { true } else { false } }
}
