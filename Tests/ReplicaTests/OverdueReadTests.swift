import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import Testing

/// Reads that wait at a busy table.
@Suite struct OverdueReadTests {
    private let shard: LoneShard

    init() throws {
        shard = try LoneShard()
        shard.run()
        shard.holdsReads = true
    }

    @Test func resentReadRunsOnce() {
        var reply: ServiceReply?
        let count = shard.queries.count
        shard.server.execute(.query(.get(key: [1])), isLocal: false) { reply = $0 }
        shard.run(for: .milliseconds(3500))
        #expect(shard.queries.count == count + 1)
        shard.tell(.readsAnswered([.value([2])]))
        #expect(reply == .outcome(.value([2])))
    }

    @Test func onlyOtherConnectionsOvertakeAPendingTableRead() {
        var answered: [UInt64] = []
        for connection: UInt64 in [1, 1, 2] {
            shard.server.execute(.query(.get(key: [1])), isLocal: false, connection: ConnectionID(rawValue: connection)) { _ in
                answered.append(connection)
            }
            shard.run(for: .milliseconds(10))
        }
        #expect(answered == [2])
    }

    @Test func tableStallIsReportedUntilAReadIsAnswered() {
        shard.run(for: .milliseconds(6000))
        for _ in 0..<2 { shard.server.execute(.query(.get(key: [1])), isLocal: false) { _ in } }
        shard.run(for: .milliseconds(4000))
        #expect(shard.server.report.tableStallDuration == nil)
        shard.run(for: .milliseconds(2000))
        #expect(shard.server.report.tableStallDuration != nil)
        shard.tell(.readsAnswered([.value(nil)]))
        #expect(shard.server.report.tableStallDuration == nil)
    }

    @Test func connectionsTakeTurnsWithLongReads() {
        func read(_ key: String, on connection: UInt64) {
            shard.server.execute(.query(.request("LRANGE \(key) 0 -1")), isLocal: false, connection: ConnectionID(rawValue: connection)) {
                _ in
            }
            shard.run(for: .zero)
        }
        var answeredCount = shard.queries.count
        func refuseAllAsLong() {
            let count = shard.queries.count - exchange(&answeredCount, with: shard.queries.count)
            shard.server.handleStorageEvent(.readsAnswered(Array(repeating: .failed(.takesLong), count: count)))
        }
        shard.answersInline = false
        for _ in 0..<100 { read("a", on: 1) }
        #expect(shard.queries.count - answeredCount == 16, "a connection has only a few places at the table")
        read("b", on: 2)
        for _ in 1...3 {
            refuseAllAsLong()
            shard.server.handleStorageEvent(.longReadAnswered(.values([])))
            shard.run(for: .zero)
        }
        #expect(shard.longReads.flatMap(\.keys.all) == ["a", "b", "a"].map(bytes))
    }

    @Test func readsThatWouldEndAfterTheirTimeoutAreDropped() {
        var replies: [ServiceReply] = []
        func read(_ count: Int, thenWait milliseconds: Int64) {
            for _ in 0..<count { shard.server.execute(.query(.get(key: [1])), isLocal: false) { replies.append($0) } }
            shard.run(for: .milliseconds(milliseconds))
        }
        read(4, thenWait: 3200)
        shard.server.handleStorageEvent(.readsAnswered([.value(nil)]))
        #expect(shard.keptReadCounts.isEmpty)
        read(1, thenWait: 480)
        shard.server.handleStorageEvent(.readsAnswered([.value(nil)]))
        #expect(shard.keptReadCounts == [1])
        shard.server.handleStorageEvent(.readsDropped(2))
        shard.server.handleStorageEvent(.readsAnswered([.value([5])]))
        let areBusy = replies.map { if case .failed(.busy) = $0 { true } else { false } }
        #expect(areBusy == [false, false, true, true, false] && replies.last == .outcome(.value([5])))
    }
}
