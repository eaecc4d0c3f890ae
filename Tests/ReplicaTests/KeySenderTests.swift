import KeyValue
import Paxos
import Replica
import Sharding
import Testing

/// Both shards are tables in memory. Each thing that the sender asks for waits until the test lets it happen.
@Suite("Keys on their way to another shard")
struct KeySenderTests {
    private static let key = Array("m".utf8)

    /// Elements of a deleted collection stay in the table for a while. They belong to no key.
    /// Where many other keys have changed too, the key is read again before its former elements are through.
    @Test(arguments: [0, 2_000]) func aKeyThatWasMadeAnewGetsNothingOfItsFormerElements(otherKeys: Int) throws {
        let move = try Move()
        try move.source.run(.collection(CollectionCommand(.setAdd, [Self.key], items: (0..<40).map { Array("old \($0)".utf8) })))
        move.sender.start()
        #expect(try move.run { try !move.target.elements(of: Self.key).isEmpty })
        try #require(try move.target.elements(of: Self.key).count < 40, "it is on its way")

        move.deleted = move.source.table
        #expect(try move.source.run(.delete(keys: [Self.key])) == .integer(1), "its shard has not handed it over yet")
        #expect(try move.source.run(.collection(CollectionCommand(.setAdd, [Self.key], items: [Array("new".utf8)]))) == .integer(1))
        let elements = try move.source.elements(of: Self.key)
        let keys = [Self.key] + (0..<otherKeys).map { Array("m\($0)".utf8) }
        move.sender.changed(KeyChanges(keys.map { KeyChange(key: $0, events: []) }))
        #expect(move.run { move.sender.stage == .finished })
        #expect(try move.target.elements(of: Self.key) == elements)
    }

    /// From then on nobody can write the keys until the rest is copied.
    @Test func aLargeCollectionIsCopiedBeforeItsKeyIsHandedOver() throws {
        let move = try Move()
        try move.source.run(.collection(CollectionCommand(.setAdd, [Self.key], items: (0..<40).map { Array("member \($0)".utf8) })))
        move.sender.start()
        #expect(move.run { move.sender.stage == .handingOver })
        #expect(try move.target.elements(of: Self.key).count == 40)
    }

    /// One key and one element change again before each step, until their shard refuses writes.
    @Test func whatChangesAllTheTimeDoesNotKeepTheOthersWaiting() throws {
        let move = try Move()
        let hot = Array("m0".utf8)
        for number in 0..<2_000 {
            try move.source.run(.set(key: Array("m\(number)".utf8), value: [1], condition: .always, returnsPrevious: false))
        }
        try move.source.run(.collection(CollectionCommand(.setAdd, [Self.key], items: (0..<40).map { Array("member \($0)".utf8) })))
        let collection = try #require(try move.source.table.rows.collection(of: Self.key))
        let place = try #require(try move.source.elements(of: Self.key).first?.place)
        move.sender.start()
        let isFinished = move.run {
            let element = ElementChange(collection: collection.id, place: place)
            if move.sender.stage != .handingOver {
                move.sender.changed(KeyChanges([KeyChange(key: hot, events: [])], elements: [element]))
            }
            return move.sender.stage == .finished
        }
        #expect(isFinished)
        #expect(try move.target.table.answer(.count) == .integer(2_001))
        #expect(try move.target.elements(of: Self.key).count == 40)
    }

    @Test(arguments: [false, true]) func aWatchedKeyCountsAsChangedOnlyIfItWasWritten(isCollection: Bool) throws {
        func write(_ number: Int) -> Mutation {
            let items = (0..<40).map { Array("\(number) \($0)".utf8) }
            return isCollection
                ? .collection(CollectionCommand(.setAdd, [Self.key], items: items))
                : .set(key: Self.key, value: items[0], condition: .always, returnsPrevious: false)
        }
        let (move, watch) = (try Move(), Query.modifiedSlots(keys: [Self.key]))
        var seen: [Outcome] = []
        for number in 0..<30 {
            try move.source.run(write(number))
            seen.append(try move.source.table.answer(watch))
        }
        move.sender.start()
        #expect(move.run { move.sender.stage == .finished })
        #expect(try move.target.table.answer(watch) == seen.last)
        for number in 30..<60 {
            try move.target.run(write(number))
            #expect(try !seen.contains(move.target.table.answer(watch)))
        }
    }

    /// It was restored from a backup, for example.
    @Test func aShardThatServesKeysWithoutThisOneGetsNone() throws {
        let move = try Move()
        let other = KeyBounds(lower: Self.key, upper: nil)
        try move.target.run(.transfer(.prepare(attempt: 1, other)))
        try move.target.run(.transfer(.open(attempt: 1, time: 0, slotsBefore: 0)))
        try move.source.run(.set(key: Self.key, value: [1], condition: .always, returnsPrevious: false))
        move.sender.start()
        #expect(move.run { move.sender.refusal == .shardNotEmpty })
        #expect(move.isIdle)
        #expect(try move.source.table.answer(.get(key: Self.key)) == .value([1]))
    }
}

private final class Move: TimingPort {
    private static let receiver = ShardID(name: "new")

    var source = Table()
    var target = Table()
    /// The source before something was deleted, whose elements are still there.
    var deleted: ReferenceTable?
    private(set) var sender: KeySender!
    private var pending: [() -> Void] = []
    private(set) var now = Instant.zero

    init() throws {
        let shard = ShardDescription(id: Self.receiver, name: "new", keys: try KeyRange(text: "m*"), preferredLeader: nil)
        let access = KeySender.Access(
            write: { [unowned self] mutation, completion in
                pending.append { [unowned self] in completion(reply { try self.source.run(mutation) }) }
            },
            read: { [unowned self] query, completion in pending.append { [unowned self] in completion(reply { try self.read(query) }) } },
            receiver: { [unowned self] command, completion in
                guard case .mutation(let mutation) = command else { return }
                pending.append { [unowned self] in completion(reply { try self.target.run(mutation) }) }
            })
        sender = KeySender(shard, access, self, elementsAtOnce: 10)
    }

    var isIdle: Bool { pending.isEmpty && sender.deadline == .distantFuture }

    /// Lets one thing happen after the other until `isReached`, or for a bounded number of steps.
    func run(until isReached: () throws -> Bool) rethrows -> Bool {
        for _ in 0..<1_000 {
            if try isReached() { return true }
            if pending.isEmpty {
                now = max(now, min(sender.deadline, now + .milliseconds(1_000)))
                sender.tick()
            } else {
                pending.removeFirst()()
            }
        }
        return false
    }

    private func reply(_ outcome: () throws -> Outcome) -> ServiceReply {
        do { return .outcome(try outcome()) } catch {
            Issue.record(error)
            return .failed(.unavailable("the table failed"))
        }
    }

    private func read(_ query: Query) throws -> Outcome {
        let outcome = try source.table.answer(query)
        guard let deleted, case .transaction(let parts?) = outcome, case .transaction(let former?) = try deleted.answer(query) else {
            return outcome
        }
        return .transaction(zip(parts, former).map { $0 == .values([]) ? $1 : $0 })
    }

    var stamp: Stamp { .zero }
    func random() -> UInt64 { 4 }
    func requestTurn() {}
    func wake(at instant: Instant) {}
}

/// A shard with one client.
private struct Table {
    private static let session = SessionID(node: 1, random: 7)

    private(set) var table = ReferenceTable()
    private var sequence: UInt64 = 0

    init() { _ = try? send(.openSession(timeToLive: 10_000)) }

    @discardableResult
    mutating func run(_ mutation: Mutation) throws -> Outcome {
        sequence += 1
        return try send(mutation)
    }

    func elements(of key: [UInt8]) throws -> [Element] {
        guard let collection = try table.rows.collection(of: key) else { return [] }
        return table.rows.elements(in: ElementRange(from: [0], to: [255]), of: collection.id, limit: 1_000)
    }

    private mutating func send(_ mutation: Mutation) throws -> Outcome {
        let command = SessionCommand(
            session: Self.session, sequence: sequence, answeredBelow: max(sequence, 1), previous: 0, mutation: mutation, time: 0)
        return try table.apply(command, slot: table.appliedUpTo + 1, stamp: 1_000)
    }
}
