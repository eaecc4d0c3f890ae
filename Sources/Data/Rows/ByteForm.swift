/// A value with a binary encoding (its *byte form*), in which it is stored or sent to other nodes.
@usableFromInline package protocol ByteForm {
    /// The approximate size of the byte form.
    var byteCount: Int { get }
    func write(to writer: inout ByteWriter)
    init(from reader: inout ByteReader) throws(CodingError)
}

extension ByteForm {
    @inlinable package var bytes: [UInt8] {
        var writer = ByteWriter(capacity: byteCount)
        write(to: &writer)
        return writer.bytes
    }

    /// Decodes all of `bytes`. Throws if some are left over.
    @inlinable package init(bytes: [UInt8]) throws(CodingError) { self = try ByteReader.reading(bytes, Self.init(from:)) }
}
