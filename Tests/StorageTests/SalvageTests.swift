import DecreeFuzzing
import DecreePaxos
import DecreeRandomness
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

@Suite struct SalvageTests {
    private let directory = TemporaryDirectory()
    private let specimen: SalvageSpecimen
    private var saved: String { directory.path + "/saved.sqlite" }

    init() throws { specimen = try SalvageSpecimen.shared.get() }

    private func salvage(_ file: Data, log: Data? = nil) throws -> (losses: TableLosses, rows: [String: String]) {
        let path = directory.path + "/damaged.sqlite"
        try file.write(to: URL(fileURLWithPath: path))
        try log?.write(to: URL(fileURLWithPath: path + "-wal"))
        let table = BackupTable(path: saved, environment: .onRealFileSystem())
        let outcome = try TableSalvage.run(from: DamagedTable(path: path), to: table.path, as: Replicas.owner(), slot: .atLeast(.none))
        return (outcome.losses, try SalvageSpecimen.rows(of: saved))
    }

    private func zeroed(_ ranges: Range<Int>...) -> Data { ranges.reduce(into: specimen.file) { $0.resetBytes(in: $1) } }
    private func names(_ keys: TableLosses.KeyTally) -> Set<String> { Set(keys.exampleNames.map { String(decoding: $0, as: UTF8.self) }) }
    private func missing(in rows: [String: String]) -> Set<String> { Set(specimen.rows.keys).subtracting(rows.keys) }

    @Test func salvageOfAnIntactTableLosesNothingAndSkipsFreePages() throws {
        try #require(specimen.file.range(of: Data("gone:".utf8)) != nil)
        let (losses, rows) = try salvage(specimen.file)
        #expect(rows == specimen.rows)
        #expect(losses == TableLosses())
    }

    /// The pages are the header, the pointer map, both, `migrations`, the roots of the keys and of their index, and several of these
    /// together.
    @Test(arguments: [[1], [2], [1, 2], [3], [5], [6], [1, 2, 3, 5]]) func losingPagesWithoutRowsLosesNoKey(pages: [Int]) throws {
        let (losses, rows) = try salvage(pages.reduce(into: specimen.file) { $0.resetBytes(in: SalvageSpecimen.page($1)) })
        #expect(rows == specimen.rows)
        #expect(losses.lostKeys.count == 0)
        #expect(!losses.mayHaveOutdatedValues)
    }

    @Test func lostLeafLosesItsKeysAndReportsTheirNames() throws {
        let (losses, rows) = try salvage(zeroed(try specimen.page(with: "key:100new")))
        #expect(missing(in: rows).contains("key:100"))
        #expect(names(losses.lostKeys) == missing(in: rows))
        #expect(losses.lostKeys.count == missing(in: rows).count)
        #expect(losses.isLostKeyCountExact)
    }

    @Test func salvageReportsStaleLeafPageEvenIfAnotherIsLost() throws {
        let older = try specimen.page(with: "key:250new")
        var file = zeroed(try specimen.page(with: "key:380new"))
        file[older] = specimen.older[older]
        #expect(try salvage(file).0.mayHaveOutdatedValues)
    }

    @Test func rowsAreRecoveredFromLeafPageWithZeroedHeader() throws {
        let (losses, rows) = try salvage(zeroed(try specimen.page(with: "key:100new").prefix(40)))
        #expect(rows == specimen.rows)
        #expect(losses == TableLosses())
    }

    @Test(arguments: [("key:100new", "key:100"), ("middle of long", "long"), ("middle of field", "hash")])
    func bitFlipLosesOnlyOneKey(text: String, key: String) throws {
        var file = specimen.file
        file[try #require(file.range(of: Data(text.utf8))).lowerBound] ^= 1
        let (losses, rows) = try salvage(file)
        #expect(missing(in: rows) == [key])
        #expect(names(losses.lostKeys) == [key])
        #expect(!losses.mayHaveOutdatedValues)
    }

    @Test func bitFlipInTheIndexNextToABadRowLosesNoOtherKey() throws {
        var file = specimen.file
        file[try #require(file.range(of: Data("key:100new".utf8))).lowerBound] ^= 1
        for range in file.ranges(of: Data("key:102".utf8)) where [2, 10].contains(file[range.lowerBound / 4096 * 4096]) {
            file[range.upperBound - 1] ^= 0x40
        }
        let (losses, rows) = try salvage(file)
        #expect(missing(in: rows) == ["key:100"])
        #expect(names(losses.lostKeys) == ["key:100"])
    }

    @Test(arguments: [0, 1]) func salvagePicksTheReplicaThatLosesLeast(ruined: Int) throws {
        let folders = [TemporaryDirectory(), TemporaryDirectory()]
        for (index, folder) in folders.enumerated() {
            let file = zeroed(index == ruined ? try specimen.page(with: "key:100new") : SalvageSpecimen.page(6))
            try file.write(to: URL(fileURLWithPath: folder.path + "/table-000001.sqlite"))
        }
        let replicas = try folders.map { try ReplicaSalvage(replicaDirectory: $0.path) }
        let table = BackupTable(path: saved, environment: .onRealFileSystem())
        _ = try ReplicaSalvage.salvageTableAndLog(bestOf: replicas, to: table, logPath: saved + "-log", as: Replicas.owner())
        withExtendedLifetime(folders) {}
        #expect(try SalvageSpecimen.rows(of: saved) == specimen.rows)
    }

    /// Each replica has lost what the other has: a row, a long value, and an element.
    @Test(arguments: ["key:380new", "middle of long", "middle of field", "item 200"])
    func replicasFillEachOthersGaps(text: String) throws {
        let folders = [TemporaryDirectory(), TemporaryDirectory()]
        for (folder, lost) in zip(folders, [text, "key:100new"]) {
            try zeroed(try specimen.page(with: lost)).write(to: URL(fileURLWithPath: folder.path + "/table-000001.sqlite"))
        }
        let (sources, table) = (try folders.map { try DamagedTable(path: $0.path + "/table-000001.sqlite") }, saved)
        let outcome = try TableSalvage.run(from: sources[0], peers: [sources[1]], to: table, as: Replicas.owner(), slot: .atLeast(.none))
        withExtendedLifetime(folders) {}
        #expect(try SalvageSpecimen.rows(of: saved) == specimen.rows)
        #expect(outcome.losses == TableLosses())
    }

    @Test func valuesFromALaggingReplicaAreReportedAsPossiblyStale() throws {
        let paths = [directory.path + "/damaged.sqlite", directory.path + "/behind.sqlite"]
        for (path, file) in zip(paths, [zeroed(try specimen.page(with: "key:100new")), specimen.older]) {
            try file.write(to: URL(fileURLWithPath: path))
        }
        let losses = try TableSalvage.run(
            from: DamagedTable(path: paths[0]), peers: [DamagedTable(path: paths[1])], to: saved, as: Replicas.owner(),
            slot: .atLeast(.none)
        ).losses
        let changed = Set(try SalvageSpecimen.rows(of: saved).filter { specimen.rows[$0.key] != $0.value }.keys)
        #expect(changed.contains("key:100") && changed == names(losses.possiblyStaleKeys))
        #expect(changed.isDisjoint(with: ["key:101", "gone:1"]))
    }

    @Test func salvageInfersAppliedSlotIfStateRowIsLost() throws {
        let (losses, rows) = try salvage(zeroed(SalvageSpecimen.page(4)))
        #expect(rows == specimen.rows)
        #expect(try StoredTable(path: saved).appliedUpTo == specimen.slot)
        #expect(losses.warnings.contains { $0.contains("state row") })
    }

    @Test func staleLeafPageIsReportedAndResurrectsNoDeletedKey() throws {
        let page = try specimen.page(with: "key:100new")
        var file = specimen.file
        file[page] = specimen.older[page]
        let (losses, rows) = try salvage(file)
        #expect(losses.mayHaveOutdatedValues)
        #expect(names(losses.keysSkippedAsDeleted) == ["key:101"])
        #expect(rows["key:101"] == nil)
    }

    @Test func truncatedFileReportsItsLostKeyCount() throws {
        let (losses, rows) = try salvage(specimen.file.prefix(try specimen.page(with: "key:100new").upperBound + 100))
        #expect(rows["key:100"] != nil)
        #expect(losses.lostKeys.count == missing(in: rows).count)
        #expect(losses.lostKeys.exampleNames.count <= TableLosses.KeyTally.exampleNamesMax)
    }

    @Test func salvageAppliesTheWALUpToItsLastCommit() throws {
        #expect(try salvage(specimen.older, log: specimen.log).rows == specimen.rows)
        let torn = try salvage(specimen.older, log: specimen.log.prefix(10_000))
        #expect(torn.rows["key:101"] != nil)
        #expect(torn.losses == TableLosses())
    }

    @Test func aFileOfANewerReleaseIsRefused() throws {
        let path = directory.path + "/newer.sqlite"
        try specimen.file.write(to: URL(fileURLWithPath: path))
        _ = try shell(path, "INSERT INTO migrations VALUES (999, 'V0999_future', '', '', '9.0.0')")
        let error = #expect(throws: StorageError.self) { try salvage(Data(contentsOf: URL(fileURLWithPath: path))) }
        #expect(error?.kind == .newerVersion)
    }

    @Test(arguments: TestSeeds.some(40)) func salvageReportsEveryValueThatRandomDamageChanged(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var file = specimen.file
        let page = SalvageSpecimen.page(1 + random.number(below: specimen.older.count / 4096))
        let other = SalvageSpecimen.page(1 + random.number(below: specimen.older.count / 4096))
        switch random.number(below: 6) as Int {
        case 0: file[page.lowerBound + random.number(below: 24)] ^= 1 << (random.next() % 8)
        case 1: file.resetBytes(in: page.dropFirst(512 * random.number(below: 8)).prefix(512))
        case 2: file[page] = specimen.older[page]
        case 3: (file[page], file[other]) = (specimen.file[other], specimen.file[page])
        case 4: for offset in page.dropFirst() { file[offset] = UInt8(truncatingIfNeeded: random.next()) }
        default: for _ in 0..<300 { file[random.number(below: file.count)] = UInt8(truncatingIfNeeded: random.next()) }
        }
        let (losses, rows) = try salvage(file)
        let changed = Set(rows.filter { specimen.rows[$0.key] != $0.value }.keys)
        if !losses.mayHaveOutdatedValues { #expect(changed.isSubset(of: names(losses.possiblyStaleKeys))) }
        if losses.isLostKeyCountExact { #expect(losses.lostKeys.count >= missing(in: rows).count) }
        #expect(rows.count > specimen.rows.count / 2)
    }

    @Test func suggestedCommandQuotesPathsAndNamesUnusedDirectory() throws {
        let node = directory.path + "/my data"
        for path in [node, node + ".salvaged"] { try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true) }
        for replica in ["shard1", "cluster.map/replica", "set-aside.1/shard1"] {
            #expect(StorageError.rescueAdvice(forReplica: "\(node)/\(replica)").hasSuffix("--from '\(node)' --data '\(node).salvaged-2'"))
        }
    }
}
