import DecreeClusterFile
import DecreeInspection
import DecreePaxos
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

@Suite struct InspectionTextTests {
    @Test func inspectReportsEveryUnreadableReplica() throws {
        let directory = NSTemporaryDirectory() + "decree-inspection-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        for shard in ["shard1", "shard2"] {
            try FileManager.default.createDirectory(atPath: "\(directory)/\(shard)", withIntermediateDirectories: true)
            let ledger = URL(fileURLWithPath: "\(directory)/\(shard)/ledger.sqlite")
            try Data("no database, and long enough to be looked at".utf8).write(to: ledger)
        }
        let complaints = try Inspection.reports(of: directory).flatMap(\.failures).map(\.description)
        #expect(complaints.count == 2)
        for (complaint, shard) in zip(complaints, ["shard1", "shard2"]) { #expect(complaint.contains("\(shard)/ledger.sqlite")) }
    }

    @Test(arguments: ["table-000001.sqlite", "ledger.sqlite"]) func inspectShowsDamagedReplicaAndReportsFailure(file: String) throws {
        let replicas = Replicas()
        let replica = try replicas.open()
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(1), entries: log(through: 5), chosenUpTo: Slot(5)))
        replica.close()
        if file == "ledger.sqlite" {
            _ = try shell(replicas.ledgerPath, "UPDATE log_rows SET stamp = 1 WHERE slot = 4")
        } else {
            unlink(replicas.tablePath())
        }
        let report = try #require(try Inspection.reports(of: replicas.path).first)
        #expect(report.text != nil)
        #expect(report.failures.map { $0.description.contains(file) } == [true])
    }
}
