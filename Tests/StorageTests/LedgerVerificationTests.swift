import DecreePaxos
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

@Suite struct LedgerVerificationTests {
    let replicas = Replicas()

    private func findings(after damage: String) throws -> [VerificationFinding] {
        let replica = try replicas.open()
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(3), entries: log(through: 30), chosenUpTo: Slot(20)))
        replica.close()
        if !damage.isEmpty { _ = try shell(replicas.ledgerPath, damage) }
        return replicas.ledgerFindings
    }

    @Test func intactLedgerPassesVerification() throws {
        // The shell removes the empty `-wal`.
        #expect(try findings(after: ".tables").map(\.severity) == [.intact])
        #expect(!FileManager.default.fileExists(atPath: replicas.ledgerPath + "-wal"), "nothing is left behind")
    }

    @Test(
        arguments: [
            (
                "UPDATE log_rows SET stamp = 1 WHERE slot = 7", VerificationFinding.Severity.repairable,
                "slots are missing or not what was written: 7;"
            ),
            ("DELETE FROM log_rows WHERE slot IN (7, 8, 20)", .repairable, "not what was written: 7, 8, 20;"),
            ("DELETE FROM log_rows WHERE slot <= 20", .repairable, "1, 2, 3, 4, 5, 6, 7, 8, 9, 10 and 10 more;"),
            ("UPDATE log_rows SET stamp = 1 WHERE slot = 27", .damaged, "may have been accepted are not what was written: 27;"),
            ("UPDATE acceptor SET promise_round = 1", .damaged, "the acceptor row"), ("DELETE FROM acceptor", .damaged, "the acceptor row"),
            ("UPDATE identity SET boot = 7", .damaged, "the identity row"), ("DELETE FROM identity", .damaged, "has no identity"),
            ("INSERT INTO genesis VALUES (1, '01', 1)", .damaged, "the members' rows"),
            ("INSERT INTO replicated_settings VALUES (1, 999, 64, '1')", .damaged, "the members' rows"),
            ("ALTER TABLE acceptor RENAME COLUMN chosen_up_to TO chosen_up_tn", .repairable, "no such column"),
            (
                "INSERT INTO migrations VALUES (999, 'V0999_x', 'ab', '', '9.0.0'); PRAGMA user_version = 999", .unchecked,
                "schema version 999"
            ),
            ("PRAGMA user_version = 999", .repairable, "its header has changed"),
        ] as [(String, VerificationFinding.Severity, String)])
    func verificationReportsEachKindOfLedgerDamage(damage: String, severity: VerificationFinding.Severity, line: String) throws {
        let found = try findings(after: damage)
        #expect(found.map(\.severity) == [severity], "\(found)")
        #expect(found.first?.message.contains(line) == true, "\(found)")
        #expect(found.allSatisfy { !$0.description.contains("\n") && $0.path == replicas.ledgerPath })
    }

    @Test func verificationReportsEveryDamagedPartOfALedger() throws {
        let found = try findings(
            after: "UPDATE identity SET boot = 7; UPDATE log_rows SET stamp = 1 WHERE slot IN (7, 27)")
        #expect(found.map(\.severity) == [.damaged, .repairable, .damaged])
    }

    @Test func verificationReportsAMissingLedger() {
        #expect(replicas.ledgerFindings.map(\.severity) == [.damaged])
    }

    @Test func verificationReportsADamagedWAL() throws {
        let replica = try replicas.open()
        for number: UInt64 in 1...5 { replica.ledger.commit(LedgerWrite(number: number, promise: ballot(number))) }
        let crashed = try replicas.crashed()
        let log = URL(fileURLWithPath: crashed.ledgerPath + "-wal")
        var bytes = try Data(contentsOf: log)
        bytes[32 + 4120 + 2000] ^= 1
        try bytes.write(to: log)
        let found = crashed.ledgerFindings
        #expect(found.first?.severity == .repairable)
        #expect(found.first?.message.contains("damaged at frame 2: synced commits stand behind it") == true)
        let repaired = try crashed.open()
        #expect(repaired.ledgerState.promise == ballot(5))
        repaired.close()
    }
}
