/// Finds the shard that owns a key. A router needs this for every command, so it is separate from the large `ClusterDescription`.
package struct KeyToShardIndex: Hashable, Sendable {
    private struct Owner: Hashable {
        let ordinal: Int
        let keys: KeyRange
    }

    /// The shards, without those that are merged into others. Ascending by key range.
    private let owners: [Owner]

    init(_ shards: [ShardDescription]) {
        owners = shards.indices.filter { shards[$0].target == nil }.map { Owner(ordinal: $0, keys: shards[$0].keys) }
    }

    var ordinals: [Int] { owners.map(\.ordinal) }

    /// The index of the shard that owns the key, or nil. Ranges are ascending and disjoint, so only the first range that does not end
    /// before the key can hold it.
    package func ordinal(of key: [UInt8]) -> Int? {
        var low = 0
        var high = owners.count
        while low < high {
            let middle = (low + high) / 2
            if owners[middle].keys.ends(before: key) { low = middle + 1 } else { high = middle }
        }
        return low < owners.count && !key.lexicographicallyPrecedes(owners[low].keys.lower) ? owners[low].ordinal : nil
    }
}
