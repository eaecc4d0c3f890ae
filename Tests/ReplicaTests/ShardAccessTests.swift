import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import DecreeSharding
import Testing

private let n2 = NodeID(rawValue: 2)
private let n3 = NodeID(rawValue: 3)

/// A node without a replica of the shard. The test plays the other nodes.
private final class RemoteNode: NetworkPort, TimingPort {
    private(set) var shard: ShardAccess!
    private(set) var sent: [(message: ServiceMessage, to: NodeID)] = []
    private(set) var changes: [KeyChanges?] = []
    private(set) var now = Instant(nanoseconds: 1_000_000_000)
    private var wakesAt = Instant.distantFuture
    private var isIterationRequested = false
    private var randomCount: UInt64 = 0

    init(knowsLevel: Bool = true) throws {
        let description = ShardDescription(
            id: ShardID(name: "s"), name: "s", keys: try KeyRange(text: "*"), preferredLeader: nil, nodes: [n2, n3])
        let nodes = (1...4).map { NodeID(rawValue: $0) }
        shard = ShardAccess(
            settings: ShardServer.Settings(shard: description, localNode: nodes[0], clusterNodes: nodes, cluster: ClusterSettings()),
            network: self,
            timing: self)
        shard.onKeysChanged = { [unowned self] in changes.append($0) }
        if knowsLevel { shard.received(.level(FeatureLevel.floor.rawValue), from: n2) }
    }

    var wallClockStamp: Stamp { .zero }
    func random() -> UInt64 {
        randomCount += 1
        return randomCount << 20
    }
    func scheduleEndOfIteration() { isIterationRequested = true }
    func wake(at instant: Instant) { wakesAt = instant }
    func send(_ envelope: Envelope, shard: ShardID) {}
    func send(_ message: ServiceMessage, to node: NodeID, shard: ShardID) { sent.append((message, node)) }
    func flush() {}

    func run(for span: TimeSpan) {
        let end = now + span
        while true {
            if isIterationRequested {
                isIterationRequested = false
                shard.endEventLoopIteration()
            } else if wakesAt <= end {
                now = max(now, wakesAt)
                wakesAt = .distantFuture
                shard.handleTimerFired()
            } else {
                now = end
                return
            }
        }
    }

    /// The replies to the reads of one connection, in the order of the reads.
    private(set) var numbers: [Int64?] = []

    func read(count: Int) -> [UInt64] {
        numbers = Array(repeating: nil, count: count)
        for index in 0..<count {
            shard.execute(.query(.request("LLEN k")), isLocal: false, connection: ConnectionID(rawValue: 1)) { [unowned self] in
                if case .outcome(.integer(let number)) = $0 { numbers[index] = number }
            }
        }
        return takeTokens()
    }

    func answer(_ token: UInt64, _ number: Int, from node: NodeID) {
        shard.received(.answer(token: token, .integer(Int64(number))), from: node)
    }

    func takeTokens() -> [UInt64] { takeSent().compactMap { if case .query(let token, _, _, _) = $0.message { token } else { nil } } }

    func takeSent() -> [(message: ServiceMessage, to: NodeID)] {
        defer { sent = [] }
        return sent
    }
}

@Suite struct ShardAccessTests {
    /// A new or restored group begins at level 1, and its leader raises that right after its election.
    @Test func commandsWaitUntilLeaderReachesMinimumFeatureLevel() throws {
        let node = try RemoteNode(knowsLevel: false)
        node.shard.execute(.query(.request("LLEN k")), isLocal: false) { _ in }
        for level in [1, Int(FeatureLevel.floor.rawValue)] {
            node.run(for: .milliseconds(60))
            let sent = node.takeSent()
            guard sent.count == 1, case .query(let token, .featureLevel, _, _) = sent[0].message else { throw Unexpected() }
            node.answer(token, level, from: n2)
        }
        guard case .query(_, let query, _, _) = node.takeSent().first?.message else { throw Unexpected() }
        #expect(query == .request("LLEN k"))
    }

    /// A leader of the last release keeps the level while a member of an older one is down.
    @Test func leaderBelowTheFloorGetsReadsButNoWrites() throws {
        let node = try RemoteNode(knowsLevel: false)
        var replies: [ServiceReply] = []
        let queries: [Query] = [.request("LLEN k"), .request("LLEN other")]
        let commands = [Command.mutation(.request("DEL k"))] + queries.map(Command.query)
        for (command, connection) in zip(commands, [1, 1, 2] as [UInt64]) {
            node.shard.execute(command, isLocal: false, connection: ConnectionID(rawValue: connection)) { replies.append($0) }
        }
        var sentBesideLevelQueries: [Query?] = []
        for _ in 0..<200 where replies.isEmpty {
            for (message, _) in node.takeSent() {
                let query: Query? = if case .query(_, let query, _, _) = message { query } else { nil }
                if query != .featureLevel { sentBesideLevelQueries.append(query) }
                if case .query(let token, _, _, _) = message { node.answer(token, 6, from: n2) }
            }
            node.run(for: .milliseconds(50))
        }
        #expect(sentBesideLevelQueries == [queries[1]])
        #expect(replies == [.outcome(.integer(6))])
        node.run(for: .milliseconds(5_000))
        #expect(replies.dropFirst().allSatisfy { $0 == .failed(.heldBelowFloor) } && replies.count == 3)
        withKnownIssue("Upgraded nodes can't write to a group with a member that skipped 0.7.0") {
            #expect(!replies.contains(.failed(.heldBelowFloor)))
        }
    }

    /// A leader of the last release could not decode the command.
    @Test(arguments: [FeatureLevel.v7, .v8]) func commandNeedingNewFeatureLevelBlocksOnlyItsConnection(level: FeatureLevel) throws {
        let node = try RemoteNode()
        var replies: [ServiceReply] = []
        let queries: [Query] = [.request("LLEN k"), .request("LLEN other")]
        let commands = [Command.mutation(.transfer(.prepare(attempt: 1, .all, keepsSizes: true)))] + queries.map(Command.query)
        for (command, connection) in zip(commands, [1, 1, 2] as [UInt64]) {
            node.shard.execute(command, isLocal: false, connection: ConnectionID(rawValue: connection)) { replies.append($0) }
        }
        func sent() -> [Query?] { node.takeSent().map { if case .query(_, let query, _, _) = $0.message { query } else { nil } } }
        guard case .query(let token, _, _, _) = node.sent.first?.message else { throw Unexpected() }
        #expect(sent() == [.featureLevel, queries[1]])
        node.answer(token, Int(level.rawValue), from: n2)
        #expect(sent().contains(nil) == (level == .v8))
        #expect(replies == (level == .v8 ? [] : [.failed(.featureLevelNotReached(.v8))]))
    }

    @Test func leaderReportsItsFeatureLevel() throws {
        let shard = try LoneShard()
        #expect(shard.ask(.write(SetString(key: [1], value: [1]))) != nil)
        shard.hear(.query(token: 3, .featureLevel), from: 9)
        #expect(shard.sent.map(\.message).contains(.answer(token: 3, .integer(Int64(FeatureLevel.newest.rawValue)))))
    }

    @Test func witnessForwardsLocalReadsToLeader() throws {
        let shard = try LoneShard(nodes: 3, isWitness: true)
        try #require(shard.server.report.role == .follower, "a replica that is no member forwards them anyway")
        #expect(shard.server.forwardsLocalReadsToLeader, "the simulator judges the staleness of a read by this")
        shard.server.execute(.query(.get(key: [1])), isLocal: true) { _ in }
        shard.run(for: .milliseconds(10))
        #expect(shard.queries.isEmpty, "its table has no rows")
        #expect(shard.server.queueLengths.unansweredClientReads == 1, "the node's client has the read")
    }

    /// The test answers for the table: first as a replica that is behind, then as the leader, and then as that replica again.
    @Test func localReadOfLockedKeyWaitsIfLeaderReportsKeyMoved() throws {
        let shard = try LoneShard()
        shard.run()
        shard.holdsReads = true
        var replies: [ServiceReply] = []
        shard.server.execute(.query(.get(key: [1])), isLocal: true) { replies.append($0) }
        func answer(_ outcome: Outcome) {
            shard.run(for: .milliseconds(1))
            shard.server.handleStorageEvent(.readsAnswered([outcome]))
            shard.run(for: .milliseconds(1))
        }
        answer(.failed(.locked))
        answer(.failed(.keysElsewhere))
        try #require(replies.isEmpty)
        answer(.failed(.locked))
        try #require(replies.isEmpty)
        shard.server.handleStorageEvent(.transactionRecordsChanged(TransactionRecordChanges([:])))
        answer(.value([2]))
        #expect(replies == [.outcome(.value([2]))])
    }

    @Test func commandFollowsARedirectToTheLeader() throws {
        let node = try RemoteNode()
        var replies: [ServiceReply] = []
        node.shard.execute(.query(.get(key: [1])), isLocal: false) { replies.append($0) }
        let first = try #require(node.takeSent().first)
        guard case .query(let token, _, _, _) = first.message else { throw Unexpected() }
        #expect(first.to == n2)
        node.shard.received(.queryRefused(token: token, .notLeader(n3.rawValue)), from: n2)
        #expect(node.takeSent().map(\.to) == [n3])
        node.shard.received(.answer(token: token, .value([7])), from: n3)
        #expect(replies == [.outcome(.value([7]))] && node.shard.leader == n3)
    }

    @Test(arguments: [true, false]) func readAnsweredOutOfOrderIsResent(isRefused: Bool) throws {
        let node = try RemoteNode()
        let first = node.read(count: 2)
        if isRefused { node.shard.received(.queryRefused(token: first[0], .notLeader(nil)), from: n2) }
        node.answer(first[1], 1, from: n2)
        node.run(for: .milliseconds(isRefused ? 20 : 1100))
        for (message, leader) in node.takeSent() { if case .query(let token, _, _, _) = message { node.answer(token, 2, from: leader) } }
        #expect(node.numbers == [2, 2])
    }

    @Test func readsThatOvertookASlowOneAreResentOnce() throws {
        let node = try RemoteNode()
        let first = node.read(count: 4)
        for (index, number) in [(1, 1), (2, 1), (0, 2), (3, 2)] { node.answer(first[index], number, from: n2) }
        for token in node.takeTokens() { node.answer(token, 3, from: n2) }
        #expect(node.numbers == [2, 3, 3, 3] && node.sent.isEmpty)
    }

    @Test func lateAnswerFromFormerLeaderCausesLaterReadsToBeResent() throws {
        let node = try RemoteNode()
        let first = node.read(count: 2)
        node.shard.received(.queryRefused(token: first[1], .notLeader(n3.rawValue)), from: n2)
        let second = node.takeTokens()
        node.answer(first[0], 2, from: n2)
        for token in second { node.answer(token, 1, from: n3) }
        for token in node.takeTokens() { node.answer(token, 3, from: n3) }
        #expect(node.numbers == [2, 3])
    }

    @Test func clientRetriesBusyLeaderAndSwitchesAfterTwoNotLeaderReplies() throws {
        let node = try RemoteNode()
        node.shard.execute(.mutation(.write(DeleteKeys(keys: [[1]]))), isLocal: false) { _ in }
        guard case .propose(let session, let sequence, _, _) = node.takeSent().first?.message else { throw Unexpected() }
        for (refusal, next) in [(Refusal.busy, n2), (.notLeader(nil), n2), (.notLeader(nil), n3)] {
            node.shard.received(.refused(session: session, sequence: sequence, refusal), from: n2)
            node.run(for: .milliseconds(60))
            #expect(node.takeSent().map(\.to) == [next])
        }
    }

    @Test func anExpiredSessionIsReplacedAlthoughTheLeaderChanges() throws {
        let node = try RemoteNode()
        node.shard.execute(.mutation(.write(DeleteKeys(keys: [[1]]))), isLocal: false) { _ in }
        guard case .propose(let session, 1, _, _) = node.takeSent().first?.message else { throw Unexpected() }
        node.shard.received(.outcome(session: session, sequence: 1, .done), from: n2)
        node.shard.received(.outcome(session: session, sequence: 2, .failed(.noSession)), from: n2)
        node.shard.received(.leads, from: n3)
        node.run(for: .milliseconds(50))
        #expect(node.takeSent().contains { if case .propose(let next, 1, _, _) = $0.message { next != session } else { false } })
    }

    @Test func writeRefusedForFullSessionIsResent() throws {
        let node = try RemoteNode()
        var replies: [ServiceReply] = []
        for key in UInt8(2)...3 { node.shard.execute(.mutation(.write(DeleteKeys(keys: [[key]]))), isLocal: false) { replies.append($0) } }
        guard case .propose(let session, 1, _, _) = node.takeSent().first?.message else { throw Unexpected() }
        for (sequence, outcome) in [(UInt64(1), Outcome.done), (2, .integer(1)), (3, .failed(.sessionFull))] {
            node.shard.received(.outcome(session: session, sequence: sequence, outcome), from: n2)
        }
        _ = node.takeSent()
        node.run(for: .milliseconds(20))
        guard case .propose(_, 3, _, let command) = node.takeSent().first?.message else { throw Unexpected() }
        #expect(try SessionCommand(bytes: command).answeredBelow == 3 && replies == [.outcome(.integer(1))])
    }

    /// With a second attempt, nobody could tell whether the write had happened before the session expired.
    @Test func writesThatABusyLeaderAcceptedAreNotResent() throws {
        let node = try RemoteNode()
        var replies: [ServiceReply] = []
        for key in UInt8(2)...9 { node.shard.execute(.mutation(.write(DeleteKeys(keys: [[key]]))), isLocal: false) { replies.append($0) } }
        guard case .propose(let session, 1, _, _) = node.takeSent().first?.message else { throw Unexpected() }
        node.shard.received(.outcome(session: session, sequence: 1, .done), from: n2)
        #expect(node.takeSent().count == 8)
        for sequence in UInt64(4)...9 {
            node.shard.received(.refused(session: session, sequence: sequence, sequence == 4 ? .busy : .notLeader(nil)), from: n2)
        }
        node.run(for: .milliseconds(20))
        let links = node.takeSent().map {
            if case .propose(_, let sequence, let previous, _) = $0.message { [previous, sequence] } else { [UInt64]() }
        }
        #expect(links == [[3, 5]])
        node.shard.received(.outcome(session: session, sequence: 2, .failed(.noSession)), from: n2)
        #expect(replies.count == 1, "only the refused write has failed")
    }

    @Test func lateRefusalFromPreviousNodeDoesNotChangeRetryTarget() throws {
        let node = try RemoteNode()
        node.shard.execute(.query(.get(key: [1])), isLocal: false) { _ in }
        guard case .query(let token, _, _, _) = node.takeSent().first?.message else { throw Unexpected() }
        node.shard.execute(.mutation(.write(DeleteKeys(keys: [[1]]))), isLocal: false) { _ in }
        guard case .propose(let session, let sequence, _, _) = node.takeSent().first?.message else { throw Unexpected() }
        node.shard.received(.queryRefused(token: token, .notLeader(nil)), from: n2)
        node.run(for: .milliseconds(60))
        node.shard.received(.refused(session: session, sequence: sequence, .notLeader(nil)), from: n2)
        node.run(for: .milliseconds(60))
        #expect(node.takeSent().map(\.to) == [n3, n3])
    }

    @Test func unansweredReadIsResentToTheNewLeader() throws {
        let node = try RemoteNode()
        node.shard.received(.leads, from: n2)
        node.shard.execute(.query(.get(key: [1])), isLocal: false) { _ in }
        #expect(node.takeSent().map(\.to) == [n2])
        node.shard.received(.leads, from: n3)
        #expect(node.takeSent().map(\.to) == [n3])
    }

    @Test func nodeWithoutAReplicaSaysSoAndRefusesQueries() throws {
        let node = try RemoteNode()
        let identity = ReplicaIdentity(node: n2, incarnation: Incarnation(rawValue: 7), boot: Boot(rawValue: 1))
        let own = ReplicaIdentity(node: NodeID(rawValue: 1), incarnation: .unknown, boot: .unknown)
        let introduction = Introduction(stage: .bootstrapping, members: [], wantsAnswer: true)
        node.shard.received(Envelope(from: identity, to: own, configuration: 0, message: .introduction(introduction)))
        node.shard.received(.query(token: 3, .count), from: n3)
        #expect(node.takeSent().map(\.message) == [.noReplica, .queryRefused(token: 3, .notLeader(nil))])
        node.shard.received(Envelope(from: identity, to: own, configuration: 0, message: .introduction(introduction)), isOpening: true)
        #expect(node.takeSent().map(\.message) == [.replicaIsOpening])
    }

    @Test func keyspaceEventsOfOtherNodesAreDroppedWhileAReplicaIsExpected() throws {
        let node = try RemoteNode()
        let change = KeyChanges([KeyChange(key: [1], events: [.string("set")])])
        node.shard.setKeyChangeReporting(true)
        node.run(for: .milliseconds(10))
        node.shard.received(.changes(number: 70, KeyChanges()), from: n2)
        node.shard.expectsReplica = true
        node.shard.received(.changes(number: 71, change), from: n2)
        node.shard.expectsReplica = false
        node.shard.received(.changes(number: 72, change), from: n2)
        #expect(node.changes == [nil, change.withoutKeyspaceEvents, change])
    }

    @Test func keyChangeSubscriptionDeliversRemoteChangesAndReportsGaps() throws {
        let node = try RemoteNode()
        let change = KeyChanges([KeyChange(key: [1], events: [.string("set")])])
        node.shard.setKeyChangeReporting(true)
        node.run(for: .milliseconds(10))
        #expect(node.takeSent().map(\.message) == [.changesWanted])
        // Changes before the first answer are unknown.
        node.shard.received(.changes(number: 70, KeyChanges()), from: n2)
        node.shard.received(.changes(number: 71, change), from: n2)
        node.shard.received(.changes(number: 71, KeyChanges()), from: n2)
        #expect(node.changes == [nil, change])
        // Number 72 was lost.
        node.shard.received(.changes(number: 73, change), from: n2)
        #expect(node.changes == [nil, change, nil])
        node.shard.received(.changes(number: 74, change), from: n3)
        #expect(node.changes.count == 3)
    }

    @Test func changeSubscriptionMovesAwayFromASilentNode() throws {
        let node = try RemoteNode()
        node.shard.setKeyChangeReporting(true)
        node.run(for: .milliseconds(10))
        node.shard.received(.changes(number: 70, KeyChanges()), from: n2)
        _ = node.takeSent()
        node.run(for: .milliseconds(5_000))
        #expect(node.takeSent().map(\.to).contains(n3) && node.changes == [nil, nil])
        node.shard.setKeyChangeReporting(false)
        node.run(for: .milliseconds(5_000))
        #expect(node.takeSent().isEmpty)
    }

    @Test func clientCachesAreFlushedPeriodicallyIfKeyChangeReportsStop() throws {
        let node = try RemoteNode()
        node.shard.setKeyChangeReporting(true)
        node.run(for: ClusterSettings().stalenessMax * 2)
        #expect(node.changes == [nil, nil])
    }

    @Test func changeSubscriptionMovesAwayFromAStaleNode() throws {
        let node = try RemoteNode()
        node.shard.setKeyChangeReporting(true)
        for number in UInt64(70)..<75 {
            node.run(for: .milliseconds(1_000))
            node.shard.received(.changes(number: number, nil), from: n2)
        }
        #expect(node.takeSent().map(\.to).contains(n3))
    }

    private struct Unexpected: Error {}
}

@Suite struct ChangeWatcherTests {
    @Test func memberSendsKeyChangesUntilTheSubscriptionExpires() throws {
        let shard = try LoneShard()
        #expect(shard.ask(.write(SetString(key: [1], value: [1]))) != nil)
        shard.hear(.changesWanted, from: 9)
        let first = shard.sent.compactMap { if case .changes(let number, let changes) = $0.message { (number, changes) } else { nil } }
        #expect(first.map(\.1) == [KeyChanges()])
        let addition = Mutation.request("SADD ? ?", [[5]], [[1]])
        _ = shard.ask(addition)
        let all = shard.sent.compactMap { if case .changes(let number, let changes) = $0.message { (number, changes) } else { nil } }
        #expect(all.last?.1?.changes.map(\.key) == [[5]] && all.last?.0 == first[0].0 + 1)
        // The subscription is not renewed.
        shard.run(for: .milliseconds(20_000))
        _ = shard.ask(addition)
        #expect(shard.sent.count { if case .changes = $0.message { true } else { false } } == all.count)
    }
}
