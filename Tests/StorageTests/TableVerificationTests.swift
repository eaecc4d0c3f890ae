import DecreePaxos
import DecreeReplica
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// A damaged table counts as repairable only if the replica's own files can rebuild it.
@Suite struct TableVerificationTests {
    private let replicas = Replicas()

    /// The table has slot 20, and so has a snapshot. Row 7 of the log is lost.
    private func fill(agreesOnSnapshot: Bool = false) throws {
        let replica = try replicas.open()
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(3), entries: log(through: 30), chosenUpTo: Slot(30)))
        replica.table.apply(log(through: 20))
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(20), mustBeNew: true)
        if agreesOnSnapshot { replica.snapshots.recordVerificationResult(Slot(20), .confirmedByQuorum) }
        replica.close()
        _ = try shell(replicas.ledgerPath, "DELETE FROM log_rows WHERE slot = 7")
    }

    @Test(arguments: [false, true], [false, true]) func tableRepairAcrossLogGapNeedsQuorumVerifiedSnapshot(isAgreed: Bool, isRunning: Bool)
        throws
    {
        try fill(agreesOnSnapshot: isAgreed)
        try editFile(replicas.tablePath()) { $0.replace(Data("value15".utf8), with: Data("valuf15".utf8)) }
        let found =
            isRunning ? TableVerification.findings(inRunningReplica: replicas.path) : replicas.tableFindings
        #expect(Set(found.map(\.severity)) == [isAgreed ? .repairable : .needsPeer], "\(found)")
    }

    @Test func corruptKeyIndexIsReportedAsLocallyRepairable() throws {
        try fill()
        try flipInIndex("key15", of: replicas.tablePath())
        #expect(Set(replicas.tableFindings.map(\.severity)) == [.repairable])
    }

    /// These are the number of free pages, the version of the schema, and the application's number.
    @Test(arguments: [36, 63, 71]) func bitFlipInTheTableHeaderIsRepairable(offset: Int) throws {
        try fill()
        try editFile(replicas.tablePath()) { $0[offset] ^= 1 }
        #expect(Set(replicas.tableFindings.map(\.severity)) == [.repairable])
    }

    /// These are the version of the format, the number of free pages, the version of the schema, and the application's number.
    @Test(arguments: [18, 39, 62, 71]) func corruptLedgerHeaderIsRepairedAtStartup(offset: Int) throws {
        let replica = try replicas.open()
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(3), entries: log(through: 30), chosenUpTo: Slot(30)))
        replica.close()
        try editFile(replicas.ledgerPath) { $0[offset] ^= 4 }
        #expect(replicas.ledgerFindings.map(\.severity) == [.repairable])
        let repaired = try replicas.open()
        #expect(repaired.ledgerState.chosenUpTo == Slot(30))
        repaired.close()
        #expect(replicas.ledgerFindings.map(\.severity) == [.intact])
    }

    @Test func intactTableNeedsOnlyTheLogAfterItsSlot() throws {
        try fill()
        #expect(replicas.tableFindings.map(\.severity) == [.intact])
        _ = try shell(replicas.ledgerPath, "DELETE FROM log_rows WHERE slot = 25")
        #expect(replicas.tableFindings.map(\.severity) == [.needsPeer])
    }

    @Test func verifyReportsThatEmptyReplacementReplicaNeedsAPeer() throws {
        var directory = try ReplicaDirectory(nodeDirectory: replicas.directory.path, owner: replicas.owner)
        directory.replacesLostReplica = true
        let executor = replicas.executor
        try directory.open(
            ledgerExecutor: executor, tableExecutor: executor, writerExecutor: executor, snapshotExecutor: executor,
            handlers: Recorder().handlers, random: { 1 }
        ).close()
        #expect(replicas.tableFindings.map(\.severity) == [.needsPeer])
    }
}
