import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeStorageFixtures
import Testing

@testable import DecreeStorage

@Suite struct SnapshotPaceTests {
    /// A batch of 200 rows is worth 800 pages, which are four steps.
    @Test func aCopyMakesUpForTheTimeThatABatchHasTaken() throws {
        let table = try DrivenTable()
        for index in 1...60 { table.write("SET key\(index) \(String(repeating: "v", count: 200_000))") }
        try table.restart()
        let path = table.replicas.directory.path + "/copy.sqlite"
        let isBehind = table.replica.table.writer.file.perform { (file) throws(StorageError) in
            var isBehind: [Bool] = []
            for step in 0..<6 {
                if step == 1 { file.snapshotCopier?.recordBatch(changeCount: 200) }
                let result = try file.copySnapshotStep(step == 0 ? .first : .next, to: path, table.replica.table.environment)
                if case .hasMorePages(let behind) = result { isBehind.append(behind) }
            }
            return isBehind
        }
        #expect(isBehind == [false, true, true, true, false, false])
    }
}
