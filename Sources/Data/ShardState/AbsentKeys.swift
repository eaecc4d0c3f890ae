import DecreeCommands
import DecreeHashing
package import DecreeRows

/// Keys that did not exist when a client watched them, and have not been written since. They are replicated state beside the rows.
///
/// `WATCH` detects a write by comparing a key's versions, so a key without a row needs a version too. This type holds that version until
/// the key is written. A key whose version is dropped for another reason counts as written, which only makes a client retry.
package struct AbsentKeys: Hashable, Sendable {
    /// The maximum number of versions. When it would be exceeded, the older half is dropped.
    package static let countMax = 8192
    /// This bit distinguishes an absent key's version from an existing key's version, which is the slot of its last write.
    private static let absentKeyBit: UInt64 = 1 << 62

    /// Maps a key's checksum to its version, so that a long key takes no extra space. A write to a key also counts as a write to every key
    /// with the same checksum.
    package private(set) var versions: [UInt64: UInt64]

    package init(_ versions: [UInt64: UInt64] = [:]) { self.versions = versions }

    static func isAbsentKeyVersion(_ number: UInt64) -> Bool { number & absentKeyBit != 0 }

    /// Returns the key's version, or 0 if it is not watched.
    func version(of key: [UInt8]) -> UInt64 { versions.isEmpty ? 0 : versions[Checksum.of(key)] ?? 0 }

    /// Assigns versions to keys that a client's `WATCH` found absent, and returns them. A key that has been created meanwhile gets
    /// `Int64.max`, which matches no version. `slot` must exceed every earlier slot, also those of shards that had the keys before.
    mutating func watch(_ keys: [Key], slot: UInt64, in rows: some ReadableRows) throws -> Outcome {
        let areAbsent = try keys.map { try rows.state(of: $0) == nil }
        watch(zip(keys, areAbsent).filter(\.1).map(\.0), slot: slot)
        return .integers(zip(keys, areAbsent).map { key, isAbsent in isAbsent ? Int64(clamping: version(of: key)) : Int64.max })
    }

    /// Updates the versions at the shard that receives a transfer. Each attempt begins without versions, since those of an earlier attempt
    /// may be out of date.
    mutating func applyTransferStep(_ command: TransferCommand, _ outcome: Outcome) {
        if case (.prepare, .integer(0)) = (command, outcome) { self = AbsentKeys() }
        if case (.absentKeys(_, let keys), .done) = (command, outcome) { self = keys }
        // Drop all versions after a merge. An earlier split may have left stale versions of the merged keys here, and the checksums do not
        // show which versions those are.
        if case (.merge(_, .open), .done) = (command, outcome) { self = AbsentKeys() }
    }

    private mutating func watch(_ keys: [Key], slot: UInt64) {
        while !versions.isEmpty, versions.count + keys.count > Self.countMax {
            let median = versions.values.sorted()[(versions.count - 1) / 2]
            versions = versions.filter { $0.value > median }
        }
        for key in keys where version(of: key) == 0 { versions[Checksum.of(key)] = Self.absentKeyBit | slot }
    }

    /// Drops the versions of the keys that `mutation` has just created. From now on, their rows hold their versions.
    mutating func dropVersionsOfWrittenKeys(by mutation: Mutation, in rows: some ReadableRows) throws {
        guard !versions.isEmpty else { return }
        for key in mutation.keys.all where try version(of: key) != 0 && rows.state(of: key) != nil {
            versions[Checksum.of(key)] = nil
        }
    }

    /// Returns the changes in ascending order of checksum. A nil version means that the key's version was dropped.
    package func changes(since earlier: AbsentKeys) -> [(checksum: UInt64, version: UInt64?)] {
        guard self != earlier else { return [] }
        let gone = earlier.versions.keys.filter { versions[$0] == nil }
        let new = versions.keys.filter { versions[$0] != earlier.versions[$0] }
        return (gone + new).sorted().map { ($0, versions[$0]) }
    }
}

/// The byte form, which carries the versions to another shard: their count, then for each the key's checksum u64 and the version u64.
extension AbsentKeys: ByteForm {
    package var byteCount: Int { 3 + 16 * min(versions.count, Self.countMax) }

    /// Encodes at most `countMax` versions, although one `WATCH` may have named more keys. The receiver treats the other keys as modified.
    package func write(to writer: inout ByteWriter) {
        writer.write(list: Array(versions.sorted { $0.key < $1.key }.prefix(Self.countMax))) { writer, entry in
            writer.write(entry.key)
            writer.write(entry.value)
        }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        let entries = try reader.readList { (reader) throws(CodingError) in (try reader.read(UInt64.self), try reader.read(UInt64.self)) }
        self.init(Dictionary(entries) { $1 })
    }
}
