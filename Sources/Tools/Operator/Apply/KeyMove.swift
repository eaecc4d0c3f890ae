package import DecreeSharding
package import DecreeStatus

/// A pending transfer of keys: to a shard whose entry in the cluster file has `from:`, or from one that has `into:`.
package struct KeyMove: Hashable, Sendable {
    package let receiver: String
    package let source: String
    package let isMerge: Bool
    /// The leader of the source shard, which carries out the move. Nil if it is unknown.
    package let leader: String?
    /// Whether the source shard's leader reports this move. False if the move has not begun, if there is no leader, or if a new leader has
    /// not read its table yet.
    let isReported: Bool
    private let keys: String

    /// Creates the move of keys into `shard`, which is split off from another shard. Nil if `shard` already has its keys.
    package init?(splitOff shard: ShardDescription, of cluster: ClusterDescription, _ status: ClusterStatus) {
        guard let source = shard.source.flatMap({ cluster.history[$0] }), !source.isRemoved else { return nil }
        let keys = cluster.history.isMergeTarget(shard) ? cluster.history.initialRange(of: shard) : shard.keys
        self.init(keys, from: source.name, to: shard.name, isMerge: false, status)
    }

    /// Creates the move that merges `shard` into its target. Nil if `shard` has no target, or has already handed over all its keys.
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

    /// The shard whose entry in the cluster file requests this move.
    package var shard: String { isMerge ? source : receiver }

    /// The line that describes this move in the plan of `decree apply`.
    package var description: String {
        (isMerge ? "\(source): gives its keys, \(keys), to \(receiver)" : "\(receiver): gets its keys, \(keys), from \(source)")
            + "; both serve meanwhile"
    }
}
