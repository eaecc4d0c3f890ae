/// Decodes a byte form. Invalid bytes throw an error and never trap, so untrusted input is safe.
///
/// A reader must not outlive its buffer. `reading` guarantees that.
@usableFromInline package struct ByteReader {
    @usableFromInline let buffer: UnsafeRawBufferPointer
    @usableFromInline var position = 0

    @inlinable package init(_ buffer: UnsafeRawBufferPointer) { self.buffer = buffer }

    /// Decodes all of `bytes`. Throws if `body` leaves some unread.
    @inlinable package static func reading<Value>(
        _ bytes: [UInt8], _ body: (inout ByteReader) throws(CodingError) -> Value
    ) throws(CodingError) -> Value {
        try bytes.withUnsafeBufferPointer { (elements) throws(CodingError) in
            var reader = ByteReader(UnsafeRawBufferPointer(elements))
            let value = try body(&reader)
            try reader.finish()
            return value
        }
    }

    @inlinable package var offset: Int { position }

    @inlinable package var remaining: Int { buffer.count - position }

    @inlinable package func finish() throws(CodingError) {
        if remaining > 0 { throw .trailingBytes(remaining) }
    }

    @inlinable @inline(__always) package mutating func read<Number: FixedWidthInteger>(_ type: Number.Type = Number.self)
        throws(CodingError) -> Number
    {
        let start = try advance(MemoryLayout<Number>.size)
        return Number(littleEndian: buffer.loadUnaligned(fromByteOffset: start, as: Number.self))
    }

    @inlinable package mutating func readBigEndian<Number: FixedWidthInteger>(_ type: Number.Type = Number.self) throws(CodingError)
        -> Number
    {
        let start = try advance(MemoryLayout<Number>.size)
        return Number(bigEndian: buffer.loadUnaligned(fromByteOffset: start, as: Number.self))
    }

    @inlinable package mutating func readVarint() throws(CodingError) -> UInt64 {
        if position < buffer.count, buffer[position] < 0x80 {
            position &+= 1
            return UInt64(buffer[position &- 1])
        }
        var number: UInt64 = 0
        var shift: UInt64 = 0
        while true {
            let byte = try read(UInt8.self)
            let bits = UInt64(byte & 0x7F)
            // Only the canonical encoding is valid: no trailing zero byte, and nothing beyond 64 bits.
            guard shift < 63 || (shift == 63 && bits <= 1), shift == 0 || byte != 0 else { throw .malformed("a variable-length number") }
            number |= bits << shift
            if byte < 0x80 { return number }
            shift += 7
        }
    }

    /// Reads a count of elements that take at least one byte each. Throws if fewer bytes remain, so that a forged count can't make the
    /// caller reserve memory.
    @inlinable package mutating func readCount() throws(CodingError) -> Int {
        let number = try readVarint()
        guard number <= UInt64(remaining) else { throw .truncated }
        return Int(number)
    }

    @inlinable package mutating func read(raw count: Int) throws(CodingError) -> [UInt8] { [UInt8](try readView(count)) }

    /// Returns the next `count` bytes without copying them. The result must not outlive the reader's buffer.
    @inlinable package mutating func readView(_ count: Int) throws(CodingError) -> UnsafeRawBufferPointer {
        guard count >= 0 else { throw .malformed("a length") }
        let start = try advance(count)
        return UnsafeRawBufferPointer(rebasing: buffer[start..<start + count])
    }

    @inlinable package mutating func readCounted() throws(CodingError) -> [UInt8] {
        let count = try readCount()
        return try read(raw: count)
    }

    @inlinable package mutating func readOptional() throws(CodingError) -> [UInt8]? {
        let number = try readVarint()
        guard number > 0 else { return nil }
        guard number - 1 <= UInt64(remaining) else { throw .truncated }
        return try read(raw: Int(number - 1))
    }

    @inlinable package mutating func readFlag(_ meaning: @autoclosure () -> String) throws(CodingError) -> Bool {
        let byte = try read(UInt8.self)
        guard byte <= 1 else { throw .malformed(meaning()) }
        return byte == 1
    }

    @inlinable package mutating func readList() throws(CodingError) -> [[UInt8]] {
        try readList { (reader) throws(CodingError) in try reader.readCounted() }
    }

    @inlinable package mutating func readList<Item>(_ item: (inout ByteReader) throws(CodingError) -> Item) throws(CodingError) -> [Item] {
        let count = try readCount()
        guard count > 0 else { return [] }
        var items: [Item] = []
        // Cap the reservation: a decoded item may take far more memory than its encoding.
        items.reserveCapacity(min(count, 1024))
        for _ in 0..<count { items.append(try item(&self)) }
        return items
    }

    /// Skips `count` bytes and returns where they start.
    @inlinable @inline(__always) mutating func advance(_ count: Int) throws(CodingError) -> Int {
        guard count <= remaining else { throw .truncated }
        let start = position
        position += count
        return start
    }
}
