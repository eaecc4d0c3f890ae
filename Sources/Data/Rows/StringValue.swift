/// A key's string in memory. A long one is split into pages on its first partial write (docs/internals/table.md, "Long strings").
///
/// One replica may hold a string flat and another paged, so no outcome and no `Work` may depend on the representation.
package enum StringValue: Sendable {
    case flat(Bytes)
    indirect case paged(PagedString)

    /// The minimum size for paging. A shorter string is copied and hashed within microseconds.
    package static let pagedBytesMin: Int = 16 << 10

    package static var empty: StringValue { .flat([]) }

    package var count: Int {
        switch self {
        case .flat(let bytes): bytes.count
        case .paged(let paged): paged.count
        }
    }

    package var isPaged: Bool { if case .paged = self { true } else { false } }

    /// All bytes. For a paged string this makes a copy.
    package var bytes: Bytes { if case .flat(let bytes) = self { bytes } else { bytes(in: 0..<count) } }

    /// A hash of the bytes, which a paged string keeps precomputed. It is part of the log's format.
    package var digest: UInt64 {
        switch self {
        case .flat(let bytes): PagedString.digest(of: bytes[...], at: 0)
        case .paged(let paged): paged.digest
        }
    }

    package subscript(offset: Int) -> UInt8 {
        let (start, bytes): (Int, Bytes) = chunk(at: offset)
        return bytes[offset - start]
    }

    /// The contiguous bytes around this position, and where they start.
    package func chunk(at offset: Int) -> (start: Int, bytes: Bytes) {
        switch self {
        case .flat(let bytes): (0, bytes)
        case .paged(let paged): paged.page(at: offset)
        }
    }

    /// Requires that the range lies within the string.
    package func bytes(in range: Range<Int>) -> Bytes {
        var result: Bytes = []
        result.reserveCapacity(range.count)
        while result.count < range.count {
            let offset = range.lowerBound + result.count
            let (start, bytes): (Int, Bytes) = chunk(at: offset)
            result += bytes[offset - start..<min(range.upperBound - start, bytes.count)]
        }
        return result
    }

    /// Appends zeros up to this length. A longer string stays as it is.
    package mutating func grow(to byteCount: Int) {
        if count < byteCount { write(Bytes(repeating: 0, count: byteCount - count), at: count) }
    }

    /// Writes `part` at `offset`. The string grows as needed, and zeros fill any gap before `offset`.
    package mutating func write(_ part: Bytes, at offset: Int) {
        grow(to: offset)
        if case .flat(let bytes) = self, bytes.count >= Self.pagedBytesMin { self = .paged(PagedString(bytes)) }
        // Move the value out of `self`, so that it is uniquely referenced and a second write copies nothing.
        switch exchange(&self, with: .empty) {
        case .flat(var bytes):
            bytes.replaceSubrange(offset..<min(offset + part.count, bytes.count), with: part)
            self = .flat(bytes)
        case .paged(var paged):
            paged.write(part, at: offset)
            self = .paged(paged)
        }
    }
}

extension StringValue: Hashable {
    package static func == (left: StringValue, right: StringValue) -> Bool { left.bytes == right.bytes }

    package func hash(into hasher: inout Hasher) { hasher.combine(bytes) }
}

extension Bytes {
    /// Appends zeros up to this length. A longer value stays as it is.
    package mutating func grow(to byteCount: Int) {
        if count < byteCount { append(contentsOf: repeatElement(0, count: byteCount - count)) }
    }
}
