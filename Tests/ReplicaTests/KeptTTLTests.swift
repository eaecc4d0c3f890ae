import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import Testing

/// Tests `SET … KEEPTTL` on a key that is not a string.
@Suite struct KeptTTLTests {
    private func expiry(after mutation: Mutation) throws -> Outcome? {
        let shard = try LoneShard()
        shard.run()
        _ = shard.ask(.request("SADD key member"))
        _ = shard.ask(.request("PEXPIREAT key 4200000000000"))
        _ = shard.ask(mutation)
        let reply = shard.ask(.transaction(Transaction(conditions: [], commands: [.query(.request("PEXPIRETIME key"))])))
        return if case .outcome(.transaction(let outcomes?))? = reply { outcomes.first } else { nil }
    }

    @Test(arguments: ["SET key value KEEPTTL", "SET key value XX KEEPTTL", "MSETEX 1 key value KEEPTTL"])
    func keepTTLPreservesTheTTLOfAReplacedCollection(request: String) throws {
        let kept = try #require(try expiry(after: .request("SADD key other")))
        #expect(try expiry(after: .request("SET key value")) != kept)
        #expect(try expiry(after: .request(request)) == kept)
        let transaction = Transaction(conditions: [], commands: [.mutation(.request(request))])
        #expect(try expiry(after: .transaction(transaction)) == kept)
    }

    /// Logs of release 0.2.0 have the uncorrected write.
    @Test func keepTTLInOldLogEntryStillDropsCollectionsTTL() throws {
        var table = ShardTable()
        for request in ["SADD key member", "PEXPIREAT key 4200000000000", "SET key value KEEPTTL"] { try table.run(.request(request)) }
        #expect(try table.table.answer(.request("PEXPIRETIME key")) == table.table.answer(.request("PTTL key")))
    }
}
