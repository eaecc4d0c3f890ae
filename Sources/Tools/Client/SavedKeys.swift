package import DecreeRows

/// Chooses keys as `KEYS` does, in one database or in all.
package struct KeyFilter {
    package let patterns: [Bytes]
    package let database: Database?
    private let globs: [Glob]

    package static var all: KeyFilter { KeyFilter(patterns: [], database: nil) }

    /// Without patterns, all names match.
    package init(patterns: [Bytes], database: Database?) {
        self.patterns = patterns
        self.database = database
        globs = patterns.map { Glob($0) }
    }

    /// Whether each pattern is the name of one key.
    package var isLiteral: Bool { !globs.isEmpty && globs.map(\.literalPrefix) == patterns }

    /// False only if no key of this range matches. A key of another database begins with its name too.
    package func mayMatch(from lower: Key, before upper: Key?) -> Bool {
        globs.isEmpty
            || globs.map(\.literalPrefix).contains { prefix in
                lower.starts(with: prefix) || lower.precedes(prefix) && upper.map(prefix.precedes) ?? true
            }
    }

    package func matches(_ key: Key) -> Bool {
        guard database == nil || database == Database(of: key) else { return false }
        let name = Database.name(of: key)
        return globs.isEmpty || globs.contains { $0.matches(name) }
    }
}

/// The keys of a backup, as of one instant.
package protocol SavedKeys {
    var clusterName: String { get }
    /// False if the backup lacks the key's shard, or may lack its last writes. The backup can't say then that the key did not exist.
    func covers(_ key: Key) -> Bool
    /// Keys that have expired may come.
    func forEachKey(in filter: KeyFilter, _ body: (Key, any ReadableRows) throws -> Void) throws
}
