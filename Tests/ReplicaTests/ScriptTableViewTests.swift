import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import Testing

@Suite struct ScriptTableViewTests {
    @Test func aScanLeavesOutKeysThatHaveExpiredSinceTheLastEntry() throws {
        var rows = MemoryRows()
        rows.put(bytes("expired"), [], expiry: .at(100), slot: 1)
        rows.put(bytes("lasting"), [], expiry: .at(101), slot: 1)
        rows.advance(to: 99)
        let limit = ScriptTimeLimit(baseLimit: .milliseconds(1000), extraTimeMax: .milliseconds(1000))
        let view = ScriptTableView(MemoryView(rows), StateMachine(), at: 100, level: .newest, timeLimit: limit)
        #expect(try view.answer(.scan(after: 0, count: 10, pattern: nil)) == .page(next: 0, keys: [bytes("lasting")]))
    }
}
