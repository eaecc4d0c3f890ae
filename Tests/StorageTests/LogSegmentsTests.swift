import DecreePaxos
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

@Suite struct LogSegmentsTests {
    private func log(_ directory: String, through last: UInt64) -> BackupLog {
        BackupLog(segments: directory + "/a", after: .none, through: Slot(last), environment: .onRealFileSystem())
    }

    private func entries(_ slots: ClosedRange<UInt64>, stamp: UInt64 = 1) -> [SlottedEntry] {
        slots.map { SlottedEntry(slot: Slot($0), entry: Entry(ballot: .zero, stamp: Stamp(rawValue: stamp), content: .noOperation)) }
    }

    @Test func truncatedOrCorruptSegmentYieldsOnlyIntactFrames() throws {
        let directory = TemporaryDirectory()
        let (written, file) = (log(directory.path, through: 0), URL(fileURLWithPath: directory.path + "/a.1.log"))
        try written.append(entries(1...2))
        try written.append(entries(3...4))
        let bytes = try Data(contentsOf: file)
        for index in bytes.indices {
            let expected: Slot? = index < bytes.count / 2 ? nil : Slot(2)
            try bytes.prefix(index).write(to: file)
            let found = try log(directory.path, through: 4).lastReadableEntry()
            #expect(found.row?.slot == expected && found.damage == nil)
            var changed = bytes
            changed[index] ^= 0x80
            try changed.write(to: file)
            #expect(try log(directory.path, through: 4).lastReadableEntry().row?.slot == expected)
        }
    }

    @Test func clockCorrectionsAdjustWriteTimesOfFutureDatedEntries() throws {
        let directory = TemporaryDirectory()
        let (written, all) = (log(directory.path, through: 0), entries(1...1, stamp: 5_000) + entries(2...4, stamp: 90_000))
        try written.append(all)
        try written.addStampCorrection(
            EntryWriteTimes.FutureStampCorrection(correctedSlots: Slot(3)...Slot(3), correctedUnixMilliseconds: 89_000))
        try written.addStampCorrection(
            EntryWriteTimes.FutureStampCorrection(correctedSlots: Slot(4)...Slot(4), correctedUnixMilliseconds: 8_000))
        var times = try written.entryWriteTimes()
        #expect(all.map(times.latestPossibleWriteTime) == [nil, 8_000, 8_000, nil])
        // Clocks that were behind for a moment produce the same corrections.
        #expect(all.map(times.estimatedUnixMilliseconds) == [5_000, 90_000, 89_000, 8_000])
        times.isLastStampAheadOfNodeClocks = true
        #expect(all.map(times.estimatedUnixMilliseconds) == [5_000, 8_000, 8_000, 8_000])
    }

    @Test func resumedBackupOverwritesEntriesAfterItsLastSlot() throws {
        let directory = TemporaryDirectory()
        try log(directory.path, through: 0).append(entries(1...4))
        try log(directory.path, through: 4).append(entries(5...6))
        let resumed = log(directory.path, through: 2)
        try resumed.append(entries(3...8, stamp: 2))
        try resumed.addStampCorrection(
            EntryWriteTimes.FutureStampCorrection(correctedSlots: Slot(3)...Slot(8), correctedUnixMilliseconds: 7))
        var found: [SlottedEntry] = []
        try log(directory.path, through: 8).forEachEntryBatch(through: Slot(8)) { found += $0 }
        #expect(found == entries(1...2) + entries(3...8, stamp: 2))
        let times = try log(directory.path, through: 8).entryWriteTimes()
        #expect(found.map(times.estimatedUnixMilliseconds) == [1, 1, 7, 7, 7, 7, 7, 7])
    }
}
