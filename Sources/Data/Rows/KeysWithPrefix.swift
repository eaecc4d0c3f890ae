/// Collects the keys that begin with a prefix, provided that all of them fit in one page of a scan.
///
/// A scan's cursor is a row id, so a search in key order can't be resumed on a second page. The result is therefore all matches, or nil.
package struct KeysWithPrefix {
    // These limits decide the outcome of a scan within a log entry, so they are part of the log's format.
    package static let countMax: Int = 65_536
    private static let bytesMax: Int = 4 << 20

    private let limit: Int
    private var keysByID: [UInt64: Key] = [:]
    private var byteCount: Int = 0

    package init(limit: Int) { self.limit = limit }

    /// The page size that `KEYS` requests. It is large if the pattern has a literal prefix, since the first page may then find all matches.
    package static func pageSize(forPattern pattern: Bytes?) -> Int {
        pattern.map { Glob($0).literalPrefix.isEmpty } == false ? countMax : 1000
    }

    /// Adds a row's key. A row that is added twice counts once.
    package mutating func add(_ row: (id: UInt64, key: Key)) {
        if keysByID.updateValue(row.key, forKey: row.id) == nil { byteCount += row.key.count }
    }

    package var isOverLimit: Bool { keysByID.count > limit || byteCount > Self.bytesMax }

    /// The keys in ascending order of id. Nil if they exceed the limit on count or bytes.
    package var keys: [Key]? { isOverLimit ? nil : keysByID.sorted { $0.key < $1.key }.map(\.value) }
}
