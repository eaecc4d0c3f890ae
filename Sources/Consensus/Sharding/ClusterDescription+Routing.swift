extension ClusterDescription {
    /// The index in `shards` of the shard that owns a key. Nil if none does. Ranges are ascending and disjoint, so only the first range
    /// that does not end before the key can hold it.
    package func ordinal(owning key: [UInt8]) -> Int? {
        var low = 0
        var high = ownerOrdinals.count
        while low < high {
            let middle = (low + high) / 2
            if shards[ownerOrdinals[middle]].keys.ends(before: key) { low = middle + 1 } else { high = middle }
        }
        return low < ownerOrdinals.count && shards[ownerOrdinals[low]].keys.contains(key) ? ownerOrdinals[low] : nil
    }

    /// The error message for a key outside every range: `no shard owns 'foo': shard1 a*, shard2 b*`.
    package func textForUnowned(_ key: [UInt8]) -> String {
        let shown = owners.prefix(Self.shardsShownMax).map { "\($0.name) \($0.keys.text)" }
        let hidden = ownerOrdinals.count - shown.count
        let ranges = shown.joined(separator: ", ") + (hidden > 0 ? ", and \(hidden) more" : "")
        return "no shard owns \(KeyText.quoted(key)): \(ranges)"
    }

    private static let shardsShownMax = 16
}
