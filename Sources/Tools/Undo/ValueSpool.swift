import DecreeClusterFile
import DecreeCommands
import DecreeImport
import DecreeRDB
import DecreeRows
import Glibc

/// A temporary file of values. Only one chunk of a value is in memory at a time.
///
/// A value is a series of records, each a u32 length followed by its bytes. The first holds the kind and the expiry, each further one holds
/// a chunk, and the last is empty.
final class ValueSpool {
    private enum Tag: UInt8 { case string, hash, set, sortedSet, list, entries, streamEnd }

    private static let bufferBytesMax = 1 << 20

    private let path: String
    private let descriptor: Int32
    private let meanwhile: () throws -> Void
    private var flushedByteCount: UInt64 = 0
    private var buffer = ByteWriter()

    /// `meanwhile` is called for each chunk, since a pass over a large value may take minutes.
    init(path: String, meanwhile: @escaping () throws -> Void) throws(ExitFailure) {
        self.meanwhile = meanwhile
        self.path = path
        descriptor = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw OutputFile.failure("create", path) }
    }

    deinit { close(descriptor) }

    /// Appends the key's value. Returns its offset, and whether any part of it expires. Nil if the key does not exist.
    func add(_ key: Key, in rows: any ReadableRows) throws -> (offset: UInt64, hasTTL: Bool)? {
        guard let row = try rows.found(at: key, reading: .max) else { return nil }
        let offset = flushedByteCount + UInt64(buffer.count)
        var hasTTL = row.expiresAt != nil
        try addRecord {
            $0.write(KeyKind(row.content.kind).rawValue)
            $0.write(row.expiresAt ?? 0)
        }
        try KeyExport(rows).forEachChunk(of: row.content) { chunk in
            if case .hash(let fields) = chunk, fields.contains(where: { $0.expiresAt != nil }) { hasTTL = true }
            try addRecord { Self.write(chunk, to: &$0) }
        }
        try addRecord { _ in }
        return (offset, hasTTL)
    }

    /// Reads the value that `add` stored at `offset`. Nil if it has expired by `now`.
    func value(of key: Key, at offset: UInt64, now: Int64) throws -> SavedValue? {
        try flush()
        var first = offset
        let (kind, expiresAt): (UInt8, UInt64) = try ByteReader.reading(try readRecord(at: &first)) { (reader) throws(CodingError) in
            (try reader.read(), try reader.read())
        }
        return SavedValue(key, KeyKind(rawValue: kind) ?? .string, expiresAt: expiresAt == 0 ? nil : expiresAt, now: now) { [first] body in
            var next = first
            while case let record = try self.readRecord(at: &next), !record.isEmpty { try Self.read(record, body) }
        }
    }

    private func addRecord(_ write: (inout ByteWriter) -> Void) throws {
        try meanwhile()
        var record = ByteWriter()
        write(&record)
        buffer.write(UInt32(record.count))
        buffer.write(raw: record.bytes)
        if buffer.count >= Self.bufferBytesMax { try flush() }
    }

    private func flush() throws {
        guard buffer.count > 0 else { return }
        flushedByteCount += UInt64(buffer.count)
        try OutputFile.write(exchange(&buffer, with: ByteWriter()).bytes, to: descriptor, named: path)
    }

    private func readRecord(at offset: inout UInt64) throws -> Bytes {
        try meanwhile()
        let count: UInt32 = try ByteReader.reading(try read(4, at: &offset)) { (reader) throws(CodingError) in try reader.read() }
        return try read(Int(count), at: &offset)
    }

    private func read(_ count: Int, at offset: inout UInt64) throws(ExitFailure) -> Bytes {
        var bytes = Bytes(repeating: 0, count: count)
        guard count == 0 || pread(descriptor, &bytes, count, off_t(offset)) == count else { throw OutputFile.failure("read", path) }
        offset += UInt64(count)
        return bytes
    }

    private static func write(_ chunk: RDBChunk, to writer: inout ByteWriter) {
        func write<Item>(_ tag: Tag, _ items: [Item], _ words: (Item) -> [Bytes]) {
            writer.write(tag.rawValue)
            writer.write(list: items) { $0.write(list: words($1)) }
        }
        switch chunk {
        case .string(let value): write(.string, [value]) { [$0] }
        case .hash(let fields):
            write(.hash, fields) { [$0.name, $0.value] + ($0.expiresAt.map { [Bytes(ordered: UInt64(clamping: $0))] } ?? []) }
        case .set(let members): write(.set, members) { [$0] }
        case .sortedSet(let members): write(.sortedSet, members) { [$0.name, $0.score.bytes] }
        case .list(let items): write(.list, items) { [$0] }
        case .entries(let entries): write(.entries, entries) { [$0.id.bytes] + $0.fields }
        case .streamEnd(let end): write(.streamEnd, [end]) { [DumpPayload.bytes(of: .stream($0))] }
        }
    }

    private static func read(_ record: Bytes, _ body: (RDBChunk) throws -> Void) throws {
        let (tag, items): (UInt8, [[Bytes]]) = try ByteReader.reading(record) { (reader) throws(CodingError) in
            (try reader.read(), try reader.readList { (item) throws(CodingError) in try item.readList() })
        }
        switch Tag(rawValue: tag) {
        case .string, nil: try body(.string(items[0][0]))
        case .hash:
            try body(
                .hash(
                    items.map { RDBValue.Field(name: $0[0], value: $0[1], expiresAt: $0.count > 2 ? Int64($0[2].bigEndianNumber()) : nil) })
            )
        case .set: try body(.set(items.map { $0[0] }))
        case .sortedSet: try body(.sortedSet(items.map { RDBValue.Member(name: $0[0], score: Score(bytes: $0[1])) }))
        case .list: try body(.list(items.map { $0[0] }))
        case .entries: try body(.entries(items.map { WholeStream.Entry(id: StreamID(bytes: $0[0], at: 0), fields: Array($0.dropFirst())) }))
        case .streamEnd: _ = try DumpPayload.read(items[0][0], bytesMax: items[0][0].count, body)
        }
    }
}
