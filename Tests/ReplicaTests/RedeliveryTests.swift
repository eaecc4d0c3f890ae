import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import Testing

/// A consumer reads its pending entries again.
@Suite struct RedeliveryTests {
    private func read(count: Int? = nil, as consumer: String = "ada") -> Mutation {
        .request("XREADGROUP GROUP group \(consumer) \(count.map { "COUNT \($0)" } ?? "") STREAMS stream 0")
    }

    /// Three entries have been pending for a minute.
    private func shard() throws -> LoneShard {
        let shard = try LoneShard()
        shard.run()
        for number in 1...3 { _ = shard.ask(.request("XADD stream \(number)-0 a b")) }
        _ = shard.ask(.request("XGROUP CREATE stream group 0 ENTRIESREAD 0"))
        _ = shard.ask(.request("XREADGROUP GROUP group ada STREAMS stream >"))
        shard.run(for: .milliseconds(60_000))
        return shard
    }

    /// A transaction goes through the log, and so reads at the log's time.
    private func rows(_ shard: LoneShard, _ question: String) -> [Outcome] {
        let reply = shard.ask(.transaction(Transaction(conditions: [], commands: [.query(.request(question))])))
        guard case .outcome(.transaction(let outcomes?))? = reply, case .items(let rows)? = outcomes.first else { return [] }
        return rows
    }

    /// Returns each pending entry's delivery count, and whether it is idle.
    private func pending(_ shard: LoneShard) -> [String] {
        rows(shard, "XPENDING stream group - + 10").map { row in
            guard case .items(let parts) = row, case .integer(let idle) = parts[2], case .integer(let count) = parts[3] else { return "?" }
            return "\(count) \(idle >= 60_000 ? "idle" : "fresh")"
        }
    }

    @Test func eachEntryThatIsReturnedCountsAsDelivered() throws {
        let shard = try shard()
        _ = shard.ask(read(count: 2))
        #expect(pending(shard) == ["2 fresh", "2 fresh", "1 idle"])
        _ = shard.ask(.transaction(Transaction(conditions: [], commands: [.mutation(read(count: 1))])))
        #expect(pending(shard) == ["3 fresh", "2 fresh", "1 idle"])
    }

    @Test func aDeletedEntryIsNotDelivered() throws {
        let shard = try shard()
        _ = shard.ask(.request("XDEL stream 2-0"))
        _ = shard.ask(read())
        #expect(pending(shard) == ["2 fresh", "1 idle", "2 fresh"])
    }

    @Test func pendingReadCreatesTheConsumer() throws {
        let shard = try shard()
        _ = shard.ask(read(as: "bob"))
        #expect(rows(shard, "XINFO CONSUMERS stream group").count == 2)
    }

    /// Logs of release 0.2.0 have the uncorrected read.
    @Test func pendingReadInOldLogEntryCreatesNoConsumer() throws {
        var table = ShardTable()
        for request in ["XADD stream 1-0 a b", "XGROUP CREATE stream group 0"] { try table.run(.request(request)) }
        try table.run(read())
        #expect(try table.table.answer(.request("XINFO CONSUMERS stream group")) == .items([]))
    }
}
