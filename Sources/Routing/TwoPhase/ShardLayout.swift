import Replica
import Rows
import ShardState
import Sharding

/// Which shard serves which keys, as one attempt of a transaction believes. During a split that may be the source of the shard that the map
/// names. A shard that does not have the keys refuses, and the next attempt asks again.
final class ShardLayout {
    let cluster: ClusterDescription
    private let shards: [any CommandExecutor]
    /// By ordinal. An attempt keeps its first belief.
    private var holders: [Int: String] = [:]

    /// `shards` are in the order of the cluster's.
    init(_ cluster: ClusterDescription, shards: [any CommandExecutor]) { (self.cluster, self.shards) = (cluster, shards) }

    func holder(at ordinal: Int) -> String {
        if let known = holders[ordinal] { return known }
        let name: String = (shards[ordinal] as? ArrivingShard)?.holder ?? cluster.shards[ordinal].name
        holders[ordinal] = name
        return name
    }

    /// Nil if no shard owns the key.
    func holder(of key: Key) -> String? { cluster.ordinal(owning: key).map(holder) }

    /// Each shard that serves keys, with their ranges.
    var ranges: [String: [KeyBounds]] {
        Dictionary(cluster.shards.indices.map { (holder(at: $0), [KeyBounds(cluster.shards[$0].keys)]) }, uniquingKeysWith: +)
    }

    /// Finds the keys that a split may have moved; nil stands for all keys. `completion` gets nil, or why they can't be found.
    func locate(_ keys: Set<Key>?, completion: @escaping (ServiceReply?) -> Void) {
        let ordinals: [Int] = keys.map { Set($0.compactMap(cluster.ordinal)).sorted() } ?? Array(shards.indices)
        let moving: [ArrivingShard] = ordinals.compactMap { shards[$0] as? ArrivingShard }.filter { !$0.hasArrived }
        gather(moving.count) { index, done in
            moving[index].locate(completion: done)
        } then: { replies in
            completion(replies.first { if case .failed = $0 { true } else { false } })
        }
    }
}
