/// The byte form of a query that is sent to a leader. Numbers are little-endian, and counts are varints. A key or a pattern is a count of
/// bytes and the bytes.
///
///     version u8: 1, kind u8, then by kind:
///     1  get        key
///     2  getMany    count of keys; each key
///     3  exists     count of keys; each key
///     4  length     key
///     5  type       key
///     6  scan       after u64, count i64, pattern: 0, or its length + 1 and its bytes
///     7  count      nothing
///     8  randomKey  seed u64
///     9  range      key, range
///     10 countBits  key, range
///     11 findBit    key, range, bit u8 (0 or 1)
///     12 readBits   key, count of fields; each as in `BitField.swift`
///     13 commonSubsequence  key, other key, answer u8 (0 text, 1 length, 2 matches), and for 2 the least length i64
///     14 timeToLive key, isInstant u8
///     15 modifiedSlots  count of keys; each key
///     16 transaction  as in `Transaction.swift`
///     17 libraries  nothing
///     18 collection as in `CollectionCommand.swift`, with all keys
///     19 rows       count of keys; each key
///     20 elements   the collection's number u64, the lower place, the upper one, reversed u8, the limit i64
///     21 scan       as 6; the kind of the keys u8: 0 string, others as in `Collection`
///     22 transfers  nothing
///     23 movingRows as for rows
///     24 scan       as 6; the kind of the keys + 1, or 0; the database + 1 u8, or 0 for all
///     25 databaseSizes  nothing
///     26 randomKey  seed u64, database u8
///     29 premises   as in `Premises.swift`; from feature level 3 on, like the next ones
///     30 keySet     nothing
///     33 absentKeys nothing
///
/// Kinds from 9 on need feature level 2. A range is flags u8 (1 in bits, 2 has an end), the first position i64, and the last one i64 if the
/// range has an end.
extension Query {
    package static let version: UInt8 = 1

    package var bytes: [UInt8] {
        var writer = ByteWriter(capacity: 64)
        write(to: &writer)
        return writer.bytes
    }

    /// The feature level at which every node that may lead can answer the query.
    package var neededLevel: UInt16 { kind.rawValue < Kind.range.rawValue ? 1 : kind.rawValue <= Kind.randomKeyOfDatabase.rawValue ? 2 : 3 }

    /// The approximate size of the byte form.
    package var byteCount: Int {
        switch self {
        case .get(let key), .length(let key), .type(let key): key.count + 5
        case .getMany(let keys), .exists(let keys): keys.reduce(5) { $0 + $1.count + 3 }
        case .scan(_, _, let pattern, _, _): 21 + (pattern?.count ?? 0)
        case .count, .databaseSizes, .randomKey, .libraries, .transfers: 11
        case .collection(let command): command.byteCount
        case .rows(let keys), .movingRows(let keys): keys.reduce(5) { $0 + $1.count + 3 }
        case .elements(_, let range, _): range.lower.count + range.upper.count + 30
        case .range(let key, _), .countBits(let key, _), .findBit(let key, _, _): key.count + 23
        case .readBits(let key, let fields): key.count + 10 + fields.count * BitField.byteCount
        case .commonSubsequence(let key, let other, _): key.count + other.count + 17
        case .timeToLive(let key, _): key.count + 6
        case .modifiedSlots(let keys): keys.reduce(5) { $0 + $1.count + 3 }
        case .transaction(let transaction): transaction.byteCount
        case .premises, .keySet, .absentKeys: Premises.byteCountMax + 2
        }
    }

    package init(bytes: [UInt8]) throws(CodingError) {
        self = try ByteReader.reading(bytes) { (reader) throws(CodingError) in try Query(from: &reader) }
    }

    static func isTransaction(_ bytes: [UInt8]) -> Bool { bytes.starts(with: [version, Kind.transaction.rawValue]) }

    package func write(to writer: inout ByteWriter) {
        writer.write(Self.version)
        writer.write(kind.rawValue)
        switch self {
        case .get(let key), .length(let key), .type(let key): writer.write(counted: key)
        case .getMany(let keys), .exists(let keys): writer.write(list: keys)
        case .scan(let after, let count, let pattern, let kind, let database):
            writer.write(after)
            writer.write(Int64(count))
            writer.write(optional: pattern)
            if database != .first {
                writer.write(kind.map { $0.rawValue + 1 } ?? 0)
                writer.write(database.map { $0.number + 1 } ?? 0)
            } else if let kind {
                writer.write(kind.rawValue)
            }
        case .count, .databaseSizes, .libraries, .transfers: break
        case .collection(let command): command.write(to: &writer, withFirstKey: true)
        case .rows(let keys), .movingRows(let keys): writer.write(list: keys)
        case .elements(let collection, let range, let limit):
            writer.write(collection)
            writer.write(counted: range.lower)
            writer.write(counted: range.upper)
            writer.write(range.isReversed ? 1 : 0 as UInt8)
            writer.write(Int64(limit))
        case .randomKey(let seed, let database):
            writer.write(seed)
            if database != .first { writer.write(database.number) }
        case .range(let key, let range), .countBits(let key, let range):
            writer.write(counted: key)
            range.write(to: &writer)
        case .findBit(let key, let isOne, let range):
            writer.write(counted: key)
            range.write(to: &writer)
            writer.write(isOne ? 1 : 0 as UInt8)
        case .readBits(let key, let fields):
            writer.write(counted: key)
            writer.writeVarint(UInt64(fields.count))
            for field in fields { field.write(to: &writer) }
        case .commonSubsequence(let key, let other, let answer):
            writer.write(counted: key)
            writer.write(counted: other)
            answer.write(to: &writer)
        case .timeToLive(let key, let isInstant):
            writer.write(counted: key)
            writer.write(isInstant ? 1 : 0 as UInt8)
        case .modifiedSlots(let keys): writer.write(list: keys)
        case .transaction(let transaction): transaction.write(to: &writer)
        case .premises(let premises): premises.write(to: &writer)
        case .keySet, .absentKeys: break
        }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        let version = try reader.read(UInt8.self)
        guard version == Self.version else { throw .unknownVersion(version) }
        let number = try reader.read(UInt8.self)
        guard let kind = Kind(rawValue: number) else { throw .unknownKind(number) }
        switch kind {
        case .get: self = .get(key: try reader.readCounted())
        case .getMany: self = .getMany(keys: try reader.readList())
        case .exists: self = .exists(keys: try reader.readList())
        case .length: self = .length(key: try reader.readCounted())
        case .type: self = .type(key: try reader.readCounted())
        case .scan, .scanKind, .scanDatabase:
            let after = try reader.read(UInt64.self)
            guard let count = Int(exactly: try reader.read(Int64.self)) else { throw .malformed("the count of a scan") }
            let pattern = try reader.readOptional()
            guard kind != .scan else {
                self = .scan(after: after, count: count, pattern: pattern)
                return
            }
            let place = try reader.read(UInt8.self) &+ (kind == .scanKind ? 1 : 0)
            let wanted = KeyKind(rawValue: place &- 1)
            guard place == 0 ? kind == .scanDatabase : wanted != nil else { throw .malformed("the kind of a key") }
            let database = kind == .scanKind ? .first : try Self.database(try reader.read())
            self = .scan(after: after, count: count, pattern: pattern, kind: wanted, in: database)
        case .count: self = .count
        case .databaseSizes: self = .databaseSizes
        case .libraries: self = .libraries
        case .collection: self = .collection(try CollectionCommand(firstKey: nil, from: &reader))
        case .rows: self = .rows(keys: try reader.readList())
        case .transfers: self = .transfers
        case .movingRows: self = .movingRows(keys: try reader.readList())
        case .elements:
            let collection = try reader.read(UInt64.self)
            let (lower, upper) = (try reader.readCounted(), try reader.readCounted())
            let isReversed = try reader.read(UInt8.self) == 1
            guard let limit = Int(exactly: try reader.read(Int64.self)) else { throw .malformed("the count of elements") }
            self = .elements(of: collection, ElementRange(from: lower, to: upper, isReversed: isReversed), limit: limit)
        case .randomKey: self = .randomKey(seed: try reader.read())
        case .randomKeyOfDatabase:
            let seed = try reader.read(UInt64.self)
            let number = try reader.read(UInt8.self)
            guard let database = Database(Int64(number)), database != .first else { throw .malformed("the number of a database") }
            self = .randomKey(seed: seed, in: database)
        case .range:
            let (key, range) = (try reader.readCounted(), try ValueRange(from: &reader))
            guard range.unit == .bytes else { throw .malformed("a part of a value in bits") }
            self = .range(key: key, range)
        case .countBits: self = .countBits(key: try reader.readCounted(), try ValueRange(from: &reader))
        case .findBit:
            let (key, range) = (try reader.readCounted(), try ValueRange(from: &reader))
            let bit = try reader.read(UInt8.self)
            guard bit <= 1 else { throw .malformed("a bit") }
            self = .findBit(key: key, isOne: bit == 1, range)
        case .readBits:
            let key = try reader.readCounted()
            var fields: [BitField] = []
            for _ in 0..<(try reader.readCount()) { fields.append(try BitField(from: &reader)) }
            self = .readBits(key: key, fields: fields)
        case .commonSubsequence:
            self = .commonSubsequence(
                key: try reader.readCounted(), other: try reader.readCounted(), answer: try SubsequenceAnswer(from: &reader))
        case .timeToLive:
            let key = try reader.readCounted()
            let flag = try reader.read(UInt8.self)
            guard flag <= 1 else { throw .malformed("a flag") }
            self = .timeToLive(key: key, isInstant: flag == 1)
        case .modifiedSlots: self = .modifiedSlots(keys: try reader.readList())
        case .premises: self = .premises(try Premises(from: &reader))
        case .keySet: self = .keySet
        case .absentKeys: self = .absentKeys
        case .transaction:
            let transaction = try Transaction(from: &reader)
            guard transaction.isReadOnly else { throw .malformed("a query that writes") }
            self = .transaction(transaction)
        }
    }

    /// `place` is the database's number + 1. Nil for all.
    private static func database(_ place: UInt8) throws(CodingError) -> Database? {
        guard place > 0 else { return nil }
        guard let database = Database(Int64(place) - 1), database != .first else { throw .malformed("the number of a database") }
        return database
    }

    private enum Kind: UInt8 {
        case get = 1
        case getMany = 2
        case exists = 3
        case length = 4
        case type = 5
        case scan = 6
        case count = 7
        case randomKey = 8
        case range = 9
        case countBits = 10
        case findBit = 11
        case readBits = 12
        case commonSubsequence = 13
        case timeToLive = 14
        case modifiedSlots = 15
        case transaction = 16
        case libraries = 17
        case collection = 18
        case rows = 19
        case elements = 20
        case scanKind = 21
        case transfers = 22
        case movingRows = 23
        case scanDatabase = 24
        case databaseSizes = 25
        case randomKeyOfDatabase = 26
        case premises = 29
        case keySet = 30
        case absentKeys = 33
    }

    private var kind: Kind {
        switch self {
        case .get: .get
        case .getMany: .getMany
        case .exists: .exists
        case .length: .length
        case .type: .type
        case .scan(_, _, _, let kind, let database): database != .first ? .scanDatabase : kind == nil ? .scan : .scanKind
        case .count: .count
        case .databaseSizes: .databaseSizes
        case .randomKey(_, let database): database == .first ? .randomKey : .randomKeyOfDatabase
        case .range: .range
        case .countBits: .countBits
        case .findBit: .findBit
        case .readBits: .readBits
        case .commonSubsequence: .commonSubsequence
        case .timeToLive: .timeToLive
        case .modifiedSlots: .modifiedSlots
        case .premises: .premises
        case .keySet: .keySet
        case .absentKeys: .absentKeys
        case .transaction: .transaction
        case .libraries: .libraries
        case .collection: .collection
        case .rows: .rows
        case .transfers: .transfers
        case .movingRows: .movingRows
        case .elements: .elements
        }
    }
}

extension ValueRange {
    private static let bitsFlag: UInt8 = 0b01
    private static let endFlag: UInt8 = 0b10

    fileprivate func write(to writer: inout ByteWriter) {
        writer.write((unit == .bits ? Self.bitsFlag : 0) | (through == nil ? 0 : Self.endFlag))
        writer.write(from)
        if let through { writer.write(through) }
    }

    fileprivate init(from reader: inout ByteReader) throws(CodingError) {
        let flags = try reader.read(UInt8.self)
        guard flags & ~(Self.bitsFlag | Self.endFlag) == 0 else { throw .malformed("the flags of a range") }
        let first = try reader.read(Int64.self)
        let last = flags & Self.endFlag != 0 ? try reader.read(Int64.self) : nil
        self.init(from: first, through: last, unit: flags & Self.bitsFlag != 0 ? .bits : .bytes)
    }
}

extension Query.SubsequenceAnswer {
    fileprivate func write(to writer: inout ByteWriter) {
        switch self {
        case .text: writer.write(0 as UInt8)
        case .length: writer.write(1 as UInt8)
        case .matches(let lengthMin):
            writer.write(2 as UInt8)
            writer.write(lengthMin)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(CodingError) {
        switch try reader.read(UInt8.self) {
        case 0: self = .text
        case 1: self = .length
        case 2: self = .matches(lengthMin: try reader.read())
        default: throw .malformed("the answer to a comparison")
        }
    }
}
