import DecreeRESP
import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import Testing

/// Commands and answers that are too large for a message.
@Suite struct SizeTests {
    private let key: [UInt8] = Array("jobs".utf8)
    private let remoteSession = SessionID(node: 2, random: 5)

    private func makeShard(supportedLevel: FeatureLevel = .newest) throws -> LoneShard {
        var limits = ShardLimits()
        limits.encodedCommandBytesMax = 1000
        (limits.remoteReadAnswerBytesMax, limits.remoteWriteAnswerBytesMax) = (500, 500)
        let shard = try LoneShard(limits: limits, supportedLevel: supportedLevel)
        shard.run()
        return shard
    }

    private func bytes(_ count: Int, _ byte: UInt8 = 7) -> [UInt8] { Array(repeating: byte, count: count) }

    private func set(_ key: [UInt8], _ value: [UInt8]) -> Mutation {
        .write(SetString(key: key, value: value))
    }

    private func read(_ query: Query, from shard: LoneShard) -> ServiceReply? {
        var reply: ServiceReply?
        shard.server.execute(.query(query), isLocal: false) { reply = $0 }
        shard.run()
        return reply
    }

    /// Proposes as a node without a replica does, and returns the leader's last message.
    private func propose(_ mutation: Mutation, sequence: UInt64, to shard: LoneShard) -> ServiceMessage? {
        let command = SessionCommand(session: remoteSession, sequence: sequence, answeredBelow: sequence, mutation: mutation)
        shard.hear(.propose(session: remoteSession, sequence: sequence, previous: 0, command: command.bytes), from: 2)
        return shard.sent.last?.message
    }

    @Test func oversizedWriteIsRefusedAndTheShardKeepsServing() throws {
        let shard = try makeShard()
        let entry = Mutation.request("XADD ? * a b", [key])
        let library = FunctionLibrary(name: key, source: bytes(1000), functions: [])
        let mutations: [Mutation] = [
            .transaction(Transaction(conditions: [], commands: Array(repeating: .mutation(entry), count: 14))),
            .changeLibraries(.load([library], .append)), .procedure(Procedure(requests: [CopiedArguments([bytes(1000)])], keys: [key])),
        ]
        for mutation in mutations {
            guard case .failed(.tooLarge(let text))? = shard.ask(mutation) else {
                Issue.record("no refusal of \(mutation)")
                continue
            }
            #expect(text.hasSuffix("bytes is over the limit of 1000: nothing happened, split it"))
        }
        #expect(shard.ask(.write(Increment(key: key, by: 1))) == .outcome(.integer(1)))
    }

    @Test func sizeLimitAppliesToTheEncodedCommand() throws {
        let shard = try makeShard()
        // The header has 36 bytes, the flags 1, and the value's length 2.
        let fitting = 1000 - 39 - key.count
        #expect(shard.ask(set(key, bytes(fitting))) == .outcome(.set(isApplied: true, previous: nil)))
        let text = "an encoded write of 1001 bytes is over the limit of 1000: nothing happened, split it"
        #expect(shard.ask(set(key, bytes(fitting + 1))) == .failed(.tooLarge(text)))
    }

    @Test func theLargestLibraryCanBeCopiedByASplit() throws {
        let shard = try makeShard()
        let changes = (900...1000).reversed().map {
            LibraryChange.load([FunctionLibrary(name: key, source: bytes($0), functions: [])], .replace)
        }
        let largest = try #require(changes.first { shard.ask(.changeLibraries($0)) == .outcome(.done) })
        #expect(shard.ask(.transfer(.libraries(attempt: 1, largest))) == .outcome(.failed(.transferOutdated)))
    }

    @Test func leaderRefusesAnOversizedForwardedWrite() throws {
        let shard = try makeShard()
        _ = propose(.openSession(timeToLive: .max), sequence: 1, to: shard)
        #expect(propose(set(key, bytes(1000)), sequence: 2, to: shard) == .refused(session: remoteSession, sequence: 2, .busy))
        #expect(read(.get(key: key), from: shard) == .outcome(.value(nil)))
    }

    @Test(arguments: [Collection.Kind.list, .set, .sortedSet, .hash])
    func popWithAnOversizedAnswerRemovesNothing(kind: Collection.Kind) throws {
        let shard = try makeShard()
        let members = (1...3).map { bytes(200, $0) }
        let names: [[UInt8]] = [[1], [2], [3]]
        let (fill, count): (Mutation, Query) =
            switch kind {
            case .list: (.request("LPUSH jobs ?", members), .request("LLEN jobs"))
            case .set: (.request("SADD jobs ?", members), .request("SCARD jobs"))
            case .sortedSet: (.request("ZADD jobs ?", members.flatMap { [Array("0".utf8), $0] }), .request("ZCARD jobs"))
            default: (.request("HSET jobs ?", zip(names, members).flatMap { [$0, $1] }), .request("HLEN jobs"))
            }
        func pop(_ count: Int) -> Mutation {
            switch kind {
            case .list: .request("LPOP jobs \(count)")
            case .set: .request("SPOP jobs \(count)")
            case .sortedSet: .request("ZPOPMIN jobs \(count)")
            default: .request("HGETDEL jobs FIELDS \(count) ?", Array(names.prefix(count)))
            }
        }
        let refusal = Outcome.failed(.answersTooLarge)
        _ = shard.ask(fill)
        _ = propose(.openSession(timeToLive: .max), sequence: 1, to: shard)
        #expect(propose(pop(3), sequence: 2, to: shard) == .outcome(session: remoteSession, sequence: 2, refusal))
        let transaction = Transaction(conditions: [], commands: [.mutation(pop(3))])
        #expect(propose(.transaction(transaction), sequence: 3, to: shard) == .outcome(session: remoteSession, sequence: 3, refusal))
        #expect(read(count, from: shard) == .outcome(.integer(3)))
        _ = propose(pop(2), sequence: 4, to: shard)
        #expect(read(count, from: shard) == .outcome(.integer(1)))
        _ = shard.ask(fill)
        _ = shard.ask(pop(3))
        #expect(read(count, from: shard) == .outcome(.integer(kind == .list ? 1 : 0)), "the node's own table answers, and no message")
    }

    @Test func theLongestKeyWorksInEveryDatabase() throws {
        let long = try #require(Database(15)).stored(bytes(SessionCommand.keyBytesMax))
        let shard = try LoneShard()
        #expect(shard.ask(set(long, [1])) == .outcome(.set(isApplied: true, previous: nil)))
        #expect(shard.ask(.write(GetAndDelete(key: long))) == .outcome(.value([1])))
    }
}
