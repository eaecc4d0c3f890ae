import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// A long-running reader must not make the write-ahead log fill the disk.
@Suite struct LongReaderTests {
    let recorder = Recorder()
    /// Replicas whose disk counts as low on space.
    let replicas: Replicas
    let roomy: Replicas

    init() {
        var limits = StorageLimits()
        limits.ledgerFramesPerCheckpoint = 4
        limits.ledgerWALFramesMax = 40
        limits.tableFramesPerCheckpoint = 4
        limits.tableWALFramesMax = 40
        roomy = Replicas(limits: limits)
        limits.freeBytesMinForWALGrowth = .max
        replicas = Replicas(limits: limits)
    }

    @Test func longReaderBlocksNoWritesWhileTheDiskHasSpace() throws {
        let replica = try roomy.open(recorder)
        let reader = try Connection(path: roomy.ledgerPath, access: .readOnly, busyTimeout: 0)
        try reader.execute("BEGIN; SELECT count(*) FROM log")
        #expect(fillTheLog(replica) == 201)
        #expect(recorder.seen.stalls.isEmpty)
        try reader.execute("COMMIT")
    }

    @Test func walIsTruncatedAfterTheReaderEndsWithoutAnotherWrite() throws {
        let replica = try roomy.open(recorder)
        let reader = try Connection(path: roomy.ledgerPath, access: .readOnly, busyTimeout: 0)
        try reader.execute("BEGIN; SELECT count(*) FROM log")
        replica.ledger.commit(LedgerWrite(number: 1, entries: [set(1, "key", String(repeating: "x", count: 10 << 20))]))
        try reader.execute("COMMIT")
        for _ in 0..<2 { roomy.executor.runDelayed() }
        #expect(try fileContents(roomy.ledgerPath + "-wal").isEmpty)
    }

    /// Commits until a commit is not answered. Returns how many were answered.
    private func fillTheLog(_ replica: OpenReplica, from first: UInt64 = 1) -> UInt64 {
        for number in first...first + 200 {
            replica.ledger.commit(LedgerWrite(number: number, promise: ballot(number)))
            if recorder.seen.receipts.last != number { return number - first }
        }
        return 201
    }

    private var logBytes: Int {
        (try? FileManager.default.attributesOfItem(atPath: replicas.ledgerPath + "-wal")[.size] as? Int) ?? 0
    }

    @Test func walStaysSmallWithoutALongReader() throws {
        let replica = try replicas.open(recorder)
        // The first commit of a new ledger creates its schema, and is the largest.
        let bytesAtFirst = logBytes
        #expect(fillTheLog(replica) == 201)
        #expect(logBytes <= bytesAtFirst + 8 * 4120)
    }

    @Test func writesWaitForALongReaderWhenDiskSpaceIsLow() throws {
        let replica = try replicas.open(recorder)
        let reader = try Connection(path: replicas.ledgerPath, access: .readOnly, busyTimeout: 0)
        try reader.execute("BEGIN")
        _ = try reader.integer("SELECT count(*) FROM log")
        let answered = fillTheLog(replica)
        #expect(answered > 10 && answered < 50)
        #expect(logBytes < 60 * 4120)
        replica.ledger.read(LedgerReadRequest(requestID: 1, from: Slot(1), through: Slot(1), byteLimit: .max))
        replicas.executor.runDelayed()
        #expect(recorder.seen.receipts.count == Int(answered), "it is still there")
        #expect(recorder.seen.entries.isEmpty, "answered in order")
        guard case .longRunningReader = try #require(recorder.seen.stalls.first).cause else {
            Issue.record("\(recorder.seen.stalls)")
            return
        }
        try reader.execute("COMMIT")
        replicas.executor.runDelayed()
        #expect(recorder.seen.receipts.count == Int(answered) + 1, "by itself")
        #expect(recorder.seen.entries.count == 1)
        #expect(fillTheLog(replica, from: 1000) == 201)
        #expect(recorder.seen.failures.isEmpty)
    }

    @Test func tableReportsWaitingForLongReader() throws {
        let replica = try replicas.open(recorder)
        let reader = try Connection(path: replicas.tablePath(), access: .readOnly, busyTimeout: 0)
        try reader.execute("BEGIN; SELECT count(*) FROM key_values")
        #expect(!recorder.seen.hasWaitedForReader)
        for entry in log(through: 40) where !recorder.seen.hasWaitedForReader {
            replica.table.apply([entry])
            for _ in 0..<4 { replicas.executor.runDelayed() }
        }
        #expect(recorder.seen.hasWaitedForReader)
        try reader.execute("COMMIT")
    }

    @Test func stallReportNamesTheLongReadersProcess() throws {
        let replica = try replicas.open(recorder)
        let shell = Process()
        let (input, output) = (Pipe(), Pipe())
        shell.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        shell.arguments = ["sqlite3", replicas.ledgerPath]
        shell.standardInput = input
        shell.standardOutput = output
        try shell.run()
        try input.fileHandleForWriting.write(contentsOf: Data("BEGIN; SELECT 'reading', count(*) FROM log;\n".utf8))
        #expect(String(decoding: output.fileHandleForReading.availableData, as: UTF8.self).hasPrefix("reading"))
        #expect(fillTheLog(replica) < 50)
        let stall = try #require(recorder.seen.stalls.first)
        #expect(stall.cause == .longRunningReader([LockHolder(processID: shell.processIdentifier, programName: "sqlite3")]))
        #expect(stall.description.contains("process \(shell.processIdentifier) (sqlite3) reads from it"))
        try input.fileHandleForWriting.close()
        shell.waitUntilExit()
        replicas.executor.runDelayed()
        #expect(fillTheLog(replica, from: 1000) == 201)
    }
}
