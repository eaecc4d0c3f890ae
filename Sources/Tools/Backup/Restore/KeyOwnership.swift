package import DecreeClusterFile
import DecreePaxos
import DecreeReplica
package import DecreeShardState
package import DecreeSharding

/// Records which shard's table has the valid rows for each key range, even in the middle of a split or a merge.
package struct KeyOwnership {
    /// The key ranges of each table, by shard name.
    package private(set) var ranges: [String: [KeyBounds]]
    /// The shards whose tables still claim keys that a later owner has already received.
    package private(set) var laggingShards: Set<String> = []
    private let transfers: [String: KeyTransfers]

    /// Derives each table's key ranges from its transfers. Keys in mid-handover belong to the source shard, which has their latest values.
    package init(_ transfers: [String: KeyTransfers]) {
        self.transfers = transfers
        let byNumber = Dictionary(transfers.map { (ShardID(name: $0).rawValue, $1) }) { $1 }
        var ranges: [String: [KeyBounds]] = [:]
        for (name, own) in transfers {
            let between: [KeyTransfer] = own.all.filter { transfer in
                guard transfer.stage == .handingOver, let receiver = transfer.receiver else { return false }
                return byNumber[receiver]?[Self.receiverLink(of: transfer, from: name)]?.hasArrived != true
            }
            ranges[name] = own.servedRanges + between.map(\.keys)
        }
        self.ranges = ranges
    }

    /// Derives the key ranges of tables that may date from very different times. If several tables have a key, its latest owner gets it.
    package init(_ transfers: [String: KeyTransfers], laggingIn cluster: ClusterDescription) {
        self.init(transfers)
        for stretch in cluster.history.stretches {
            let keys = KeyBounds(stretch.keys)
            var isReceived = false
            var isHeld = false
            for shard in stretch.holders.reversed().compactMap({ cluster.history[$0] }) {
                guard let own = transfers[shard.name], let held = ranges[shard.name] else { continue }
                let holds = held.contains { $0.contains(keys.lower) }
                if holds, isReceived { laggingShards.insert(shard.name) }
                if isHeld { ranges[shard.name] = held.flatMap { $0.subtracting(keys) } }
                // A table that does not know its range yet claims all keys.
                if own.initialTransfer != nil {
                    isReceived = isReceived || own.hasReceived(keys)
                    isHeld = isHeld || holds
                }
            }
        }
    }

    /// The link that identifies `transfer` in the receiving shard's table.
    private static func receiverLink(of transfer: KeyTransfer, from shard: String) -> KeyTransfer.Link {
        if case .split = transfer.link { .first } else { .mergeFrom(ShardID(name: shard).rawValue) }
    }

    /// Throws if two tables own the same keys. Unless `allowsGaps`, also throws if moved keys are in no table. A table that has not
    /// recorded its key range yet is taken to own only its initial range in the cluster file.
    package func check(against cluster: ClusterDescription, allowsGaps: Bool) throws(ExitFailure) {
        let known: [KeyBounds] = ranges.filter { transfers[$0.key]?.initialTransfer != nil }.values.joined().sorted {
            $0.lower.lexicographicallyPrecedes($1.lower)
        }
        for (former, latter) in zip(known, known.dropFirst()) where former.contains(latter.lower) {
            throw .configuration(
                "two tables have the keys from \(KeyText.quoted(latter.lower)) on, which were moving then: name another instant")
        }
        for origin in cluster.shards + cluster.removedShards where origin.source == nil && !allowsGaps {
            let first = KeyBounds(cluster.history.initialRange(of: origin))
            let missing: [KeyBounds] = (known + (ranges[origin.name] ?? [])).reduce([first]) { rest, range in
                rest.flatMap { $0.subtracting(range) }
            }
            guard let keys = missing.first else { continue }
            // Ask the table whether the keys moved away, since an outdated cluster file may not list the split.
            let haveLeft = transfers[origin.name]?.all.contains { $0.hasLeft && $0.keys.contains(keys.lower) } ?? false
            guard haveLeft || origin.isRemoved || cluster.history.family(of: origin).count > 1 || origin.target != nil else {
                continue
            }
            throw .configuration(
                "no table has the keys '\(KeyRange.text(from: keys.lower, to: keys.upper))' as of then: they were moving, or in a shard that is missing or has been removed. "
                    + "Add the directory that has them. If it is lost, --salvage goes on without them"
            )
        }
    }

    /// Whether the tables match the shards of `cluster`, with all splits and merges finished.
    func matchesShards(_ cluster: ClusterDescription) -> Bool {
        func outline(_ transfers: KeyTransfers) -> [KeyTransfer] {
            transfers.all.filter { $0.stage != .calledOff }.map {
                KeyTransfer($0.link, keys: $0.keys, attempt: min($0.attempt, 1), stage: $0.hasArrived ? .finished : $0.stage)
            }
        }
        let names = Set<String>(cluster.shards.map(\.name))
        return ranges.allSatisfy { names.contains($0.key) || $0.value.isEmpty } && agreeOnRemovedShards(with: cluster)
            && cluster.shards.allSatisfy { transfers[$0.name].map(outline) == outline(KeyTransfers(finished: $0, in: cluster.history)) }
    }

    /// Whether the tables and the cluster file list the same removed shards. A table remembers each shard that it exchanged keys with. If
    /// the file omitted one, a new shard could reuse its name, and would then receive no keys.
    func agreeOnRemovedShards(with cluster: ClusterDescription) -> Bool {
        let others = Set<UInt32>((cluster.shards + cluster.removedShards.filter(\.isSplitCancelled)).map(\.id.rawValue))
        func links(_ transfers: KeyTransfers) -> [KeyTransfer.Link: KeyBounds] {
            Dictionary(transfers.all.map { ($0.link, $0.keys) }) { $1 }.filter { link, _ in
                switch link {
                case .first: false
                case .split(let shard), .mergeInto(let shard), .mergeFrom(let shard): !others.contains(shard)
                }
            }
        }
        return cluster.shards.allSatisfy { transfers[$0.name].map(links) == links(KeyTransfers(finished: $0, in: cluster.history)) }
    }
}
