import ClusterFile
package import Node
package import Sharding

/// A pending transfer of keys to a shard whose entry in the cluster file has `from:`.
package struct KeyMove: Hashable, Sendable {
    package let shard: String
    package let source: String
    /// The source's leader, if it is known. It moves the keys.
    package let leader: String?
    private let keys: String

    /// Nil if the shard has its keys.
    package init?(_ shard: ShardDescription, of cluster: ClusterDescription, _ status: ClusterStatus) {
        guard let source = cluster.shards.first(where: { $0.id == shard.source })?.name else { return nil }
        let leader = status.leader(of: source)
        let moves = leader.flatMap { status.replica(of: source, on: $0)?.keyMoves } ?? []
        if moves.contains(where: { $0.shard == shard.name && $0.stage == StatusDocument.KeyMove.finished }) { return nil }
        self.shard = shard.name
        self.source = source
        self.leader = leader
        keys = shard.keys.text
    }

    /// The move's line in the plan.
    package var description: String { "\(shard): gets its keys, \(keys), from \(source); both serve meanwhile" }
}

extension ClusterStatus {
    static let keysAreMoving = ExitFailure.unavailable(
        "keys are moving from one shard to another, and copies of both would not fit together: run this again once decree apply is through")

    /// The shards that have received keys from others. Throws while keys are moving.
    func shardsWithMovedKeys() throws(ExitFailure) -> Set<String> {
        let moves = nodes.flatMap { node in node.status?.shards.flatMap { $0.keyMoves ?? [] } ?? [] }
        guard moves.allSatisfy({ $0.stage == StatusDocument.KeyMove.finished }) else { throw Self.keysAreMoving }
        return Set(moves.map(\.shard))
    }
}
