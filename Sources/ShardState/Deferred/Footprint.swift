import Commands
import Rows

/// What commands read and write. Two commands may change places unless their footprints overlap.
struct Footprint: Sendable {
    private var reads: Set<Key> = []
    private var writes: Set<Key> = []
    /// A bit for each database that those keys lie in.
    private var databases: (read: UInt32, written: UInt32) = (0, 0)
    /// A bit for each database of which any key may be concerned.
    private var wholeDatabases: (read: UInt32, written: UInt32) = (0, 0)

    private static let allDatabases: UInt32 = .max
    /// It stands for collections that have no key yet. `RESTORE` builds one from no other key, so a flush may find all databases empty but
    /// its own, and remove all elements.
    private static let drafts: UInt32 = 1 << UInt32(Database.count)

    init() {}

    init(_ command: Command) { add(command) }

    private static func bit(_ database: Database) -> UInt32 { 1 << UInt32(database.number) }

    private mutating func add(_ command: Command) {
        switch command {
        case .query(.transaction(let transaction)), .mutation(.transaction(let transaction)):
            for key in transaction.conditions.map(\.key) + transaction.expected.map(\.key) { read(key) }
            for part in transaction.commands { add(part) }
        case .query(.read(let operation)): add(operation)
        case .mutation(.write(let write)): add(write.operation)
        case .mutation(.removeExpired(let keys)), .mutation(.watchAbsent(let keys)): for key in keys { write(key) }
        case .query(.premises(let premises)): if premises.keySet != nil { wholeDatabases.read = Self.allDatabases }
        case .query(let query):
            if command.concernsAllKeys { wholeDatabases.read = Self.allDatabases }
            for key in query.keys.all { read(key) }
        case .mutation: break
        }
    }

    private mutating func add(_ operation: any DataOperation) {
        for use in operation.keyUses { if use.access.contains(.write) { write(use.key) } else { read(use.key) } }
        if operation.hasKeyPatterns { wholeDatabases.read |= databases.read }
        if operation is Restore { wholeDatabases.read |= Self.drafts }
        if let flush = operation as? Flush {
            wholeDatabases.written |= flush.database.map { Self.bit($0) | Self.drafts } ?? Self.allDatabases
        }
    }

    private mutating func read(_ key: Key) {
        reads.insert(key)
        databases.read |= Self.bit(Database(of: key))
    }

    private mutating func write(_ key: Key) {
        writes.insert(key)
        databases.written |= Self.bit(Database(of: key))
    }

    mutating func formUnion(_ other: Footprint) {
        reads.formUnion(other.reads)
        writes.formUnion(other.writes)
        databases = (databases.read | other.databases.read, databases.written | other.databases.written)
        wholeDatabases = (wholeDatabases.read | other.wholeDatabases.read, wholeDatabases.written | other.wholeDatabases.written)
    }

    func overlaps(_ other: Footprint) -> Bool { changes(other) || other.changes(self) }

    /// Whether it may write something that `other` reads or writes.
    private func changes(_ other: Footprint) -> Bool {
        let used = other.wholeDatabases.read | other.wholeDatabases.written
        return wholeDatabases.written & (used | other.databases.read | other.databases.written) != 0 || databases.written & used != 0
            || !writes.isDisjoint(with: other.writes) || !writes.isDisjoint(with: other.reads)
    }

    func uses(_ key: Key) -> Bool {
        (wholeDatabases.read | wholeDatabases.written) & Self.bit(Database(of: key)) != 0 || writes.contains(key) || reads.contains(key)
    }

    func writes(_ key: Key) -> Bool { wholeDatabases.written & Self.bit(Database(of: key)) != 0 || writes.contains(key) }

    var usesWholeDatabase: Bool { (wholeDatabases.read | wholeDatabases.written) & ~Self.drafts != 0 }

    func uses(_ range: KeyBounds) -> Bool {
        usesWholeDatabase || writes.contains(where: range.contains)
            || reads.contains(where: range.contains)
    }

    /// Nil stands for any database.
    func writes(in database: Database?) -> Bool { (databases.written | wholeDatabases.written) & (database.map(Self.bit) ?? .max) != 0 }

    /// Whether it may change more than one key.
    var writesSeveral: Bool { writes.count > 1 || wholeDatabases.written != 0 }
}

extension Mutation {
    /// Whether a split can't hand any keys over while this is deferred.
    package var locksWholeDatabase: Bool { Footprint(.mutation(self)).usesWholeDatabase }
}
