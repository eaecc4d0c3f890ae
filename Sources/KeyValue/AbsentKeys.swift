import Hashing

/// Keys that did not exist when a client watched them, and have not been written since. They are replicated state beside the rows.
///
/// `WATCH` knows a key by a version, and a key without a row needs one too. It gets one here, and loses it when it is written. A key that is
/// forgotten for another reason counts as written, which only makes a client try again.
package struct AbsentKeys: Hashable, Sendable {
    /// Beyond this number the older half is forgotten.
    package static let countMax = 8192
    /// Tells these versions from the slots that have written keys.
    private static let mark: UInt64 = 1 << 62

    /// By the checksum of the key, so that long keys take no more room. Keys with the same checksum count as written together.
    package private(set) var versions: [UInt64: UInt64]

    package init(_ versions: [UInt64: UInt64] = [:]) { self.versions = versions }

    static func isVersion(_ number: UInt64) -> Bool { number & mark != 0 }

    /// 0 for a key that is not watched.
    func version(of key: [UInt8]) -> UInt64 { versions.isEmpty ? 0 : versions[Checksum.of(key)] ?? 0 }

    /// `slot` has to be above every earlier one, also those of a shard that had the keys before.
    mutating func watch(_ keys: [[UInt8]], slot: UInt64) {
        while !versions.isEmpty, versions.count + keys.count > Self.countMax {
            let median = versions.values.sorted()[(versions.count - 1) / 2]
            versions = versions.filter { $0.value > median }
        }
        for key in keys where version(of: key) == 0 { versions[Checksum.of(key)] = Self.mark | slot }
    }

    /// Call it after each command that may have made a key.
    mutating func forgetWritten(by mutation: Mutation, in rows: some ReadableRows) throws {
        guard !versions.isEmpty else { return }
        for key in Command.mutation(mutation).keys.all where try version(of: key) != 0 && rows.state(of: key) != nil {
            versions[Checksum.of(key)] = nil
        }
    }

    /// Ascending by checksum. A key without a version is forgotten.
    package func changes(since earlier: AbsentKeys) -> [(checksum: UInt64, version: UInt64?)] {
        guard self != earlier else { return [] }
        let gone = earlier.versions.keys.filter { versions[$0] == nil }
        let new = versions.keys.filter { versions[$0] != earlier.versions[$0] }
        return (gone + new).sorted().map { ($0, versions[$0]) }
    }
}

/// The byte form, in which versions move to another shard: their count, then for each the key's checksum u64 and the version u64.
extension AbsentKeys {
    var byteCount: Int { 3 + 16 * min(versions.count, Self.countMax) }

    /// One `WATCH` may have named more keys than are written here. The rest count as written.
    func write(to writer: inout ByteWriter) {
        let moving = versions.sorted { $0.key < $1.key }.prefix(Self.countMax)
        writer.writeVarint(UInt64(moving.count))
        for (checksum, version) in moving {
            writer.write(checksum)
            writer.write(version)
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        var versions: [UInt64: UInt64] = [:]
        for _ in 0..<(try reader.readCount()) {
            let checksum = try reader.read(UInt64.self)
            versions[checksum] = try reader.read(UInt64.self)
        }
        self.init(versions)
    }

    var bytes: [UInt8] {
        var writer = ByteWriter(capacity: byteCount)
        write(to: &writer)
        return writer.bytes
    }

    package init(bytes: [UInt8]) throws(CodingError) {
        self = try ByteReader.reading(bytes) { (reader) throws(CodingError) in try AbsentKeys(from: &reader) }
    }
}

extension StateMachine {
    /// For a shard that gets keys. Each attempt begins without versions, since those of an earlier one may be out of date.
    mutating func receiveAbsentKeys(with command: TransferCommand, _ outcome: Outcome) {
        switch (command, outcome) {
        case (.prepare, .integer(0)): absentKeys = AbsentKeys()
        case (.absentKeys(_, let keys), .done): absentKeys = keys
        default: break
        }
    }

    /// What `WATCH` knows a key by.
    func version(of key: [UInt8], in rows: some ReadableRows) throws -> UInt64 {
        guard let state = try rows.state(of: key) else { return absentKeys.version(of: key) }
        return transfers.modifiedSlot(state)
    }

    /// A key that exists by now has been written since the client's `WATCH` found it absent. It gets a version that no key has.
    mutating func watchAbsent(_ keys: [[UInt8]], slot: UInt64, in rows: some ReadableRows) throws -> Outcome {
        let areAbsent = try keys.map { try rows.state(of: $0) == nil }
        absentKeys.watch(zip(keys, areAbsent).filter(\.1).map(\.0), slot: slot &+ (transfers.incoming?.slotsBefore ?? 0))
        return .integers(zip(keys, areAbsent).map { key, isAbsent in isAbsent ? Int64(clamping: absentKeys.version(of: key)) : Int64.max })
    }
}
