import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// A table's file has to return pages that are no longer used.
@Suite struct ShrinkingTests {
    private static let rowCount: UInt64 = 2000
    private let value = String(repeating: "x", count: 1000)

    private func makeReplicas(freePagesKept: Int) -> Replicas {
        var replicas = Replicas()
        replicas.limits.tableFreePagesBeforeVacuum = freePagesKept
        return replicas
    }

    private func size(_ replicas: Replicas) throws -> Int {
        try FileManager.default.attributesOfItem(atPath: replicas.tablePath())[.size] as? Int ?? 0
    }

    private func fill(_ replicas: Replicas, _ replica: OpenReplica) {
        let entries = [opening] + (2...Self.rowCount).map { set($0, "key\($0)", value) }
        replica.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: Slot(Self.rowCount)))
        replica.table.apply(entries)
        for _ in 1...10 { replicas.executor.runDelayed() }
    }

    /// Deletes all keys except every hundredth.
    private func deleteMost(_ replicas: Replicas, _ replica: OpenReplica) {
        let keys = (2...Self.rowCount).filter { !$0.isMultiple(of: 100) }.map { bytes("key\($0)") }
        let last = entry(Self.rowCount + 1, .write(DeleteKeys(keys: keys)), answeredBelow: Self.rowCount + 1)
        replica.ledger.commit(LedgerWrite(number: 2, entries: [last], chosenUpTo: last.slot))
        replica.table.apply([last])
        for _ in 1...20 { replicas.executor.runDelayed() }
    }

    @Test func aTableShrinksOnceItsRowsAreDeleted() throws {
        let replicas = makeReplicas(freePagesKept: 16)
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        fill(replicas, replica)
        let full = try size(replicas)
        deleteMost(replicas, replica)
        #expect(try size(replicas) < full / 10)
        // The remaining rows are now on other pages.
        replica.table.read([.get(key: bytes("key2000")), .get(key: bytes("key1999"))])
        #expect(recorder.seen.answers == [.value(bytes(value)), .value(nil)])
        #expect(recorder.seen.failures.isEmpty)
        replica.close()
        #expect(try shell(replicas.tablePath(), "PRAGMA integrity_check") == "ok")
    }

    /// The last process ended while it was returning all free pages in one step.
    @Test func incrementalVacuumModeIsRestoredAtStartup() throws {
        let replicas = makeReplicas(freePagesKept: 1024)
        try replicas.open().close()
        try run("/usr/bin/env", ["sqlite3", replicas.tablePath(), "PRAGMA auto_vacuum = FULL"])
        #expect(try shell(replicas.tablePath(), "PRAGMA auto_vacuum") == "1")
        let replica = try replicas.open()
        replicas.executor.runDelayed()
        replica.close()
        #expect(try shell(replicas.tablePath(), "PRAGMA auto_vacuum") == "2")
    }

    /// Without free pages, the next rows would extend the file again.
    @Test func fewFreePagesAreKeptForReuse() throws {
        let replicas = makeReplicas(freePagesKept: 1024)
        let replica = try replicas.open()
        fill(replicas, replica)
        let full = try size(replicas)
        deleteMost(replicas, replica)
        #expect(try size(replicas) == full)
    }

    /// The last process ended before it had returned all pages, and nobody has written since.
    @Test func shrinkingResumesAfterARestart() throws {
        var replicas = makeReplicas(freePagesKept: 1024)
        let replica = try replicas.open()
        fill(replicas, replica)
        deleteMost(replicas, replica)
        replica.close()
        let full = try size(replicas)
        replicas.limits.tableFreePagesBeforeVacuum = 16
        let next = try replicas.open()
        for _ in 1...10 { replicas.executor.runDelayed() }
        #expect(try size(replicas) < full / 10)
        next.close()
    }
}
