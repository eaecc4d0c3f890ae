package import DecreeRows

/// The servers that must be able to load a file. They differ only in hash field TTLs, and in the width of some listpack back lengths.
package enum RDBDialect: String, CaseIterable, Sendable {
    /// Redis 7.0 and later, and every Valkey.
    case common
    /// Redis 7.0 and 7.2, and Valkey up to 8.
    case redis70 = "redis7.0"
    case redis74 = "redis7.4"
    /// Redis 8.8.
    case redis
    /// Valkey 9.1.
    case valkey
}

/// Writes an RDB file chunk by chunk. `takeBytes` returns the output since its last call.
package struct RDBFileWriter {
    private let dialect: RDBDialect
    private var writer = RDBWriter()
    private var checksum = RDBChecksum()
    private var database: UInt64?
    private var type: RDBType = .string
    private var earliestFieldExpiry: Int64?
    private var entryCount: Int = 0
    private var firstEntryID: StreamID?

    package init(_ dialect: RDBDialect) {
        self.dialect = dialect
        writer.hasShortBackLengths = dialect == .valkey || dialect == .redis
        writer.write(
            raw: Bytes((dialect == .valkey ? "VALKEY080" : dialect == .redis || dialect == .redis74 ? "REDIS0012" : "REDIS0010").utf8))
    }

    /// Starts a file that will hold `DUMP` payloads. The file gets the same RDB version as `dump`.
    package init(forDumpsLike dump: Bytes) {
        let version = dump.suffix(DumpPayload.footerByteCount).first ?? 0
        let digits = String(10_000 + Int(max(version, 5)))
        let header = version >= 80 ? "VALKEY\(digits.suffix(3))" : "REDIS\(digits.suffix(4))"
        dialect = .common
        writer.write(raw: Bytes(header.utf8))
    }

    package var byteCount: Int { writer.bytes.count }

    package mutating func takeBytes() -> Bytes {
        let bytes = writer.takeBytes()
        checksum.add(bytes[...])
        return bytes
    }

    package mutating func write(library source: Bytes) {
        writer.write(RDBOpcode.function.rawValue)
        writer.write(text: source)
    }

    /// Starts a key, whose chunks must follow. `count` is the number of elements, or for a stream the number of `entries` chunks.
    /// `earliestFieldExpiry` is a hash's earliest field expiry, which the `common` dialect can't represent.
    package mutating func begin(_ key: Key, _ kind: KeyKind, count: UInt64, expiresAt: UInt64?, earliestFieldExpiry: Int64?) {
        beginKey(in: UInt64(Database(of: key).number), expiresAt: expiresAt)
        type = RDBType(kind, hasFieldTTLs: earliestFieldExpiry != nil)
        if type == .hashWithTTLs, dialect == .valkey { type = .valkeyHashWithTTLs }
        self.earliestFieldExpiry = earliestFieldExpiry.map(clampedExpiry)
        entryCount = 0
        firstEntryID = nil
        writer.write(type.rawValue)
        writer.write(text: Database.name(of: key))
        if type == .hashWithTTLs, let earliestFieldExpiry { writer.write(clampedExpiry(earliestFieldExpiry)) }
        if kind != .string { writer.write(length: count) }
    }

    /// Writes a whole key from its `DUMP` payload.
    package mutating func write(dump: Bytes, named name: Bytes, in database: UInt64, expiresAt: UInt64?) {
        beginKey(in: database, expiresAt: expiresAt)
        writer.write(raw: Bytes(dump.prefix(1)))
        writer.write(text: name)
        writer.write(raw: Bytes(dump.dropFirst().dropLast(DumpPayload.footerByteCount)))
    }

    private mutating func beginKey(in number: UInt64, expiresAt: UInt64?) {
        if exchange(&database, with: number) != number {
            writer.write(RDBOpcode.database.rawValue)
            writer.write(length: number)
        }
        if let expiresAt {
            writer.write(RDBOpcode.expiryInMilliseconds.rawValue)
            writer.write(expiresAt)
        }
    }

    /// Clamps a field's expiry time to the latest that Redis accepts in a file.
    private func clampedExpiry(_ time: Int64) -> Int64 { min(time, 1 << 46 - 1) }

    package mutating func write(_ chunk: RDBChunk) {
        switch chunk {
        case .string(let string): writer.write(text: string)
        case .set(let items), .list(let items): for item in items { writer.write(text: item) }
        case .sortedSet(let members): for member in members { writer.write(member) }
        case .hash(let fields) where type == .valkeyHashWithTTLs:
            for field in fields {
                writer.write(field, after: nil)
                writer.write(field.expiresAt ?? -1)
            }
        case .hash(let fields):
            for field in fields {
                writer.write(
                    RDBValue.Field(name: field.name, value: field.value, expiresAt: field.expiresAt.map(clampedExpiry)),
                    after: earliestFieldExpiry)
            }
        case .entries(let entries):
            entryCount = entryCount + entries.count
            firstEntryID = firstEntryID ?? entries.first?.id
            writer.write(entries[...])
        case .streamEnd(let stream): writer.write(endOf: stream, count: entryCount, first: firstEntryID)
        }
    }

    /// Whether every server of the dialect can load all that was written so far.
    package var fitsDialect: Bool {
        dialect == .common
            ? !writer.hasAmbiguousBackLength && earliestFieldExpiry == nil : dialect != .redis70 || earliestFieldExpiry == nil
    }

    /// Ends the file, and returns the remaining bytes.
    package mutating func finish() -> Bytes {
        writer.write(RDBOpcode.end.rawValue)
        let bytes = takeBytes()
        writer.write(checksum.value)
        return bytes + writer.takeBytes()
    }
}
