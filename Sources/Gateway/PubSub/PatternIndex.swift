import Rows

/// The patterns that have subscribers, by their literal prefixes. So a channel is compared only with those that begin as it does.
struct PatternIndex {
    /// A channel costs one look-up for each length in use.
    private static let prefixBytesMax: Int = 64

    private var byPrefix: [ArraySlice<UInt8>: [Bytes: Glob]] = [:]
    /// How many prefixes have each length.
    private var prefixCounts: [Int] = Array(repeating: 0, count: prefixBytesMax + 1)

    mutating func insert(_ pattern: Bytes) {
        let glob = Glob(pattern)
        let prefix = glob.literalPrefix.prefix(Self.prefixBytesMax)
        if byPrefix[prefix] == nil { prefixCounts[prefix.count] += 1 }
        byPrefix[prefix, default: [:]][pattern] = glob
    }

    mutating func remove(_ pattern: Bytes) {
        let prefix = Glob(pattern).literalPrefix.prefix(Self.prefixBytesMax)
        byPrefix[prefix]?[pattern] = nil
        guard byPrefix[prefix]?.isEmpty == true else { return }
        byPrefix[prefix] = nil
        prefixCounts[prefix.count] -= 1
    }

    func patterns(matching channel: Bytes) -> [Bytes] {
        guard !byPrefix.isEmpty else { return [] }
        var patterns: [Bytes] = []
        for length in 0...min(channel.count, Self.prefixBytesMax) where prefixCounts[length] > 0 {
            for (pattern, glob) in byPrefix[channel[..<length]] ?? [:] where glob.matches(channel) { patterns.append(pattern) }
        }
        return patterns
    }
}
