import DecreeCommands
import DecreeRandomness
import DecreeRows
import DecreeShardState
import Testing

private let second = Database(1) ?? .first
private let last = Database(15) ?? .first

@Suite struct DatabaseTests {
    @Test func storedKeyEncodesItsDatabaseAndSortsNextToItsName() {
        #expect(Database(16) == nil && Database(-1) == nil)
        for name in [[], bytes("a"), [0], [0xFF], [0x00, 0xFF, 0x64, 0x62, 0xFF], [UInt8](repeating: 1, count: 9)] {
            #expect(Database.first.stored(name) == name)
            for database in [second, last] {
                let key = database.stored(name)
                #expect(Database(of: key) == database && Database.name(of: key) == name)
                #expect(Database(of: name) == .first && Database.name(of: name) == name)
                // So it belongs to the same shard.
                #expect(name.lexicographicallyPrecedes(key) && key.lexicographicallyPrecedes(name + [0, 0xFF, 0xFF]))
            }
        }
    }

    @Test func databaseSizesRoundTripThroughText() throws {
        var sizes = OtherDatabaseKeyCounts()
        #expect(sizes.description == "" && OtherDatabaseKeyCounts("") == sizes)
        for _ in 0..<3 { sizes.add(1, of: last.stored(bytes("a"))) }
        sizes.add(1, of: second.stored(bytes("a")))
        sizes.add(1, of: bytes("a"))
        #expect(sizes.description == "1:1 15:3" && OtherDatabaseKeyCounts("1:1 15:3") == sizes && sizes.total == 4)
        for text in ["x", "1", "0:3", "16:1", "1:x", "1:2:3"] { #expect(OtherDatabaseKeyCounts(text) == nil, "\(text)") }
        sizes.add(-3, of: last.stored([]))
        sizes.add(-1, of: second.stored([]))
        #expect(sizes == OtherDatabaseKeyCounts())
    }

    /// Each database is compared with a shard that has nothing else.
    @Test(arguments: 0..<40 as Range<UInt64>) func databasesAreIsolatedFromEachOther(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var shared = try Shard()
        var alone = [try Shard(), try Shard(), try Shard()]
        let databases = [Database.first, second, last]
        for round in 0..<60 {
            let place = Int.random(in: 0..<3, using: &random)
            var twin = random
            let (database, mutation) = (databases[place], random.mutation())
            // Transactions are skipped: the shards' slots differ, and so do the watched versions.
            if case .transaction = mutation { continue }
            let isEmptied = mutation == .write(Flush())
            let outcome = try shared.run(isEmptied ? .write(Flush(database: database)) : twin.mutation(in: database))
            #expect(outcome == (try alone[place].run(mutation)), "seed \(seed), round \(round)")
            for (database, shard) in zip(databases, alone) {
                let text = "seed \(seed), round \(round), database \(database.number)" as Comment
                let size = try shared.table.answer(.databaseSizes)
                guard case .integers(let sizes) = size, case .integer(let count) = try shard.table.answer(.count) else {
                    Issue.record(text)
                    return
                }
                #expect(sizes[Int(database.number)] == count, text)
                guard case .page(0, let keys) = try shared.table.answer(.scan(after: 0, count: 100, pattern: nil, in: database)),
                    case .page(0, let others) = try shard.table.answer(.scan(after: 0, count: 100, pattern: nil))
                else {
                    Issue.record(text)
                    return
                }
                #expect(Set(keys) == Set(others), text)
                guard case .value(let key) = try shared.table.answer(.randomKey(seed: seed, in: database)) else { continue }
                #expect(keys.isEmpty ? key == nil : keys.contains(key ?? []), text)
            }
        }
    }

    @Test func flushdbInTransactionEmptiesOnlyItsDatabase() throws {
        var shard = try Shard()
        for key in [bytes("a"), second.stored(bytes("a")), second.stored(bytes("b"))] {
            try shard.run(.write(SetString(key: key, value: bytes("1"))))
        }
        let outcome = try shard.run(
            .transaction(
                Transaction(
                    conditions: [],
                    commands: [
                        .mutation(.write(Append(key: second.stored(bytes("c")), value: bytes("1")))), .query(.databaseSizes),
                        .mutation(.write(Flush(database: second))),
                        .query(.read(CountExisting(keys: ["a", "b", "c"].map { second.stored(bytes($0)) }))),
                        .query(.read(CountExisting(keys: [bytes("a")]))), .query(.count),
                    ])))
        let sizes = Outcome.integers([1, 3] + [Int64?](repeating: 0, count: 14))
        #expect(outcome == .transaction([.integer(1), sizes, .done, .integer(0), .integer(1), .integer(1)]))
        #expect(try shard.table.answer(.scan(after: 0, count: 10, pattern: nil, in: nil)) == .page(next: 0, keys: [bytes("a")]))
    }
}
