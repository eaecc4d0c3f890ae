import DecreeInvariants
import DecreeRows

/// Finds the subscribed patterns that match a channel, without testing all of them. Patterns are indexed by their literal prefix or suffix,
/// so a channel is compared only with those that begin or end as it does.
struct PatternIndex {
    private var patternsByPrefix = PatternsByPrefix()
    private var patternsByReversedSuffix = PatternsByPrefix()

    mutating func insert(_ pattern: Bytes) { withPrefixOrSuffixIndex(pattern) { $0.insert(pattern, $1, literalPrefix: $2) } }
    mutating func remove(_ pattern: Bytes) {
        withPrefixOrSuffixIndex(pattern) { index, _, start in index.remove(pattern, literalPrefix: start) }
    }

    /// Chooses whether to index the pattern by its literal prefix or its literal suffix. The longer one is used, since it matches fewer
    /// channels. Calls `body` with the chosen index, the compiled pattern, and that prefix or (reversed) suffix.
    private mutating func withPrefixOrSuffixIndex(_ pattern: Bytes, _ body: (inout PatternsByPrefix, Glob, Bytes) -> Void) {
        let glob = Glob(pattern)
        let prefix = glob.literalPrefix
        let suffix = glob.reversedLiteralSuffix
        if prefix.count >= suffix.count { body(&patternsByPrefix, glob, prefix) } else { body(&patternsByReversedSuffix, glob, suffix) }
    }

    func patterns(matching channel: Bytes) -> [Bytes] {
        patternsByPrefix.patterns(matching: channel, lookupKey: channel)
            + patternsByReversedSuffix.patterns(matching: channel, lookupKey: channel.suffix(PatternsByPrefix.prefixBytesMax).reversed())
    }
}

/// Glob patterns grouped by their literal prefix, which is the text before the first wildcard. `PatternIndex` also uses this type for
/// suffixes, by reversing their bytes.
private struct PatternsByPrefix {
    /// Prefixes are truncated to this length, because matching a channel costs one look-up for each prefix length in use.
    static let prefixBytesMax: Int = 64

    private var patterns: [ArraySlice<UInt8>: [Bytes: Glob]] = [:]
    /// How many distinct prefixes there are of each length, indexed by the length.
    private var prefixCountsByLength: [Int] = Array(repeating: 0, count: prefixBytesMax + 1)

    mutating func insert(_ pattern: Bytes, _ glob: Glob, literalPrefix literal: Bytes) {
        let start = literal.prefix(Self.prefixBytesMax)
        if patterns[start] == nil { prefixCountsByLength[start.count] += 1 }
        patterns[start, default: [:]][pattern] = glob
    }

    mutating func remove(_ pattern: Bytes, literalPrefix literal: Bytes) {
        let start = literal.prefix(Self.prefixBytesMax)
        patterns[start]?[pattern] = nil
        guard patterns[start]?.isEmpty == true else { return }
        patterns[start] = nil
        prefixCountsByLength[start.count] -= 1
        invariant(prefixCountsByLength[start.count] >= 0, "each indexed prefix is counted under its length")
    }

    func patterns(matching channel: Bytes, lookupKey start: @autoclosure () -> Bytes) -> [Bytes] {
        guard !patterns.isEmpty else { return [] }
        let start = start()
        var found: [Bytes] = []
        for length in 0...min(start.count, Self.prefixBytesMax) where prefixCountsByLength[length] > 0 {
            for (pattern, glob) in patterns[start[..<length]] ?? [:] where glob.matches(channel) { found.append(pattern) }
        }
        return found
    }
}
