/// Writes the parts of a reply into memory that has been reserved for them. It traps on writing past the end.
struct ReplyCursor {
    /// The length of the longest RESP line that holds a number.
    static let numberBytesMax: Int = 23

    /// CR and LF, as a little-endian number.
    private static let crlf: UInt16 = 0x0A0D

    private let buffer: UnsafeMutableRawBufferPointer
    private(set) var count: Int = 0

    init(_ buffer: UnsafeMutableRawBufferPointer) { self.buffer = buffer }

    /// The bytes to reserve for a bulk string. The bound is tight for short strings, so that a reply with many of them wastes little space.
    static func bulkBytesMax(_ count: Int) -> Int { count + (count < 100 ? 7 : numberBytesMax + 2) }

    @inline(__always) mutating func put(_ byte: UInt8) { buffer[advance(1)] = byte }

    mutating func put(_ text: StaticString) { for index in 0..<text.utf8CodeUnitCount { put(text.utf8Start[index]) } }

    @inline(__always) mutating func endLine() {
        let start = advance(2)
        buffer[start] = UInt8(ascii: "\r")
        buffer[start + 1] = UInt8(ascii: "\n")
    }

    /// Writes a number without a `String`. Nearly every reply has one, and a `String` would cost more than the rest of a short reply.
    @inline(__always) mutating func putNumber(_ type: StaticString, _ value: Int64) {
        put(type.utf8Start[0])
        if value < 0 { put(UInt8(ascii: "-")) }
        var rest = value.magnitude
        var digitCount = 1
        var bound: UInt64 = 10
        while digitCount < 19, rest >= bound {
            digitCount += 1
            bound &*= 10
        }
        let start = advance(digitCount)
        for index in (start..<start + digitCount).reversed() {
            buffer[index] = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        }
        endLine()
    }

    @inline(__always) mutating func putBulk(_ bytes: UnsafeRawBufferPointer) {
        if bytes.count < 100 { putShortLength(UInt32(truncatingIfNeeded: bytes.count)) } else { putNumber("$", Int64(bytes.count)) }
        let start = advance(bytes.count &+ 2)
        guard let place = buffer.baseAddress?.advanced(by: start) else { return }
        if let source = bytes.baseAddress { place.copyMemory(from: source, byteCount: bytes.count) }
        place.storeBytes(of: Self.crlf.littleEndian, toByteOffset: bytes.count, as: UInt16.self)
    }

    /// Writes a length line for fewer than 100 bytes, with one store for its last four bytes. A collection's reply has many such strings.
    @inline(__always) private mutating func putShortLength(_ length: UInt32) {
        let zero = UInt32(UInt8(ascii: "0"))
        if length >= 10 { put(UInt8(ascii: "$")) }
        let first = length >= 10 ? zero &+ length / 10 : UInt32(UInt8(ascii: "$"))
        let line = first | (zero &+ length % 10) << 8 | UInt32(Self.crlf) << 16
        buffer.storeBytes(of: line.littleEndian, toByteOffset: advance(4), as: UInt32.self)
    }

    /// Advances the cursor by `byteCount`, and returns its previous offset.
    @inline(__always) private mutating func advance(_ byteCount: Int) -> Int {
        precondition(byteCount <= buffer.count &- count, "a reply fits into what was reserved for it")
        defer { count &+= byteCount }
        return count
    }
}
