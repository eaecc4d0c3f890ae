/// A value that is stored, or sent to other nodes.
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

    /// It is an error if bytes are left over.
    @inlinable package init(bytes: [UInt8]) throws(CodingError) { self = try ByteReader.reading(bytes, Self.init(from:)) }
}
