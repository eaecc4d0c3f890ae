package import DecreePaxos

/// The splits (`from:`) and merges (`into:`) that produced a cluster's shards (docs/internals/moving-keys.md).
///
/// The shards have a total order, and keys move only to later shards. So no key returns to a shard, and a scan in that order misses none.
package struct ShardHistory: Hashable, Sendable {
    /// A range of keys that all pass through the same sequence of shards.
    package struct RangeRoute: Hashable, Sendable {
        package var keys: KeyRange
        /// The shards that the keys pass through, from the first one to their final owner.
        package var holders: [ShardID]
    }

    /// All shards in order, including those that were removed after a merge.
    package let shards: [ShardDescription]
    private let ordinals: [ShardID: Int]
    /// For each shard that others are merged into: the lower bound of its key range before any merge.
    private let initialLowerBounds: [ShardID: [UInt8]]

    init(_ ordered: [ShardDescription]) {
        shards = ordered.filter { !$0.isSplitCancelled }
        ordinals = Dictionary(zip(shards.map(\.id), shards.indices)) { $1 }
        initialLowerBounds = Dictionary(shards.compactMap { shard in shard.target.map { ($0, shard.keys.upper ?? []) } }) {
            $0.lexicographicallyPrecedes($1) ? $1 : $0
        }
    }

    /// Sorts shards by key range, but puts each merged shard before the shard that it is merged into (its target). Shards whose targets do
    /// not exist, or form a cycle, come last.
    static func ordered(_ all: [ShardDescription]) -> [ShardDescription] {
        let ascending = all.sorted { $0.keys.lower.lexicographicallyPrecedes($1.keys.lower) }
        guard all.contains(where: { $0.target != nil }) else { return ascending }
        var byTarget = Dictionary(grouping: ascending, by: \.target)
        var stack = byTarget.removeValue(forKey: nil) ?? []
        var reversed: [ShardDescription] = []
        while let last = stack.popLast() {
            reversed.append(last)
            stack += byTarget.removeValue(forKey: last.id) ?? []
        }
        return reversed.reversed() + ascending.filter { byTarget[$0.target] != nil }
    }

    package subscript(id: ShardID) -> ShardDescription? { ordinals[id].map { shards[$0] } }

    func precedes(_ shard: ShardDescription, _ other: ShardDescription) -> Bool { ordinals[shard.id] ?? 0 < ordinals[other.id] ?? 0 }

    package var hasMerges: Bool { !initialLowerBounds.isEmpty }

    package func isMergeTarget(_ shard: ShardDescription) -> Bool { initialLowerBounds[shard.id] != nil }

    /// The shard and all shards split off it, directly or indirectly. Each comes after its source.
    package func family(of shard: ShardDescription) -> [ShardDescription] {
        var family = [shard]
        var ids = Set([shard.id])
        for other in shards where other.source.map(ids.contains) ?? false {
            family.append(other)
            ids.insert(other.id)
        }
        return family
    }

    /// The keys that a shard has before any split or merge.
    package func initialRange(of shard: ShardDescription) -> KeyRange {
        let uppers = family(of: shard).map(\.keys.upper)
        let upper = uppers.contains(nil) ? nil : uppers.compactMap(\.self).max { $0.lexicographicallyPrecedes($1) }
        return KeyRange(lower: firstKey(of: shard), upper: upper)
    }

    package func firstKey(of shard: ShardDescription) -> [UInt8] { initialLowerBounds[shard.id] ?? shard.keys.lower }

    /// The shards that are split off `shard`. Each has the whole range that it receives, including keys that later splits pass on.
    package func receivers(of shard: ShardDescription) -> [ShardDescription] {
        shards.filter { $0.source == shard.id && !$0.isRemoved }.map { receiver in
            guard !hasMerges else { return receiver.with(keys: initialRange(of: receiver)) }
            // Extend the range only over adjacent shards, since keys after a gap may go to another shard that is split off the same one.
            let upper = family(of: receiver).reduce(receiver.keys.upper) { $1.keys.lower == $0 ? $1.keys.upper : $0 }
            return receiver.with(keys: KeyRange(lower: receiver.keys.lower, upper: upper))
        }
    }

    /// The shards that were split off `shard`, and later merged and removed. Each has the range that it received in the split.
    package func removedSplitShards(of shard: ShardDescription) -> [ShardDescription] {
        guard hasMerges else { return [] }
        return shards.filter { $0.source == shard.id && $0.isRemoved }.map { $0.with(keys: initialRange(of: $0)) }
    }

    /// The shard into which `shard` is merged, with `keys` set to the range that moves there. Nil if there is no such merge.
    package func target(of shard: ShardDescription) -> ShardDescription? { shard.target.flatMap { self[$0] }?.with(keys: shard.keys) }

    /// The shards and their ranges before any split or merge. Nodes with different cluster files can work together as long as these are
    /// equal, since they then agree on the shard in which each key started.
    package var originalRanges: [(name: String, text: String)] { originalRangeTexts(of: initialShards) }

    /// Like `originalRanges`, but for the shards added to a running cluster. A node that does not know such a shard refuses its keys.
    var addedRanges: [(name: String, text: String)] { originalRangeTexts(of: shards.filter(\.isAdded)) }

    private func originalRangeTexts(of roots: [ShardDescription]) -> [(name: String, text: String)] {
        roots.map { shard in
            let keys = family(of: shard).map(\.keys)
            guard keys.count > 1 || isMergeTarget(shard) else { return (shard.name, shard.keys.text) }
            let isWhole = hasMerges || zip(keys, keys.dropFirst()).allSatisfy { $0.upper == $1.lower }
            return (shard.name, isWhole ? initialRange(of: shard).text : keys.map(\.text).joined(separator: " "))
        }
    }

    package var initialShards: [ShardDescription] {
        shards.filter { $0.source == nil && !$0.isAdded }.sorted { firstKey(of: $0).lexicographicallyPrecedes(firstKey(of: $1)) }
    }

    /// The shard whose `Group.genesisChecksum` identifies the cluster. It must be one that the cluster started with. Any of those will do,
    /// as long as all nodes pick the same.
    package var shardIdentifyingCluster: ShardID? { initialShards.map(\.id).min() }

    /// Divides the key space into ascending ranges, such that all keys of a range have passed through the same sequence of shards.
    package var stretches: [RangeRoute] {
        guard hasMerges else {
            return shards.map {
                RangeRoute(keys: $0.keys, holders: sequence(first: $0) { $0.source.flatMap { self[$0] } }.map(\.id).reversed())
            }
        }
        let firstRanges = shards.map(initialRange)
        let bySource = Dictionary(grouping: shards.indices) { shards[$0].source }
        let bounds = Set<[UInt8]>((firstRanges + shards.map(\.keys)).flatMap { [$0.lower, $0.upper].compactMap(\.self) })
        let lowers = bounds.sorted { $0.lexicographicallyPrecedes($1) }
        return lowers.indices.compactMap { index in
            func receiver(from source: ShardID?) -> Int? { bySource[source]?.first { firstRanges[$0].contains(lowers[index]) } }
            guard let origin = receiver(from: nil) else { return nil }
            let way: UnfoldFirstSequence<Int> = sequence(first: origin) { ordinal in
                (receiver(from: shards[ordinal].id) ?? shards[ordinal].target.flatMap { ordinals[$0] }).flatMap { $0 > ordinal ? $0 : nil }
            }
            return RangeRoute(
                keys: KeyRange(lower: lowers[index], upper: lowers.dropFirst(index + 1).first), holders: way.map { shards[$0].id })
        }
    }

    /// Like `stretches`, but each range lists only the shards that may still hold its keys: those after its last removed shard.
    package var routes: [RangeRoute] {
        stretches.reduce(into: []) { routes, stretch in
            let holders: [ShardID] = stretch.holders.reversed().prefix { self[$0]?.isRemoved == false }.reversed()
            // Join adjacent ranges only if their keys are in one and the same shard. If two shards are listed, one range may move between
            // them by a split, and the other by a later merge.
            guard let last = routes.last, last.holders == holders, holders.count == 1 else {
                return routes.append(RangeRoute(keys: stretch.keys, holders: holders))
            }
            routes[routes.count - 1].keys = KeyRange(lower: last.keys.lower, upper: stretch.keys.upper)
        }
    }
}

extension KeyRange {
    fileprivate init(lower: [UInt8], upper: [UInt8]?) { self.init(lower: lower, upper: upper, text: KeyRange.text(from: lower, to: upper)) }
}
