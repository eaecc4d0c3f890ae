import DecreeFaultVFS
import DecreeFuzzing
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite struct ReplicaFaultTests {

    private func expectClear(_ failure: StorageError, _ kind: StorageError.Kind, _ number: Int) {
        #expect(failure.kind == kind, "operation \(number): \(failure)")
        #expect(failure.description.contains("/node") && !failure.description.contains("\n"), "operation \(number): \(failure)")
    }

    /// Injects the fault into one operation after the other, each in a separate run, until a run has no more such operations.
    private func spoil(
        _ fault: Fault, _ actions: Set<Operation.Action>, kind: StorageError.Kind, isLayered: Bool = true
    ) throws -> (failures: Int, operations: Int) {
        let script = ReplicaScript(writes: 12)
        var number = 0
        var failures = 0
        while true {
            number += 1
            var run = try ReplicaRun(seed: UInt64(number), script: script, isLayered: isLayered)
            let chosen = Nth(number)
            run.machine.disk.watch { actions.contains($0.action) && chosen.isReached() ? fault : nil }
            if let failure = run.play() {
                failures += 1
                expectClear(failure, kind, number)
            }
            run.machine.disk.watch(nil)
            guard chosen.wasReached else { return (failures, number - 1) }
            try run.machine.kill()
            try expectSound(&run, "operation \(number)")
            let stop = Nth(1 + number % 40)
            run.machine.disk.watch { $0.action.changesDisk && stop.isReached() ? .powerLoss : nil }
            _ = run.play()
            run.machine.disk.watch(nil)
            try run.machine.crash(seed: UInt64(number))
            try expectSound(&run, "operation \(number), after another life and a crash")
        }
    }

    @Test func anInputOutputErrorEndsTheProcessAndLosesNothing() throws {
        let spoilt = try spoil(
            .error, [.open, .read, .write, .truncate, .sync, .syncDirectory, .delete, .makeDirectory], kind: .inputOutput)
        #expect(spoilt.failures > 100)
    }

    /// After a failed sync, SQLite treats its pages as clean. Only what was synced before the failure is reliable.
    @Test func failedSyncLosesNoDataThoughSQLiteMarksPagesClean() throws {
        let spoilt = try spoil(.failedSync, [.sync], kind: .inputOutput)
        #expect(spoilt.failures > 10)
    }

    /// The power fails at each operation of the next open in turn.
    @Test func aFailedSyncAndALossOfPowerDuringRecoveryLoseNothing() throws {
        let script = ReplicaScript(writes: 8, payload: 3000)
        for (sync, second) in Soak.sample((4...32).flatMap { sync in (1...12).map { (sync, $0) } }, oneIn: 5) {
            var run = try ReplicaRun(seed: UInt64(sync * 100 + second), script: script)
            let failing = Nth(sync)
            run.machine.disk.watch { $0.action == .sync && failing.isReached() ? .failedSync : nil }
            guard run.play() != nil else { continue }
            try run.machine.kill()
            let stopping = Nth(second)
            run.machine.disk.watch { $0.action.changesDisk && stopping.isReached() ? .powerLoss : nil }
            _ = try? run.open(Recorder())
            run.machine.disk.watch(nil)
            try run.machine.crash(seed: UInt64(second))
            try expectSound(&run, "sync \(sync), then operation \(second)")
        }
    }

    /// The next process rewrites the table's log, and relies on it only after a checkpoint has synced it. Otherwise the table would have to
    /// be rebuilt.
    @Test func aFailedSyncOfATableAndALossOfPowerAfterRestartLoseNothing() throws {
        let script = ReplicaScript(writes: 24, payload: 3000)
        for (sync, second) in Soak.sample((1...6).flatMap { sync in (1...60).map { (sync, $0) } }, oneIn: 7) {
            var run = try ReplicaRun(seed: UInt64(sync * 100 + second), script: script)
            let failing = Nth(sync)
            run.machine.disk.watch {
                $0.action == .sync && $0.path.hasSuffix("table-000001.sqlite-wal") && failing.isReached() ? .failedSync : nil
            }
            guard run.play() != nil else { continue }
            try run.machine.kill()
            let stopping = Nth(second)
            run.machine.disk.watch {
                $0.action.changesDisk && $0.path.contains("/table-") && stopping.isReached() ? .powerLoss : nil
            }
            _ = run.play()
            run.machine.disk.watch(nil)
            try run.machine.crash(seed: UInt64(second))
            let reports = Recorder()
            _ = try run.open(reports)
            #expect(reports.seen.notices.isEmpty, "sync \(sync), then operation \(second)")
            try run.machine.kill()
            try expectSound(&run, "sync \(sync), then operation \(second)")
        }
    }

    /// Writes resume by themselves once there is space again. Only a replica that can't open for lack of space reports an error and ends.
    @Test(arguments: [(false, 100), (true, 40)]) func writeOnFullDiskIsRetriedAndLosesNothing(isLayered: Bool, writesMin: Int) throws {
        let (failures, operations) = try spoil(.full, [.write], kind: .full, isLayered: isLayered)
        #expect(operations > writesMin && failures < operations * 2 / 3, "\(failures) of \(operations)")
    }

    @Test func fullDiskOfAnyCapacityLosesNothing() throws {
        for kilobytes in stride(from: 0, to: 400, by: 20) {
            var run = try ReplicaRun(seed: 1, script: ReplicaScript(writes: 24, payload: 5000))
            run.machine.disk.setCapacity(bytes: kilobytes << 10)
            if let failure = run.play() {
                expectClear(failure, .full, kilobytes)
            } else {
                #expect(run.isStalled, "\(kilobytes) KiB were enough")
            }
            run.machine.disk.setCapacity(bytes: nil)
            try run.machine.kill()
            try expectSound(&run, "\(kilobytes) KiB")
        }
    }

    /// Flips one bit of a row's payload in the database file.
    @Test func aFlippedBitInARowIsFoundByItsChecksum() throws {
        var run = try ReplicaRun(seed: 1, script: ReplicaScript(writes: 4))
        let failure = run.play()
        #expect(failure == nil)
        let contents = try #require(run.machine.disk.contents(of: ReplicaRun.ledgerPath))
        let wanted = Array("slot 3, round".utf8)
        let place = contents.indices.first { contents[$0...].starts(with: wanted) }
        let offset = try #require(place)
        #expect(run.machine.disk.flip(bit: 3, ofByte: offset, in: ReplicaRun.ledgerPath))
        let reports = Recorder()
        let replica = try run.open(reports)
        replica.ledger.read(LedgerReadRequest(requestID: 1, from: Slot(1), through: Slot(9), byteLimit: .max))
        #expect(reports.seen.entries.map(\.count) == [2])
        #expect(reports.seen.failures.isEmpty)
        #expect(reports.seen.notices.count == 1)
        #expect(reports.seen.notices.first?.contains("slot 3") == true)
    }
}

func expectSound(_ run: inout ReplicaRun, _ place: String) throws {
    let violation = run.violation()
    // Further steps would build on a wrong state.
    try #require(violation == nil, "\(place)")
}
