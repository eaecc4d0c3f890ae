import DecreePaxos
package import DecreeShardState
package import DecreeSharding

extension KeyTransfers {
    /// Builds the records of key transfers that the table of `shard` would hold once all its splits and merges are finished.
    package init(finished shard: ShardDescription, in history: ShardHistory) {
        func transfer(_ link: KeyTransfer.Link, _ keys: KeyRange, _ stage: KeyTransfer.Stage, attempt: UInt64 = 1) -> KeyTransfer {
            KeyTransfer(link, keys: KeyBounds(keys), attempt: attempt, stage: stage)
        }
        let first = history.initialRange(of: shard)
        var all = [shard.source == nil ? transfer(.first, first, .finished, attempt: 0) : transfer(.first, first, .handedOver)]
        for other in history.shards {
            if other.source == shard.id { all.append(transfer(.split(to: other.id.rawValue), history.initialRange(of: other), .finished)) }
            if other.target == shard.id { all.append(transfer(.mergeFrom(other.id.rawValue), other.keys, .handedOver)) }
        }
        if let target = shard.target { all.append(transfer(.mergeInto(target.rawValue), shard.keys, .finished)) }
        self.init(all)
    }

    /// Returns a key range that these transfers have moved to another shard, although the description `shard` still includes it. Such a
    /// range shows that the description is outdated. Nil if there is none.
    package func rangeAlreadyHandedOver(of shard: ShardDescription) -> KeyBounds? {
        all.first { $0.hasLeft && shard.keys.contains($0.keys.lower) && $0.link != shard.target.map { .mergeInto($0.rawValue) } }?.keys
    }
}
