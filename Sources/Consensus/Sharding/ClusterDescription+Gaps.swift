extension ClusterDescription {
    /// The ranges of keys that no shard owns, ascending. A nil `upper` means that the range is unbounded.
    package var unownedKeyRanges: [(lower: [UInt8], upper: [UInt8]?)] {
        var gaps: [(lower: [UInt8], upper: [UInt8]?)] = []
        // Everything before this key has an owner, or is in `gaps`.
        var next: [UInt8]? = []
        for shard in owners {
            if let next, next.lexicographicallyPrecedes(shard.keys.lower) { gaps.append((next, shard.keys.lower)) }
            next = shard.keys.upper
        }
        if let next { gaps.append((next, nil)) }
        return gaps
    }
}
