import KeyValue
import Paxos
import Replica
import Testing

/// A consumer reads its pending entries again.
@Suite struct RedeliveryTests {
    private func command(_ operation: CollectionCommand.Operation, _ numbers: [Int64], _ items: String...) -> CollectionCommand {
        CollectionCommand(operation, [Array("stream".utf8)], numbers: numbers, items: items.map { Array($0.utf8) })
    }

    private func read(count: Int64 = -1, as consumer: String = "ada") -> Mutation {
        .collection(command(.groupRead, [count, 0, 0, 0], "group", consumer))
    }

    /// Three entries have been pending for a minute.
    private func shard(at level: FeatureLevel) throws -> LoneShard {
        let shard = try LoneShard(supportedLevel: level)
        shard.run()
        for number: Int64 in 1...3 { _ = shard.ask(.collection(command(.streamAdd, [0, 2, number, 0], "a", "b"))) }
        _ = shard.ask(.collection(command(.groupCreate, [0, 0, 0, 0], "group")))
        _ = shard.ask(.collection(command(.groupRead, [-1, 0, -1, -1], "group", "ada")))
        shard.run(for: .milliseconds(60_000))
        return shard
    }

    /// A transaction goes through the log, and so reads at the log's time.
    private func rows(_ shard: LoneShard, _ question: CollectionCommand) -> [Outcome] {
        let reply = shard.ask(.transaction(Transaction(conditions: [], commands: [.query(.collection(question))])))
        guard case .outcome(.transaction(let outcomes?))? = reply, case .items(let rows)? = outcomes.first else { return [] }
        return rows
    }

    /// Of each pending entry how often it was delivered, and whether it is idle.
    private func pending(_ shard: LoneShard) -> [String] {
        rows(shard, command(.groupPending, [0, 0, -1, -1, 10, 0], "group")).map { row in
            guard case .items(let parts) = row, case .integer(let idle) = parts[2], case .integer(let count) = parts[3] else { return "?" }
            return "\(count) \(idle >= 60_000 ? "idle" : "fresh")"
        }
    }

    @Test func eachEntryThatIsReturnedCountsAsDelivered() throws {
        let shard = try shard(at: .third)
        _ = shard.ask(read(count: 2))
        #expect(pending(shard) == ["2 fresh", "2 fresh", "1 idle"])
        _ = shard.ask(.transaction(Transaction(conditions: [], commands: [.mutation(read(count: 1))])))
        #expect(pending(shard) == ["3 fresh", "2 fresh", "1 idle"])
    }

    @Test func aDeletedEntryIsNotDelivered() throws {
        let shard = try shard(at: .third)
        _ = shard.ask(.collection(command(.streamRemove, [2, 0])))
        _ = shard.ask(read())
        #expect(pending(shard) == ["2 fresh", "1 idle", "2 fresh"])
    }

    @Test(arguments: [FeatureLevel.replicatedSettings, .third]) func aNewConsumerIsCreated(level: FeatureLevel) throws {
        let shard = try shard(at: level)
        _ = shard.ask(read(as: "bob"))
        #expect(rows(shard, command(.streamDescribe, [2], "group")).count == (level == .third ? 2 : 1))
    }

    @Test func belowTheLevelTheReplyIsTheSameAndNothingChanges() throws {
        let (old, new) = (try shard(at: .replicatedSettings), try shard(at: .third))
        #expect(old.ask(read()) == new.ask(read()))
        #expect(pending(old) == ["1 idle", "1 idle", "1 idle"])
    }

    @Test func theNewOperationNeedsItsLevelAlsoInATransaction() {
        let again = Redelivery.counted(in: read(), atLevel: 3)
        #expect(again.neededLevel == 3 && read().neededLevel == 2)
        #expect(Mutation.transaction(Transaction(conditions: [], commands: [.mutation(again)])).neededLevel == 3)
    }
}
