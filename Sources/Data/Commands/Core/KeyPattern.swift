package import DecreeRows

/// Represents the keys of a pattern, as in `SORT … GET prefix*`, by a few keys that can be routed. A shard that has these has all.
///
/// No key is the last one with a prefix. So the two ends are completed by the bounds of shards that lie beyond the upper one.
package enum KeyPattern {
    /// Released entries are served or refused by this suffix, so it must not change.
    private static let upperSuffix: Bytes = [0xFF, 0xFF]

    static func ends(of pattern: Bytes) -> [Key] {
        pattern.firstIndex(of: UInt8(ascii: "*")).map { [Key(pattern[..<$0]), pattern[..<$0] + upperSuffix] } ?? []
    }

    /// Returns the bounds that have a pattern's prefix, and follow its upper end among `keys`.
    package static func bounds(_ bounds: @autoclosure () -> [Key], beyond keys: [Key]) -> [Key] {
        let ends: [Key] = keys.filter { $0.last == 0xFF && $0.suffix(upperSuffix.count).elementsEqual(upperSuffix) }
        guard !ends.isEmpty else { return [] }
        return bounds().filter { bound in bound.contains(0xFF) && ends.contains { bound.starts(with: $0) } }
    }
}
