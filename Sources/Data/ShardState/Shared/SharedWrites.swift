package import DecreeCommands
import DecreeRows

/// Consecutive short writes of one connection, in one log entry (docs/internals/shared-entries.md). They are not a transaction: each has
/// its own outcome and events. The entry's outcome is `Outcome.transaction`, with one item for each write.
///
/// The byte form is their number u8, and then for each write:
///
///     size  field
///     2     the length of the other four fields, big-endian
///     1     kind
///     2     length k of the key, big-endian
///     k     key
///           the rest, as in `SessionCommand`
///
/// The ledger's view `log_payloads` reads this form.
package struct SharedWrites: Sendable {
    package static let countMax = 64
    /// The size limit of a shared entry. The writes' work is proportional to their size, so this also bounds the time to apply it.
    package static let bytesMax = 20 << 10
    private static let writeBytesMax = 2 << 10

    package let writes: [AnyWrite]

    package init(_ writes: [AnyWrite]) { self.writes = writes }

    package static func canInclude(_ write: AnyWrite) -> Bool { write.isBatchable && write.byteCount <= writeBytesMax }

    var keys: [Key] { writes.map(\.firstKey) }
    var byteCount: Int { writes.reduce(16) { $0 + $1.byteCount + 5 } }

    func write(to writer: inout ByteWriter) {
        writer.write(UInt8(writes.count))
        for write in writes {
            let start = writer.count
            writer.writeBigEndian(UInt16(0))
            writer.write(Mutation.write(write).kind)
            writer.writeBigEndian(UInt16(write.firstKey.count))
            writer.write(raw: write.firstKey)
            write.operation.writeRest(to: &writer)
            writer.overwriteBigEndian(UInt16(writer.count - start - 2), at: start)
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        var writes: [AnyWrite] = []
        writes.reserveCapacity(Self.countMax)
        try Self.forEachWrite(in: &reader) { (kind, key, rest) throws(CodingError) in
            let write = try Mutation.write(kind: kind, firstKey: Key(key), restFrom: &rest)
            try rest.finish()
            guard write.isBatchable else { throw .malformed("a long write in a shared entry") }
            writes.append(write)
        }
        self.writes = writes
    }

    static func forEachWrite(
        in reader: inout ByteReader,
        _ body: (_ kind: UInt8, _ key: UnsafeRawBufferPointer, _ rest: inout ByteReader) throws(CodingError) -> Void
    ) throws(CodingError) {
        let count = Int(try reader.read(UInt8.self))
        guard (1...countMax).contains(count) else { throw .malformed("the number of shared writes") }
        for _ in 0..<count {
            var fields = ByteReader(try reader.readView(Int(try reader.readBigEndian(UInt16.self))))
            let kind = try fields.read(UInt8.self)
            let key = try fields.readView(Int(try fields.readBigEndian(UInt16.self)))
            try body(kind, key, &fields)
        }
    }
}
