/// Says when a row's value may be overwritten where it stands. SQLite merges half-empty pages after a delete, but not after an update. So a
/// value that becomes much shorter is deleted and inserted again, or its page would keep the space for ever.
enum OverwriteInPlace {
    /// SQLite itself leaves a page alone until it is less than a third full.
    private static let shrinkingFactorMax: Int = 3
    /// Smaller savings are not worth the pages of the indexes that a delete and an insert change.
    private static let wastedBytesAllowed: Int = 128

    /// An SQL condition on the column `value` of the row that is about to be overwritten.
    static func condition(newValue: String) -> String {
        "length(value) <= \(shrinkingFactorMax) * length(\(newValue)) + \(wastedBytesAllowed)"
    }
}
