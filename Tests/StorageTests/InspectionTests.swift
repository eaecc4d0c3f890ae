import DecreePaxos
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

@Suite struct InspectionTests {
    let replicas = Replicas()

    private func fill() throws -> OpenReplica {
        let replica = try replicas.open()
        let members = [Configuration.Member(node: NodeID(rawValue: 1), incarnation: Incarnation(rawValue: 0xABC))]
        replica.ledger.commit(
            LedgerWrite(
                number: 1, promise: ballot(3, 2), entries: log(through: 20), chosenUpTo: Slot(18),
                membership: Membership(stage: .bootstrapped, genesis: members),
                configurations: [ChosenConfiguration(slot: .none, configuration: Configuration(number: 1, members: members))]))
        replica.table.apply(log(through: 18))
        replicas.executor.runDelayed()
        return replica
    }

    private func check(_ replicas: Replicas) throws {
        let found = try StoredReplica(directory: replicas.path)
        #expect(found.owner == replicas.owner)
        #expect(
            found.identity == ReplicaIdentity(node: NodeID(rawValue: 1), incarnation: Incarnation(rawValue: 0xABC), boot: Boot(rawValue: 1))
        )
        #expect(found.promise == ballot(3, 2))
        #expect(found.membershipStage == .bootstrapped)
        #expect(found.bootstrapMembersIfJoined.map(\.node) == [NodeID(rawValue: 1)])
        #expect(found.configurations.map(\.configuration.number) == [1])
        #expect([found.lastLogSlot, found.chosenUpTo, found.compactedUpTo] == [Slot(20), Slot(18), .none])
        var entries: [SlottedEntry] = []
        try found.log.forEachEntryBatch(after: Slot(17)) { entries += $0 }
        #expect(entries == Array(log(through: 20).suffix(3)))
        let table = try found.table()
        #expect(table.appliedUpTo == Slot(18))
        #expect(table.keyCount == 17)
        #expect(try table.sessions().map(\.id) == [session])
    }

    /// Names and contents of the replica's files, as another process sees them. The `-shm` file is left out: it is memory that processes
    /// share for their locks.
    private func contents(_ replicas: Replicas) throws -> String {
        try run("/bin/sh", ["-c", "cd \(replicas.path) && ls && sha256sum *.sqlite *.sqlite-wal 2>/dev/null"])
    }

    @Test func inspectionLeavesARunningNodesFilesUnchanged() throws {
        let replica = try fill()
        let before = try contents(replicas)
        try check(replicas)
        #expect(try contents(replicas) == before)
        replica.close()
    }

    /// Older releases, and a shell that may write, leave no `-wal`.
    @Test(arguments: [true, false]) func inspectionLeavesAStoppedNodesFilesUnchanged(hasWAL: Bool) throws {
        try fill().close()
        for path in [replicas.ledgerPath, replicas.tablePath()] where !hasWAL { _ = try shell(path, ".tables") }
        let before = try contents(replicas)
        #expect(before.contains(/(ledger|\d)\.sqlite-wal(?!\.link)/) == hasWAL)
        try check(replicas)
        #expect(try contents(replicas) == before)
    }

    @Test func inspectionLeavesAKilledNodesFilesUnchanged() throws {
        let replica = try fill()
        let crashed = try replicas.crashed()
        let before = try contents(crashed)
        #expect(before.contains("ledger.sqlite-wal"))
        try check(crashed)
        #expect(try contents(crashed) == before)
        #expect(try crashed.open().backgroundReplayLastSlot == Slot(18))
        replica.close()
    }

    @Test func inspectionDoesNotCreateAMissingReplica() throws {
        #expect(throws: StorageError.self) { _ = try StoredReplica(directory: replicas.path) }
        #expect(!FileManager.default.fileExists(atPath: replicas.path))
    }

    @Test func corruptPromiseIsReportedAsDamageNotAsAMissingReplica() throws {
        try fill().close()
        _ = try shell(replicas.ledgerPath, "UPDATE acceptor SET promise_round = 1")
        let error = #expect(throws: StorageError.self) { _ = try StoredReplica(directory: replicas.path) }
        #expect(error?.kind == .damaged)
        #expect(error?.description.contains("the acceptor row is not what this program wrote") == true, "\(String(describing: error))")
    }

    @Test func inspectionReportsADamagedLogRow() throws {
        try fill().close()
        _ = try shell(replicas.ledgerPath, "UPDATE log_rows SET stamp = 0 WHERE slot = 19")
        let found = try StoredReplica(directory: replicas.path)
        #expect(try found.log.scanEntriesAndDamage().damagedUndecidedSlots == [Slot(19)...Slot(19)])
    }
}
