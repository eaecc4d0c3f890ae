import DecreeImport
import DecreeRows
import Foundation
import Testing

final class ExpiryListTests {
    private let path = NSTemporaryDirectory() + "/expiry-list-\(UUID())"
    private let band: Range<Int64> = (160 << 40)..<(164 << 40)
    private let (minute, hour): (Int64, Int64) = (60_000, 3_600_000)
    private let (a, b, c) = (Bytes("a".utf8), Bytes("b".utf8), Bytes("c".utf8))

    deinit { unlink(path) }

    private func open(isNew: Bool = true, keyCountRange: Range<Int> = 0..<100) throws -> ExpiryList {
        try ExpiryList(path: path, isNew: isNew, band: band, keyCountRange: keyCountRange)
    }

    /// Passes a `PEXPIREAT` to the list, and returns whether its time stays held back.
    @discardableResult private func expire(_ key: Bytes, at time: Int64, in list: ExpiryList) -> Bool {
        var words = [Bytes("PEXPIREAT".utf8), key, Bytes("\(band.lowerBound + time)".utf8)]
        list.recordExpiry(&words, keys: [key], at: 0)
        return words[2] != Bytes("\(time)".utf8)
    }

    private func recordExpiry(_ command: String, _ keys: Bytes..., in list: ExpiryList) {
        var words = [Bytes(command.utf8)] + keys
        list.recordExpiry(&words, keys: keys, at: 0)
    }

    @Test func importSuspendsLongTTLOnlyShortlyBeforeItExpires() throws {
        let list = try open()
        #expect(expire(a, at: minute, in: list) && !expire(b, at: hour, in: list))
        #expect(list.heldKeys == [a] && list.keysToCheck(at: 0).isEmpty)
        let now = hour - 4 * minute
        #expect(Set(list.keysToCheck(at: now)) == [a, b] && !list.mayHaveExpiredKeys(at: now) && list.mayHaveExpiredKeys(at: hour))
        #expect(list.holdExpiry(a, expiringAt: -2, at: now) == nil)
        #expect(list.holdExpiry(b, expiringAt: hour, at: now) == band.lowerBound + hour)
        list.updateEntry(a, expiringAt: -2, at: now)
        list.updateEntry(b, expiringAt: band.lowerBound + hour, at: now)
        list.recomputeFirstExpiry()
        #expect(list.heldKeys == [b] && !list.mayHaveExpiredKeys(at: hour))
    }

    @Test func importTracksExpiryAcrossRenameAndCopy() throws {
        let list = try open()
        expire(a, at: hour, in: list)
        recordExpiry("RENAME", a, b, in: list)
        #expect(list.keysToCheck(at: hour).contains(b))
        expire(b, at: minute, in: list)
        recordExpiry("HPEXPIREAT", b, in: list)
        recordExpiry("COPY", b, c, in: list)
        list.updateEntry(c, expiringAt: band.lowerBound + minute, at: hour)
        #expect(list.heldKeys.contains(c) && list.keysWithHeldFields.contains(c))
    }

    @Test func importSuspendsAllTTLsIfKeyCountIsVeryLowOrVeryHigh() throws {
        let list = try open(keyCountRange: 1..<2)
        #expect(expire(a, at: hour, in: list) && !expire(b, at: hour, in: list) && list.hasAllHeldKeys)
        #expect(expire(c, at: hour, in: list) && !list.hasAllHeldKeys)
    }

    @Test func expiryListSurvivesTruncatedLastRecord() throws {
        let list = try open()
        for (key, time) in [(a, minute), (b, hour), (c, minute)] { expire(key, at: time, in: list) }
        try list.save()
        try Data(contentsOf: URL(fileURLWithPath: path)).dropLast(3).write(to: URL(fileURLWithPath: path))
        let second = try open(isNew: false)
        #expect(second.heldKeys == [a] && second.mayHaveExpiredKeys(at: hour))
        expire(c, at: minute, in: second)
        try second.save()
        #expect(Set(try open(isNew: false).heldKeys) == [a, c])
    }
}
