package import Paxos

/// Shards that get their keys from others (`from:` in the cluster file).
extension ClusterDescription {
    /// The shards that get keys from this one, each with the keys that it passes on to its own receivers.
    package func receivers(of shard: ShardDescription) -> [ShardDescription] {
        shards.filter { $0.source == shard.id }.map { receiver in
            var keys = receiver.keys.extended(through: receiver.keys)
            // Keys after a gap may belong to another receiver.
            for member in family(of: receiver) where member.keys.lower == keys.upper { keys = keys.extended(through: member.keys) }
            return ShardDescription(
                id: receiver.id, name: receiver.name, keys: keys, preferredLeader: receiver.preferredLeader, nodes: receiver.nodes,
                source: receiver.source, witnesses: receiver.witnesses)
        }
    }

    /// The shard, and all whose keys it has had. Ascending.
    package func family(of shard: ShardDescription) -> [ShardDescription] {
        var (family, ids) = ([shard], Set([shard.id]))
        // Ranges ascend, and each shard comes after the one that it gets its keys from.
        for other in shards where other.source.map(ids.contains) ?? false {
            family.append(other)
            ids.insert(other.id)
        }
        return family
    }

    /// The keys that a shard has before it is split.
    package func firstRange(of shard: ShardDescription) -> KeyRange { shard.keys.extended(through: (family(of: shard).last ?? shard).keys) }

    /// The shards and their ranges as they were before any got its keys from another. Nodes with different cluster files work together as long as these are
    /// the same: they agree on where each key is, or was.
    package var originalRanges: [(name: String, text: String)] {
        shards.filter { $0.source == nil }.map { shard in
            let keys = family(of: shard).map(\.keys)
            guard keys.count > 1 else { return (shard.name, shard.keys.text) }
            let isWhole = zip(keys, keys.dropFirst()).allSatisfy { $0.upper == $1.lower }
            let whole = KeyRange.text(from: keys[0].lower, to: keys[keys.count - 1].upper)
            return (shard.name, isWhole ? whole : keys.map(\.text).joined(separator: " "))
        }
    }

    /// The genesis checksum of one group identifies the cluster. Any group will do, as long as all nodes take the same. It must have been there when the
    /// cluster began, so it is not split off another shard.
    package var identifyingShard: ShardID? { shards.filter { $0.source == nil }.map(\.id).min() }
}

extension KeyRange {
    fileprivate func extended(through last: KeyRange) -> KeyRange {
        KeyRange(lower: lower, upper: last.upper, text: KeyRange.text(from: lower, to: last.upper))
    }
}
