import DecreeRows

/// Decodes the formats in which Redis packs a small collection into one string. Integers are stored in binary, and returned as digits.
enum PackedList {
    /// Decodes a listpack, the format of Redis 7 and later.
    static func decodeListpack(_ bytes: Bytes) throws -> [Bytes] {
        var reader = RDBReader(bytes[...])
        _ = try reader.take(6)
        var items: [Bytes] = []
        while true {
            let first = try reader.byte()
            let byteCount: Int
            switch first {
            case 0xFF:
                try require(reader.isAtEnd)
                return items
            case ..<0x80:
                items.append(digits(Int64(first)))
                byteCount = 1
            case ..<0xC0: byteCount = try add(UInt64(first & 0x3F), headerByteCount: 1)
            case ..<0xE0:
                let bits = Int64(first & 0x1F) << 8 | Int64(try reader.byte())
                items.append(digits(bits < 4096 ? bits : bits - 8192))
                byteCount = 2
            case ..<0xF0: byteCount = try add(UInt64(first & 0x0F) << 8 | UInt64(try reader.byte()), headerByteCount: 2)
            case 0xF0: byteCount = try add(UInt64(try reader.number(byteCount: 4) & 0xFFFF_FFFF), headerByteCount: 5)
            case 0xF1...0xF4:
                let width = [2, 3, 4, 8][Int(first - 0xF1)]
                items.append(digits(try reader.number(byteCount: width)))
                byteCount = 1 + width
            default: throw badFormatError
            }
            // Skip the entry's back length, which is for reading backwards. A leading 0 means that an older server wrote its longer form.
            let isShortForm = try reader.byte() != 0
            _ = try reader.take(backLengthWidth(byteCount, isShortForm: isShortForm) - 1)
        }

        func add(_ count: UInt64, headerByteCount: Int) throws -> Int {
            items.append(Array(try reader.take(count)))
            return headerByteCount + Int(count)
        }
    }

    /// Returns the width in bytes of an entry's back length, which holds seven bits per byte. For the largest length of each width, from
    /// 16,383 up, older servers use one more byte than newer ones.
    fileprivate static func backLengthWidth(_ byteCount: Int, isShortForm: Bool) -> Int {
        byteCount < 0x80 ? 1 : (Int.bitWidth - (byteCount + (isShortForm ? 0 : 1)).leadingZeroBitCount + 6) / 7
    }

    /// Decodes a zipmap, used up to Redis 2.4: length-prefixed fields and values. A value also has a count of the unused bytes after it.
    static func decodeZipmap(_ bytes: Bytes) throws -> [Bytes] {
        var reader = RDBReader(bytes.dropFirst())
        var items: [Bytes] = []
        while case let first = try reader.byte(), first != 0xFF {
            let count = first < 0xFE ? Int64(first) : try reader.number(byteCount: 4)
            let unusedCount = items.count.isMultiple(of: 2) ? 0 : try reader.byte()
            items.append(Bytes(try reader.take(count)))
            _ = try reader.take(unusedCount)
        }
        return items
    }

    /// Decodes a ziplist, used up to Redis 6.
    static func decodeZiplist(_ bytes: Bytes) throws -> [Bytes] {
        var reader = RDBReader(bytes[...])
        _ = try reader.take(10)
        var items: [Bytes] = []
        while true {
            let lengthBefore = try reader.byte()
            if lengthBefore == 0xFF {
                try require(reader.isAtEnd)
                return items
            }
            if lengthBefore == 0xFE { _ = try reader.take(4) }
            let first = try reader.byte()
            switch first {
            case ..<0x40: items.append(Array(try reader.take(first)))
            case ..<0x80: items.append(Array(try reader.take(UInt64(first & 0x3F) << 8 | UInt64(try reader.byte()))))
            case 0x80: items.append(Array(try reader.take(try reader.bigEndian(byteCount: 4))))
            case 0xC0: items.append(digits(try reader.number(byteCount: 2)))
            case 0xD0: items.append(digits(try reader.number(byteCount: 4)))
            case 0xE0: items.append(digits(try reader.number(byteCount: 8)))
            case 0xF0: items.append(digits(try reader.number(byteCount: 3)))
            case 0xFE: items.append(digits(try reader.number(byteCount: 1)))
            case 0xF1...0xFD: items.append(digits(Int64(first) - 0xF1))
            default: throw badFormatError
            }
        }
    }

    /// Decodes an intset: integers that all have the same width.
    static func decodeIntset(_ bytes: Bytes) throws -> [Bytes] {
        var reader = RDBReader(bytes[...])
        let width = try reader.number(byteCount: 4)
        let count = try reader.number(byteCount: 4)
        try require([2, 4, 8].contains(width) && count >= 0 && bytes.count == 8 + Int(width) * Int(count))
        var items: [Bytes] = []
        for _ in 0..<count { items.append(digits(try reader.number(byteCount: Int(width)))) }
        return items
    }

    private static func digits(_ number: Int64) -> Bytes { Array(String(number).utf8) }
}

/// Writes a listpack, in which RDB stores a stream's entries.
struct ListpackWriter {
    private var entries: Bytes = []
    private var count: Int = 0
    private let isShortForm: Bool
    private(set) var hasAmbiguousBackLength: Bool = false

    init(hasShortBackLengths: Bool) { isShortForm = hasShortBackLengths }

    mutating func write(_ number: Int64) { add(0...127 ~= number ? [UInt8(number)] : [0xF4] + Self.littleEndian(number)) }

    mutating func write(text: Bytes) {
        switch text.count {
        case ..<0x40: add([0x80 | UInt8(text.count)] + text)
        case ..<0x1000: add([0xE0 | UInt8(text.count >> 8), UInt8(truncatingIfNeeded: text.count)] + text)
        default: add([0xF0] + Self.littleEndian(UInt32(clamping: text.count)) + text)
        }
    }

    private mutating func add(_ entry: Bytes) {
        let width = PackedList.backLengthWidth(entry.count, isShortForm: isShortForm)
        if width != PackedList.backLengthWidth(entry.count, isShortForm: !isShortForm) { hasAmbiguousBackLength = true }
        entries += entry
        // All but the first byte have the highest bit set.
        for index in 0..<width { entries.append(UInt8(entry.count >> (7 * (width - 1 - index)) & 0x7F) | (index == 0 ? 0 : 0x80)) }
        count += 1
    }

    var bytes: Bytes {
        Self.littleEndian(UInt32(clamping: entries.count + 7)) + Self.littleEndian(UInt16(clamping: count)) + entries + [0xFF]
    }

    private static func littleEndian(_ number: some FixedWidthInteger) -> Bytes { withUnsafeBytes(of: number.littleEndian) { Bytes($0) } }
}
