import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// Records which shard serves which keys, for one attempt of a transaction. While keys move, that may be another shard than the map names,
/// and the record may be outdated. A shard that does not have the keys refuses, and the next attempt gets a new layout.
final class ShardLayout {
    let cluster: ClusterDescription
    private let routes: [KeyRoutes.Route]
    /// The name of the serving shard, by the index of the route. It is cached so that an attempt never sees a key in two shards.
    private var servingShardByRoute: [Int: String] = [:]

    init(_ cluster: ClusterDescription, routes: [KeyRoutes.Route]) {
        self.cluster = cluster
        self.routes = routes
    }

    private func servingShard(at index: Int) -> String {
        if let known = servingShardByRoute[index] { return known }
        let name: String = routes[index].arrivingShard?.servingShardName ?? cluster.history[routes[index].shardPath[0]]?.name ?? ""
        servingShardByRoute[index] = name
        return name
    }

    private func routeIndex(of key: Key) -> Int? {
        var low: Int = 0
        var high: Int = routes.count
        while low < high {
            if case let middle = (low + high) / 2, routes[middle].keys.ends(before: key) {
                low = middle + 1
            } else {
                high = (low + high) / 2
            }
        }
        return low < routes.count && routes[low].keys.contains(key) ? low : nil
    }

    /// The lowest key that a shard owns. Its shard stands in for a command without keys.
    var firstKey: Key { routes[0].keys.lower }

    /// Returns the name of the shard that serves the key, or nil if no shard owns it.
    func servingShard(of key: Key) -> String? { routeIndex(of: key).map(servingShard) }

    /// The key ranges that each shard serves, by the shard's name.
    var rangesByShard: [String: [KeyBounds]] {
        Dictionary(routes.indices.map { (servingShard(at: $0), [KeyBounds(routes[$0].keys)]) }, uniquingKeysWith: +)
    }

    /// Finds out which shards serve those of `keys` that are moving. Nil stands for all keys. `completion` gets nil, or the failure.
    func locate(_ keys: Set<Key>?, completion: @escaping (ServiceReply?) -> Void) {
        let indices: [Int] = keys.map { Set($0.compactMap(routeIndex)).sorted() } ?? Array(routes.indices)
        let moving: [ArrivingShard] = indices.compactMap { routes[$0].arrivingShard }.filter { !$0.hasArrived }
        gather(moving.count) { index, done in
            moving[index].locate(completion: done)
        } then: { replies in
            completion(replies.first { if case .failed = $0 { true } else { false } })
        }
    }
}
