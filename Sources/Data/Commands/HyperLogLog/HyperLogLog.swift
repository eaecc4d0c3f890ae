package import DecreeRows

/// Estimates the number of distinct elements added, to within 1 %, in at most 12 KiB. It is stored in Redis's format, so values from `DUMP`
/// and `GET` can be exchanged with Redis.
package struct HyperLogLog: Hashable {
    private static let indexBits: Int = 14
    private static let registerCount: Int = 1 << indexBits
    /// How many bits of a hash remain after the register index. A register counts the zeros in these bits.
    private static let zeroRunBits: Int = 64 - indexBits
    private static let headerBytes: Int = 16
    private static let denseBytes: Int = registerCount * 6 / 8
    /// The maximum size of the sparse encoding. Above it, the dense one is not much larger.
    private static let sparseBytesMax: Int = 3000

    private enum Encoding: UInt8 {
        case dense, sparse
    }

    /// The registers. Each holds the longest run of zero bits among the hashes that map to it, plus one.
    private var registers = Bytes(repeating: 0, count: registerCount)

    /// Adds an element. Returns whether a register changed.
    mutating func add(_ element: UnsafeRawBufferPointer) -> Bool {
        let (index, count) = Self.register(of: element)
        guard count > registers[index] else { return false }
        registers[index] = count
        return true
    }

    private static func register(of element: UnsafeRawBufferPointer) -> (index: Int, count: UInt8) {
        let hash = hash(element)
        // Set a sentinel bit to bound the run of zeros.
        let rest = hash >> UInt64(indexBits) | 1 << UInt64(zeroRunBits)
        return (Int(hash & UInt64(registerCount - 1)), UInt8(rest.trailingZeroBitCount + 1))
    }

    mutating func merge(_ other: HyperLogLog) {
        registers.withUnsafeMutableBufferPointer { own in
            for (index, register) in other.registers.enumerated() { own[index] = max(own[index], register) }
        }
    }

    /// The estimator of Otmar Ertl ("New cardinality estimation algorithms for HyperLogLog sketches", 2017), as in Redis. It uses
    /// only arithmetic and square roots, which IEEE 754 defines exactly, so every replica gets the same result.
    var cardinality: Int64 {
        var histogram = [Double](repeating: 0, count: 64)
        for register in registers { histogram[Int(register)] += 1 }
        let size = Double(Self.registerCount)
        var sum = size * Self.tau((size - histogram[Self.zeroRunBits + 1]) / size)
        for value in (1...Self.zeroRunBits).reversed() { sum = (sum + histogram[value]) / 2 }
        sum += size * Self.sigma(histogram[0] / size)
        // The estimate may be infinite, since a client can use `SET` to store registers that no elements would produce.
        let estimate = (0.721347520444481703680 * size * size / sum).rounded()
        return estimate < 0x1p63 ? Int64(estimate) : .max
    }

    private static func tau(_ start: Double) -> Double {
        guard start != 0, start != 1 else { return 0 }
        var x = start
        var y = 1.0
        var sum = 1 - start
        var before = Double.nan
        while sum != before {
            x = x.squareRoot()
            before = sum
            y /= 2
            sum -= (1 - x) * (1 - x) * y
        }
        return sum / 3
    }

    private static func sigma(_ start: Double) -> Double {
        guard start != 1 else { return .infinity }
        var x = start
        var y = 1.0
        var sum = start
        var before = Double.nan
        while sum != before {
            x *= x
            before = sum
            sum += x * y
            y += y
        }
        return sum
    }

    /// MurmurHash64A, with Redis's seed.
    private static func hash(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
        let factor: UInt64 = 0xc6a4_a793_5bd1_e995
        var hash = 0xadc8_3b19 ^ (UInt64(bytes.count) &* factor)
        let wholeCount = bytes.count / 8 * 8
        for start in stride(from: 0, to: wholeCount, by: 8) {
            var word = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: start, as: UInt64.self)) &* factor
            word = (word ^ word >> 47) &* factor
            hash = (hash ^ word) &* factor
        }
        if wholeCount < bytes.count {
            for (offset, byte) in bytes[wholeCount...].enumerated() { hash ^= UInt64(byte) << UInt64(8 * offset) }
            hash = hash &* factor
        }
        hash = (hash ^ hash >> 47) &* factor
        return hash ^ hash >> 47
    }
}

/// Redis's format: `HYLL`, the registers' encoding, three unused bytes, the cached estimate, and the registers.
extension HyperLogLog {
    private static let magic = Bytes("HYLL".utf8)

    package init?(_ bytes: Bytes) {
        guard bytes.count >= Self.headerBytes, bytes.starts(with: Self.magic), let form = Encoding(rawValue: bytes[4]) else { return nil }
        let body = bytes[Self.headerBytes...]
        switch form {
        case .dense:
            guard body.count == Self.denseBytes else { return nil }
            // Three bytes hold four registers, the lowest bits first.
            registers.withUnsafeMutableBufferPointer { registers in
                for group in 0..<Self.registerCount / 4 {
                    let start = Self.headerBytes + 3 * group
                    let bits = Int(bytes[start]) | Int(bytes[start + 1]) << 8 | Int(bytes[start + 2]) << 16
                    for index in 0..<4 { registers[4 * group + index] = UInt8(bits >> (6 * index) & 63) }
                }
            }
        case .sparse:
            var index = 0
            var offset = body.startIndex
            while offset < body.endIndex {
                let code = body[offset]
                var value = UInt8(0)
                var count = Int(code & 63) + 1
                if code & 0xC0 == 0x40 {
                    offset += 1
                    guard offset < body.endIndex else { return nil }
                    count = Int(code & 63) << 8 + Int(body[offset]) + 1
                } else if code & 0x80 != 0 {
                    value = code >> 2 & 31 + 1
                    count = Int(code & 3) + 1
                }
                guard index + count <= registers.count else { return nil }
                if value > 0 { for register in index..<index + count { registers[register] = value } }
                index += count
                offset += 1
            }
            guard index == registers.count else { return nil }
        }
    }

    var bytes: Bytes {
        let sparse = sparseBody
        let form: Encoding = sparse == nil ? .dense : .sparse
        return Self.header(form) + (sparse ?? denseBody)
    }

    /// Returns the header. It sets the highest bit of the cached estimate, which marks the estimate as stale.
    private static func header(_ form: Encoding) -> Bytes { magic + [form.rawValue, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x80] }

    static func isDense(_ bytes: Bytes) -> Bool {
        bytes.count == headerBytes + denseBytes && bytes.starts(with: magic) && bytes[4] == Encoding.dense.rawValue
    }

    /// Adds an element directly to the dense encoding, without decoding and encoding all registers.
    static func add(_ element: UnsafeRawBufferPointer, toDense bytes: inout Bytes) -> Bool {
        let (index, count) = register(of: element)
        let start = headerBytes + index / 4 * 3
        let shift = index % 4 * 6
        var bits = Int(bytes[start]) | Int(bytes[start + 1]) << 8 | Int(bytes[start + 2]) << 16
        guard count > bits >> shift & 63 else { return false }
        bits = bits & ~(63 << shift) | Int(count) << shift
        for offset in 0..<3 { bytes[start + offset] = UInt8(truncatingIfNeeded: bits >> (8 * offset)) }
        bytes.replaceSubrange(..<headerBytes, with: header(.dense))
        return true
    }

    private var denseBody: Bytes {
        Bytes(unsafeUninitializedCapacity: Self.denseBytes) { body, count in
            for group in 0..<Self.registerCount / 4 {
                let bits = (0..<4).reduce(0) { $0 | Int(registers[4 * group + $1]) << (6 * $1) }
                for index in 0..<3 { body[3 * group + index] = UInt8(truncatingIfNeeded: bits >> (8 * index)) }
            }
            count = Self.denseBytes
        }
    }

    /// The run-length encoding of the registers. Nil if it is too long, or a register's value is too large for it.
    private var sparseBody: Bytes? {
        var body: Bytes = []
        var index = 0
        while index < registers.count {
            let value = registers[index]
            var end = index + 1
            // Skip zeros eight at a time, since nearly all registers of a sparse encoding are 0.
            while value == 0, end + 8 <= registers.count, registers.bigEndianNumber(at: end) == 0 { end += 8 }
            while end < registers.count, registers[end] == value, value == 0 || end - index < 4 { end += 1 }
            let count = end - index
            if value > 0 {
                guard value <= 32 else { return nil }
                body.append(0x80 | (value - 1) << 2 | UInt8(count - 1))
            } else if count <= 64 {
                body.append(UInt8(count - 1))
            } else {
                body += [0x40 | UInt8((count - 1) >> 8), UInt8((count - 1) & 255)]
            }
            guard body.count <= Self.sparseBytesMax else { return nil }
            index = end
        }
        return body
    }
}
