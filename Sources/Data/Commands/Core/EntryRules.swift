package import DecreeRows

/// The feature level whose rules a command follows. The command's entry records it, so that replicas of all releases get the same result
/// (docs/internals/sizes.md). The raw values are part of the log format.
package enum EntryRules: UInt8, Comparable, Sendable, CaseIterable {
    /// The entry does not record its rules. Either it is older than level 4, or its command has no answer limit, such as `SET` or `DEL`.
    case unmarked = 3
    /// Level 4: small collections keep their insertion order, and scans return fuller pages.
    case level4 = 4
    /// Level 5: commands have an `AnswerBudget`, and a prefix range also includes names that continue with many 0xFF bytes.
    case level5 = 5
    /// Not a feature level: marks a long transaction that the leader has approved, from level 8 on. The transaction follows the level 5
    /// rules, under which no replica refuses it as too much work, except that it lists keys as level 8 does.
    case approvedLongTransaction = 6
    /// Level 7: scans, random keys and flushes use the key and database indexes. A script's long list or sorted set pop runs in steps.
    case level7 = 7
    /// Level 8: scans and random keys omit expired keys, and a consumer group's lag does not count trimmed entries.
    case level8 = 8

    /// The rules for commands that run outside the log.
    package static let newest: EntryRules = .level8

    package init(level: UInt16) {
        self =
            switch level {
            case ...3: .unmarked
            case 4: .level4
            case 5, 6: .level5
            case 7: .level7
            default: .level8
            }
    }

    package init?(mark: UInt8) {
        guard mark > Self.unmarked.rawValue else { return nil }
        self.init(rawValue: mark)
    }

    /// Whether commands find this database's rows through an index. Database 0 has no index, since one would slow down most inserts.
    package func usesIndex(of database: Database) -> Bool { self >= .level7 && database != .first }

    package var hidesExpiredKeys: Bool { self >= .level8 || self == .approvedLongTransaction }

    package var mark: UInt8? { self == .unmarked ? nil : rawValue }

    package static func < (left: EntryRules, right: EntryRules) -> Bool { left.rawValue < right.rawValue }
}
