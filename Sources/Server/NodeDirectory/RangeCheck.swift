package import DecreePaxos
import DecreeReplica
import DecreeRows
package import DecreeSQLite
import DecreeShardState
package import DecreeSharding
package import DecreeStorage

/// Compares a cluster file's ranges with the shards' stored keys, so that no file hides an acknowledged key
/// (docs/internals/moving-keys.md, "A shard's range").
package struct RangeCheck {
    private let cluster: ClusterDescription
    /// The stored keys of each shard that belongs on this node. The value is nil if the shard has no files yet.
    private let shards: [ShardID: StoredKeyLookup?]
    private let rangeRoutes: [ShardHistory.RangeRoute]

    package init(_ cluster: ClusterDescription, shards: [ShardID: StoredKeyLookup?]) {
        self.cluster = cluster
        self.shards = shards
        rangeRoutes = cluster.history.stretches
    }

    /// Throws if the cluster file contradicts the stored keys. It only returns a warning for keys that were already unreachable under an
    /// earlier release, if no cluster file could make all keys reachable.
    package func run() throws(StorageError) -> [String] {
        var warnings: [String] = []
        for shard in cluster.shards {
            guard let stored = shards[shard.id] ?? nil else { continue }
            if let text = mismatchMessage(of: shard, stored.keyTransfers) { throw StorageError(.foreign, text) }
            let isAwaiting = shard.source != nil && stored.keyTransfers.initialTransfer == nil
            if let text = try isAwaiting ? checkEmptyBeforeSplit(of: shard, stored) : checkKeysAreInRange(of: shard, stored) {
                warnings.append(text)
            }
        }
        return warnings
    }

    /// Throws if a shard has handed keys over to a shard that the cluster file lacks. Call this only for a new cluster. In a running
    /// cluster, the node's map may just be outdated.
    package func requireAllReceivers() throws(StorageError) {
        for shard in cluster.shards {
            guard let keys = (shards[shard.id] ?? nil)?.keyTransfers.rangeAlreadyHandedOver(of: shard) else { continue }
            let text = KeyRange.text(from: keys.lower, to: keys.upper)
            throw StorageError(.foreign, "\(shard.name) has given the keys '\(text)' to another shard: restore the backup of all shards")
        }
    }

    private func mismatchMessage(of shard: ShardDescription, _ transfers: KeyTransfers) -> String? {
        if let text = mismatchMessage(ofMerge: shard, transfers) { return text }
        for transfer in transfers.all where transfer.hasLeft && transfer.link != transfers.merge?.link {
            if let receiver = cluster.removedShards.first(where: { $0.isSplitCancelled && $0.id.rawValue == transfer.receiver }) {
                return "\(receiver.name) received keys from \(shard.name), so its split can't be called off: write both lines as they were"
            }
            guard let receiver = cluster.shards.first(where: { $0.id.rawValue == transfer.receiver }) else { continue }
            if !hasEverOwned(transfer.keys, shard, transfers) {
                let isOpenForIt = (shards[receiver.id] ?? nil)?.keyTransfers.initialTransfer?.attempt == transfer.attempt
                guard receiver.source == shard.id || isOpenForIt else { continue }
                return
                    "release 0.2.0 has split \(receiver.name) off \(shard.name), which did not have its keys: see \"Splits out of order\" in docs/upgrading.md"
            }
            if let source = receiver.source, source != shard.id {
                return
                    "\(receiver.name) has got its keys from \(shard.name), and the cluster file names another shard: write from: \(shard.name)"
            }
            if cluster.history.firstKey(of: receiver) != transfer.keys.lower {
                return rangeMismatchMessage(of: receiver, than: transfer.keys)
            }
        }
        guard let own = transfers.initialTransfer else { return nil }
        let firstKey = cluster.history.firstKey(of: shard)
        switch (own.isInitialRange, own.stage >= .handedOver) {
        case (true, true) where shard.source != nil:
            return
                "\(shard.name) has had its keys from the start, and can't get them from another shard: remove its from: in the cluster file"
        case (false, false) where shard.source == nil:
            return "\(shard.name) is getting its keys from another shard, and the cluster file does not say so: put its from: back"
        case (false, true) where own.keys.lower != firstKey || !own.keys.contains(KeyBounds(lower: firstKey, upper: shard.keys.upper)):
            return rangeMismatchMessage(of: shard, than: own.keys)
        default: return nil
        }
    }

    /// Checks a merge against the file. A file that does not mention the merge is accepted, since it may be older.
    private func mismatchMessage(ofMerge shard: ShardDescription, _ transfers: KeyTransfers) -> String? {
        guard let merge = transfers.merge, merge.hasLeft, let target = shard.target else { return nil }
        guard merge.link != .mergeInto(target.rawValue) || merge.keys != KeyBounds(shard.keys) else { return nil }
        return "\(shard.name) has been merged with other keys or into another shard than the cluster file says: restore its former line"
    }

    private func hasEverOwned(_ keys: KeyBounds, _ shard: ShardDescription, _ transfers: KeyTransfers) -> Bool {
        guard let own = transfers.initialTransfer else { return shard.source == nil }
        // If the shard had its range from the start, accept any keys: the recorded range may have been narrowed since they left.
        return own.stage >= .handedOver && (own.isInitialRange || transfers.hasReceived(keys))
    }

    private func rangeMismatchMessage(of shard: ShardDescription, than keys: KeyBounds) -> String {
        let text = KeyRange.text(from: keys.lower, to: keys.upper)
        return
            "a split has given \(shard.name) the keys '\(text)', and the cluster file says '\(shard.keys.text)': restore its former range"
    }

    private func checkKeysAreInRange(of shard: ShardDescription, _ stored: StoredKeyLookup) throws(StorageError) -> String? {
        var hidden = stored.keyTransfers.servedRanges
        for stretch in rangeRoutes where stretch.holders.contains(shard.id) {
            hidden = hidden.flatMap { $0.subtracting(KeyBounds(stretch.keys)) }
        }
        var found = try stored.anyTableKey(in: hidden)
        if found == nil { found = try stored.anyUnappliedLogKey(in: hidden) }
        guard let key = found else { return nil }
        let owner = cluster.ordinal(owning: key).map { cluster.shards[$0] }
        let fact =
            "\(shard.name) has the key \(KeyText.quoted(Database.name(of: key))), which the cluster file gives to \(owner?.name ?? "no shard")"
        if stored.keyTransfers.initialTransfer == nil, try mayHaveInterleavedKeys(shard, stored, with: owner, in: hidden) {
            return "\(fact): clients do not find it"
        }
        let split = owner.map { ", or write from: \(shard.name) for \($0.name)" } ?? ""
        throw StorageError(.foreign, "\(fact): give \(shard.name) its former range again\(split)")
    }

    private func checkEmptyBeforeSplit(of shard: ShardDescription, _ stored: StoredKeyLookup) throws(StorageError) -> String? {
        guard let key = try stored.anyTableKey(in: [.all]) else { return nil }
        let fact =
            "\(shard.name) has keys of its own, such as \(KeyText.quoted(Database.name(of: key))), so it can't get any from another shard"
        guard try hasNoKeys(shard.source, in: [KeyBounds(shard.keys)]) else {
            return "\(fact), and clients do not find them: see \"Problems with a split\" in docs/running.md"
        }
        throw StorageError(.foreign, "\(fact): remove its from: in the cluster file")
    }

    /// Whether the stored keys of the two shards may interleave, so that no boundary separates them. True if this node can't tell.
    private func mayHaveInterleavedKeys(
        _ shard: ShardDescription, _ stored: StoredKeyLookup, with owner: ShardDescription?, in ranges: [KeyBounds]
    ) throws(StorageError) -> Bool {
        guard let owner, let files = shards[owner.id] else { return true }
        guard let other = files, try other.anyTableKey(in: ranges) != nil else { return false }
        let (lower, upper) = shard.keys.lower.precedes(owner.keys.lower) ? (stored, other) : (other, stored)
        guard let first = try upper.anyTableKey(in: [.all]) else { return false }
        return try lower.anyTableKey(in: [KeyBounds(lower: first, upper: nil)]) != nil
    }

    /// Whether the shard has no keys in these ranges. False if the shard is not on this node.
    private func hasNoKeys(_ id: ShardID?, in ranges: [KeyBounds]) throws(StorageError) -> Bool {
        guard let id, let files = shards[id] else { return false }
        return try files?.anyTableKey(in: ranges) == nil
    }
}
