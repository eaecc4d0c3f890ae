import DecreeRESP
package import DecreeRows

/// Bytes that can be read at any offset, such as a file.
package protocol RDBSource {
    var byteCount: Int { get }
    /// Returns exactly `count` bytes, all of which lie within `byteCount`.
    func bytes(at offset: Int, count: Int) throws -> Bytes
}

/// Why a file can't be read. `text` is worded to follow the file's name in a sentence.
package struct RDBFileError: Error, Hashable {
    package let text: String
}

/// The opcodes of an RDB file's records other than keys and values.
enum RDBOpcode: UInt8 {
    /// Vendor-specific: a slot migration in Valkey, or a module's metadata for the next key in Redis.
    case vendorSpecific = 243
    case slotSizes, function, preReleaseFunction, moduleData, idleTime, frequency, auxiliaryField, databaseSizes
    case expiryInMilliseconds, expiryInSeconds, database, end
}

/// Reads a Redis or Valkey RDB file sequentially. A copy of the reader advances independently, which allows lookahead.
package struct RDBFileReader {
    package struct Key: Hashable, Sendable {
        package let database: UInt64
        package let name: Bytes
        /// When the key expires, in milliseconds since 1970.
        package let expiresAt: Int64?
        let type: RDBType

        package var isStream: Bool { type.isStream }
    }

    package enum Item: Hashable, Sendable {
        /// A key. The caller must consume its value with `readValue` before calling `next` again.
        case key(Key)
        case library(Bytes)
    }

    /// Longer strings are skipped instead of read into memory. Decree's longest value is at most half this size.
    private static let stringBytesMax: Int = 128 << 20

    package let version: Int
    private let isValkey: Bool
    private let source: any RDBSource
    private var reader: RDBReader
    private var database: UInt64 = 0
    /// The database to which the replication stream after this file applies at first. It is needed because a Redis replica that forwards
    /// its primary's stream does not begin with a `SELECT`.
    package private(set) var replicationDatabase: Int64 = 0

    package var offset: Int { reader.offset }

    package static func hasMagicPrefix(_ bytes: Bytes) -> Bool { bytes.starts(with: "REDIS".utf8) || bytes.starts(with: "VALKEY".utf8) }

    package init(_ source: any RDBSource) throws {
        self.source = source
        reader = RDBReader(source, stringBytesMax: Self.stringBytesMax)
        let header = source.byteCount < 9 ? [] : Bytes(try reader.take(9))
        isValkey = header.first == UInt8(ascii: "V")
        guard Self.hasMagicPrefix(header), let version = Int(String(decoding: header.dropFirst(isValkey ? 6 : 5), as: UTF8.self)) else {
            throw RDBFileError(text: "is not an RDB file: it begins with neither REDIS nor VALKEY and a version")
        }
        self.version = version
    }

    /// Returns the next item, or nil at the end of the file. An unknown newer version is accepted as long as it uses nothing new.
    package mutating func next() throws -> Item? {
        do { return try nextItem() } catch { throw fileError(error) }
    }

    /// Passes the value's chunks to `take`. Returns nil, or the reason why Decree can't store the value; the chunks are then incomplete.
    package mutating func readValue(of key: Key, _ take: (RDBChunk) throws -> Void) throws -> String? {
        do {
            let foreign = try withoutActuallyEscaping(take) { try RDBValueReader(type: key.type, emitChunk: $0).read(from: &reader) }
            let skipped = reader.skippedByteCount.take().map { "a string of \($0) bytes" }
            return foreign ?? skipped
        } catch { throw fileError(error) }
    }

    /// Verifies the checksum after the last record, which rereads the whole file. `next` must have returned nil.
    package mutating func verifyChecksum() throws {
        guard version >= 5 else { return }
        let end = offset
        let stored: UInt64
        do { stored = try reader.uint64() } catch { throw fileError(error) }
        // Redis writes 0 if checksums are switched off.
        guard stored != 0 else { return }
        var checksum = RDBChecksum()
        for start in stride(from: 0, to: end, by: 1 << 20) {
            checksum.add(try source.bytes(at: start, count: min(1 << 20, end - start))[...])
        }
        guard checksum.value == stored else { throw RDBFileError(text: "is damaged: its checksum does not match. Take another copy") }
    }

    private mutating func nextItem() throws -> Item? {
        var expiresAt: Int64?
        while true {
            let byte = try reader.byte()
            switch RDBOpcode(rawValue: byte) {
            case .end: return nil
            case .database: database = try reader.length()
            case .expiryInSeconds: expiresAt = try reader.number(byteCount: 4) * 1000
            case .expiryInMilliseconds: expiresAt = try reader.number(byteCount: 8)
            case .databaseSizes: _ = try (reader.length(), reader.length())
            case .auxiliaryField:
                let (name, value): (Bytes, Bytes) = try (reader.text(), reader.text())
                if name.elementsEqual("repl-stream-db".utf8) {
                    replicationDatabase = max(Int64(String(decoding: value, as: UTF8.self)) ?? 0, 0)
                }
            case .frequency: _ = try reader.byte()
            case .idleTime: _ = try reader.length()
            case .moduleData: _ = try reader.skipModuleValue()
            case .slotSizes: _ = try (reader.length(), reader.length(), reader.length())
            case .function: return .library(try reader.text())
            case .preReleaseFunction: throw RDBFileError(text: "has functions of a release candidate of Redis 7.0: delete them there")
            case .vendorSpecific:
                let text = isValkey ? "was saved during a slot migration: wait until it ends" : "has a module's data about keys"
                throw RDBFileError(text: text + ", and save it again")
            case nil:
                guard let type = RDBType(rawValue: byte), isValkey || type != .valkeyHashWithTTLs else {
                    throw RDBFileError(
                        text: "has the unknown type \(byte) at byte \(offset - 1): it is damaged, or its version \(version) is too new")
                }
                let name = try reader.text()
                return .key(Key(database: database, name: name, expiresAt: expiresAt, type: type))
            }
        }
    }

    private func fileError(_ error: any Error) -> any Error {
        guard error is RequestError else { return error }
        guard reader.didReadPastEnd else { return RDBFileError(text: "is damaged before byte \(offset). Take another copy") }
        return RDBFileError(
            text: "is cut off or damaged: a record that begins before byte \(offset) reaches past its end. Take another copy")
    }
}
