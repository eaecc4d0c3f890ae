package import DecreeRows

/// The feature level whose rules a command follows. The command's entry records it, so that replicas of all releases get the same result
/// (docs/internals/sizes.md). The raw values are part of the log format.
package enum EntryRules: UInt8, Comparable, Sendable, CaseIterable {
    /// The entry has no `mark` byte. Either it is older than level 4, or its kind of command has no answer limit, such as `SET` or `DEL`.
    case unmarked = 3
    /// Small collections keep their order, and scans return fuller pages.
    case fourth = 4
    /// Commands have an `AnswerBudget`, and ranges include names that continue after 0xFF bytes.
    case fifth = 5
    /// Marks a long transaction that the leader has approved, from level 8 on. It follows the `fifth` rules, under which no replica refuses
    /// it, but lists keys by the `eighth` rules.
    case unrefusable = 6
    /// Scans, random keys and flushes use the key and database indexes. A script's long pop from a list or a sorted set runs in steps.
    case seventh = 7
    /// Scans and random keys leave out keys that have expired, and a consumer group's lag leaves out trimmed entries.
    case eighth = 8

    /// The rules for commands that run outside the log.
    package static let newest: EntryRules = .eighth

    package init(level: UInt16) {
        self =
            switch level {
            case ...3: .unmarked
            case 4: .fourth
            case 5, 6: .fifth
            case 7: .seventh
            default: .eighth
            }
    }

    package init?(mark: UInt8) {
        guard mark > Self.unmarked.rawValue else { return nil }
        self.init(rawValue: mark)
    }

    /// Whether commands find this database's rows through an index. The first database has none, since it would slow down most inserts.
    package func usesIndex(of database: Database) -> Bool { self >= .seventh && database != .first }

    package var hidesExpiredKeys: Bool { self >= .eighth || self == .unrefusable }

    package var mark: UInt8? { self == .unmarked ? nil : rawValue }

    package static func < (left: EntryRules, right: EntryRules) -> Bool { left.rawValue < right.rawValue }
}
