/// One of the databases that clients choose with `SELECT`. All of them share the cluster's shards.
///
/// Keys of database 0 are stored as they are. Keys of any other database get a suffix: a marker and the database's number. So a key belongs
/// to the same shard in every database, and only code that handles a whole database has to know about the suffix.
///
/// A key of database 0 that happens to end with such a suffix is escaped, by appending the marker and a 0. So is a key that already looks
/// escaped.
package struct Database: Hashable, Sendable {
    package static let count = 16
    package static let first = Database(number: 0)

    package let number: UInt8

    private init(number: UInt8) { self.number = number }

    /// Returns nil if no database has this number.
    package init?(_ number: Int64) {
        guard 0..<Int64(Self.count) ~= number else { return nil }
        self.init(number: UInt8(number))
    }

    /// The start of a database suffix. No UTF-8 text contains it, because of the 0xFF. The leading 0 hides the suffix in SQLite's shell.
    private static let suffixMarker: [UInt8] = [0x00, 0xFF, 0x64, 0x62, 0xFF]

    private static let suffixLength: Int = suffixMarker.count + 1

    /// Returns the database number if the key's first `end` bytes end with the marker and a number.
    private static func numberInSuffix(of key: [UInt8], end: Int) -> UInt8? {
        guard end > 0, key[end - 1] < count, end >= suffixLength, key[(end - suffixLength)..<(end - 1)].elementsEqual(suffixMarker) else {
            return nil
        }
        return key[end - 1]
    }

    /// Whether the key ends with the suffix of a database other than 0, followed by any number of escapes.
    private static func hasDatabaseSuffix(_ key: [UInt8]) -> Bool {
        var end = key.count
        while let number = numberInSuffix(of: key, end: end) {
            if number > 0 { return true }
            end -= suffixLength
        }
        return false
    }

    package init(of key: [UInt8]) { self.init(number: Self.numberInSuffix(of: key, end: key.count) ?? 0) }

    /// Converts a client's key to its stored form.
    package func stored(_ name: [UInt8]) -> [UInt8] {
        number == 0 && !Self.hasDatabaseSuffix(name) ? name : name + Self.suffixMarker + [number]
    }

    /// Converts a stored key back to the client's key.
    package static func name(of key: [UInt8]) -> [UInt8] { hasDatabaseSuffix(key) ? Array(key.dropLast(suffixLength)) : key }
}

/// The number of keys in each database except database 0.
package struct OtherDatabaseKeyCounts: Hashable, Sendable {
    /// The counts, starting with database 1. Empty while only database 0 is in use.
    private var counts: [Int64] = []

    package init() {}

    package subscript(_ database: Database) -> Int64 {
        let index = Int(database.number) - 1
        return counts.indices.contains(index) ? counts[index] : 0
    }

    package var total: Int64 { counts.reduce(0, &+) }

    /// Adds `change` to the count of the key's database: 1 for a new key, -1 for a removed one.
    package mutating func add(_ change: Int64, of key: [UInt8]) {
        let database = Database(of: key)
        guard database != .first else { return }
        if counts.isEmpty { counts = Array(repeating: 0, count: Database.count - 1) }
        counts[Int(database.number) - 1] &+= change
        if counts.allSatisfy({ $0 == 0 }) { counts = [] }
    }

    package static func + (left: OtherDatabaseKeyCounts, right: OtherDatabaseKeyCounts) -> OtherDatabaseKeyCounts {
        guard !left.counts.isEmpty, !right.counts.isEmpty else { return left.counts.isEmpty ? right : left }
        var sum = OtherDatabaseKeyCounts()
        sum.counts = zip(left.counts, right.counts).map(&+)
        return sum
    }
}

/// The text form: `DATABASE:KEYS` pairs, as in `1:20 3:5`. Empty databases are left out.
extension OtherDatabaseKeyCounts: CustomStringConvertible {
    package var description: String {
        counts.enumerated().filter { $0.element != 0 }.map { "\($0.offset + 1):\($0.element)" }.joined(separator: " ")
    }

    /// Parses the text form. Returns nil if it is malformed.
    package init?(_ text: String) {
        for part in text.split(separator: " ") {
            let numbers = part.split(separator: ":").map { Int64($0) }
            guard numbers.count == 2, let number = numbers[0], let database = Database(number), database != .first, let count = numbers[1]
            else {
                return nil
            }
            if counts.isEmpty { counts = Array(repeating: 0, count: Database.count - 1) }
            counts[Int(database.number) - 1] = count
        }
    }
}
