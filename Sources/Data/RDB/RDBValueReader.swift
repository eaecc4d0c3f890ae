import DecreeRows

/// Reads the value of one key, chunk by chunk.
struct RDBValueReader {
    let type: RDBType
    let emitChunk: (RDBChunk) throws -> Void

    /// Passes the value to `emitChunk`, and returns nil. Skips a value whose type Decree does not support, and returns its description.
    func read(from reader: inout RDBReader) throws -> String? {
        switch type {
        case .string: try emitChunk(.string(try reader.text()))
        case .list: try readInChunks(&reader, RDBChunk.list) { try $1.append($0.text()) }
        case .ziplistList: try emitChunk(.list(try reader.ziplist()))
        case .ziplistQuicklist: try readInChunks(&reader, RDBChunk.list) { try $1 += $0.ziplist() }
        case .listpackQuicklist: try readInChunks(&reader, RDBChunk.list) { try $1 += Self.quicklistNode(&$0) }
        case .set: try readInChunks(&reader, RDBChunk.set) { try $1.append($0.text()) }
        case .intset: try emitChunk(.set(try reader.packedItems(PackedList.decodeIntset)))
        case .listpackSet: try emitChunk(.set(try reader.listpack()))
        case .sortedSet:
            try readInChunks(&reader, RDBChunk.sortedSet) { try $1.append(Self.member($0.text(), Double(bitPattern: $0.uint64()))) }
        case .sortedSetWithTextScores:
            try readInChunks(&reader, RDBChunk.sortedSet) { try $1.append(Self.member($0.text(), Self.readTextScore(&$0))) }
        case .ziplistSortedSet, .listpackSortedSet:
            let items = type == .listpackSortedSet ? try reader.listpack() : try reader.ziplist()
            try emitChunk(
                .sortedSet(try Self.tupleStarts(in: items, every: 2).map { try Self.member(items[$0], Self.score(items[$0 + 1][...])) }))
        case .hash: try readInChunks(&reader, RDBChunk.hash) { try $1.append(RDBValue.Field(name: $0.text(), value: $0.text())) }
        case .zipmapHash: try emitHashFields(try reader.packedItems(PackedList.decodeZipmap))
        case .ziplistHash: try emitHashFields(try reader.ziplist())
        case .listpackHash: try emitHashFields(try reader.listpack())
        case .hashWithTTLs:
            let earliestFieldExpiry = try reader.number(byteCount: 8)
            try readInChunks(&reader, RDBChunk.hash) { try $1.append(Self.field(&$0, after: earliestFieldExpiry)) }
        case .valkeyHashWithTTLs:
            try readInChunks(&reader, RDBChunk.hash) {
                try $1.append(RDBValue.Field(name: $0.text(), value: $0.text(), expiresAt: max($0.number(byteCount: 8), 0)))
            }
        case .listpackHashWithTTLs:
            _ = try reader.take(8)
            let items = try reader.listpack()
            let fields: [RDBValue.Field] = try Self.tupleStarts(in: items, every: 3).map {
                RDBValue.Field(name: items[$0], value: items[$0 + 1], expiresAt: Int64(String(decoding: items[$0 + 2], as: UTF8.self)) ?? 0)
            }
            try emitChunk(.hash(fields))
        case .streamVersion1, .stream, .streamVersion3, .streamWithProducers, .streamWithReleasedEntries: try reader.stream(type, emitChunk)
        case .module: return "a value of the module type \(try reader.skipModuleValue())"
        case .array:
            try Self.skipArray(&reader)
            return "an array of Redis 8.8"
        }
        return nil
    }

    /// Reads a count, and calls `next` that many times. Each call consumes at least one byte, so a wrong count fails early.
    private func readInChunks<Item>(
        _ reader: inout RDBReader, _ chunk: ([Item]) -> RDBChunk, next: (inout RDBReader, inout [Item]) throws -> Void
    ) throws {
        var items: [Item] = []
        var start = reader.stringByteCount
        for _ in 0..<(try reader.length()) {
            try next(&reader, &items)
            guard items.count >= RDBChunk.countMax || reader.stringByteCount - start >= RDBChunk.bytesMax else { continue }
            try emitChunk(chunk(items))
            items = []
            start = reader.stringByteCount
        }
        if !items.isEmpty { try emitChunk(chunk(items)) }
    }

    private func emitHashFields(_ items: [Bytes]) throws {
        try emitChunk(.hash(try Self.tupleStarts(in: items, every: 2).map { RDBValue.Field(name: items[$0], value: items[$0 + 1]) }))
    }

    /// Reads a quicklist node: container type 1 holds a single element, and type 2 a listpack.
    private static func quicklistNode(_ reader: inout RDBReader) throws -> [Bytes] {
        let form = try reader.length()
        try require(1...2 ~= form)
        return form == 1 ? [try reader.text()] : try reader.listpack()
    }

    /// The index at which each pair or triple begins.
    private static func tupleStarts(in items: [Bytes], every step: Int) throws -> StrideTo<Int> {
        try require(items.count.isMultiple(of: step))
        return stride(from: 0, to: items.count, by: step)
    }

    private static func member(_ name: Bytes, _ score: Double?) throws -> RDBValue.Member {
        guard let score, !score.isNaN else { throw badFormatError }
        return RDBValue.Member(name: name, score: Score(score))
    }

    private static func score(_ text: ArraySlice<UInt8>) -> Double? { Double(String(decoding: text, as: UTF8.self)) }

    private static func readTextScore(_ reader: inout RDBReader) throws -> Double? {
        let byteCount = try reader.byte()
        return byteCount == 254 ? .infinity : byteCount == 255 ? -.infinity : score(try reader.take(byteCount))
    }

    /// Reads a hash field. Its first number is 0 if it has no TTL, and otherwise its expiry minus `earliestFieldExpiry`, plus 1.
    private static func field(_ reader: inout RDBReader, after earliestFieldExpiry: Int64) throws -> RDBValue.Field {
        guard earliestFieldExpiry >= 0, let distance = Int64(exactly: try reader.length()), distance - 1 <= .max - earliestFieldExpiry
        else {
            throw badFormatError
        }
        return try RDBValue.Field(
            name: reader.text(), value: reader.text(), expiresAt: distance == 0 ? 0 : earliestFieldExpiry + (distance - 1))
    }

    /// Skips a value of Redis's array type: a count, an optional next insertion index, and the elements. Each element has an index and a
    /// tag; tags 1 and 2 mean a number.
    private static func skipArray(_ reader: inout RDBReader) throws {
        let count = try reader.length()
        if try reader.length() != 0 { _ = try reader.length() }
        for _ in 0..<count {
            _ = try reader.length()
            if 1...2 ~= (try reader.length()) { _ = try reader.take(8) } else { _ = try reader.text() }
        }
    }
}

extension RDBReader {
    /// Skips a module's value, and returns its type's name. The type's ID holds nine 6-bit characters, followed by a 10-bit version.
    mutating func skipModuleValue() throws -> String {
        let letters = Bytes("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".utf8)
        let number = try length()
        while true {
            switch try length() {
            case 0: return String(decoding: (0..<9).map { letters[Int(number >> (58 - 6 * $0) & 63)] }, as: UTF8.self)
            case 1, 2: _ = try length()
            case 3: _ = try take(4)
            case 4: _ = try take(8)
            case 5: _ = try text()
            default: throw badFormatError
            }
        }
    }
}
