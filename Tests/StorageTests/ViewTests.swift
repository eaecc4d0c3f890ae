import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite struct ViewTests {
    private let replicas = Replicas()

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
    @Test func operationsTableNamesEveryCommandKind() throws {
        try replicas.open().close()
        let kinds = (UInt8.min ... .max).filter { kind in
            do throws(CodingError) { _ = try SessionCommand(bytes: [SessionCommand.version, kind]) } catch {
                return error != .unknownKind(kind)
            }
            return true
        }
        let operations = (UInt8.min ... .max).filter { Catalog.write($0, isCollection: true) != nil }
        let wanted = kinds.map { Int($0) } + operations.map { 256 + Int($0) }
        let named = try shell(replicas.ledgerPath, "SELECT number FROM operations").split(separator: "\n").compactMap { Int($0) }
        #expect(Set(wanted).symmetricDifference(named).sorted() == [])
    }

    @Test func viewsShowFieldsOnlyUntilTheyExpire() throws {
        func expiry(_ key: String, _ field: String, _ time: Int64) -> Mutation { .request("HPEXPIREAT \(key) \(time) FIELDS 1 \(field)") }
        let changes: [Mutation] = [
            .request("HSET h a 1 b 2 c 3"), expiry("h", "a", 1000), expiry("h", "b", 2000),
            .request("HSET k a 1 b 2"), expiry("k", "a", 1000),
            .write(Expire(key: bytes("k"), .until(3000), condition: .always)),
            .request("HSET l a 1"), expiry("l", "a", 1000),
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

    @Test func keysViewShowsKeyEndingInDatabaseSuffixUnchanged() throws {
        let second = try #require(Database(1))
        let other = second.stored(bytes("a"))
        let changes = [other, Database.first.stored(other)].map { key -> Mutation in
            .write(SetString(key: key, value: []))
        }
        try withTable(of: changes) { (path: String) throws in
            let rows = try shell(path, "SELECT hex(key), database FROM keys ORDER BY id")
            #expect(rows == "61|1\n6100FF6462FF01|0")
        }
    }

    @Test func streamsViewShowsMaximalEntryIDs() throws {
        let changes: [Mutation] = [
            .request("XADD x \(UInt64.max - 1)-\(UInt64.max) a b"), .request("XGROUP CREATE x group 0 ENTRIESREAD 0"),
            .request("XREADGROUP GROUP group ada STREAMS x >"),
        ]
        try withTable(of: changes) { (path: String) throws in
            let rows = try shell(path, "SELECT id, fields FROM streams")
            #expect(rows == "18446744073709551614-18446744073709551615|1:a1:b")
        }
    }
}
