package import DecreeSharding
package import DecreeStatus

/// A pending transfer of keys: to a shard whose entry in the cluster file has `from:`, or from one that has `into:`.
package struct KeyMove: Hashable, Sendable {
    package let receiver: String
    package let source: String
    package let isMerge: Bool
    /// The source's leader, if it is known. It moves the keys.
    package let leader: String?
    /// Whether the leader reports the move. False if it has not begun, or if the source has no leader or a new one that has not read its
    /// table yet.
    let isReported: Bool
    private let keys: String

    /// The move that gives a split-off shard its keys. Nil if the shard has its keys.
    package init?(splitOff shard: ShardDescription, of cluster: ClusterDescription, _ status: ClusterStatus) {
        guard let source = shard.source.flatMap({ cluster.history[$0] }), !source.isRemoved else { return nil }
        let keys = cluster.history.isTarget(shard) ? cluster.history.firstRange(of: shard) : shard.keys
        self.init(keys, from: source.name, to: shard.name, isMerge: false, status)
    }

    /// The move that merges a shard into its target. Nil if it has no target, or has given all its keys away.
    package init?(merging shard: ShardDescription, of cluster: ClusterDescription, _ status: ClusterStatus) {
        guard let target = cluster.history.target(of: shard) else { return nil }
        self.init(shard.keys, from: shard.name, to: target.name, isMerge: true, status)
    }

    private init?(_ keys: KeyRange, from source: String, to receiver: String, isMerge: Bool, _ status: ClusterStatus) {
        leader = status.leader(of: source)
        let moves = leader.flatMap { status.replica(of: source, on: $0)?.keyMoves } ?? []
        let own = moves.first { $0.shard == receiver && $0.isMerge ?? false == isMerge }
        guard own?.stage != StatusDocument.KeyMove.finished else { return nil }
        isReported = own != nil
        self.receiver = receiver
        self.source = source
        self.isMerge = isMerge
        self.keys = keys.text
    }

    /// The shard whose line in the cluster file asks for the move.
    package var shard: String { isMerge ? source : receiver }

    /// The move's line in the plan.
    package var description: String {
        (isMerge ? "\(source): gives its keys, \(keys), to \(receiver)" : "\(receiver): gets its keys, \(keys), from \(source)")
            + "; both serve meanwhile"
    }
}
