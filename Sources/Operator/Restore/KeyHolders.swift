import ClusterFile
import Paxos
import Replica
package import ShardState
import Sharding

/// Which table has the valid rows of which keys, also in the middle of a split or a merge.
package struct KeyHolders {
    /// By the name of the shard.
    package let ranges: [String: [KeyBounds]]
    private let transfers: [String: KeyTransfers]

    /// Keys that are being handed over are served by neither shard. The former one has their last state until the other one has opened.
    init(_ transfers: [String: KeyTransfers]) {
        self.transfers = transfers
        let byNumber: [UInt32: KeyTransfers] = Dictionary(transfers.map { (ShardID(name: $0).rawValue, $1) }) { $1 }
        var ranges: [String: [KeyBounds]] = [:]
        for (name, own) in transfers {
            let between: [KeyTransfer] = own.all.filter { transfer in
                guard transfer.stage == .handingOver, let receiver = transfer.receiver else { return false }
                return byNumber[receiver]?[Self.arrival(of: transfer, from: name)]?.hasArrived != true
            }
            ranges[name] = own.servedRanges + between.map(\.keys)
        }
        self.ranges = ranges
    }

    /// What the tables would say that still serve keys which another table has got. A node's replicas of two shards may be far apart.
    static func caughtUp(_ transfers: [String: KeyTransfers], in cluster: ClusterDescription) -> [String: KeyTransfers] {
        var changed: [String: KeyTransfers] = [:]
        let stretches: [ShardHistory.Stretch] = cluster.history.stretches
        /// The receiver may have passed the keys on, and have no table any more.
        func laterTablesHave(_ keys: KeyBounds, of shard: ShardID) -> Bool {
            stretches.filter { keys.contains($0.keys.lower) }.allSatisfy { stretch in
                let later: [ShardDescription] = stretch.holders.drop { $0 != shard }.dropFirst().compactMap { cluster.history[$0] }
                return later.compactMap { transfers[$0.name] }.contains { $0.incoming != nil && $0.hasReceived(KeyBounds(stretch.keys)) }
            }
        }
        for shard in cluster.shards + cluster.removedShards {
            guard let own = transfers[shard.name] else { continue }
            let missed: [KeyTransfer] = finishedTransfers(of: shard, in: cluster).all.filter { move in
                guard own[move.link]?.hasLeft != true, let receiver = move.receiver.flatMap({ cluster.history[ShardID(rawValue: $0)] })
                else { return false }
                return transfers[receiver.name]?[arrival(of: move, from: shard.name)]?.hasArrived == true
                    || laterTablesHave(move.keys, of: shard.id)
            }
            guard !missed.isEmpty else { continue }
            changed[shard.name] = KeyTransfers(
                own.all.filter { !missed.map(\.link).contains($0.link) }
                    + missed.map { KeyTransfer($0.link, keys: $0.keys, attempt: $0.attempt, stage: .handedOver) })
        }
        return changed
    }

    /// The link under which the receiver knows this transfer.
    private static func arrival(of transfer: KeyTransfer, from shard: String) -> KeyTransfer.Link {
        if case .split = transfer.link { .first } else { .mergeFrom(ShardID(name: shard).rawValue) }
    }

    /// A table that does not know its range yet counts only for the keys with which the cluster file lets it begin.
    func check(against cluster: ClusterDescription) throws(ExitFailure) {
        let known: [KeyBounds] = ranges.filter { transfers[$0.key]?.incoming != nil }.values.joined().sorted {
            $0.lower.lexicographicallyPrecedes($1.lower)
        }
        for (former, latter) in zip(known, known.dropFirst()) where former.contains(latter.lower) {
            throw .configuration(
                "two tables have the keys from \(KeyText.quoted(latter.lower)) on, which were moving then: name another instant")
        }
        for origin in cluster.shards + cluster.removedShards where origin.source == nil {
            let first: KeyBounds = KeyBounds(cluster.history.firstRange(of: origin))
            let missing: [KeyBounds] = (known + (ranges[origin.name] ?? [])).reduce([first]) { rest, range in
                rest.flatMap { $0.subtracting(range) }
            }
            guard let keys = missing.first, origin.isRemoved || cluster.history.family(of: origin).count > 1 || origin.target != nil else {
                continue
            }
            throw .configuration(
                "no table has the keys '\(KeyRange.text(from: keys.lower, to: keys.upper))' as of then: they were moving, or in a shard that has been removed"
            )
        }
    }

    /// Whether the tables are those of these shards, with all their splits and merges finished.
    func fit(_ cluster: ClusterDescription) -> Bool {
        func outline(_ transfers: KeyTransfers) -> [KeyTransfer] {
            transfers.all.filter { $0.stage != .calledOff }.map {
                KeyTransfer($0.link, keys: $0.keys, attempt: min($0.attempt, 1), stage: $0.hasArrived ? .finished : $0.stage)
            }
        }
        let names: Set<String> = Set(cluster.shards.map(\.name))
        return ranges.allSatisfy { names.contains($0.key) || $0.value.isEmpty } && agreeOnRemovedShards(with: cluster)
            && cluster.shards.allSatisfy { transfers[$0.name].map(outline) == outline(Self.finishedTransfers(of: $0, in: cluster)) }
    }

    /// A table remembers each shard with which it has exchanged keys. If the file did not, a new shard could take that name, and get no keys.
    func agreeOnRemovedShards(with cluster: ClusterDescription) -> Bool {
        let others: Set<UInt32> = Set((cluster.shards + cluster.removedShards.filter(\.isCalledOff)).map(\.id.rawValue))
        func links(_ transfers: KeyTransfers) -> [KeyTransfer.Link] {
            transfers.all.map(\.link).filter { link in
                switch link {
                case .first: false
                case .split(let shard), .mergeInto(let shard), .mergeFrom(let shard): !others.contains(shard)
                }
            }
        }
        return cluster.shards.allSatisfy { transfers[$0.name].map(links) == links(Self.finishedTransfers(of: $0, in: cluster)) }
    }

    /// What the table of a shard says once all splits and merges of the cluster file are finished.
    static func finishedTransfers(of shard: ShardDescription, in cluster: ClusterDescription) -> KeyTransfers {
        let history: ShardHistory = cluster.history
        func transfer(_ link: KeyTransfer.Link, _ keys: KeyRange, _ stage: KeyTransfer.Stage, attempt: UInt64 = 1) -> KeyTransfer {
            KeyTransfer(link, keys: KeyBounds(keys), attempt: attempt, stage: stage)
        }
        let first: KeyRange = history.firstRange(of: shard)
        var all: [KeyTransfer] = [
            shard.source == nil ? transfer(.first, first, .finished, attempt: 0) : transfer(.first, first, .handedOver)
        ]
        for other in cluster.shards + cluster.removedShards where !other.isCalledOff {
            if other.source == shard.id { all.append(transfer(.split(to: other.id.rawValue), history.firstRange(of: other), .finished)) }
            if other.target == shard.id { all.append(transfer(.mergeFrom(other.id.rawValue), other.keys, .handedOver)) }
        }
        if let target = shard.target { all.append(transfer(.mergeInto(target.rawValue), shard.keys, .finished)) }
        return KeyTransfers(all)
    }
}
