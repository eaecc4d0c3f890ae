import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import Testing

/// Tests a node's writes to a leader that the test simulates.
@Suite struct BacklogTests {
    @Test(arguments: [false, true]) func queuedWriteTimeoutResetsWhenAnEarlierWriteIsAnswered(areDeferred: Bool) throws {
        let (clock, leader) = (try LoneShard(), NodeID(rawValue: 2))
        var session = SessionID.none
        var replies: [ServiceReply] = []
        let clients = ShardClients(clock.server.settings, clock) { message, _ in
            // Requests to cancel have a session of their own.
            if case .propose(let sent, _, _, _) = message, session == .none { session = sent }
        }
        func answer(_ sequence: UInt64, _ outcome: Outcome) {
            clients.received(.outcome(session: session, sequence: sequence, outcome), from: leader)
        }
        func pass(seconds: Int) {
            for _ in 0..<seconds {
                clock.now = clock.now + .milliseconds(1000)
                clients.tick()
            }
        }
        clients.raiseFeatureLevel(to: .floor)
        clients.updateLeader(leader, isNotMember: false)
        for _ in 2...11 { clients.execute(.mutation(set("k", "1")), of: .nodeInternal) { replies.append($0) } }
        answer(1, .done)
        for sequence: UInt64 in 2...11 where areDeferred { answer(sequence, .failed(.deferred)) }
        for sequence: UInt64 in 2...10 {
            pass(seconds: 3)
            answer(sequence, .done)
        }
        #expect(replies == Array(repeating: .outcome(.done), count: 9))
        pass(seconds: 6)
        #expect(replies.count == 10, "a leader that falls silent still fails the rest")
    }

    @Test func eachLongTransactionRefusalResetsTimeoutOfQueuedWrites() throws {
        let (clock, leader) = (try LoneShard(), NodeID(rawValue: 2))
        var session = SessionID.none
        var replies: [ServiceReply] = []
        let clients = ShardClients(clock.server.settings, clock) { message, _ in
            if case .propose(let sent, _, _, _) = message { session = sent }
        }
        clients.raiseFeatureLevel(to: .floor)
        clients.updateLeader(leader, isNotMember: false)
        for _ in 2...5 { clients.execute(.mutation(set("k", "1")), of: .nodeInternal) { replies.append($0) } }
        clients.received(.outcome(session: session, sequence: 1, .done), from: leader)
        for sequence: UInt64 in [2, 3, 4, 5, 5, 5] {
            #expect(replies.isEmpty)
            clock.now = clock.now + .milliseconds(3000)
            clients.tick()
            clients.received(.outcome(session: session, sequence: sequence, .failed(.takesLong)), from: leader)
        }
        #expect(replies.count == 4, "a repeated refusal is no progress")
    }

    @Test func refusedTransactionDoesNotResendOtherConnectionsWrites() throws {
        let (clock, leader) = (try LoneShard(), NodeID(rawValue: 2))
        var sent: [(session: SessionID, sequence: UInt64, previous: UInt64)] = []
        let clients = ShardClients(clock.server.settings, clock) { message, _ in
            if case .propose(let session, let sequence, let previous, _) = message { sent.append((session, sequence, previous)) }
        }
        clients.raiseFeatureLevel(to: .floor)
        clients.updateLeader(leader, isNotMember: false)
        let transaction = Mutation.transaction(Transaction(conditions: [], commands: [.mutation(set("k", "1"))]))
        for number: UInt64 in [2, 3, 2] { clients.execute(.mutation(transaction), of: ConnectionID(rawValue: number)) { _ in } }
        let session = try #require(sent.first).session
        clients.received(.outcome(session: session, sequence: 1, .done), from: leader)
        clients.received(.outcome(session: session, sequence: 2, .failed(.takesLong)), from: leader)
        clock.now = clock.now + .milliseconds(100)
        clients.tick()
        #expect(sent.count { $0.sequence == 2 } == 2)
        #expect(sent.count { $0.sequence == 3 } == 1)
        #expect(sent.filter { $0.sequence == 4 }.map(\.previous) == [3, 2], "the same connection's write follows the one sent last")
        clients.received(.refused(session: session, sequence: 3, .notLeader(nil)), from: leader)
        clock.now = clock.now + .milliseconds(100)
        clients.tick()
        #expect(sent.last?.sequence == 2)
        clients.received(.outcome(session: session, sequence: 2, .transaction([])), from: leader)
        #expect(sent.count { $0.sequence == 3 } == 2)
    }

    @Test(arguments: [1, 100_000]) func onlyLargeWritesAreHeldBackFromASilentLeader(byteCount: Int) throws {
        let (clock, leader) = (try LoneShard(), NodeID(rawValue: 2))
        var sent: [(session: SessionID, sequence: UInt64)] = []
        let clients = ShardClients(clock.server.settings, clock) { message, _ in
            if case .propose(let session, let sequence, _, _) = message { sent.append((session, sequence)) }
        }
        clients.raiseFeatureLevel(to: .floor)
        clients.updateLeader(leader, isNotMember: false)
        for _ in 2...21 { clients.execute(.mutation(set("k", String(repeating: "v", count: byteCount))), of: .nodeInternal) { _ in } }
        clients.received(.outcome(session: try #require(sent.first).session, sequence: 1, .done), from: leader)
        clock.now = clock.now + .milliseconds(3200)
        clients.tick()
        clients.raiseFeatureLevel(to: .floor)
        clients.updateLeader(leader, isNotMember: false)
        #expect(sent.count { $0.sequence == 2 } > 1 && (sent.count { $0.sequence == 21 } > 1) == (byteCount == 1))
    }

    @Test(arguments: [(1, false, 5), (400_000, false, 3), (5_000_000, false, 2), (9_000_000, true, 3)])
    func largerWritesAreResentLessOften(byteCount: Int, losesStream: Bool, copies: Int) throws {
        let (clock, leader) = (try LoneShard(requestTimeout: .milliseconds(5000)), NodeID(rawValue: 2))
        var sent: [(session: SessionID, sequence: UInt64)] = []
        let clients = ShardClients(clock.server.settings, clock) { message, _ in
            if case .propose(let session, let sequence, _, _) = message { sent.append((session, sequence)) }
        }
        clients.raiseFeatureLevel(to: .floor)
        clients.updateLeader(leader, isNotMember: false)
        clients.execute(.mutation(set("k", String(repeating: "v", count: byteCount))), of: .nodeInternal) { _ in }
        clients.received(.outcome(session: try #require(sent.first).session, sequence: 1, .done), from: leader)
        if losesStream { clients.streamClosed(to: leader) }
        for _ in 0..<49 {
            clock.now = clock.now + .milliseconds(100)
            clients.tick()
        }
        #expect(sent.count { $0.sequence == 2 } == copies)
    }

    @Test func refusedSessionFailsQueuedWritesAndNextWriteOpensNewSession() throws {
        let (clock, leader) = (try LoneShard(), NodeID(rawValue: 2))
        var sessions: [SessionID] = []
        var failedCount = 0
        let clients = ShardClients(clock.server.settings, clock) { message, _ in
            if case .propose(let sent, _, _, _) = message { sessions.append(sent) }
        }
        func write() {
            clients.execute(.mutation(set("k", "1")), of: ConnectionID(rawValue: 5)) { if case .failed = $0 { failedCount += 1 } }
            clients.flushBatchedWrites()
        }
        clients.raiseFeatureLevel(to: .newest)
        clients.raiseFeatureLevel(to: .floor)
        clients.updateLeader(leader, isNotMember: false)
        for _ in 0..<5000 { write() }
        clients.received(.outcome(session: try #require(sessions.first), sequence: 1, .failed(.sessionFull)), from: leader)
        write()
        #expect(failedCount == 5000 && Set(sessions).count == 2)
    }

    @Test func writeIsOrderedAfterDeferredWriteOfSameConnection() throws {
        let (clock, leader, connection) = (try LoneShard(), NodeID(rawValue: 2), ConnectionID(rawValue: 5))
        var sent: [SessionCommand] = []
        let clients = ShardClients(clock.server.settings, clock) { message, _ in
            if case .propose(_, _, _, let bytes) = message, let command = try? SessionCommand(bytes: bytes) { sent.append(command) }
        }
        func write(on connection: ConnectionID, answered outcome: Outcome? = nil) throws -> SessionCommand {
            clients.execute(.mutation(set("k", "1")), of: connection) { _ in }
            clients.flushBatchedWrites()
            let last = try #require(sent.last)
            if let outcome { clients.received(.outcome(session: last.session, sequence: last.sequence, outcome), from: leader) }
            return last
        }
        clients.raiseFeatureLevel(to: .newest)
        clients.raiseFeatureLevel(to: .floor)
        clients.updateLeader(leader, isNotMember: false)
        _ = try write(on: .nodeInternal, answered: .done)
        let waiting = try write(on: connection, answered: .failed(.deferred))
        #expect(try write(on: ConnectionID(rawValue: 6)).orderedPredecessor == nil)
        #expect(try write(on: connection).orderedPredecessor == waiting.id)
    }

    @Test func newSessionsWritesDoNotOvertakeADeferredWrite() throws {
        let (clock, leader, connection) = (try LoneShard(), NodeID(rawValue: 2), ConnectionID(rawValue: 5))
        var sent: [CommandID] = []
        var replies: [ServiceReply] = []
        let clients = ShardClients(clock.server.settings, clock) { message, _ in
            if case .propose(let session, let sequence, _, _) = message { sent.append(CommandID(session: session, sequence: sequence)) }
        }
        func write() {
            clients.execute(.mutation(set("k", "1")), of: connection) { replies.append($0) }
            clients.flushBatchedWrites()
        }
        func answer(_ id: CommandID?, _ outcome: Outcome) throws {
            let id = try #require(id)
            clients.received(.outcome(session: id.session, sequence: id.sequence, outcome), from: leader)
        }
        clients.raiseFeatureLevel(to: .newest)
        clients.raiseFeatureLevel(to: .floor)
        clients.updateLeader(leader, isNotMember: false)
        write()
        try answer(sent.last, .done)
        let waiting = sent.last
        try answer(waiting, .failed(.deferred))
        write()
        try answer(sent.last, .failed(.noSession))
        clock.now = clock.now + .milliseconds(100)
        clients.tick()
        write()
        #expect(replies.count == 2 && replies.allSatisfy { "\($0)".contains("still waits") })
        try answer(waiting, .done)
        write()
        #expect(replies.count == 3 && sent.last?.session != waiting?.session)
    }

    @Test func oneStalledWriteDoesNotExhaustSessionOutcomeLimit() throws {
        let (clock, leader) = (try LoneShard(), NodeID(rawValue: 2))
        var sent: [SessionCommand] = []
        var sessions = Sessions()
        let clients = ShardClients(clock.server.settings, clock) { message, _ in
            if case .propose(_, _, _, let bytes) = message, let command = try? SessionCommand(bytes: bytes) { sent.append(command) }
        }
        var waiting: SessionCommand?
        func apply(_ command: SessionCommand) {
            var outcome = Outcome.done
            switch sessions.admit(command, stamp: 0) {
            case .knownOutcome(let knownOutcome): outcome = knownOutcome
            case .needsApplying(let index): sessions.keep(.done, of: command, at: index)
            }
            clients.received(.outcome(session: command.session, sequence: command.sequence, outcome), from: leader)
        }
        func write(_ key: String, on connection: UInt64, completion: @escaping (ServiceReply) -> Void) {
            clients.execute(.mutation(set(key, "1")), of: ConnectionID(rawValue: connection), completion: completion)
            clients.flushBatchedWrites()
            while !sent.isEmpty, case let command = sent.removeFirst() {
                if command.mutation.keys.all == [bytes("slow")] { waiting = command } else { apply(command) }
            }
        }
        clients.raiseFeatureLevel(to: .newest)
        clients.raiseFeatureLevel(to: .floor)
        clients.updateLeader(leader, isNotMember: false)
        var replies: [ServiceReply] = []
        write("slow", on: 5) { replies.append($0) }
        for _ in 0..<3 * Sessions.sequenceDistanceMax { write("k", on: 6) { replies.append($0) } }
        let slow = try #require(waiting)
        #expect(try Sessions(records: sessions.records) == sessions)
        apply(slow)
        #expect(replies == Array(repeating: .outcome(.done), count: 3 * Sessions.sequenceDistanceMax + 1))
        #expect(try Sessions(records: sessions.records) == sessions)
        #expect(sessions.admit(slow, stamp: 0) == .knownOutcome(.done), "a second copy is not applied")
        write("k", on: 6) { _ in }
        #expect(sessions.admit(slow, stamp: 0) == .knownOutcome(.failed(.alreadyAnswered)))
    }
}
