import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import Testing

struct SessionOrderTests {
    @Test func aLeaderForgetsIdleSessionsAndKeepsThoseInFlight() {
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
}
