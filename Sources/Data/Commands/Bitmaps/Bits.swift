import DecreeRows

/// Bit operations on a value. Bit 0 is the highest bit of the first byte. Each `range` must be nonempty, and lie within the value.
extension StringValue {
    func countOfOnes(in range: Range<Int>) -> Int { chunks(in: range).reduce(0) { $0 + $1.bytes.countOfOnes(in: $1.bits) } }

    /// Returns the position of the first 1 bit if `isOne`, and otherwise of the first 0 bit.
    func firstBit(_ isOne: Bool, in range: Range<Int>) -> Int? {
        for chunk in chunks(in: range) { if let bit = chunk.bytes.firstBit(isOne, in: chunk.bits) { return chunk.firstBit + bit } }
        return nil
    }

    /// Returns the chunks that overlap `range`. `bits` is the overlap, relative to the chunk's first bit.
    private func chunks(in range: Range<Int>) -> some Sequence<(firstBit: Int, bytes: Bytes, bits: Range<Int>)> {
        sequence(state: range.lowerBound) { next -> (firstBit: Int, bytes: Bytes, bits: Range<Int>)? in
            guard next < range.upperBound else { return nil }
            let (start, bytes): (Int, Bytes) = chunk(at: next / 8)
            let firstBit = start * 8
            let bits = next - firstBit..<min(range.upperBound - firstBit, bytes.count * 8)
            next += bits.count
            return (firstBit, bytes, bits)
        }
    }
}

extension [UInt8] {
    fileprivate func countOfOnes(in range: Range<Int>) -> Int {
        let first = range.lowerBound / 8
        let last = (range.upperBound - 1) / 8
        let before = (self[first] >> (8 - range.lowerBound % 8)).nonzeroBitCount
        let after = (self[last] & (0xFF >> (range.upperBound - last * 8))).nonzeroBitCount
        return withUnsafeBytes { UnsafeRawBufferPointer(rebasing: $0[first...last]).countOfOnes } - before - after
    }

    fileprivate func firstBit(_ isOne: Bool, in range: Range<Int>) -> Int? {
        let inversion: UInt8 = isOne ? 0 : 0xFF
        var index = range.lowerBound / 8
        // The first byte may hold bits that lie before the range.
        var byte = (self[index] ^ inversion) & (0xFF >> (range.lowerBound % 8))
        if byte == 0 {
            guard let next = self[(index + 1)..<(range.upperBound + 7) / 8].firstIndex(where: { $0 != inversion }) else { return nil }
            index = next
            byte = self[index] ^ inversion
        }
        let position = index * 8 + byte.leadingZeroBitCount
        return position < range.upperBound ? position : nil
    }
}

extension UnsafeRawBufferPointer {
    fileprivate var countOfOnes: Int {
        let wordsEnd = count - count % 8
        var total = 0
        for offset in stride(from: 0, to: wordsEnd, by: 8) {
            total += loadUnaligned(fromByteOffset: offset, as: UInt64.self).nonzeroBitCount
        }
        for offset in wordsEnd..<count { total += self[offset].nonzeroBitCount }
        return total
    }
}

/// The operation of `BITOP`. Shorter values count as padded with zeros.
enum BitwiseOperation: UInt8, Hashable, Sendable {
    case and = 1
    case or = 2
    case xor = 3
    /// Unlike the others, `NOT` has only one source.
    case not = 4

    /// Combines `value` into `result`.
    func combine(_ value: [UInt8], into result: inout [UInt8]) {
        result.grow(to: value.count)
        switch self {
        case .and:
            for index in value.indices { result[index] &= value[index] }
            for index in value.count..<result.count { result[index] = 0 }
        case .or: for index in value.indices { result[index] |= value[index] }
        case .xor: for index in value.indices { result[index] ^= value[index] }
        case .not: for index in value.indices { result[index] = ~value[index] }
        }
    }
}
