import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

@Suite struct RestoreTests {
    let source = Replicas()

    /// A backup with keys 2 to 20 and one session, at slot 20.
    private func backup() throws -> String {
        let recorder = Recorder()
        let replica = try source.open(recorder)
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(3), entries: log(through: 20), chosenUpTo: Slot(20)))
        replica.table.apply(log(through: 20))
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(20), mustBeNew: true)
        #expect(recorder.seen.offers.count == 1)
        replica.close()
        return source.path + "/snapshots/20.sqlite"
    }

    private func directory(_ replicas: Replicas) throws -> ReplicaDirectory {
        try ReplicaDirectory(nodeDirectory: replicas.directory.path, owner: replicas.owner)
    }

    @Test func aRestoredReplicaHasTheBackupsKeysAndNoVoteYet() throws {
        let file = try backup()
        let before = try Data(contentsOf: URL(fileURLWithPath: file))
        let fresh = Replicas(owner: Replicas.owner(cluster: "new", node: "dc2", id: 2))
        // A new volume already contains this directory.
        try FileManager.default.createDirectory(atPath: fresh.path + "/lost+found", withIntermediateDirectories: true)
        let origin = try ReplicaRestore.restore(file, to: directory(fresh), random: { 0xFEE })
        #expect(try Data(contentsOf: URL(fileURLWithPath: file)) == before)
        #expect(origin.slot == Slot(20) && origin.hash != 0)
        let recorder = Recorder()
        let replica = try fresh.open(recorder)
        #expect(replica.ledgerState.origin == origin && replica.ledgerState.membership.stage == .bootstrapping)
        #expect(replica.ledgerState.identity.incarnation == Incarnation(rawValue: 0xFEE) && replica.ledgerState.promise == .zero)
        #expect(
            replica.backgroundReplayLastSlot == Slot(20) && replica.ledgerState.chosenUpTo == Slot(20)
                && replica.ledgerState.compactedUpTo == Slot(20))
        #expect(replica.ledgerState.stampAtChosen == Stamp(rawValue: 1_700_000_000_020), "stamps go on from there")
        replica.table.read([.count])
        #expect(recorder.seen.answers.last == .integer(19))
        replica.close()
        #expect(recorder.seen.notices.isEmpty && recorder.seen.failures.isEmpty)
        #expect(try shell(fresh.tablePath(), "SELECT count(*) FROM sessions") == "0")
        let findings = StoppedReplicaVerification.findings(in: fresh.path)
        #expect(findings.map(\.severity) == [.intact, .intact], "\(findings)")
    }

    @Test func replicasRestoredFromOneBackupGetTheSameOriginID() throws {
        let file = try backup()
        let members = (1...2).map { Replicas(owner: Replicas.owner(node: "dc\($0)", id: UInt16($0))) }
        let origins = try members.map { member in
            try ReplicaRestore.restore(file, to: directory(member), random: { UInt64(member.owner.node.rawValue) })
        }
        #expect(Set(origins).count == 1)
    }

    @Test func restoreIntoANonEmptyDirectoryIsRefused() throws {
        let file = try backup()
        let error = #expect(throws: StorageError.self) { try ReplicaRestore.restore(file, to: directory(source), random: { 1 }) }
        #expect(error?.description.contains("is not empty") == true)
    }

    @Test func cleanupRemovesOnlyAnUnfinishedRestoresFiles() throws {
        let node = source.directory.path
        let files = FileManager.default
        func make(_ file: String) throws {
            try files.createDirectory(atPath: node + "/shard1", withIntermediateDirectories: true)
            #expect(files.createFile(atPath: "\(node)/shard1/\(file)", contents: Data()))
        }
        let first = try UnfinishedRestoreMarker(directory: node)
        for file in ["restoring.sqlite", "table-000001.sqlite-wal", "ledger.sqlite"] { try make(file) }
        let second = try UnfinishedRestoreMarker(directory: node)
        #expect(try files.contentsOfDirectory(atPath: node) == ["RESTORING"])
        for file in ["ledger.sqlite", "snapshots"] { try make(file) }
        #expect(throws: StorageError.self) { try UnfinishedRestoreMarker(directory: node) }
        #expect(try files.contentsOfDirectory(atPath: node + "/shard1").count == 2)
        try second.remove()
        try first.remove()
        #expect(!UnfinishedRestoreMarker.exists(in: node))
    }

    @Test func corruptBackupIsRefused() throws {
        let file = try backup()
        _ = try shell(file, "UPDATE key_values SET value = 'x' WHERE id = 3")
        let fresh = Replicas()
        let error = #expect(throws: StorageError.self) { try ReplicaRestore.restore(file, to: directory(fresh), random: { 1 }) }
        #expect(error?.kind == .damaged)
        #expect(!FileManager.default.fileExists(atPath: fresh.ledgerPath))
    }

    @Test func anotherShardsBackupIsRefused() throws {
        let file = try backup()
        let other = Replicas(owner: Replicas.owner(shard: "shard2"))
        let error = #expect(throws: StorageError.self) { try ReplicaRestore.restore(file, to: directory(other), random: { 1 }) }
        #expect(error?.kind == .foreign)
    }

    @Test(
        arguments: [
            ("UPDATE key_values SET value = 'x' WHERE id = 3", "id 3"), ("UPDATE state SET key_count = 7", "the state row"),
            ("UPDATE sessions SET last_stamp = 1", "session"), ("DELETE FROM key_values WHERE id = 3", "has 18 keys"),
            ("PRAGMA ignore_check_constraints = ON; UPDATE state SET id = 5", "the state row"),
        ])
    func verificationReportsEachKindOfTableDamage(damage: String, line: String) throws {
        _ = try backup()
        #expect(source.tableFindings.map(\.severity) == [.intact])
        _ = try shell(source.tablePath(), damage)
        let found = source.tableFindings
        #expect(found.first?.severity == .repairable)
        #expect(found.contains { $0.message.contains(line) }, "\(found)")
    }

    @Test func restoredWitnessHasNoRowsAndCannotServeAsABackup() throws {
        let (file, witness, full, other) = (try backup(), Replicas(), Replicas(), Replicas())
        let place = try ReplicaDirectory(nodeDirectory: witness.directory.path, owner: witness.owner, createsReplicaAsWitness: true)
        let origin = try ReplicaRestore.restore(file, to: place, random: { 1 })
        #expect(try ReplicaRestore.restore(file, to: directory(full), random: { 2 }) == origin)
        // Opens the replica as a node would whose cluster file names no witness.
        let recorder = Recorder()
        let replica = try witness.open(recorder)
        #expect(replica.ledgerState.identity.incarnation.isWitness && replica.backgroundReplayLastSlot == Slot(20))
        let later = Array(log(through: 30).dropFirst(20))
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(3), entries: later, chosenUpTo: Slot(30)))
        replica.table.apply(later)
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: true)
        #expect(recorder.seen.offers == [nil])
        replica.close()
        #expect(try shell(witness.tablePath(), "SELECT applied_up_to, key_count FROM state") == "30|0")
        let findings = StoppedReplicaVerification.findings(in: witness.path)
        #expect(findings.map(\.severity) == [.intact, .intact], "\(findings)")
        let error = #expect(throws: StorageError.self) {
            try ReplicaRestore.restore(witness.tablePath(), to: directory(other), random: { 3 })
        }
        #expect(error?.description.contains("the table of a witness") == true)
    }
}
