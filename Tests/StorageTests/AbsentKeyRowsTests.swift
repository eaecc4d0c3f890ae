import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

/// Tests that `WATCH` survives a restart of the replicas.
@Suite struct AbsentKeyRowsTests {
    private let replicas = Replicas()
    private let versions = Query.modifiedSlots(keys: [bytes("kept"), bytes("written")])

    /// Opens the replica, applies the entries, and returns the versions.
    private func run(_ entries: [SlottedEntry]) throws -> Outcome? {
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        defer { replica.close() }
        if let last = entries.last {
            replica.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: last.slot))
            replica.table.apply(entries)
        }
        replica.table.read([versions])
        return recorder.seen.answers.last
    }

    @Test func watchVersionsOfAbsentKeysArePersistedAndRemoved() throws {
        let version: Int64 = 1 << 62 | 2
        #expect(try run([opening, entry(2, .watchAbsent(keys: [bytes("kept"), bytes("written")]))]) == .integers([version, version]))
        #expect(try run([]) == .integers([version, version]))
        #expect(try run([set(3, "written", "1"), entry(4, .write(DeleteKeys(keys: [bytes("written")])))]) == .integers([version, 0]))
        #expect(try run([]) == .integers([version, 0]))
        #expect(try shell(replicas.tablePath(), "SELECT count(*) FROM absent_keys") == "1")
    }

    @Test func tableWithACorruptWatchVersionIsRebuilt() throws {
        let before = try run([opening, entry(2, .watchAbsent(keys: [bytes("kept")]))])
        _ = try shell(replicas.tablePath(), "UPDATE absent_keys SET version = version + 1")
        #expect(try run([]) == before)
    }

    @Test func logViewShowsTheWritesOfAScriptWithPreconditions() throws {
        let write = Mutation.write(SetString(key: bytes("a"), value: bytes("1")))
        let effects = Transaction(conditions: [], commands: [.mutation(write)], reply: []).with(preconditions: Preconditions(time: 1))
        _ = try run([opening, entry(2, .watchAbsent(keys: [bytes("kept")])), entry(3, .transaction(effects))])
        #expect(try shell(replicas.ledgerPath, "SELECT slot, operation, key, value FROM log_writes") == "3|set|a|1")
    }
}
