import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// A snapshot of which shard serves which keys, for one attempt of a transaction. During a split or a merge, the serving shard can differ
/// from the owner in the cluster map, and the snapshot can become stale. A shard that no longer has the keys then refuses the attempt, and
/// the next attempt takes a new snapshot.
final class ShardLayout {
    let cluster: ClusterDescription
    private let routes: [KeyRoutes.Route]
    /// The name of the shard that serves each key range, by index in `routes`. It is fixed at first use, so that a key which moves
    /// meanwhile does not appear in two shards within one attempt.
    private var servingShardByRoute: [Int: String] = [:]

    init(_ cluster: ClusterDescription, routes: [KeyRoutes.Route]) {
        self.cluster = cluster
        self.routes = routes
    }

    private func servingShard(ofRouteAt index: Int) -> String {
        if let known = servingShardByRoute[index] { return known }
        let name: String =
            routes[index].movingKeysExecutor?.servingShardName ?? cluster.history[routes[index].ownersOldestFirst[0]]?.name ?? ""
        servingShardByRoute[index] = name
        return name
    }

    private func routeIndex(of key: Key) -> Int? {
        var low = 0
        var high = routes.count
        while low < high {
            if case let middle = (low + high) / 2, routes[middle].keys.ends(before: key) {
                low = middle + 1
            } else {
                high = (low + high) / 2
            }
        }
        return low < routes.count && routes[low].keys.contains(key) ? low : nil
    }

    /// The lowest key that any shard owns. A command without keys is sent to this key's shard.
    var lowestOwnedKey: Key { routes[0].keys.lower }

    /// Returns the name of the shard that serves the key, or nil if no shard owns it.
    func servingShard(of key: Key) -> String? { routeIndex(of: key).map(servingShard) }

    /// The key ranges that each shard serves, by the shard's name.
    var rangesByShard: [String: [KeyBounds]] {
        Dictionary(routes.indices.map { (servingShard(ofRouteAt: $0), [KeyBounds(routes[$0].keys)]) }, uniquingKeysWith: +)
    }

    /// For those of `keys` that are moving between shards, finds out which shard serves them now. With nil, it does so for all moving keys.
    /// `completion` gets nil on success, and otherwise the failure.
    func locateMovingKeys(_ keys: Set<Key>?, completion: @escaping (ServiceReply?) -> Void) {
        let indices = keys.map { Set($0.compactMap(routeIndex)).sorted() } ?? Array(routes.indices)
        let moving = indices.compactMap { routes[$0].movingKeysExecutor }.filter { !$0.haveKeysArrived }
        gatherReplies(moving.count) { index, done in
            moving[index].findServingShard(completion: done)
        } then: { replies in
            completion(replies.first { if case .failed = $0 { true } else { false } })
        }
    }
}
