package import DecreeRows

/// Represents the keys that match a pattern, as in `SORT … GET prefix*`, by a few keys that can be routed. A shard that serves those keys
/// serves all matches.
///
/// The two end keys are the prefix, and the prefix plus `upperSuffix`. Longer matches can sort above the upper end, so `bounds` adds the
/// shard boundaries among them.
package enum KeyPattern {
    /// This suffix decides whether entries logged by released versions are served or refused, so it must not change.
    private static let upperSuffix: Bytes = [0xFF, 0xFF]

    static func ends(of pattern: Bytes) -> [Key] {
        pattern.firstIndex(of: UInt8(ascii: "*")).map { [Key(pattern[..<$0]), pattern[..<$0] + upperSuffix] } ?? []
    }

    /// Returns the shard boundaries that match a pattern's prefix but lie above its upper end. The upper ends are taken from `keys`.
    package static func bounds(_ bounds: @autoclosure () -> [Key], beyond keys: [Key]) -> [Key] {
        let ends = keys.filter { $0.last == 0xFF && $0.suffix(upperSuffix.count).elementsEqual(upperSuffix) }
        guard !ends.isEmpty else { return [] }
        return bounds().filter { bound in bound.contains(0xFF) && ends.contains { bound.starts(with: $0) } }
    }
}
