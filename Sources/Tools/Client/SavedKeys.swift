package import DecreeClusterFile
package import DecreeRows
import DecreeSharding

/// Selects keys by exact name or by `KEYS` pattern, in one database or in all.
package struct KeyFilter {
    package let patterns: [Bytes]
    private let names: Set<Bytes>
    package let database: Database?
    private let globs: [Glob]

    package static var all: KeyFilter { KeyFilter(patterns: [], database: nil) }

    /// If `patterns` and `names` are both empty, the filter matches every name.
    package init(patterns: [Bytes], names: [Bytes] = [], database: Database?) {
        self.patterns = patterns
        self.names = Set(names)
        self.database = database
        globs = patterns.map { Glob($0) }
    }

    package var matchesAllNames: Bool { globs.isEmpty && names.isEmpty }

    /// The list of all matching names. Nil if a pattern has wildcards.
    package var literalNames: [Bytes]? { !matchesAllNames && globs.map(\.literalPrefix) == patterns ? patterns + names : nil }

    /// The pattern, if it is the only condition on names.
    package var onlyPattern: Bytes? { patterns.count == 1 && names.isEmpty ? patterns[0] : nil }

    /// A filter for the keys whose name equals a pattern but does not match it, such as `cart[1]`. If such a key exists, the user probably
    /// meant that key. Nil if every pattern matches itself.
    package var keysMistakenForPatterns: KeyFilter? {
        let unmatched = patterns.filter { !matches(name: $0) }
        return unmatched.isEmpty ? nil : KeyFilter(patterns: [], names: unmatched, database: database)
    }

    package static func failure(ofKeyMistakenForPattern key: Key) -> ExitFailure {
        .usage(
            "--keys \(KeyText.quoted(Database.name(of: key))) is a pattern, and matches other keys than the one of that name: write --exact-key for that key"
        )
    }

    /// Whether any key in this range could match. It holds for all databases, since a key's stored form always begins with its name.
    package func mayMatch(from lower: Key, before upper: Key?) -> Bool {
        matchesAllNames
            || (globs.map(\.literalPrefix) + names).contains { prefix in
                lower.starts(with: prefix) || lower.precedes(prefix) && upper.map(prefix.precedes) ?? true
            }
    }

    package func matches(_ key: Key) -> Bool {
        (database == nil || database == Database(of: key)) && matches(name: Database.name(of: key))
    }

    private func matches(name: Bytes) -> Bool { matchesAllNames || names.contains(name) || globs.contains { $0.matches(name) } }
}

/// The keys of a backup, as of one instant.
package protocol SavedKeys {
    var clusterName: String { get }
    /// Whether the backup has all writes of the key's shard. If not, a key that is missing from the backup may still have existed.
    func covers(_ key: Key) -> Bool
    /// Calls `body` for each key that matches `filter`, including keys that may have expired.
    func forEachKey(in filter: KeyFilter, _ body: (Key, any ReadableRows) throws -> Void) throws
}
