import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import Testing

struct SessionOrderTests {
    @Test func leaderEvictsIdleSessionsButNotThoseWithWritesInFlight() {
        var order = SessionOrder(ballot: Ballot(round: 1, node: NodeID(rawValue: 1)))
        let busy = SessionID(node: 1, random: 1)
        for number in 1...UInt64(3 * Sessions.sessionsMax) {
            let session = SessionID(node: 2, random: number)
            order.recordProposed(1, of: session)
            order.recordApplied(AppliedCommand(session: session, sequence: 1, outcome: .done))
            if number == 10 { order.recordProposed(7, of: busy) }
        }
        let knowsIdleSession = order.mayPropose(after: 1, in: SessionID(node: 2, random: 1))
        let knowsBusySession = order.isInFlight(7, of: busy)
        #expect(!knowsIdleSession)
        #expect(knowsBusySession)
    }

    @Test func retryOfALongTransactionKeepsLaterCommandsInFlight() {
        var order = SessionOrder(ballot: .zero)
        let session = SessionID(node: 1, random: 1)
        func inFlight() -> [UInt64] { (1...4).filter { order.isInFlight($0, of: session) } }
        for sequence: UInt64 in 1...3 { order.recordProposed(sequence, of: session) }
        order.recordApplied(AppliedCommand(session: session, sequence: 1, outcome: .failed(.takesLong)))
        #expect(inFlight() == [2, 3])
        order.recordProposed(1, of: session)
        #expect(inFlight() == [1, 2, 3])
        for sequence: UInt64 in [2, 3, 1] { order.recordApplied(AppliedCommand(session: session, sequence: sequence, outcome: .done)) }
        #expect(inFlight() == [])
    }
}
