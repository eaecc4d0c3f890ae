import DecreeClusterFile
package import DecreeRows
import Foundation

/// The keys to which an import has given a TTL.
///
/// The application waits while the cut-over releases held times (see `HeldExpiryTimes`), so few times should be held. A key therefore gets its
/// true expiry time as long as that is far away. The list tracks when such a key has to be held, and which keys the cut-over has to
/// release. It may have too many keys, but never too few.
///
/// Each record of its file has the key, two times (i64) and two flags. A key's last record wins.
package final class ExpiryList {
    private struct Entry: Equatable {
        /// The key does not expire by itself before this time.
        var expiresAt: Int64 = .max
        /// When to check again on a key with a held expiry time. The source has probably deleted the key by then.
        var reviewAt: Int64 = .max
        var isHeld: Bool = false
        var hasHeldFields: Bool = false

        mutating func add(_ other: Entry) {
            expiresAt = min(expiresAt, other.expiresAt)
            reviewAt = min(reviewAt, other.reviewAt)
            isHeld = isHeld || other.isHeld
            hasHeldFields = hasHeldFields || other.hasHeldFields
        }
    }

    /// How long before a key would expire the import postpones (holds) its expiry time.
    private static let holdAheadMilliseconds: Int64 = 300_000
    /// How far a shard's time may be ahead of a node's clock.
    private static let clockSkewMillisecondsMax: Int64 = 60_000
    private static let recheckDelayMilliseconds: Int64 = 10_000

    /// Whether the list has every key whose expiry time is held (postponed).
    package private(set) var hasAllHeldKeys: Bool = true
    private let path: String
    private let band: Range<Int64>
    private let keyCountRange: Range<Int>
    private var entries: [Key: Entry] = [:]
    private var firstExpiry: Int64 = .max
    private var unsavedRecords = ByteWriter()
    private var recordCount: Int = 0

    /// Opens or creates the list. While its key count is outside `keyCountRange`, all expiry times are held: a few keys are quick to
    /// release anyway, and tracking very many takes too much memory.
    package init(path: String, isNew: Bool, band: Range<Int64>, keyCountRange: Range<Int> = 1000..<4_000_000) throws {
        self.path = path
        self.band = band
        self.keyCountRange = keyCountRange
        if !isNew {
            guard let data = FileManager.default.contents(atPath: path) else {
                throw ExitFailure.inputOutput("\(path) is missing: \(ImportState.startOverAdvice)")
            }
            data.withUnsafeBytes { (bytes: UnsafeRawBufferPointer) in
                var reader = ByteReader(bytes)
                // Ignore a truncated last record: no request has relied on it.
                while let (key, entry) = try? Self.readRecord(&reader) { entries[key] = entry == Entry() ? nil : entry }
            }
        }
        recomputeFirstExpiry()
        try compactFile()
    }

    package var heldKeys: [Key] { entries.compactMap { $1.isHeld ? $0 : nil } }
    package var keysWithHeldFields: [Key] { entries.compactMap { $1.hasHeldFields ? $0 : nil } }

    /// Whether a key may have expired in the cluster.
    package func mayHaveExpiredKeys(at now: Int64) -> Bool { firstExpiry <= now + Self.clockSkewMillisecondsMax }

    // MARK: - Requests

    /// Records the expiry time that the command `words` sets. If the true time is far away, writes it into `words` in place of the held
    /// time. Call `save` before sending `words`.
    package func recordExpiry(_ words: inout [Bytes], keys: [Key], at now: Int64) {
        switch words[0].uppercasedText {
        case "SET" where words.count == 5: recordExpiry(time: &words[4], of: keys[0], at: now)
        case "PEXPIREAT": recordExpiry(time: &words[2], of: keys[0], at: now)
        // Always hold the expiry times of hash fields, since `GT` and `LT` would otherwise compare a held time with a true one.
        case "HPEXPIREAT", "HSETEX", "HGETEX":
            add(Entry(reviewAt: now + Self.holdAheadMilliseconds, hasHeldFields: true), to: keys[0])
        case "RENAME", "RENAMENX", "COPY", "MOVE":
            var joined = Entry()
            for case let entry? in keys.map({ entries[$0] }) { joined.add(entry) }
            for key in keys { set(joined, for: key) }
        // A script may copy a held time to any key, so the list can no longer be complete.
        case "EVAL", "EVALSHA": hasAllHeldKeys = false
        default: break
        }
    }

    private func recordExpiry(time word: inout Bytes, of key: Key, at now: Int64) {
        guard let held = word.integer, band ~= held else { return }
        let time = held - band.lowerBound
        guard time > now + Self.holdAheadMilliseconds, keyCountRange ~= entries.count else {
            return add(Entry(reviewAt: time + Self.recheckDelayMilliseconds, isHeld: true), to: key)
        }
        word = Bytes(word: time)
        add(Entry(expiresAt: time), to: key)
    }

    private func add(_ addition: Entry, to key: Key) {
        guard var entry = entries[key] ?? (entries.count < keyCountRange.upperBound ? Entry() : nil) else { return hasAllHeldKeys = false }
        entry.add(addition)
        set(entry, for: key)
    }

    // MARK: - Reviews

    /// Returns the keys whose expiry times must be read from the cluster now, because they expire soon or are due for a check.
    package func keysToCheck(at now: Int64) -> [Key] {
        entries.compactMap { $1.expiresAt <= now + Self.holdAheadMilliseconds || $1.reviewAt <= now ? $0 : nil }
    }

    /// Marks a key as held if it expires soon. `time` is its `PEXPIRETIME`. Returns the postponed expiry time to write after `save`, or nil
    /// if the key does not expire soon.
    package func holdExpiry(_ key: Key, expiringAt time: Int64, at now: Int64) -> Int64? {
        guard time > 0, time <= now + Self.holdAheadMilliseconds else { return nil }
        add(Entry(isHeld: true), to: key)
        return time + band.lowerBound
    }

    /// Updates a key's entry from `time`, its `PEXPIRETIME` in the cluster. Call this only while no request is in flight.
    package func updateEntry(_ key: Key, expiringAt time: Int64, at now: Int64) {
        var entry = Entry()
        if band ~= time {
            entry = Entry(reviewAt: max(time - band.lowerBound, now) + Self.recheckDelayMilliseconds, isHeld: true)
        } else if time > 0 {
            entry.expiresAt = time
        }
        if time != -2, entries[key]?.hasHeldFields == true {
            entry.add(Entry(reviewAt: now + Self.holdAheadMilliseconds, hasHeldFields: true))
        }
        set(entry, for: key)
    }

    package func recomputeFirstExpiry() { firstExpiry = entries.values.reduce(.max) { min($0, $1.expiresAt) } }

    // MARK: - The file

    private func set(_ entry: Entry, for key: Key) {
        guard entry != entries[key] ?? Entry() else { return }
        entries[key] = entry == Entry() ? nil : entry
        firstExpiry = min(firstExpiry, entry.expiresAt)
        append(key, entry)
    }

    private func append(_ key: Key, _ entry: Entry) {
        unsavedRecords.write(counted: key)
        unsavedRecords.write(entry.expiresAt)
        unsavedRecords.write(entry.reviewAt)
        unsavedRecords.write(flag: entry.isHeld)
        unsavedRecords.write(flag: entry.hasHeldFields)
        recordCount += 1
    }

    private static func readRecord(_ reader: inout ByteReader) throws -> (Key, Entry) {
        let key = try reader.readCounted()
        let entry = try Entry(
            expiresAt: reader.read(), reviewAt: reader.read(), isHeld: reader.readFlag("a held key"),
            hasHeldFields: reader.readFlag("held fields"))
        return (key, entry)
    }

    package func save() throws {
        guard unsavedRecords.count > 0 else { return }
        guard recordCount < 2 * entries.count + 100_000 else { return try compactFile() }
        let descriptor = open(path, O_WRONLY | O_APPEND | O_CLOEXEC)
        guard descriptor >= 0 else { throw OutputFile.failure("open", path) }
        defer { close(descriptor) }
        try OutputFile.write(exchange(&unsavedRecords, with: ByteWriter()).bytes, to: descriptor, named: path)
        guard fdatasync(descriptor) == 0 else { throw OutputFile.failure("sync", path) }
    }

    private func compactFile() throws {
        unsavedRecords = ByteWriter()
        recordCount = 0
        for (key, entry) in entries { append(key, entry) }
        let file = try OutputFile(path, mode: 0o600)
        try file.write(exchange(&unsavedRecords, with: ByteWriter()).bytes)
        try file.finish()
    }
}
