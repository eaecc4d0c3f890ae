package import DecreeCommands
package import DecreeRows

/// A command that changes nothing. Large cases are boxed, as in `Mutation`.
///
/// The byte form is the version u8 (1), the kind u8, and the operands in order, except where `Kind` says otherwise. Numbers are
/// little-endian, and counts are varints. A key or a pattern is its length and its bytes. An optional one is 0, or its length + 1 and its
/// bytes.
package enum Query: ByteForm, Sendable {
    case get(key: Key)
    /// A client's read of named keys, other than a `GET`.
    indirect case read(any ReadOperation)
    /// Returns keys with row ids above `after`, in order of row id. Examines at most `count` rows. `pattern` is a Redis glob, and `kind`
    /// filters by type. With a nil database, it returns the keys of all databases in their stored form.
    indirect case scan(after: UInt64, count: Int, pattern: Bytes?, kind: KeyKind? = nil, in: Database? = .first)
    /// The number of keys in database 0.
    case count
    /// The number of keys in each database.
    case databaseSizes
    /// The numbers of keys and TTLs in each database, as `KeyCounts`.
    case keyCounts
    /// Returns a random key, drawn with `seed`. All keys are about equally likely.
    case randomKey(seed: UInt64, in: Database = .first)
    /// For each key, the slot of its last write. For an absent key, its version in `AbsentKeys`, or 0.
    case modifiedSlots(keys: [Key])
    /// A transaction that only reads.
    indirect case transaction(Transaction)
    /// The shard's function libraries, each in its byte form.
    case libraries
    /// Returns each key's row, for scripts: its value, its kind of collection (0 for a string), and its expiry time (0 for never).
    case rows(keys: [Key])
    /// The answers to `rows` and `modifiedSlots` for keys that are being transferred, even if this shard no longer serves them.
    case movingRows(keys: [Key])
    /// The transfers of the shard's keys, each in its byte form.
    case transfers
    /// Reads a range of a collection's elements. The answer has each element's subkey and value.
    indirect case elements(of: UInt64, ElementRange, limit: Int)
    /// Carries a script's `Preconditions`, and returns nothing. Valid only as the first command of the script's transaction.
    indirect case preconditions(Preconditions)
    /// The largest row id, and the number of rows. Creating or deleting a key changes at least one of them.
    case keySet
    /// The shard's `AbsentKeys`, in their byte form.
    case absentKeys
    /// Returns a slot at or above every slot that was chosen before the request. The leader answers this query, and not the table.
    case logEnd

    /// Returns each command's encoded outcome: `deferred` if it has not finished, or nil if the shard does not know the command.
    case deferredOutcomes([CommandID])
    /// A cross-shard transaction's read of this shard.
    indirect case part(ParticipantRead)
    /// Runs a read-only procedure. The answer is its reply, or `ScriptRead.needsLogEntry`.
    indirect case script(ScriptRead)

    /// Whether the query is too much work for the table's thread, judging by its operands alone.
    package var isExpensive: Bool { if case .read(let read) = self { read.isExpensive } else { false } }

    package static let version: UInt8 = 1

    /// The kind bytes of queries, except for those that `OperationCode.kind` defines. Kinds from 9 up need feature level 2, and from 29 up
    /// level 3.
    private enum Kind: UInt8 {
        case get = 1
        /// A scan of database 0 without a type filter. The encoding ends with the pattern.
        case scan = 6
        case count = 7
        /// For database 0. The encoding has only the seed.
        case randomKey = 8
        case modifiedSlots = 15
        case transaction = 16
        case libraries = 17
        /// A read of a collection. The next byte is the operation's number (`OperationCode.collection`).
        case collection = 18
        case rows = 19
        /// The range is encoded as its lower subkey, its upper subkey, and a u8 that says whether it is reversed.
        case elements = 20
        /// A scan with a type filter. The encoding ends with the key type, u8.
        case scanKind = 21
        case transfers = 22
        case movingRows = 23
        /// A scan of another database, or of all. It ends with the key type + 1 and the database + 1, each a u8 in which 0 means all.
        case scanDatabase = 24
        case databaseSizes = 25
        case randomKeyOfDatabase = 26
        case preconditions = 29
        case keySet = 30
        case absentKeys = 33
        case deferredOutcomes = 34
        case part = 35
        case logEnd = 36
        case keyCounts = 40
        case script = 41
    }

    private var kind: UInt8 {
        let kind: Kind
        switch self {
        case .read(let read): if read.code.isCollection { kind = .collection } else { return read.code.number }
        case .get: kind = .get
        case .scan(_, _, _, let wanted, let database): kind = database != .first ? .scanDatabase : wanted == nil ? .scan : .scanKind
        case .count: kind = .count
        case .databaseSizes: kind = .databaseSizes
        case .keyCounts: kind = .keyCounts
        case .randomKey(_, let database): kind = database == .first ? .randomKey : .randomKeyOfDatabase
        case .modifiedSlots: kind = .modifiedSlots
        case .transaction: kind = .transaction
        case .libraries: kind = .libraries
        case .rows: kind = .rows
        case .movingRows: kind = .movingRows
        case .transfers: kind = .transfers
        case .elements: kind = .elements
        case .preconditions: kind = .preconditions
        case .keySet: kind = .keySet
        case .absentKeys: kind = .absentKeys
        case .logEnd: kind = .logEnd
        case .deferredOutcomes: kind = .deferredOutcomes
        case .part: kind = .part
        case .script: kind = .script
        }
        return kind.rawValue
    }

    /// Whether a client sent the query. False for a node's internal reads, which serve splits, scripts and blocked clients. The node's own
    /// table must answer those, in order with the changes that it reports.
    package var isFromClient: Bool {
        switch self {
        case .get, .count, .randomKey, .scan(_, _, _, _, _?), .part: true
        case .read(let read): !(read is AwaitElements)
        case .transaction(let transaction):
            transaction.commands.allSatisfy { if case .query(let part) = $0 { part.isFromClient } else { false } }
        default: false
        }
    }

    /// Whether a follower with a read lease must leave the query to the leader, because answering it takes more than reading the table.
    package var needsLeader: Bool {
        switch self {
        case .get, .scan, .count, .databaseSizes, .keyCounts, .randomKey, .transaction, .libraries, .transfers, .script: false
        case .read(let read): read is AwaitElements || read is StopAwaiting
        case .part(let read): read.lockOwner != nil || read.isForWrite
        default: true
        }
    }

    /// Asks the leader for the group's feature level. It is encoded as a `WATCH` of no keys, the only form that release 0.7.0 knows.
    package static let featureLevel: Query = .modifiedSlots(keys: [])

    /// The feature level from which every possible leader can answer the query.
    package var neededLevel: UInt16 {
        switch self {
        case .read(let read): read.code.level
        case .transaction(let transaction): transaction.neededLevel
        case .part(let read): read.transaction.neededLevel
        default: 0
        }
    }

    package var keys: CommandKeys {
        switch self {
        case .get(let key): .one(key)
        case .read(let read): read.routedKeys
        case .modifiedSlots(let keys), .rows(let keys): .several(keys)
        case .transaction(let transaction): transaction.keys
        case .script(let read): read.procedure.keys.isEmpty ? .none : .several(read.procedure.keys)
        case .scan, .count, .databaseSizes, .keyCounts, .randomKey, .libraries, .movingRows, .transfers, .elements, .preconditions, .keySet,
            .absentKeys, .logEnd, .deferredOutcomes, .part:
            .none
        }
    }

    package var byteCount: Int {
        switch self {
        case .get(let key): key.count + 5
        case .read(let read): read.byteCount
        case .scan(_, _, let pattern, _, _): 21 + (pattern?.count ?? 0)
        case .modifiedSlots(let keys), .rows(let keys), .movingRows(let keys): keys.reduce(5) { $0 + $1.count + 3 }
        case .transaction(let transaction): transaction.byteCount
        case .elements(_, let range, _): range.lower.count + range.upper.count + 30
        case .preconditions: Preconditions.byteCountMax + 2
        case .deferredOutcomes(let ids): 16 * ids.count + 5
        case .part(let read): read.byteCount
        case .script(let read): read.procedure.byteCount + 2
        case .count, .databaseSizes, .keyCounts, .randomKey, .libraries, .transfers, .keySet, .absentKeys, .logEnd: 11
        }
    }

    package func write(to writer: inout ByteWriter) {
        writer.write(Self.version)
        writer.write(kind)
        switch self {
        case .get(let key): writer.write(counted: key)
        case .read(let read):
            if read.code.isCollection { writer.write(read.code.number) }
            read.writeOperands(to: &writer, withFirstKey: true)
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
        case .randomKey(let seed, let database):
            writer.write(seed)
            if database != .first { writer.write(database.number) }
        case .modifiedSlots(let keys), .rows(let keys), .movingRows(let keys): writer.write(list: keys)
        case .transaction(let transaction): transaction.write(to: &writer)
        case .elements(let collection, let range, let limit):
            writer.write(collection)
            writer.write(counted: range.lower)
            writer.write(counted: range.upper)
            writer.write(flag: range.isReversed)
            writer.write(Int64(limit))
        case .preconditions(let preconditions): preconditions.write(to: &writer)
        case .part(let read): read.write(to: &writer)
        case .script(let read): read.procedure.write(to: &writer)
        case .deferredOutcomes(let ids):
            writer.write(list: ids) { writer, id in
                writer.write(id.session.rawValue)
                writer.write(id.sequence)
            }
        case .count, .databaseSizes, .keyCounts, .libraries, .transfers, .keySet, .absentKeys, .logEnd: break
        }
    }

    static func hasTransaction(_ bytes: Bytes) -> Bool {
        [Kind.transaction, .part, .script].contains { bytes.starts(with: [version, $0.rawValue]) }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        let version = try reader.read(UInt8.self)
        guard version == Self.version else { throw .unknownVersion(version) }
        var number = try reader.read(UInt8.self)
        let kind = Kind(rawValue: number)
        switch kind {
        case .get: self = .get(key: try reader.readCounted())
        case nil, .collection:
            if kind != nil { number = try reader.read() }
            guard let blank = Catalog.read(number, isCollection: kind != nil) else { throw .unknownKind(number) }
            self = .read(try blank.decoded(from: &reader, firstKey: nil))
        case .scan, .scanKind, .scanDatabase:
            let after = try reader.read(UInt64.self)
            guard let count = Int(exactly: try reader.read(Int64.self)) else { throw .malformed("the count of a scan") }
            let pattern = try reader.readOptional()
            let wanted = kind == .scan ? -1 : Int(try reader.read(UInt8.self)) - (kind == .scanDatabase ? 1 : 0)
            let keyKind = UInt8(exactly: wanted).flatMap(KeyKind.init)
            guard wanted < 0 || keyKind != nil else { throw .malformed("the kind of a key") }
            var database: Database? = .first
            if kind == .scanDatabase {
                let number = try reader.read(UInt8.self)
                database = number == 0 ? nil : try Self.nonZeroDatabase(number - 1)
            }
            self = .scan(after: after, count: count, pattern: pattern, kind: keyKind, in: database)
        case .count: self = .count
        case .databaseSizes: self = .databaseSizes
        case .keyCounts: self = .keyCounts
        case .randomKey: self = .randomKey(seed: try reader.read())
        case .randomKeyOfDatabase: self = .randomKey(seed: try reader.read(), in: try Self.nonZeroDatabase(try reader.read()))
        case .modifiedSlots: self = .modifiedSlots(keys: try reader.readList())
        case .transaction:
            let transaction = try Transaction(from: &reader)
            guard transaction.isReadOnly else { throw .malformed("a query that writes") }
            self = .transaction(transaction)
        case .libraries: self = .libraries
        case .rows: self = .rows(keys: try reader.readList())
        case .movingRows: self = .movingRows(keys: try reader.readList())
        case .transfers: self = .transfers
        case .elements:
            let collection = try reader.read(UInt64.self)
            let range = ElementRange(
                from: try reader.readCounted(), to: try reader.readCounted(), isReversed: try reader.read(UInt8.self) == 1)
            guard let limit = Int(exactly: try reader.read(Int64.self)) else { throw .malformed("the count of elements") }
            self = .elements(of: collection, range, limit: limit)
        case .preconditions: self = .preconditions(try Preconditions(from: &reader))
        case .keySet: self = .keySet
        case .part: self = .part(try ParticipantRead(from: &reader))
        case .script: self = .script(ScriptRead(try Procedure(from: &reader)))
        case .absentKeys: self = .absentKeys
        case .logEnd: self = .logEnd
        case .deferredOutcomes:
            self = .deferredOutcomes(
                try reader.readList { (item) throws(CodingError) in
                    CommandID(session: SessionID(rawValue: try item.read()), sequence: try item.read())
                })
        }
    }

    private static func nonZeroDatabase(_ number: UInt8) throws(CodingError) -> Database {
        guard let database = Database(Int64(number)), database != .first else { throw .malformed("the number of a database") }
        return database
    }
}

extension Query: Hashable {
    package static func == (left: Query, right: Query) -> Bool {
        switch (left, right) {
        case (.get(let left), .get(let right)): left == right
        case (.read(let left), .read(let right)): left.isEqual(to: right)
        case (.scan(let a, let b, let c, let d, let e), .scan(let f, let g, let h, let i, let j)): (a, b, c, d, e) == (f, g, h, i, j)
        case (.randomKey(let a, let b), .randomKey(let c, let d)): (a, b) == (c, d)
        case (.transaction(let left), .transaction(let right)): left == right
        case (.elements(let a, let b, let c), .elements(let d, let e, let f)): (a, b, c) == (d, e, f)
        case (.preconditions(let left), .preconditions(let right)): left == right
        case (.part(let left), .part(let right)): left == right
        case (.script(let left), .script(let right)): left.procedure == right.procedure
        case (.movingRows(let left), .movingRows(let right)): left == right
        case (.deferredOutcomes(let left), .deferredOutcomes(let right)): left == right
        default: left.kind == right.kind && left.keys == right.keys
        }
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(bytes) }
}
