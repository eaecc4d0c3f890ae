import DecreeCommands
import DecreeHashing
import DecreeRows
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite struct RowIDHintTests {
    private func hash(_ id: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: Checksum.combine(1, id)) }

    private func demand(keys: UInt64, largestID: UInt64? = nil, bytes: Int) -> RowIDHintLayout.Requirements {
        RowIDHintLayout.Requirements(keyCount: keys, largestID: largestID ?? keys, bytesMax: bytes / 3, bytesMaxForAllKeys: bytes)
    }

    @Test(arguments: [(0, 5), (1 << 33, 8)] as [(UInt64, Int)]) func nearlyEveryKeyGetsAHint(firstID: UInt64, bytesPerKey: Int) {
        let ids = firstID + 1...firstID + 50_000
        var hints = RowIDHints()
        hints.replaceLayoutIfNeeded(to: demand(keys: 50_000, largestID: ids.upperBound, bytes: bytesPerKey * 50_000))
        for id in ids { hints.remember(id, of: hash(id)) }
        #expect(hints.byteCount <= bytesPerKey * 50_000)
        #expect(ids.count { hints.probableRowID(of: hash($0)) == $0 } > 48_500)
        #expect(ids.count { hints.probableRowID(of: hash(~$0)) != nil } < 3000, "absent keys rarely cost a read")
    }

    @Test func shortLivedKeysDoNotEvictOtherKeysHints() {
        var hints = RowIDHints()
        hints.replaceLayoutIfNeeded(to: demand(keys: 1000, largestID: 50_000, bytes: 1 << 20))
        for id in 1...50_000 as ClosedRange<UInt64> {
            hints.remember(id, of: hash(id))
            if id > 1000 { hints.forget(id, of: hash(id)) }
        }
        #expect((1...1000 as ClosedRange<UInt64>).count { hints.probableRowID(of: hash($0)) == $0 } > 980)
    }

    @Test func hintsAreRarelyRebuiltAsTheTableGrowsOrTheLimitFalls() {
        var hints = RowIDHints()
        for keys in stride(from: 1000, through: 10_000_000 as UInt64, by: 1000) {
            hints.replaceLayoutIfNeeded(to: demand(keys: keys, bytes: 20 << 20))
        }
        #expect(hints.layoutVersion < 30)
        for bytes in stride(from: 20 << 20, to: 10 << 20, by: -4096) {
            hints.replaceLayoutIfNeeded(to: demand(keys: 3_000_000, bytes: bytes))
            hints.remember(1, of: 1)
            #expect(hints.byteCount <= bytes + 256)
        }
        #expect(hints.layoutVersion < 60)
    }

    @Test(arguments: [(1 << 20, true), (100_000, false)]) func repeatedHintMissesTriggerOneTableScanIfAllHintsFit(bytes: Int, fits: Bool) {
        var hints = RowIDHints()
        hints.replaceLayoutIfNeeded(to: demand(keys: 50_000, bytes: bytes))
        let scans = (1...5000).filter { _ in
            hints.countLookUpWithoutHint()
            return hints.claimScanIfDue(keyCount: 50_000)
        }
        #expect(scans == (fits ? [1024] : []))
    }

    @Test func hintScanReturnsEachKeyOnce() throws {
        let table = try DrivenTable()
        let keys = (1...1500).map { String(repeating: "k", count: 500) + "\($0)" }
        for key in keys { table.write("SET \(key) value") }
        try table.restart()
        var scan = RowIDHintScan(path: table.replicas.tablePath(), vfs: nil, checksums: nil, layoutVersion: 1)
        var steps: [[RowIDHintScan.Hint]] = []
        while !scan.isDone { steps.append(scan.step()) }
        #expect(steps.count == 2)
        #expect(steps.joined().sorted { $0.rowID < $1.rowID }.map(\.keyHash) == keys.map { HashedKey(bytes($0)).hash })
    }
}
