import DecreeCommands
package import DecreeRows

/// The keys that commands read and write. Two commands may be reordered unless their sets overlap.
package struct ReadWriteSet: Hashable, Sendable {
    private(set) var reads: KeySet = []
    private(set) var writes: KeySet = []
    /// One bit for each database that has a key in `reads` or `writes`.
    private var databases = DatabaseMasks()
    /// One bit for each database in which any key may be read or written.
    private var wholeDatabases = DatabaseMasks()
    /// One bit for each database whose flushed rows are still being deleted. The deletion conflicts only with reads of the whole database.
    /// A transaction's locks never set these bits.
    private var flushedDatabases: UInt32 = 0

    private struct DatabaseMasks: Hashable {
        var read: UInt32 = 0
        var written: UInt32 = 0

        mutating func formUnion(_ other: DatabaseMasks) {
            read = read | other.read
            written = written | other.written
        }
    }

    private static let allDatabases: UInt32 = .max
    /// The bit of an extra, imaginary database that stands for collections without a key, such as the one that `RESTORE` is building. It
    /// makes a flush conflict with such a command. Otherwise the flush could find all other databases empty, and delete all elements,
    /// including those of the unfinished collection.
    private static let draftCollectionsBit: UInt32 = 1 << UInt32(Database.count)

    package init() {}

    package init(_ command: Command) { add(command) }

    package init(_ keys: some Sequence<Key>, isExclusive: Bool) { for key in keys { if isExclusive { write(key) } else { read(key) } } }

    package static func allKeys(isExclusive: Bool) -> ReadWriteSet {
        var readWriteSet = ReadWriteSet()
        readWriteSet.wholeDatabases = DatabaseMasks(read: allDatabases, written: isExclusive ? allDatabases : 0)
        return readWriteSet
    }

    init(deletingRowsOf database: Database) { flushedDatabases = Self.mask(database) }

    private static func mask(_ database: Database) -> UInt32 { 1 << UInt32(database.number) }

    private mutating func add(_ command: Command) {
        switch command {
        case .query(.transaction(let transaction)), .mutation(.transaction(let transaction)):
            for condition in transaction.conditions { read(condition.key) }
            for row in transaction.expected { read(row.key) }
            for part in transaction.commands { add(part) }
        case .query(.read(let operation)): add(operation)
        case .mutation(.write(let write)): add(write.operation)
        case .mutation(.shared(let shared)): for key in shared.keys { write(key) }
        case .mutation(.removeExpired(let keys, _)), .mutation(.watchAbsent(let keys)): for key in keys { write(key) }
        case .query(.preconditions(let preconditions)): if preconditions.keySet != nil { wholeDatabases.read = Self.allDatabases }
        case .query(let query):
            if command.concernsAllKeys { wholeDatabases.read = Self.allDatabases }
            for key in query.keys.all { read(key) }
        case .mutation(.twoPhase(let step)): formUnion(step.readWriteSet)
        case .mutation(.resetClock): formUnion(.allKeys(isExclusive: true))
        case .mutation: break
        }
    }

    private mutating func add(_ operation: any DataOperation) {
        for use in operation.keyUses { if use.access.contains(.write) { write(use.key) } else { read(use.key) } }
        if operation.hasKeyPatterns { wholeDatabases.read |= databases.read }
        if operation is Restore { wholeDatabases.read |= Self.draftCollectionsBit }
        if let flush = operation as? Flush {
            wholeDatabases.written |= flush.database.map { Self.mask($0) | Self.draftCollectionsBit } ?? Self.allDatabases
        }
    }

    mutating func read(_ key: Key) {
        reads.insert(key)
        databases.read |= Self.mask(Database(of: key))
    }

    package mutating func write(_ key: Key) {
        writes.insert(key)
        databases.written |= Self.mask(Database(of: key))
    }

    package mutating func formUnion(_ other: ReadWriteSet) {
        reads.formUnion(other.reads)
        writes.formUnion(other.writes)
        databases.formUnion(other.databases)
        wholeDatabases.formUnion(other.wholeDatabases)
        flushedDatabases |= other.flushedDatabases
    }

    /// Returns the part of this set that the locks `held` do not cover yet.
    func subtracting(_ held: ReadWriteSet) -> ReadWriteSet {
        var rest = ReadWriteSet()
        for key in reads where !held.uses(key) { rest.read(key) }
        for key in writes where !held.writes(key) { rest.write(key) }
        let own = held.wholeDatabases
        rest.wholeDatabases = DatabaseMasks(
            read: wholeDatabases.read & ~(own.read | own.written), written: wholeDatabases.written & ~own.written)
        return rest
    }

    /// The explicitly named keys, in no particular order.
    package var keys: [Key] { Array(reads.union(writes)) }

    var hasOnlyNamedKeys: Bool { wholeDatabases == DatabaseMasks() }

    /// The locks, sorted by key. A nil key is a lock on whole databases.
    package var locks: [(key: Key?, isExclusive: Bool)] {
        (usesWholeDatabase ? [(nil, wholeDatabases.written != 0)] : []) + keys.sorted { $0.precedes($1) }.map { ($0, writes.contains($0)) }
    }

    package func overlaps(_ other: ReadWriteSet) -> Bool { writesKeysUsedBy(other) || other.writesKeysUsedBy(self) }

    /// Whether this set and `other` may read the same key.
    package func mayReadSameKey(_ other: ReadWriteSet) -> Bool {
        wholeDatabases.read & (other.wholeDatabases.read | other.databases.read) != 0 || databases.read & other.wholeDatabases.read != 0
            || !reads.isDisjoint(with: other.reads)
    }

    /// Whether this set may write a key that `other` reads or writes.
    private func writesKeysUsedBy(_ other: ReadWriteSet) -> Bool {
        if flushedDatabases & other.wholeDatabases.read != 0 { return true }
        let used = other.wholeDatabases.read | other.wholeDatabases.written
        return wholeDatabases.written & (used | other.databases.read | other.databases.written) != 0 || databases.written & used != 0
            || !writes.isDisjoint(with: other.writes) || !writes.isDisjoint(with: other.reads)
    }

    package func uses(_ key: Key) -> Bool {
        (wholeDatabases.read | wholeDatabases.written) & Self.mask(Database(of: key)) != 0 || writes.contains(key) || reads.contains(key)
    }

    package func writes(_ key: Key) -> Bool { wholeDatabases.written & Self.mask(Database(of: key)) != 0 || writes.contains(key) }

    package var usesWholeDatabase: Bool {
        (wholeDatabases.read | wholeDatabases.written | flushedDatabases) & ~Self.draftCollectionsBit != 0
    }

    package func uses(_ range: KeyBounds) -> Bool {
        usesWholeDatabase || writes.contains(where: range.contains)
            || reads.contains(where: range.contains)
    }

    /// Whether this set may write a key of `database`, or of any database if that is nil.
    func writes(in database: Database?) -> Bool {
        (databases.written | wholeDatabases.written | flushedDatabases) & (database.map(Self.mask) ?? .max) != 0
    }

    var writesSeveralKeys: Bool { writes.count > 1 || wholeDatabases.written | flushedDatabases != 0 }
}

/// The byte form: the sorted list of read keys; the sorted list of written keys; the bits of the whole databases that are read, u32, and of
/// those that are written, u32.
extension ReadWriteSet: ByteForm {
    package var byteCount: Int { [reads, writes].joined().reduce(16) { $0 + $1.count + 3 } }

    package func write(to writer: inout ByteWriter) {
        for keys in [reads, writes] { writer.write(list: keys.sorted { $0.precedes($1) }) }
        writer.write(wholeDatabases.read)
        writer.write(wholeDatabases.written)
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        for key in try reader.readList() { read(key) }
        for key in try reader.readList() { write(key) }
        wholeDatabases = DatabaseMasks(read: try reader.read(), written: try reader.read())
    }
}
