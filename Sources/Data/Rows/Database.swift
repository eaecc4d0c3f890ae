/// One of the databases that clients choose with `SELECT`. All of them share the cluster's shards.
///
/// The first database's keys are stored as they are. In any other one, a mark and the database's number follow the key. So a key belongs to
/// the same shard in every database. Only what concerns all keys of a database has to know of the mark.
///
/// A key of the first database may itself end like that of another. It is escaped: the mark and a 0 are appended. So is a key that ends like an
/// escaped one.
package struct Database: Hashable, Sendable {
    package static let count = 16
    package static let first = Database(number: 0)

    package let number: UInt8

    private init(number: UInt8) { self.number = number }

    /// Nil if there is no such database.
    package init?(_ number: Int64) {
        guard 0..<Int64(Self.count) ~= number else { return nil }
        self.init(number: UInt8(number))
    }

    /// No text ends like this: 0xFF is no part of UTF-8. SQLite's shell shows a text up to its first 0.
    private static let mark: [UInt8] = [0x00, 0xFF, 0x64, 0x62, 0xFF]

    private static let suffixCount: Int = mark.count + 1

    /// The number after the mark, if the key's first `end` bytes end with both.
    private static func markedNumber(of key: [UInt8], end: Int) -> UInt8? {
        guard end > 0, key[end - 1] < count, end >= suffixCount, key[(end - suffixCount)..<(end - 1)].elementsEqual(mark) else {
            return nil
        }
        return key[end - 1]
    }

    /// Whether the bytes end with the mark of another database than the first, and any number of escapes.
    private static func isMarked(_ key: [UInt8]) -> Bool {
        var end = key.count
        while let number = markedNumber(of: key, end: end) {
            if number > 0 { return true }
            end -= suffixCount
        }
        return false
    }

    /// Whether a stored key is an escaped one of the first database.
    package static func isEscaped(_ key: [UInt8]) -> Bool { key.last == 0 && isMarked(key) }

    /// The database to which a stored key belongs.
    package init(of key: [UInt8]) { self.init(number: Self.markedNumber(of: key, end: key.count) ?? 0) }

    /// A client's key as it is stored.
    package func stored(_ name: [UInt8]) -> [UInt8] { number == 0 && !Self.isMarked(name) ? name : name + Self.mark + [number] }

    /// A stored key as clients know it.
    package static func name(of key: [UInt8]) -> [UInt8] { isMarked(key) ? Array(key.dropLast(suffixCount)) : key }
}

/// How many keys each database has, apart from the first one.
package struct OtherDatabases: Hashable, Sendable {
    /// The first number is that of database 1. Empty as long as only the first database has been used.
    private var counts: [Int64] = []

    package init() {}

    package subscript(_ database: Database) -> Int64 {
        let index = Int(database.number) - 1
        return counts.indices.contains(index) ? counts[index] : 0
    }

    package var total: Int64 { counts.reduce(0, &+) }

    /// A key has come, or gone (-1).
    package mutating func add(_ change: Int64, of key: [UInt8]) {
        let database = Database(of: key)
        guard database != .first else { return }
        if counts.isEmpty { counts = Array(repeating: 0, count: Database.count - 1) }
        counts[Int(database.number) - 1] &+= change
        if counts.allSatisfy({ $0 == 0 }) { counts = [] }
    }

    package static func + (left: OtherDatabases, right: OtherDatabases) -> OtherDatabases {
        guard !left.counts.isEmpty, !right.counts.isEmpty else { return left.counts.isEmpty ? right : left }
        var sum = OtherDatabases()
        sum.counts = zip(left.counts, right.counts).map(&+)
        return sum
    }
}

/// The text form: `1:20 3:5`, the number of a database and that of its keys. Databases without keys are left out.
extension OtherDatabases: CustomStringConvertible {
    package var description: String {
        counts.enumerated().filter { $0.element != 0 }.map { "\($0.offset + 1):\($0.element)" }.joined(separator: " ")
    }

    /// Nil if the text is not of this form.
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
