/// Builds a byte form. Numbers are little-endian unless stated otherwise. The methods are inlinable: a generic call across modules would
/// cost more than writing the number. The compiler ignores `@inlinable` in a `package` type that is not `@usableFromInline`.
@usableFromInline package struct ByteWriter: Sendable {
    @usableFromInline var storage: [UInt8] = []

    @inlinable package init(capacity: Int = 0) { storage.reserveCapacity(capacity) }

    @inlinable package var bytes: [UInt8] { storage }

    @inlinable package var count: Int { storage.count }

    @inlinable package mutating func write<Number: FixedWidthInteger>(_ number: Number) {
        withUnsafeBytes(of: number.littleEndian) { storage.append(contentsOf: $0) }
    }

    @inlinable package mutating func write(_ byte: UInt8) { storage.append(byte) }

    @inlinable package mutating func writeBigEndian<Number: FixedWidthInteger>(_ number: Number) {
        withUnsafeBytes(of: number.bigEndian) { storage.append(contentsOf: $0) }
    }

    /// Writes seven bits in each byte, the lowest first. The top bit says that more bytes follow. A number below 128 takes one byte, and
    /// the largest take ten.
    @inlinable package mutating func writeVarint(_ number: UInt64) {
        var rest = number
        while rest >= 0x80 {
            storage.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        storage.append(UInt8(truncatingIfNeeded: rest))
    }

    /// Writes the bytes without a length prefix, so the reader must know their length.
    @inlinable package mutating func write(raw value: [UInt8]) { storage.append(contentsOf: value) }

    @inlinable package mutating func write(view: UnsafeRawBufferPointer) { storage.append(contentsOf: view) }

    /// Writes the length as a varint, then the bytes.
    @inlinable package mutating func write(counted value: [UInt8]) {
        writeVarint(UInt64(value.count))
        storage.append(contentsOf: value)
    }

    /// Writes 0 for nil, or else the length + 1, as a varint, then the bytes.
    @inlinable package mutating func write(optional value: [UInt8]?) {
        guard let value else { return storage.append(0) }
        writeVarint(UInt64(value.count) + 1)
        storage.append(contentsOf: value)
    }

    /// Writes the same bytes as `write(optional:)`.
    @inlinable package mutating func write(optionalView value: UnsafeRawBufferPointer?) {
        writeVarint(value.map { UInt64($0.count) + 1 } ?? 0)
        if let value { write(view: value) }
    }

    @inlinable package mutating func write(flag: Bool) { storage.append(flag ? 1 : 0) }

    /// Overwrites two bytes. Use it to fill in a length that is known only after the data has been written.
    @inlinable package mutating func overwriteBigEndian(_ number: UInt16, at offset: Int) {
        storage[offset] = UInt8(number >> 8)
        storage[offset + 1] = UInt8(number & 0xFF)
    }

    /// Writes the count as a varint, then each element with its length.
    @inlinable package mutating func write(list values: [[UInt8]]) { write(list: values) { $0.write(counted: $1) } }

    @inlinable package mutating func write<Item>(list items: [Item], _ write: (inout ByteWriter, Item) -> Void) {
        writeVarint(UInt64(items.count))
        for item in items { write(&self, item) }
    }
}
