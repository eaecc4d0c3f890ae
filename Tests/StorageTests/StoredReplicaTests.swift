import DecreePaxos
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite struct StoredReplicaTests {
    private func stopped(_ entries: [SlottedEntry], chosenUpTo: UInt64) throws -> Replicas {
        let replicas = Replicas()
        let replica = try replicas.open()
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(3), entries: entries, chosenUpTo: Slot(chosenUpTo)))
        replica.close()
        return replicas
    }

    private func log(of all: [Replicas]) throws -> [SlottedEntry] {
        let (scratch, replicas) = (TemporaryDirectory(), try all.map { try StoredReplica(directory: $0.path) })
        let table = BackupTable(path: scratch.path + "/table", environment: .onRealFileSystem())
        let log = try ReplicaRestoreSource(of: replicas[0]).writeTableAndLog(
            to: table, logPath: scratch.path + "/log", with: Array(replicas.dropFirst()))
        var entries: [SlottedEntry] = []
        try log.forEachEntryBatch(through: log.lastSlot) { entries += $0 }
        withExtendedLifetime(scratch) {}
        return entries
    }

    @Test func restorePicksHighestBallotAcrossReplicasForUndecidedSlots() throws {
        let (third, fourth, sixth) = (set(3, "k", "new", round: 2), set(4, "l", "new", round: 3), set(6, "m", "new", round: 2))
        let first = try stopped([opening, set(2, "k", "chosen"), set(3, "k", "old"), fourth], chosenUpTo: 2)
        let second = try stopped([opening, set(2, "k", "chosen"), third, set(4, "l", "old"), sixth], chosenUpTo: 2)
        for order in [[first, second], [second, first]] {
            let entries = try log(of: order)
            try #require(entries.count == 6)
            #expect([entries[2], entries[3], entries[5]] == [third, fourth, sixth] && entries[4].entry.content == .noOperation)
        }
    }

    /// A salvage takes over only if the damage shows before the copy begins.
    @Test func chosenRowOverwrittenByUndecidedRowIsDetectedBeforeRestore() throws {
        let replicas = try stopped([opening, set(2, "k", "chosen"), set(3, "k", "chosen"), set(4, "k", "open")], chosenUpTo: 3)
        _ = try shell(replicas.ledgerPath, "UPDATE OR REPLACE log_rows SET place = place - 2 WHERE slot = 4")
        let replica = try StoredReplica(directory: replicas.path)
        let error = #expect(throws: StorageError.self) { try ReplicaRestoreSource(of: replica) }
        #expect(error?.kind == .damaged)
    }
}
