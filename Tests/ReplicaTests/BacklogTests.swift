import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeShardState
import Testing

/// A node's writes to a leader that the test plays.
@Suite struct BacklogTests {
    @Test(arguments: [false, true]) func aTimeoutCountsFromTheLastAnswerBeforeItsCommand(areDeferred: Bool) throws {
        let (clock, leader) = (try LoneShard(), NodeID(rawValue: 2))
        var session = SessionID.none
        var replies: [ServiceReply] = []
        let clients = ShardClients(clock.server.settings, clock) { message, _ in
            if case .propose(let sent, _, _, _) = message { session = sent }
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
        clients.leaderIs(leader, isNotMember: false)
        for _ in 2...11 { clients.execute(.mutation(set("k", "1")), of: .node) { replies.append($0) } }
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
}
