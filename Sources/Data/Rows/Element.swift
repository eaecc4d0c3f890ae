import DecreeHashing
import Glibc

/// A row of a collection. The subkey identifies and orders it within the collection. The subkey's first byte is a tag for the kind of row.
package struct Element: Hashable, Sendable {
    package let subkey: [UInt8]
    package let value: [UInt8]

    package init(subkey: [UInt8], value: [UInt8]) {
        self.subkey = subkey
        self.value = value
    }

    /// Returns the checksum of an element. It is stored on disk, so the algorithm must never change.
    package static func checksum(inPlace subkey: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> UInt64 {
        Checksum.of(value, seed: Checksum.of(subkey, seed: 1))
    }

    package static func checksum(_ subkey: [UInt8], _ value: [UInt8]) -> UInt64 {
        subkey.withUnsafeBytes { subkey in value.withUnsafeBytes { checksum(inPlace: subkey, $0) } }
    }
}

/// The subkeys in `lower..<upper`, in ascending or descending order.
package struct ElementRange: Hashable, Sendable {
    package var lower: [UInt8]
    package var upper: [UInt8]
    package var isReversed: Bool

    package init(from lower: [UInt8], to upper: [UInt8], isReversed: Bool = false) {
        self.lower = lower
        self.upper = upper
        self.isReversed = isReversed
    }

    /// All subkeys that begin with `prefix`, whose first byte is below 255.
    package init(under prefix: [UInt8], isReversed: Bool = false) {
        var end = prefix
        while end.last == 0xFF { end.removeLast() }
        end[end.count - 1] += 1
        self.init(from: prefix, to: end, isReversed: isReversed)
    }

    /// Every element of a collection. No subkey begins with 255.
    package static let all = ElementRange(from: [0], to: [255])

    package var isEmpty: Bool { !lower.precedes(upper) }

    /// The part of the range after `subkey`, in the range's direction.
    package func following(_ subkey: [UInt8]) -> ElementRange {
        isReversed ? ElementRange(from: lower, to: subkey, isReversed: true) : ElementRange(from: subkey.appending(0), to: upper)
    }

    /// The part of the range up to and including `subkey`, in the range's direction.
    package func through(_ subkey: [UInt8]) -> ElementRange {
        isReversed ? ElementRange(from: subkey, to: upper, isReversed: true) : ElementRange(from: lower, to: subkey.appending(0))
    }
}

extension [UInt8] {
    /// Like `==`, but uses `memcmp` instead of comparing byte by byte.
    package func isSame(as other: [UInt8]) -> Bool { count == other.count && memcmp(self, other, count) == 0 }

    package func isSame(as other: UnsafeRawBufferPointer) -> Bool {
        count == other.count && other.baseAddress.map { memcmp(self, $0, count) == 0 } ?? true
    }

    /// Like `+ [byte]`, but with one allocation.
    package func appending(_ byte: UInt8) -> [UInt8] {
        [UInt8](headCount: count + 1, []) { head in
            withUnsafeBytes { head.copyMemory(from: $0) }
            head[count] = byte
        }
    }

    /// Whether these bytes sort before `other`, lexicographically. A prefix sorts first. This is SQLite's order of blobs.
    package func precedes(_ other: [UInt8]) -> Bool {
        withUnsafeBytes { left in
            other.withUnsafeBytes { right in
                let common = Swift.min(left.count, right.count)
                var offset = 0
                while offset + 8 <= common {
                    let one = UInt64(bigEndian: left.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
                    let two = UInt64(bigEndian: right.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
                    if one != two { return one < two }
                    offset += 8
                }
                while offset < common {
                    if left[offset] != right[offset] { return left[offset] < right[offset] }
                    offset += 1
                }
                return left.count < right.count
            }
        }
    }

    /// The first eight bytes as a big-endian number, padded with zeros. Of two keys, the one with the smaller number sorts first.
    var sortPrefix: UInt64 {
        count >= 8 ? bigEndianNumber() : reduce(0) { $0 << 8 | UInt64($1) } << (8 * UInt64(8 - count))
    }

    /// Encodes the number in eight big-endian bytes, which sort as the numbers do.
    package init(ordered number: UInt64) { self = Swift.withUnsafeBytes(of: number.bigEndian) { [UInt8]($0) } }

    /// Joins `tag`, the big-endian number and `rest`, with one allocation.
    package init(tag: UInt8, ordered number: UInt64, _ rest: [UInt8] = []) {
        self.init(headCount: 9, rest) { head in
            head[0] = tag
            head.storeBytes(of: number.bigEndian, toByteOffset: 1, as: UInt64.self)
        }
    }

    package init(ordered number: UInt64, _ rest: [UInt8]) {
        self.init(headCount: 8, rest) { $0.storeBytes(of: number.bigEndian, as: UInt64.self) }
    }

    package init(tag: UInt8, _ second: UInt8, _ rest: [UInt8]) {
        self.init(headCount: 2, rest) { head in
            head[0] = tag
            head[1] = second
        }
    }

    /// Concatenates the bytes that `writeHead` writes and `rest` on the stack, and copies them into the array.
    /// `init(unsafeUninitializedCapacity:)` would be slower: it looks up the array's type on each call.
    @inline(__always) private init(headCount: Int, _ rest: [UInt8], _ writeHead: (UnsafeMutableRawBufferPointer) -> Void) {
        self = withUnsafeTemporaryAllocation(byteCount: headCount + rest.count, alignment: 8) { bytes in
            writeHead(bytes)
            rest.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: bytes[headCount...]).copyMemory(from: $0) }
            return [UInt8](UnsafeRawBufferPointer(bytes))
        }
    }

    /// Decodes the number that `init(ordered:)` wrote at `offset`. Returns 0 if there are not enough bytes.
    package func bigEndianNumber(at offset: Int = 0) -> UInt64 {
        guard offset >= 0, offset + 8 <= count else { return 0 }
        return withUnsafeBytes { UInt64(bigEndian: $0.loadUnaligned(fromByteOffset: offset, as: UInt64.self)) }
    }
}
