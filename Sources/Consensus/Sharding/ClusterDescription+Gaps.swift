extension ClusterDescription {
    /// The ranges of keys that no shard owns, ascending. A nil `upper` means that the range is unbounded.
    package var unownedKeyRanges: [(lower: [UInt8], upper: [UInt8]?)] {
        var gaps: [(lower: [UInt8], upper: [UInt8]?)] = []
        // The first key that has not been checked yet. Nil once a shard's range is unbounded.
        var next: [UInt8]? = []
        for shard in owners {
            if let next, next.lexicographicallyPrecedes(shard.keys.lower) { gaps.append((next, shard.keys.lower)) }
            next = shard.keys.upper
        }
        if let next { gaps.append((next, nil)) }
        return gaps
    }
}
