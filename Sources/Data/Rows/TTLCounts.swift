package struct RowTTL: Hashable, Sendable {
    /// When the key itself expires. Nil if only its fields have TTLs.
    package let keyExpiresAt: UInt64?
    let hasExpiringFields: Bool

    /// Reads the TTLs from a row's columns. Returns nil if nothing in the row expires. `value` is evaluated only for a hash.
    package init?(_ expiresAt: UInt64?, _ kind: Collection.Kind?, _ value: @autoclosure () -> Bytes) {
        guard let expiresAt else { return nil }
        self.init(expiresAt, hash: kind == .hash ? Collection(kind: .hash, bytes: value()) : nil)
    }

    /// The TTLs of a row that is about to be written. The key or one of its fields must have a TTL.
    package init(of content: RowContent, keyExpiresAt: UInt64?) {
        self.keyExpiresAt = keyExpiresAt
        hasExpiringFields = if case .collection(let hash) = content { hash.kind == .hash && !hash.details.isEmpty } else { false }
    }

    private init(_ expiresAt: UInt64, hash: Collection?) {
        let ownTime = hash.flatMap { $0.details.count == 2 ? $0.details[1] : nil }
        hasExpiringFields = ownTime != nil
        keyExpiresAt = ownTime == 0 ? nil : ownTime ?? expiresAt
    }
}

/// The number of rows with TTLs in each database. Every write updates the counts, so that `INFO` reads no rows.
package struct TTLCounts: Hashable, Sendable {
    package struct Entry: Hashable, Sendable {
        package fileprivate(set) var keyCount: Int64 = 0
        fileprivate var expiryTimeSum: Int128 = 0
        package fileprivate(set) var fieldTTLHashCount: Int64 = 0

        /// The average remaining TTL in milliseconds, or 0 if there are no keys.
        package func averageTTL(at time: UInt64) -> Int64 {
            keyCount > 0 ? max(Int64(clamping: expiryTimeSum / Int128(keyCount) &- Int128(time)), 0) : 0
        }
    }

    private static let emptyEntries: [Entry] = Array(repeating: Entry(), count: Database.count)

    /// The counts of each database, indexed by its number.
    private var entries: [Entry] = TTLCounts.emptyEntries

    package init() {}

    package subscript(_ database: Database) -> Entry { entries[Int(database.number)] }

    /// Whether any key of the database has a TTL of its own.
    package func hasKeys(in database: Database) -> Bool { self[database].keyCount > 0 }

    /// Updates the counts for a row whose TTLs changed. The arithmetic wraps, so that a count that was corrupted on disk can't trap.
    package mutating func replace(_ old: RowTTL?, with new: RowTTL?, of key: Key) {
        guard old != new else { return }
        let index = Int(Database(of: key).number)
        var entry = entries[index]
        entry.keyCount &+= (new?.keyExpiresAt == nil ? 0 : 1)
        entry.keyCount &-= (old?.keyExpiresAt == nil ? 0 : 1)
        entry.expiryTimeSum &+= Int128(new?.keyExpiresAt ?? 0)
        entry.expiryTimeSum &-= Int128(old?.keyExpiresAt ?? 0)
        if new?.hasExpiringFields == true { entry.fieldTTLHashCount &+= 1 }
        if old?.hasExpiringFields == true { entry.fieldTTLHashCount &-= 1 }
        entries[index] = entry
    }
}

/// The text form: `DATABASE:KEYS:SUM:HASHES` for each database with TTLs, separated by spaces.
extension TTLCounts: CustomStringConvertible {
    package var description: String {
        entries.enumerated().filter { $1 != Entry() }.map { "\($0):\($1.keyCount):\($1.expiryTimeSum):\($1.fieldTTLHashCount)" }.joined(
            separator: " ")
    }

    /// Parses the text form. Returns nil if it is malformed.
    package init?(_ text: String) {
        for part in text.split(separator: " ") {
            let numbers = part.split(separator: ":")
            guard numbers.count == 4, let index = Int(numbers[0]), entries.indices.contains(index), let keyCount = Int64(numbers[1]),
                let expiryTimeSum = Int128(numbers[2]), let fieldTTLHashCount = Int64(numbers[3])
            else { return nil }
            entries[index] = Entry(keyCount: keyCount, expiryTimeSum: expiryTimeSum, fieldTTLHashCount: fieldTTLHashCount)
        }
    }
}

/// How many keys and fields were removed because they expired. This is a statistic, and not replicated state.
package struct ExpiredCounts: Hashable, Sendable {
    package var keys: Int
    package var fields: Int

    package init(keys: Int = 0, fields: Int = 0) {
        self.keys = keys
        self.fields = fields
    }

    package var isEmpty: Bool { keys == 0 && fields == 0 }

    package mutating func add(_ other: ExpiredCounts) {
        keys += other.keys
        fields += other.fields
    }
}
