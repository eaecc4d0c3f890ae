package import DecreeRows

/// The feature level whose rules a command follows. Its entry names it, so that replicas of all releases get the same result
/// (docs/internals/sizes.md). The numbers are part of the log's format.
package enum EntryRules: UInt8, Comparable, Sendable, CaseIterable {
    /// The entry has no mark.
    case third = 3
    /// Small collections get an order, and scans give fuller pages.
    case fourth = 4
    /// Commands have an `AnswerBudget`, and ranges include names that go on after bytes 0xFF.
    case fifth = 5
    /// For a long transaction that the leader has let through, from level 8 on. It follows the fifth rules, under which no replica refuses
    /// it, and lists keys by the eighth.
    case unrefusable = 6
    /// Scans, random keys and flushes use the indexes of keys and of databases. A script's long pop from a list or a sorted set goes in
    /// steps.
    case seventh = 7
    /// Scans and random keys leave out keys that have expired.
    case eighth = 8

    /// What holds outside of the log.
    package static let newest: EntryRules = .eighth

    package init(level: UInt16) {
        self =
            switch level {
            case ...3: .third
            case 4: .fourth
            case 5, 6: .fifth
            case 7: .seventh
            default: .eighth
            }
    }

    package init?(mark: UInt8) {
        guard mark > Self.third.rawValue else { return nil }
        self.init(rawValue: mark)
    }

    /// Whether commands find the rows of this database by an index. The first database has none, since it would slow down most inserts.
    package func usesIndex(of database: Database) -> Bool { self >= .seventh && database != .first }

    package var hidesExpiredKeys: Bool { self >= .eighth || self == .unrefusable }

    package var mark: UInt8? { self == .third ? nil : rawValue }

    package static func < (left: EntryRules, right: EntryRules) -> Bool { left.rawValue < right.rawValue }
}
