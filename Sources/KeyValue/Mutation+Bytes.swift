/// Encodes and decodes the parts that `SessionCommand+Bytes.swift` calls kind, first key and rest.
extension Mutation {
    enum Kind: UInt8 {
        case set = 1
        case setMany = 2
        case delete = 3
        case getAndDelete = 4
        case append = 5
        case increment = 6
        case openSession = 7
        case keepSession = 8
        case compareTables = 9
        case deleteIfEqual = 10
        case compareRows = 11
        case incrementDecimal = 12
        case setManyIfAbsent = 13
        case setRange = 14
        case changeBits = 15
        case combineBits = 16
        case copy = 17
        case rename = 18
        case setForTime = 19
        case expire = 20
        case getAndExpire = 21
        case removeExpired = 22
        case deleteAll = 23
        case transaction = 24
        case procedure = 25
        case changeLibraries = 26
        case collection = 27
        case transfer = 28
        case deleteDatabase = 29
        case watchAbsent = 32

        /// The feature level that a group needs before this command may enter its log. An older replica would stop at the command.
        var neededLevel: UInt16 {
            switch self {
            case .set, .setMany, .delete, .getAndDelete, .append, .increment, .openSession, .keepSession, .compareTables: 1
            case .deleteIfEqual, .compareRows, .incrementDecimal, .setManyIfAbsent, .setRange, .changeBits, .combineBits, .copy, .rename,
                .setForTime, .expire, .getAndExpire, .removeExpired, .deleteAll, .deleteDatabase, .transaction, .procedure,
                .changeLibraries, .collection, .transfer:
                2
            case .watchAbsent: 3
            }
        }

        /// Whether the leader adds the group's time to the command.
        var hasTime: Bool {
            switch self {
            case .setForTime, .expire, .getAndExpire, .removeExpired, .transaction, .collection: true
            default: false
            }
        }

        /// Whether the leader adds `SessionCommand.answerBytesMax` to the command.
        var hasAnswerLimit: Bool { self == .transaction || self == .collection }

        /// Whether a transaction may contain the command.
        var canBePart: Bool {
            switch self {
            case .openSession, .keepSession, .compareTables, .compareRows, .removeExpired, .transaction, .procedure, .changeLibraries,
                .transfer:
                false
            case .watchAbsent: false
            default: true
            }
        }
    }

    /// The feature level that a group must have for this command.
    package var neededLevel: UInt16 {
        if case .transfer(let command) = self { return command.neededLevel }
        if Redelivery.isCounted(in: self) { return Redelivery.neededLevel }
        guard case .transaction(let transaction) = self else { return kind.neededLevel }
        return transaction.commands.reduce(kind.neededLevel) { max($0, $1.neededLevel) }
    }

    var kind: Kind {
        switch self {
        case .set: .set
        case .setMany: .setMany
        case .delete: .delete
        case .getAndDelete: .getAndDelete
        case .deleteIfEqual: .deleteIfEqual
        case .append: .append
        case .increment: .increment
        case .openSession: .openSession
        case .keepSession: .keepSession
        case .compareTables: .compareTables
        case .compareRows: .compareRows
        case .incrementDecimal: .incrementDecimal
        case .setManyIfAbsent: .setManyIfAbsent
        case .setRange: .setRange
        case .changeBits: .changeBits
        case .combineBits: .combineBits
        case .copy: .copy
        case .rename: .rename
        case .setForTime: .setForTime
        case .expire: .expire
        case .getAndExpire: .getAndExpire
        case .removeExpired: .removeExpired
        case .deleteAll: .deleteAll
        case .deleteDatabase: .deleteDatabase
        case .transaction: .transaction
        case .procedure: .procedure
        case .watchAbsent: .watchAbsent
        case .changeLibraries: .changeLibraries
        case .collection: .collection
        case .transfer: .transfer
        }
    }

    /// Whether the command needs version 2 of the byte form of `SessionCommand`.
    package var hasLongFirstKey: Bool { firstKey.count > SessionCommand.keyBytesMax }

    /// Empty if the command has no key.
    var firstKey: [UInt8] {
        switch self {
        case .set(let key, _, _, _), .getAndDelete(let key), .append(let key, _, _), .increment(let key, _),
            .deleteIfEqual(let key, _), .incrementDecimal(let key, _, _), .setRange(let key, _, _), .changeBits(let key, _),
            .combineBits(_, let key, _), .copy(let key, _, _), .rename(let key, _, _), .setForTime(let key, _, _, _, _),
            .expire(let key, _, _), .getAndExpire(let key, _):
            key
        case .setMany(let pairs), .setManyIfAbsent(let pairs): pairs.first?.key ?? []
        case .delete(let keys), .removeExpired(let keys): keys.first ?? []
        case .transaction(let transaction): transaction.firstWrittenKey
        case .procedure(let procedure): procedure.keys.first ?? []
        case .watchAbsent: []
        case .collection(let command): command.key
        case .openSession, .keepSession, .compareTables, .compareRows, .deleteAll, .deleteDatabase, .changeLibraries, .transfer: []
        }
    }

    /// The approximate size of the byte form.
    package var byteCount: Int {
        switch self {
        case .set(let key, let value, .ifEqual(let expected), _): key.count + value.count + expected.count + 11
        case .set(let key, let value, _, _), .append(let key, let value, _): key.count + value.count + 10
        case .setMany(let pairs), .setManyIfAbsent(let pairs): pairs.reduce(5) { $0 + $1.key.count + $1.value.count + 7 }
        case .delete(let keys), .watchAbsent(let keys): keys.reduce(5) { $0 + $1.count + 3 }
        case .removeExpired(let keys): keys.reduce(13) { $0 + $1.count + 3 }
        case .setForTime(let key, let value, .ifEqual(let expected), _, _): key.count + value.count + expected.count + 30
        case .setForTime(let key, let value, _, _, _): key.count + value.count + 29
        case .expire(let key, _, _), .getAndExpire(let key, _): key.count + 19
        case .getAndDelete(let key), .increment(let key, _): key.count + 8
        case .deleteIfEqual(let key, let expected): key.count + expected.count + 5
        case .incrementDecimal(let key, let value, _), .setRange(let key, _, let value): key.count + value.count + 14
        case .changeBits(let key, let operations): key.count + 10 + operations.count * BitFieldOperation.byteCountMax
        case .combineBits(_, let key, let sources): sources.reduce(key.count + 11) { $0 + $1.count + 3 }
        case .copy(let key, let destination, _), .rename(let key, let destination, _): key.count + destination.count + 9
        case .transaction(let transaction): transaction.byteCount + 8
        case .procedure(let procedure): procedure.byteCount
        case .changeLibraries(let change): change.byteCount
        case .collection(let command): command.byteCount + 8
        case .transfer(let command): command.byteCount
        case .openSession, .keepSession, .deleteAll, .deleteDatabase: 8
        case .compareTables, .compareRows: 16
        }
    }

    func writeRest(to writer: inout ByteWriter) {
        switch self {
        case .set(_, let value, let condition, let returnsPrevious):
            Self.write(value, condition, returnsPrevious, to: &writer)
        case .setForTime(_, let value, let condition, let returnsPrevious, let timeToLive):
            timeToLive.write(to: &writer)
            Self.write(value, condition, returnsPrevious, to: &writer)
        case .expire(_, let timeToLive, let condition):
            writer.write(condition.rawValue)
            timeToLive.write(to: &writer)
        case .getAndExpire(_, let timeToLive): timeToLive.write(to: &writer)
        case .setMany(let pairs), .setManyIfAbsent(let pairs):
            writer.writeVarint(UInt64(pairs.count))
            for (index, pair) in pairs.enumerated() {
                if index > 0 { writer.write(counted: pair.key) }
                writer.write(counted: pair.value)
            }
        case .delete(let keys), .removeExpired(let keys):
            writer.writeVarint(UInt64(keys.count))
            for key in keys.dropFirst() { writer.write(counted: key) }
        case .append(_, let value, let resultBytesMax), .incrementDecimal(_, let value, let resultBytesMax):
            writer.write(resultBytesMax)
            writer.write(counted: value)
        case .increment(_, let amount): writer.write(amount)
        case .deleteIfEqual(_, let expected): writer.write(counted: expected)
        case .openSession(let timeToLive): writer.write(timeToLive)
        case .compareTables(let slot, let hash), .compareRows(let slot, let hash):
            writer.write(slot)
            writer.write(hash)
        case .setRange(_, let offset, let value):
            writer.write(offset)
            writer.write(counted: value)
        case .changeBits(_, let operations):
            writer.writeVarint(UInt64(operations.count))
            for operation in operations { operation.write(to: &writer) }
        case .combineBits(let operation, _, let sources):
            writer.write(operation.rawValue)
            writer.write(list: sources)
        case .copy(_, let destination, let replaces), .rename(_, let destination, let replaces):
            writer.write(replaces ? 1 : 0 as UInt8)
            writer.write(counted: destination)
        case .transaction(let transaction): transaction.write(to: &writer)
        case .procedure(let procedure): procedure.write(to: &writer)
        case .watchAbsent(let keys): writer.write(list: keys)
        case .changeLibraries(let change): change.write(to: &writer)
        case .collection(let command): command.write(to: &writer, withFirstKey: false)
        case .transfer(let command): command.write(to: &writer)
        case .deleteDatabase(let database): writer.write(database.number)
        case .getAndDelete, .keepSession, .deleteAll: break
        }
    }

    private static func write(_ value: [UInt8], _ condition: Condition, _ returnsPrevious: Bool, to writer: inout ByteWriter) {
        writer.write(condition.number | (returnsPrevious ? returnsPreviousFlag : 0))
        if case .ifEqual(let expected) = condition { writer.write(counted: expected) }
        writer.write(counted: value)
    }

    init(kind: Kind, firstKey: [UInt8], restFrom reader: inout ByteReader) throws(CodingError) {
        switch kind {
        case .set:
            let (value, condition, returnsPrevious) = try Self.set(from: &reader)
            self = .set(key: firstKey, value: value, condition: condition, returnsPrevious: returnsPrevious)
        case .setForTime:
            let timeToLive = try TimeToLive(from: &reader)
            let (value, condition, returnsPrevious) = try Self.set(from: &reader)
            self = .setForTime(key: firstKey, value: value, condition: condition, returnsPrevious: returnsPrevious, timeToLive)
        case .expire:
            guard let condition = ExpiryCondition(rawValue: try reader.read()) else { throw .malformed("the condition of an expiry") }
            self = .expire(key: firstKey, try TimeToLive(from: &reader), condition: condition)
        case .getAndExpire: self = .getAndExpire(key: firstKey, try TimeToLive(from: &reader))
        case .removeExpired: self = .removeExpired(keys: try Self.keys(firstKey, from: &reader))
        case .deleteAll:
            try Self.requireNone(firstKey)
            self = .deleteAll
        case .deleteDatabase:
            try Self.requireNone(firstKey)
            guard let database = Database(Int64(try reader.read(UInt8.self))) else { throw .malformed("the number of a database") }
            self = .deleteDatabase(database)
        case .transaction:
            let transaction = try Transaction(from: &reader)
            guard transaction.firstWrittenKey == firstKey else { throw .malformed("the first key of a transaction") }
            self = .transaction(transaction)
        case .procedure:
            let procedure = try Procedure(from: &reader)
            guard procedure.keys.first ?? [] == firstKey else { throw .malformed("the first key of a procedure") }
            self = .procedure(procedure)
        case .watchAbsent:
            try Self.requireNone(firstKey)
            self = .watchAbsent(keys: try reader.readList())
        case .changeLibraries:
            try Self.requireNone(firstKey)
            self = .changeLibraries(try LibraryChange(from: &reader))
        case .collection: self = .collection(try CollectionCommand(firstKey: firstKey, from: &reader))
        case .transfer:
            try Self.requireNone(firstKey)
            self = .transfer(try TransferCommand(from: &reader))
        case .setMany: self = .setMany(pairs: try Self.pairs(firstKey, from: &reader))
        case .delete: self = .delete(keys: try Self.keys(firstKey, from: &reader))
        case .getAndDelete: self = .getAndDelete(key: firstKey)
        case .append: self = try .append(firstKey, from: &reader)
        case .increment: self = .increment(key: firstKey, by: try reader.read())
        case .deleteIfEqual: self = .deleteIfEqual(key: firstKey, expected: try reader.readCounted())
        case .openSession:
            try Self.requireNone(firstKey)
            self = .openSession(timeToLive: try reader.read())
        case .keepSession:
            try Self.requireNone(firstKey)
            self = .keepSession
        case .compareTables:
            try Self.requireNone(firstKey)
            self = .compareTables(slot: try reader.read(), hash: try reader.read())
        case .compareRows:
            try Self.requireNone(firstKey)
            self = .compareRows(slot: try reader.read(), hash: try reader.read())
        case .incrementDecimal:
            let resultBytesMax = try reader.read(UInt32.self)
            self = .incrementDecimal(key: firstKey, by: try reader.readCounted(), resultBytesMax: resultBytesMax)
        case .setManyIfAbsent: self = .setManyIfAbsent(pairs: try Self.pairs(firstKey, from: &reader))
        case .setRange: self = .setRange(key: firstKey, offset: try reader.read(), value: try reader.readCounted())
        case .changeBits: self = .changeBits(key: firstKey, operations: try Self.operations(from: &reader))
        case .combineBits:
            guard let operation = BitwiseOperation(rawValue: try reader.read()) else { throw .malformed("a bitwise operation") }
            self = .combineBits(operation, destination: firstKey, sources: try reader.readList())
        case .copy:
            let replaces = try Self.flag(from: &reader)
            self = .copy(key: firstKey, destination: try reader.readCounted(), replaces: replaces)
        case .rename:
            let replaces = try Self.flag(from: &reader)
            self = .rename(key: firstKey, destination: try reader.readCounted(), replaces: replaces)
        }
    }

    private static let conditionMask: UInt8 = 0b011
    private static let returnsPreviousFlag: UInt8 = 0b100

    private static func set(
        from reader: inout ByteReader
    ) throws(CodingError) -> (value: [UInt8], condition: Condition, returnsPrevious: Bool) {
        let flags = try reader.read(UInt8.self)
        guard flags & ~(conditionMask | returnsPreviousFlag) == 0 else { throw .malformed("the flags of a set") }
        let condition: Condition
        switch flags & conditionMask {
        case 0: condition = .always
        case 1: condition = .ifAbsent
        case 2: condition = .ifPresent
        default: condition = .ifEqual(try reader.readCounted())
        }
        return (try reader.readCounted(), condition, flags & returnsPreviousFlag != 0)
    }

    private static func append(_ key: [UInt8], from reader: inout ByteReader) throws(CodingError) -> Mutation {
        let resultBytesMax = try reader.read(UInt32.self)
        return .append(key: key, value: try reader.readCounted(), resultBytesMax: resultBytesMax)
    }

    private static func pairs(_ firstKey: [UInt8], from reader: inout ByteReader) throws(CodingError) -> [Pair] {
        let count = try reader.readCount()
        if count == 0 { try requireNone(firstKey) }
        var pairs: [Pair] = []
        pairs.reserveCapacity(count)
        for index in 0..<count {
            let key = index == 0 ? firstKey : try reader.readCounted()
            pairs.append(Pair(key: key, value: try reader.readCounted()))
        }
        return pairs
    }

    private static func keys(_ firstKey: [UInt8], from reader: inout ByteReader) throws(CodingError) -> [[UInt8]] {
        // The first key is not part of the rest, so the count may exceed the bytes that are left by one.
        let count = try reader.readVarint()
        guard count > 0 else {
            try requireNone(firstKey)
            return []
        }
        guard count - 1 <= UInt64(reader.remaining) else { throw .truncated }
        var keys = [firstKey]
        keys.reserveCapacity(Int(count))
        for _ in 1..<count { keys.append(try reader.readCounted()) }
        return keys
    }

    private static func operations(from reader: inout ByteReader) throws(CodingError) -> [BitFieldOperation] {
        let count = try reader.readCount()
        var operations: [BitFieldOperation] = []
        for _ in 0..<count { operations.append(try BitFieldOperation(from: &reader)) }
        return operations
    }

    private static func flag(from reader: inout ByteReader) throws(CodingError) -> Bool {
        let number = try reader.read(UInt8.self)
        guard number <= 1 else { throw .malformed("a flag") }
        return number == 1
    }

    private static func requireNone(_ firstKey: [UInt8]) throws(CodingError) {
        guard firstKey.isEmpty else { throw .malformed("a key of a command that has none") }
    }
}

extension Mutation.Condition {
    fileprivate var number: UInt8 {
        switch self {
        case .always: 0
        case .ifAbsent: 1
        case .ifPresent: 2
        case .ifEqual: 3
        }
    }
}
