/// Decides whether a row's value may be updated in place. SQLite merges half-empty pages after a delete, but not after an update. So a row
/// whose value becomes much shorter is deleted and inserted again, or its page would never release the space.
enum InPlaceUpdateRule {
    /// A value may shrink in place by up to this factor, since SQLite does not merge a page until it is less than a third full anyway.
    private static let shrinkingFactorMax: Int = 3
    /// A value may always shrink in place by this many bytes. Saving less is not worth the index pages that a delete and an insert change.
    private static let wastedBytesAllowed: Int = 128

    /// Returns an SQL condition that is true if the row's column `value` may be updated in place to the SQL expression `newValue`.
    static func condition(newValue: String) -> String {
        "length(value) <= \(shrinkingFactorMax) * length(\(newValue)) + \(wastedBytesAllowed)"
    }
}
