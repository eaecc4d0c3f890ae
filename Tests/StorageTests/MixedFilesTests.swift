import DecreeFuzzing
import DecreePaxos
import DecreeRandomness
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// A replica that starts on mismatched files either serves every acknowledged write, or refuses to start and changes no byte.
@Suite struct MixedFilesTests {
    private let past: AgedReplica

    init() throws {
        past = try AgedReplica(steps: [(40, true), (7, false), (90, false), (9, false), (120, true), (60, false), (8, false)])
    }

    /// Returns the slot that a start serves, or nil if it refuses. `decree verify` has to predict which.
    private func start(_ files: AgedReplica.Files, saying cause: String = "", _ comment: String = "") throws -> UInt64? {
        let replicas = try AgedReplica.replica(with: files)
        let findings = StoppedReplicaVerification.findings(in: replicas.path)
        let passes = findings.allSatisfy { $0.severity <= .repairable }
        #expect(try AgedReplica.files(in: replicas.path) == files, "verify has changed a file: \(comment)")
        do {
            let slot = try AgedReplica.servedSlot(of: replicas)
            #expect(passes, "\(findings): \(comment)")
            return slot
        } catch let error as StorageError {
            #expect(error.kind == .damaged, "\(error): \(comment)")
            #expect(cause.isEmpty || error.description.contains(cause), "\(error)")
            #expect(!passes, "\(error): \(comment)")
            #expect(try AgedReplica.files(in: replicas.path) == files, "\(error), but has changed a file: \(comment)")
            return nil
        }
    }

    private func newest(replacing names: [String], from moment: Int? = nil) -> AgedReplica.Files {
        var files = past.newest.files
        for name in names { files[name] = moment.flatMap { past.moments[$0].files[name] } }
        return files
    }

    @Test func everyConsistentFileSetStartsWithAllItsWrites() throws {
        for moment in past.moments { #expect(try start(moment.files) == moment.lastSlot) }
    }

    @Test func deletedWALIsRestoredFromItsHardLink() throws {
        let names = past.newest.files.keys.filter { $0.hasSuffix("-wal") || $0.hasSuffix("-shm") }
        #expect(try start(newest(replacing: names)) == past.newest.lastSlot)
    }

    @Test(arguments: [false, true]) func aLedgerWithoutItsWALIsRefused(hasMark: Bool) throws {
        let names = [AgedReplica.wal, AgedReplica.link, "ledger.sqlite-shm"] + (hasMark ? [] : [AgedReplica.mark])
        #expect(try start(newest(replacing: names), saying: "its -wal is missing") == nil)
    }

    @Test func aWALWithoutItsLastCommitIsRefused() throws {
        var files = past.newest.files
        let former = try #require(past.moments[past.moments.count - 2].files[AgedReplica.wal])
        try #require(former.prefix(32) == files[AgedReplica.wal]?.prefix(32))
        for name in [AgedReplica.wal, AgedReplica.link] { files[name] = former }
        #expect(try start(files, saying: "its -wal is cut short") == nil)
    }

    @Test func ledgerWithOutdatedWALAndEndMarkerIsRefused() throws {
        let files = newest(replacing: [AgedReplica.wal, AgedReplica.link, AgedReplica.mark], from: 1)
        #expect(try start(files) == nil)
    }

    @Test func anOlderLedgerUnderItsNewestWALIsRefused() throws {
        #expect(try start(newest(replacing: [AgedReplica.ledger], from: 4)) == nil)
    }

    @Test func ledgerStartsIfOnlyItsEndMarkerFileIsMissing() throws {
        #expect(try start(newest(replacing: [AgedReplica.mark])) == past.newest.lastSlot)
    }

    @Test func tableWithOlderWALAndChecksumFileKeepsItsRows() throws {
        let files = newest(replacing: [AgedReplica.table + "-wal", AgedReplica.table + "-sums"], from: 2)
        #expect(try start(files) == past.newest.lastSlot)
    }

    @Test func damagedTableAheadOfItsLogIsRefusedAndKept() throws {
        var files = past.moments[1].files.filter { $0.key.hasPrefix("ledger") }
        var table = try #require(past.newest.files[AgedReplica.table])
        table.resetBytes(in: 0..<4096)
        files[AgedReplica.table] = table
        #expect(try start(files, saying: "stands at slot") == nil)
    }

    @Test func aSingleMembersLogWithAHoleIsRefused() throws {
        let replicas = try AgedReplica.replica(with: past.moments[1].files)
        let replica = try replicas.open()
        let last = past.moments[1].lastSlot
        replica.ledger.commit(LedgerWrite(number: 1, entries: (last + 1...last + 3).map { set($0, "later", "") }))
        replica.close()
        _ = try shell(replicas.ledgerPath, "DELETE FROM log_rows WHERE slot = \(last + 2)")
        #expect(try start(AgedReplica.files(in: replicas.path), saying: "lacks slot \(last + 2)") == nil)
    }

    /// When it exits, the shell copies the frames before the bad one into the file, and deletes the `-wal`.
    @Test(arguments: [false, true]) func readWriteSQLiteShellOnLedgerLosesNoCommit(isWALDamaged: Bool) throws {
        var files = past.moments[1].files
        var wal = try #require(files[AgedReplica.wal])
        let frames = Array(stride(from: 32, to: wal.count, by: 4120))
        let replaced = try #require(frames[4...].first { bad in frames.contains { $0 > bad && wal[$0 + 3] == wal[bad + 3] } })
        if isWALDamaged { wal[replaced + 2000] ^= 1 }
        for name in [AgedReplica.wal, AgedReplica.link] { files[name] = wal }
        let replicas = try AgedReplica.replica(with: files)
        try run("/usr/bin/env", ["sqlite3", replicas.ledgerPath, "SELECT count(*) FROM log_entries"])
        try #require(!FileManager.default.fileExists(atPath: replicas.ledgerPath + "-wal"))
        #expect(try start(AgedReplica.files(in: replicas.path)) == past.moments[1].lastSlot)
    }

    /// Without the newest end mark, a ledger's files may be indistinguishable from those of an earlier moment.
    @Test func mixOfOldAndNewFilesIsRefusedOrKeepsWritesUpToEndMarker() throws {
        var counts: [String: Int] = [:]
        for seed in TestSeeds.some(60) {
            var random = SplitMix64(seed: seed)
            let present = Int.random(in: 1..<past.moments.count, using: &random)
            var (files, changes) = (past.moments[present].files, ["seed \(seed), moment \(present)"])
            for name in files.keys.sorted() where Int.random(in: 0..<10, using: &random) < 3 && name != AgedReplica.link {
                let (kind, moment) = (Int.random(in: 0..<4, using: &random), Int.random(in: 0..<present, using: &random))
                let length = Int.random(in: 0...files[name, default: Data()].count, using: &random)
                files[name] = kind == 0 ? nil : kind == 1 ? files[name]?.prefix(length) : past.moments[moment].files[name]
                changes.append(name + (kind == 0 ? " missing" : kind == 1 ? " cut to \(length)" : " of moment \(moment)"))
            }
            if Int.random(in: 0..<4, using: &random) > 0 { files[AgedReplica.link] = files[AgedReplica.wal] }
            let comment = changes.joined(separator: "; ")
            let served = try start(files, comment)
            let marked = past.moments[...present].last { $0.files[AgedReplica.mark] == files[AgedReplica.mark] }?.lastSlot ?? 0
            #expect(served ?? .max >= marked, "\(comment)")
            counts[served == nil ? "refused" : served == past.moments[present].lastSlot ? "served" : "can't be known", default: 0] += 1
        }
        print("mixes:", counts.sorted { $0.key < $1.key })
        #expect(counts["served", default: 0] > counts["can't be known", default: 0])
    }
}
