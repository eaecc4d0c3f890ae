import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import DecreeSharding
import Testing

/// A node with an open session, whose leader the test plays.
private final class Writer {
    let clock: LoneShard
    private(set) var clients: ShardClients!
    private(set) var sent: [SessionCommand] = []
    private(set) var replies: [ServiceReply] = []

    init() throws {
        clock = try LoneShard()
        clients = ShardClients(clock.server.settings, clock) { [unowned self] message, _ in
            if case .propose(_, _, _, let bytes) = message, let command = try? SessionCommand(bytes: bytes) { sent.append(command) }
        }
        clients.raiseFeatureLevel(to: .floor)
        clients.updateLeader(NodeID(rawValue: 2), isNotMember: false)
        clients.execute(.mutation(.request("INCR first")), of: .nodeInternal) { _ in }
        for _ in 1...2 { answer(.done) }
    }

    /// The number of commands in each unanswered entry.
    var counts: [Int] { sent.map { SessionCommand.commandCount(in: $0.bytes) } }

    func send(_ lines: [String], connection: UInt64 = 1, endsIteration: Bool = true) {
        for line in lines {
            clients.execute(.mutation(.request(line)), of: ConnectionID(rawValue: connection)) { [unowned self] in replies.append($0) }
        }
        if endsIteration { clients.flushBatchedWrites() }
    }

    func answer(_ outcome: Outcome) {
        let command = sent.removeFirst()
        clients.received(.outcome(session: command.session, sequence: command.sequence, outcome), from: NodeID(rawValue: 2))
    }
}

@Suite struct WriteGathererTests {
    @Test func adjacentWritesShareAnEntryAndGetTheirOwnOutcomes() throws {
        let writer = try Writer()
        writer.send(["INCR a", "INCR b"])
        #expect(writer.clients.unansweredWriteCount == 2)
        writer.answer(.transaction([.failed(.wrongKind), .integer(5)]))
        #expect(writer.replies == [.outcome(.failed(.wrongKind)), .outcome(.integer(5))])
        #expect(writer.clients.unansweredWriteCount == 0)
    }

    @Test func differentCommandOrConnectionStartsNewLogEntry() throws {
        let writer = try Writer()
        writer.send(["INCR a", "INCR a", "RENAME a b", "INCR a", "INCR a", "INCR a", "DEL a", "DEL b"], endsIteration: false)
        writer.send(["DEL c"], connection: 2)
        #expect(writer.counts == [2, 1, 3, 2, 1])
        #expect(writer.sent.last?.mutation == .request("DEL c"))
    }

    @Test(arguments: [(1, [64, 6]), (1000, [20, 20, 20, 10]), (3000, Array(repeating: 1, count: 70))])
    func anEntryIsBoundedByCommandsAndBytes(valueBytes: Int, counts: [Int]) throws {
        let writer = try Writer()
        writer.send(Array(repeating: "SET k " + String(repeating: "v", count: valueBytes), count: 70))
        #expect(writer.counts == counts)
    }

    @Test func writesToMovingAndStayingKeysGetSeparateLogEntries() throws {
        let writer = try Writer()
        let own = writer.clock.server.settings
        let receiver = ShardDescription(id: ShardID(name: "z"), name: "z", keys: try KeyRange(text: "m.."), preferredLeader: nil)
        writer.clients.updateSettings(
            ShardServer.Settings(
                shard: own.shard, localNode: own.localNode, clusterNodes: [own.localNode], cluster: own.cluster,
                shardsReceivingKeys: [receiver]))
        writer.send(["INCR a", "INCR b", "INCR x", "INCR y", "INCR c"])
        #expect(writer.counts == [2, 2, 1])
    }

    @Test func retryResendsTheSameBatches() throws {
        let writer = try Writer()
        writer.send(["INCR a", "INCR b"])
        writer.send(["INCR c"])
        let first = writer.sent
        writer.clients.updateLeader(NodeID(rawValue: 3), isNotMember: false)
        #expect(writer.sent == first + first)
    }

    @Test func logTailCountsEachCommandOfASharedEntry() {
        var policy = CompactionPolicy(slotsKeptForCatchUp: 100)
        let command = SessionCommand(
            session: .none, sequence: 0, answeredBelow: 0, mutation: .shared(Array(repeating: "INCR a", count: 20)))
        let entry = Entry(ballot: .zero, stamp: .zero, content: .command(command.bytes))
        for slot: UInt64 in 1...500 { policy.recordWrittenEntries([SlottedEntry(slot: Slot(slot), entry: entry)]) }
        #expect(policy.lastDeletableSlot(durable: Slot(500), chosen: Slot(500), needed: []) == Slot(495))
    }

    @Test func emptyWriteBatchCountsAsOneCommand() {
        var bytes = SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: .shared(["INCR a", "INCR b"])).bytes
        for index in bytes.indices.dropFirst(2) { bytes[index] = 0 }
        #expect(SessionCommand.commandCount(in: bytes) == 1)
    }

    @Test func aDroppedClientFreesItsOpenQueries() throws {
        final class Captured {}
        weak var freed: Captured?
        do {
            let (writer, captured) = (try Writer(), Captured())
            freed = captured
            writer.clients.execute(.query(.request("GET a")), of: ConnectionID(rawValue: 1)) { [captured] _ in _ = captured }
        }
        #expect(freed == nil)
    }
}
