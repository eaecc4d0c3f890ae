import NIOCore

/// Reads little-endian numbers from the body of a section. It never reads past the end. It reserves memory for an announced count only if
/// the remaining bytes can hold that many items.
struct BodyReader {
    private var bytes: ByteBuffer
    /// The frame's version. In a newer one, a message may have more fields.
    let version: UInt8

    /// The largest slot, round, instant or duration that is accepted. The Paxos core adds to these numbers, and must not overflow.
    static let numberMax: UInt64 = 1 << 60

    init(_ bytes: ByteBuffer, version: UInt8) {
        self.bytes = bytes
        self.version = version
    }

    var remaining: Int { bytes.readableBytes }

    mutating func integer<Number: FixedWidthInteger>(as type: Number.Type = Number.self) throws(WireError) -> Number {
        guard let number = bytes.readInteger(endianness: .little, as: type) else { throw .truncated }
        return number
    }

    /// Reads a `UInt64` that the Paxos core does arithmetic on. Throws if it is above `numberMax`.
    mutating func number() throws(WireError) -> UInt64 {
        let number = try integer(as: UInt64.self)
        guard number <= Self.numberMax else { throw .malformed("number out of range") }
        return number
    }

    mutating func flag() throws(WireError) -> Bool {
        switch try integer(as: UInt8.self) {
        case 0: return false
        case 1: return true
        default: throw .malformed("a flag that is neither 0 nor 1")
        }
    }

    /// Two flags in one byte, the first in its lowest bit.
    mutating func flags() throws(WireError) -> (Bool, Bool) {
        let bits = try integer(as: UInt8.self)
        guard bits < 4 else { throw .malformed("more than two flags") }
        return (bits & 1 != 0, bits & 2 != 0)
    }

    /// Reads the number of items that follow. Throws unless the remaining bytes can hold that many items of `itemSize` bytes.
    mutating func count(itemSize: Int) throws(WireError) -> Int {
        let count = Int(try integer(as: UInt32.self))
        guard count <= remaining / itemSize else { throw .truncated }
        return count
    }

    /// Reads a count, and then that many items. `read` also gets the previous item, to check their order.
    mutating func list<Item>(itemSize: Int, _ read: (inout BodyReader, _ previous: Item?) throws(WireError) -> Item) throws(WireError)
        -> [Item]
    {
        let count = try count(itemSize: itemSize)
        var items: [Item] = []
        items.reserveCapacity(count)
        for _ in 0..<count { items.append(try read(&self, items.last)) }
        return items
    }

    /// Reads a length, and then that many bytes.
    mutating func byteString() throws(WireError) -> [UInt8] {
        let length = Int(try integer(as: UInt32.self))
        guard let read = bytes.readBytes(length: length) else { throw .truncated }
        return read
    }

    mutating func rest() -> [UInt8] { bytes.readBytes(length: bytes.readableBytes) ?? [] }

    mutating func skipRest() { bytes.moveReaderIndex(forwardBy: remaining) }

    func finish() throws(WireError) {
        guard remaining == 0 else { throw .malformed("bytes after the end of a message") }
    }
}

/// A value with a wire encoding: the body of a section, or a part of one.
protocol WireCoded {
    func write(to bytes: inout ByteBuffer)
    init(from reader: inout BodyReader) throws(WireError)
}

extension ByteBuffer {
    mutating func writeLittleEndian(_ number: some FixedWidthInteger) { writeInteger(number, endianness: .little) }

    mutating func writeFlag(_ flag: Bool) { writeInteger(flag ? 1 : 0 as UInt8) }

    mutating func writeFlags(_ first: Bool, _ second: Bool) { writeInteger((first ? 1 : 0) | (second ? 2 : 0), as: UInt8.self) }

    mutating func writeByteString(_ string: [UInt8]) {
        writeLittleEndian(UInt32(string.count))
        writeBytes(string)
    }
}
