import DecreeRows

/// A list of strings kept in encoded form, in one buffer. A million separate arrays would take a good part of a second to copy or free.
struct PackedStrings: RandomAccessCollection, Equatable, Sendable {
    /// The strings, each prefixed by its length.
    private var bytes: Bytes = []
    private var ranges: [Range<Int>] = []

    init(_ strings: [Bytes] = []) {
        var writer = ByteWriter(capacity: strings.reduce(0) { $0 + $1.count + 2 })
        ranges = strings.map { string in
            writer.write(counted: string)
            return writer.count - string.count..<writer.count
        }
        bytes = writer.bytes
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        let count = try reader.readCount()
        var ahead = reader
        for _ in 0..<count {
            let length = try ahead.readCount()
            _ = try ahead.readView(length)
            ranges.append(ahead.offset - reader.offset - length..<ahead.offset - reader.offset)
        }
        bytes = try reader.read(raw: ahead.offset - reader.offset)
    }

    var startIndex: Int { 0 }
    var endIndex: Int { ranges.count }
    var byteCount: Int { bytes.count }

    subscript(index: Int) -> Bytes { Bytes(bytes[ranges[index]]) }

    func write(to writer: inout ByteWriter) {
        writer.writeVarint(UInt64(count))
        writer.write(raw: bytes)
    }
}
