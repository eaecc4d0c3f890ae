import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Synchronization
import Testing

/// Tests the log's row IDs (the column `place`), which are reused for later rows.
@Suite struct PlacesTests {
    let replicas = Replicas(limits: PlacesTests.limits())
    let recorder = Recorder()

    private static func limits() -> StorageLimits {
        var limits = StorageLimits()
        limits.slotsPerLogSegment = 4
        limits.slotsPerCompactionStep = 1...8
        return limits
    }

    private func filled(through last: UInt64, chosen: UInt64? = nil) throws -> OpenReplica {
        let replica = try replicas.open(recorder)
        replica.ledger.commit(LedgerWrite(number: 1, entries: log(through: last), chosenUpTo: Slot(chosen ?? last)))
        replica.table.apply(log(through: chosen ?? last))
        return replica
    }

    /// Slots 1 to 21, compacted up to 13. Slots 20 and 21 are in the place of slot 1 and the one after it, before the old rows of slots 2
    /// and 3. The old rows of slots 4 to 11 are in free positions.
    private func reused(chosen: UInt64 = 17) throws -> OpenReplica {
        let replica = try filled(through: 17)
        replica.ledger.compact(upTo: Slot(13), durableUpTo: Slot(17))
        let entries = (18...21).map { set($0, "a", "b") }
        replica.ledger.commit(LedgerWrite(number: 2, entries: entries, chosenUpTo: Slot(chosen)))
        return replica
    }

    private func sql(_ statement: String) throws -> String { try shell(replicas.ledgerPath, statement) }

    private func read(_ replica: OpenReplica, _ from: UInt64, _ through: UInt64) -> [UInt64]? {
        replica.ledger.read(LedgerReadRequest(requestID: 1, from: Slot(from), through: Slot(through), byteLimit: .max))
        return recorder.seen.entries.last?.map(\.slot.rawValue)
    }

    private func expectRefusal(_ reason: String) throws {
        let before = try sql("SELECT boot FROM identity")
        let error = #expect(throws: StorageError.self) { _ = try replicas.open() }
        #expect(error?.kind == .damaged)
        #expect(error?.description.contains(reason) == true, "\(error?.description ?? "")")
        #expect(error?.description.contains("decree replace --endpoint") == true)
        if !reason.contains("slot ") { #expect(try sql("SELECT boot FROM identity") == before, "left as it was found") }
    }

    @Test func newLogSegmentReusesLowestFreePosition() throws {
        let replica = try filled(through: 17)
        #expect(try sql("SELECT number, position FROM log_segments") == "0|0\n1|1\n2|2\n3|3\n4|4")
        replica.ledger.compact(upTo: Slot(12), durableUpTo: Slot(17))
        replica.ledger.commit(LedgerWrite(number: 2, entries: (18...25).map { set($0, "a", "b") }))
        #expect(try sql("SELECT number, position FROM log_segments") == "3|3\n4|4\n5|0\n6|1")
        #expect(
            try sql("SELECT slot FROM log_rows ORDER BY place") == (20...25).map(String.init).joined(separator: "\n")
                + "\n6\n7\n8\n9\n10\n11\n12\n13\n14\n15\n16\n17\n18\n19")
        #expect(try sql("SELECT slot FROM log") == (13...25).map(String.init).joined(separator: "\n"))
        replica.close()
        #expect(try replicas.open().ledgerState.entries.map(\.slot.rawValue) == Array(18...25))
    }

    @Test func logReusesCompactedRowsAcrossRestarts() throws {
        var number: UInt64 = 1
        var last: UInt64 = 17
        try filled(through: last).close()
        for _ in 1...20 {
            let replica = try replicas.open(recorder)
            replica.table.apply(replica.ledgerState.entries)
            replica.ledger.compact(upTo: Slot(last - 9), durableUpTo: Slot(last))
            number += 1
            let entries = (last + 1...last + 7).map { set($0, "a", "b") }
            last += 7
            replica.ledger.commit(LedgerWrite(number: number, entries: entries, chosenUpTo: Slot(last)))
            replica.table.apply(entries)
            replica.close()
        }
        #expect(try sql("SELECT max(place) < 32 FROM log_rows") == "1")
        #expect(try sql("SELECT max(slot) FROM log") == "\(last)")
    }

    @Test func occasionalLongRowsDoNotFragmentTheLog() throws {
        var limits = Self.limits()
        limits.slotsPerLogSegment = 256
        let replicas = Replicas(limits: limits)
        let replica = try replicas.open()
        defer { replica.close() }
        for round: UInt64 in 1...60 {
            let entries = (max(256 * (round - 1), 1)..<256 * round).map {
                set($0, "a", String(repeating: "v", count: ($0 * $0 * $0 % 100_003).isMultiple(of: 53) ? 2300 : 100))
            }
            replica.ledger.compact(upTo: Slot(256 * (round - 1)), durableUpTo: Slot(256 * (round - 1)))
            replica.ledger.commit(LedgerWrite(number: round, entries: entries, chosenUpTo: Slot(256 * round - 1)))
        }
        let filled = try shell(replicas.ledgerPath, "SELECT 100 * sum(payload) / sum(pgsize) FROM dbstat WHERE name = 'log_rows'")
        #expect(try #require(Int(filled)) >= 60)
    }

    @Test func logReadsSpanSegmentsAndStopAtStaleRows() throws {
        let replica = try reused()
        #expect(try sql("SELECT place, slot FROM log_rows WHERE place < 4") == "0|20\n1|21\n2|2\n3|3")
        #expect(read(replica, 14, 21) == Array(14...21))
        #expect(read(replica, 15, 30) == Array(15...21), "slots 22 and 23 have no rows")
        #expect(read(replica, 20, 21) == [20, 21])
        #expect(read(replica, 22, 23) == [])
        #expect(read(replica, 13, 21) == [], "given up")
        #expect(recorder.seen.compactedUpTo.last == Slot(13))
        #expect(recorder.seen.failures.isEmpty)
        #expect(try sql("SELECT first_slot, last_slot FROM replica") == "14|21")
    }

    @Test func logReadsStopAtUnwrittenSlotsAndSegments() throws {
        let replica = try filled(through: 5)
        replica.ledger.commit(LedgerWrite(number: 2, entries: [13, 7, 30].map { set($0, "a", "b") }))
        #expect(try sql("SELECT number, position FROM log_segments") == "0|0\n1|1\n3|2\n7|3")
        #expect(read(replica, 3, 30) == [3, 4, 5])
        #expect(read(replica, 7, 30) == [7])
        #expect(read(replica, 9, 30) == [])
        replica.close()
        #expect(try replicas.open().ledgerState.entries.map(\.slot.rawValue) == [7, 13, 30])
        #expect(try sql("SELECT slot FROM log WHERE slot > 4 ORDER BY slot") == "5\n7\n13\n30")
    }

    @Test func writeToCompactedSlotsChangesNothing() throws {
        let replica = try reused()
        let before = try sql("SELECT place, slot, checksum FROM log_rows; SELECT * FROM log_segments")
        replica.ledger.commit(LedgerWrite(number: 3, entries: [set(4, "a", "late"), set(13, "a", "late")]))
        #expect(recorder.seen.receipts == [1, 2, 3])
        #expect(try sql("SELECT place, slot, checksum FROM log_rows; SELECT * FROM log_segments") == before)
    }

    /// Damage may make an accepted row look like an old one, or move it to a place where it would be one.
    @Test(arguments: [
        ("UPDATE log_rows SET slot = 1 WHERE slot = 21", "slot 21"), ("UPDATE log_rows SET slot = 5 WHERE slot = 21", "slot 21"),
        ("UPDATE log_rows SET slot = 22 WHERE slot = 2", "slot 22"), ("UPDATE log_rows SET stamp = 0 WHERE slot = 3", "slot 23"),
        ("DELETE FROM log_rows WHERE slot = 2; UPDATE log_rows SET place = 2 WHERE slot = 21", "slot 22"),
        ("DELETE FROM log_rows WHERE slot IN (2, 3, 4, 5); UPDATE log_rows SET place = 5 WHERE slot = 21", "slot 21"),
    ])
    func damagedAcceptedRowIsNotMistakenForACompactedOne(damage: String, reason: String) throws {
        try reused().close()
        // A crash leaves no mark of where the log ends.
        try FileManager.default.removeItem(atPath: replicas.ledgerPath + "-end")
        _ = try sql(damage)
        try expectRefusal(reason)
    }

    @Test func afterCleanStopOnlyDamageBeyondLogEndIsTolerated() throws {
        try reused().close()
        _ = try sql("UPDATE log_rows SET stamp = 0 WHERE slot = 3")
        try replicas.open().close()
        _ = try sql("UPDATE log_rows SET slot = 1 WHERE slot = 21")
        try expectRefusal("slot 21")
    }

    @Test(arguments: [
        "UPDATE log_segments SET position = 9 WHERE number = 5", "UPDATE log_segments SET number = 1 WHERE number = 5",
        "DELETE FROM log_segments WHERE number = 5", "DELETE FROM log_segments", "INSERT INTO log_segments VALUES (6, 9)",
        "UPDATE log_segments SET position = 3 WHERE number = 5", "UPDATE log_segments SET position = -1 WHERE number = 5",
        "UPDATE log_places SET segment_slots = 5", "UPDATE log_places SET segment_slots = 0", "UPDATE log_places SET checksum = 0",
        "DELETE FROM log_places",
    ])
    func corruptSegmentIndexIsDetected(damage: String) throws {
        try reused().close()
        #expect(replicas.ledgerFindings.map(\.severity) == [.intact])
        _ = try sql(damage)
        let findings = replicas.ledgerFindings
        #expect(findings.map(\.severity) == [.damaged])
        #expect(findings.first?.message.contains("the index of the log's segments") == true)
        try expectRefusal("the index of the log's segments is not what this program wrote")
    }

    @Test func verificationReportsMisplacedRows() throws {
        try reused().close()
        _ = try sql("DELETE FROM log_rows WHERE slot = 2; UPDATE log_rows SET place = 2 WHERE slot = 21")
        let findings = replicas.ledgerFindings
        #expect(findings.map(\.severity) == [.damaged])
        #expect(findings.first?.message.contains("may have been accepted are not what was written: 22") == true, "\(findings)")
    }

    /// A changed row that is chosen is dropped like any other damaged one, together with all rows before it.
    @Test func misplacedChosenRowIsCompactedAway() throws {
        let replica = try reused()
        replica.ledger.compact(upTo: .none, durableUpTo: Slot(17))
        _ = try sql("UPDATE log_rows SET slot = 11 WHERE slot = 15")
        #expect(read(replica, 14, 21) == [])
        #expect(recorder.seen.compactedUpTo.last == Slot(15))
        #expect(recorder.seen.notices.count == 1)
        #expect(read(replica, 16, 21) == Array(16...21))
    }

    /// After a follower was away for long, the log is long. Once the follower has caught up, the file has to shrink again.
    @Test func ledgerFileShrinksAfterALongTailIsCompacted() throws {
        let value = String(repeating: "x", count: 60_000)
        let replica = try replicas.open(recorder)
        let entries = [opening] + (2...300).map { set($0, "a", value) }
        replica.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: Slot(300)))
        let before = try #require(Int(try sql("PRAGMA page_count")))
        replica.ledger.compact(upTo: Slot(290), durableUpTo: Slot(300))
        for _ in 1...120 { replicas.executor.runDelayed() }
        let lying = try sql("SELECT count(DISTINCT place / 4) FROM log_rows WHERE place / 4 NOT IN (SELECT position FROM log_segments)")
        #expect(lying == "8", "some stay for the next segments")
        #expect(before > 4400)
        #expect(try #require(Int(try sql("PRAGMA page_count"))) < 1800, "1,024 free pages may stay as well")
        #expect(read(replica, 291, 300) == Array(291...300))
    }

    @Test func vacuumStepStopsAtItsTimeLimit() throws {
        let replica = try replicas.open(recorder)
        let entries = (1...300).map { set($0, "a", String(repeating: "x", count: 60_000)) }
        replica.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: Slot(300)))
        replica.ledger.compact(upTo: Slot(290), durableUpTo: Slot(300))
        replicas.executor.workTime.withLock { $0 = .milliseconds(1) }
        for _ in 1...100 { replicas.executor.runDelayed() }
        let before = try #require(Int(try sql("PRAGMA freelist_count")))
        replicas.executor.runDelayed()
        #expect(Int(try sql("PRAGMA freelist_count")) == before - 4)
    }

    @Test(arguments: [(1, 20), (10, 80), (100, 250)]) func ledgerShrinksSlowerWhenCommitsAreSlow(commitTime: Int64, delay: Int64) throws {
        let replica = try replicas.open(recorder)
        replica.table.close()
        replica.snapshots.close()
        let entries = (1...300).map { set($0, "a", "b") }
        replica.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: Slot(300)))
        replica.ledger.compact(upTo: Slot(290), durableUpTo: Slot(300))
        replicas.executor.runDelayed()
        replicas.executor.workTime.withLock { $0 = .milliseconds(commitTime) }
        replica.ledger.commit(LedgerWrite(number: 2, entries: [set(301, "a", "b")]))
        replicas.executor.runDelayed()
        #expect(replicas.executor.lastDelay.withLock { $0 } == .milliseconds(delay))
    }

    /// A busy log overwrites its old rows. Once the log is idle, they only take up space.
    @Test func idleLogDeletesMostOfItsCompactedRows() throws {
        let replica = try replicas.open(recorder)
        let entries = [opening] + (2...260).map { set($0, "a", "b") }
        replica.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: Slot(260)))
        replica.ledger.compact(upTo: Slot(160), durableUpTo: Slot(260))
        func lying() throws -> Int? {
            Int(try sql("SELECT count(DISTINCT place / 4) FROM log_rows WHERE place / 4 NOT IN (SELECT position FROM log_segments)"))
        }
        for _ in 1...3 { replicas.executor.runDelayed() }
        #expect(try #require(try lying()) > 30)
        for _ in 1...60 { replicas.executor.runDelayed() }
        #expect(try lying() == 8)
        #expect(read(replica, 161, 260) == Array(161...260))
    }

    @Test func overwritingLongRowsWithShortOnesFreesPages() throws {
        let replicas = Replicas()
        let replica = try replicas.open(recorder)
        let long = String(repeating: "x", count: 3000)
        replica.ledger.commit(LedgerWrite(number: 1, entries: (1...1023).map { set($0, "a", long) }, chosenUpTo: Slot(1023)))
        replica.ledger.compact(upTo: Slot(1023), durableUpTo: Slot(1023))
        replica.ledger.commit(LedgerWrite(number: 2, entries: (1024...2047).map { set($0, "a", "b") }))
        let used = try shell(replicas.ledgerPath, "SELECT page_count - freelist_count FROM pragma_page_count, pragma_freelist_count")
        #expect(try #require(Int(used)) < 150)
    }

    @Test func existingLedgerKeepsItsSegmentSize() throws {
        try filled(through: 9).close()
        var other = replicas
        other.limits.slotsPerLogSegment = 1024
        let replica = try other.open()
        #expect(replica.ledgerState.entries.isEmpty && replica.backgroundReplayLastSlot == Slot(9))
        replica.ledger.commit(LedgerWrite(number: 2, entries: [set(12, "a", "b")]))
        #expect(try sql("SELECT * FROM log_segments") == "0|0\n1|1\n2|2\n3|3")
    }

    @Test func ledgerWithoutSegmentsIsMigrated() throws {
        let entries = log(through: 2100)
        let first = try replicas.open(recorder)
        first.ledger.commit(LedgerWrite(number: 1, promise: ballot(3), entries: entries, chosenUpTo: Slot(2090)))
        first.table.apply(Array(entries.prefix(2090)))
        first.ledger.compact(upTo: Slot(100), durableUpTo: Slot(2090))
        first.ledger.commit(LedgerWrite(number: 2, entries: [set(5000, "a", "b")]))
        first.close()
        let rows = "SELECT * FROM log ORDER BY slot"
        let before = try sql(rows)
        try replicas.beforePlaces()
        #expect(try sql(rows) == before)
        let second = try replicas.open(recorder)
        #expect(try sql(rows) == before)
        #expect(try sql("SELECT segment_slots FROM log_places; SELECT * FROM log_segments") == "1024\n0|0\n1|1\n2|2\n4|3")
        #expect(try sql("SELECT slot FROM log_rows WHERE place = 3 * 1024 + 5000 % 1024") == "5000")
        #expect(second.ledgerState.entries.map(\.slot.rawValue) == Array(2091...2100) + [5000])
        #expect(read(second, 101, 2100)?.count == 2000)
        second.close()
        #expect(replicas.ledgerFindings.map(\.severity) == [.intact])
        #expect(try sql("PRAGMA integrity_check; PRAGMA user_version") == "ok\n17")
    }

    /// The upgrade must not give a valid checksum to a promise that was changed before.
    @Test func migrationDoesNotHideDamageInAnOlderLedger() throws {
        try filled(through: 9).close()
        try replicas.beforePlaces()
        _ = try sql("UPDATE acceptor SET promise_round = promise_round + 1")
        let error = #expect(throws: StorageError.self) { _ = try replicas.open() }
        #expect(error?.description.contains("the acceptor row is not what this program wrote") == true)
    }
}
