package import DecreeRows

/// Makes a key pattern, as in `SORT … GET prefix*`, routable: a few sample keys stand for all its matches. A shard that serves those keys
/// serves every match.
///
/// The two end keys are the prefix, and the prefix plus `upperSuffix`. Longer matches can sort above the upper end, so `bounds` adds the
/// shard boundaries among them.
package enum KeyPattern {
    /// Appended to a pattern's prefix to form its upper end key. It must not change: it decides whether old log entries are refused.
    private static let upperSuffix: Bytes = [0xFF, 0xFF]

    static func endKeys(of pattern: Bytes) -> [Key] {
        pattern.firstIndex(of: UInt8(ascii: "*")).map { [Key(pattern[..<$0]), pattern[..<$0] + upperSuffix] } ?? []
    }

    /// Returns the shard boundaries that begin with an upper end key from `keys`, and so lie among that pattern's longer matches.
    package static func bounds(_ bounds: @autoclosure () -> [Key], beyond keys: [Key]) -> [Key] {
        let ends = keys.filter { $0.last == 0xFF && $0.suffix(upperSuffix.count).elementsEqual(upperSuffix) }
        guard !ends.isEmpty else { return [] }
        return bounds().filter { bound in bound.contains(0xFF) && ends.contains { bound.starts(with: $0) } }
    }
}
