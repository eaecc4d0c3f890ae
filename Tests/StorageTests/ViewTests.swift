import KeyValue
import Paxos
import Storage
import Testing

@Suite struct ViewTests {
    private let replicas = Replicas()

    private func change(_ operation: CollectionCommand.Operation, _ key: String, _ numbers: [Int64], _ items: String...) -> Mutation {
        .collection(CollectionCommand(operation, [bytes(key)], numbers: numbers, items: items.map(bytes)))
    }

    private func withTable(of changes: [Mutation], _ body: (String) throws -> Void) throws {
        let replica = try replicas.open()
        let entries = [opening] + changes.enumerated().map { entry(UInt64($0.offset) + 2, $0.element) }
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(1), entries: entries, chosenUpTo: Slot(UInt64(entries.count))))
        replica.table.apply(entries)
        replicas.executor.runDelayed()
        replica.close()
        try body(replicas.tablePath())
    }

    /// A new command or operation needs a row in the ledger's table `operations`.
    @Test func everyKindAndOperationHasAName() throws {
        try replicas.open().close()
        let kinds = (UInt8.min ... .max).filter { kind in
            do throws(CodingError) { _ = try SessionCommand(bytes: [SessionCommand.version, kind]) } catch {
                return error != .unknownKind(kind)
            }
            return true
        }
        let operations = CollectionCommand.Operation.allCases.filter { !$0.isQuery }
        let wanted = kinds.map { Int($0) } + operations.map { 256 + Int($0.rawValue) }
        let named = try shell(replicas.ledgerPath, "SELECT number FROM operations").split(separator: "\n").compactMap { Int($0) }
        #expect(Set(wanted).symmetricDifference(named).sorted() == [])
    }

    @Test func fieldsThatExpireAreShownUntilThen() throws {
        func expiry(_ key: String, _ field: String, _ time: Int64) -> Mutation { change(.hashExpire, key, [3, time, 0], field) }
        let changes: [Mutation] = [
            change(.hashSet, "h", [0], "a", "1", "b", "2", "c", "3"), expiry("h", "a", 1000), expiry("h", "b", 2000),
            change(.hashSet, "k", [0], "a", "1", "b", "2"), expiry("k", "a", 1000),
            .expire(key: bytes("k"), .until(3000), condition: .always),
            change(.hashSet, "l", [0], "a", "1"), expiry("l", "a", 1000),
        ]
        try withTable(of: changes) { (path: String) throws in
            func views(at time: Int) throws -> String {
                try shell(
                    path,
                    """
                    UPDATE state SET time = \(time);
                    SELECT group_concat(key || field || value, ' ') FROM (SELECT * FROM hashes ORDER BY key, field);
                    SELECT key, value, substr(expires_at, 18) FROM keys ORDER BY key
                    """)
            }
            #expect(try views(at: 999) == "ha1 hb2 hc3 ka1 kb2 la1\nh|3 elements|\nk|2 elements|03.000\nl|1 elements|")
            #expect(try views(at: 1000) == "hb2 hc3 kb2\nh|2 elements|\nk|1 elements|03.000")
            #expect(try views(at: 3000) == "hc3\nh|1 elements|")
        }
    }

    @Test func aKeyThatLooksLikeOneOfAnotherDatabaseKeepsItsName() throws {
        let second = try #require(Database(1))
        let other = second.stored(bytes("a"))
        let changes = [other, Database.first.stored(other)].map { key -> Mutation in
            .set(key: key, value: [], condition: .always, returnsPrevious: false)
        }
        try withTable(of: changes) { (path: String) throws in
            let rows = try shell(path, "SELECT hex(key), database FROM keys ORDER BY id")
            #expect(rows == "61|1\n6100FF6462FF01|0")
        }
    }

    @Test func aStreamShowsItsEntriesWithAnyID() throws {
        let changes = [
            change(.streamAdd, "x", [0, 2, -2, -1], "a", "b"), change(.groupCreate, "x", [0, 0, 0, 0], "group"),
            change(.groupRead, "x", [-1, 0, -1, -1], "group", "ada"),
        ]
        try withTable(of: changes) { (path: String) throws in
            let rows = try shell(path, "SELECT id, fields FROM streams")
            #expect(rows == "18446744073709551614-18446744073709551615|1:a1:b")
        }
    }
}
