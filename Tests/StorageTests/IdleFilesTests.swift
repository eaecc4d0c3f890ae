import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// The files of an idle replica, on a node that has many.
@Suite struct IdleFilesTests {
    private var replicas = Replicas()
    private let recorder = Recorder()
    private let replica: OpenReplica

    init() throws {
        replicas.limits.tune(forReplicaCount: 1000)
        replicas.limits.rowCacheBytesMax = 0
        replica = try replicas.open(recorder)
        #expect(!isTableOpen)
        // One commit for each entry makes the write-ahead log long enough to be emptied.
        for entry in log(through: 10) {
            replica.ledger.commit(LedgerWrite(number: entry.slot.rawValue, entries: [entry], chosenUpTo: entry.slot))
        }
        try write(log(through: 3))
    }

    private var isTableOpen: Bool {
        let descriptors = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")) ?? []
        return descriptors.contains {
            (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/fd/\($0)")) == replicas.tablePath()
        }
    }

    /// A table's first rows need no look-up, so only their batch opens the file.
    private func write(_ entries: [SlottedEntry]) throws {
        replica.table.apply(entries)
        if !isTableOpen { replicas.executor.runDelayed() }
        try rest()
    }

    private func rest() throws {
        for _ in 0..<20 where isTableOpen { replicas.executor.runDelayed() }
        try #require(!isTableOpen)
    }

    @Test func idleTableIsDurableWhenClosedAndReopensOnWrite() throws {
        #expect(recorder.seen.durableUpTo.last == Slot(3))
        for _ in 0..<6 { replicas.executor.runDelayed() }
        try rest()
        for path in [replicas.tablePath(), replicas.ledgerPath] { #expect(FileManager.default.contents(atPath: path + "-wal")?.count == 0) }
        // As the last connection to close, the shell deletes the write-ahead log.
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "3")
        try write([set(4, "key4", "value4")])
        replica.table.read([.get(key: bytes("key2"))])
        #expect(recorder.seen.answers == [.value(bytes("value2"))])
        #expect(recorder.seen.durableUpTo.last == Slot(4))
        #expect(recorder.seen.failures.isEmpty)
    }

    @Test func anIdleTableIsNotDurableWhileAReaderPreventsItsCheckpoint() throws {
        let reader = try Connection(path: replicas.tablePath(), access: .readOnly, busyTimeout: 0)
        try reader.execute("BEGIN; SELECT * FROM state")
        replica.table.apply([set(4, "key4", "value4")])
        for _ in 0..<20 { replicas.executor.runDelayed() }
        #expect(recorder.seen.durableUpTo.last == Slot(3))
        try reader.execute("COMMIT")
        for _ in 0..<20 { replicas.executor.runDelayed() }
        #expect(recorder.seen.durableUpTo.last == Slot(4))
    }

    @Test func oneWriteKeepsAnIdleTableOpenOnlyBriefly() throws {
        for _ in 0..<6 { replicas.executor.runDelayed() }
        try rest()
        replica.table.apply([set(4, "key4", "value4")])
        replicas.executor.runDelayed()
        #expect(isTableOpen)
        replicas.executor.runDelayed()
        #expect(!isTableOpen && recorder.seen.durableUpTo.last == Slot(4))
    }

    @Test func anElectionWritesNothingIntoTheTable() throws {
        replica.table.apply([SlottedEntry(slot: Slot(4), entry: Entry(ballot: ballot(1), stamp: .zero, content: .noOperation))])
        for _ in 0..<4 { replicas.executor.runDelayed() }
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "3")
        replica.close()
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "4")
    }

    @Test(arguments: [true, false]) func idleTableFileReplacedByOlderCopyIsReportedAsDamage(isRead: Bool) throws {
        let older = try replicas.crashed()
        for entry in [set(4, "key4", "value4"), set(5, "key5", "value5")] { try write([entry]) }
        try run("/bin/cp", [older.tablePath(), replicas.tablePath()])
        if isRead { replica.table.read([.get(key: bytes("key4"))]) } else { replicas.executor.runDelayed() }
        #expect(recorder.seen.answers.isEmpty)
        #expect(recorder.seen.damages.count == 1)
        #expect(FileManager.default.fileExists(atPath: replicas.tablePath() + "-suspect"))
    }
}
