import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import Testing

/// Tests `SET … KEEPTTL` on a key that is not a string.
@Suite struct KeptTTLTests {
    private func expiry(after mutation: Mutation, at level: FeatureLevel) throws -> Outcome? {
        let shard = try LoneShard(supportedLevel: level)
        shard.run()
        _ = shard.ask(.request("SADD key member"))
        _ = shard.ask(.request("PEXPIREAT key 4200000000000"))
        _ = shard.ask(mutation)
        let reply = shard.ask(.transaction(Transaction(conditions: [], commands: [.query(.request("PEXPIRETIME key"))])))
        return if case .outcome(.transaction(let outcomes?))? = reply { outcomes.first } else { nil }
    }

    @Test(arguments: ["SET key value KEEPTTL", "SET key value XX KEEPTTL", "MSETEX 1 key value KEEPTTL"])
    func keepTTLPreservesTheTTLOfAReplacedCollection(request: String) throws {
        let kept = try #require(try expiry(after: .request("SADD key other"), at: .v3))
        #expect(try expiry(after: .request("SET key value"), at: .v3) != kept)
        #expect(try expiry(after: .request(request), at: .v3) == kept)
        let transaction = Transaction(conditions: [], commands: [.mutation(.request(request))])
        #expect(try expiry(after: .transaction(transaction), at: .v3) == kept)
    }

    @Test func keepTTLDropsACollectionsTTLBelowLevelThree() throws {
        let lost = try #require(try expiry(after: .request("SET key value"), at: .v2))
        #expect(try expiry(after: .request("SET key value KEEPTTL"), at: .v2) == lost)
    }

    @Test func correctedKeepTTLWriteNeedsLevelThree() {
        let write = Corrections.applied(to: SetString(key: [1], timeToLive: .unchanged).erased, atLevel: 3).operation
        let bytes = SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: .write(write)).bytes
        #expect(SessionCommand.isReadable(bytes, atLevel: 3) && !SessionCommand.isReadable(bytes, atLevel: 2))
    }
}
