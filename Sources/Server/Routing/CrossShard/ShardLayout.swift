import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// Which shard serves which keys, as one attempt of a transaction believes. While keys move, that may be another shard than the map
/// names. A shard that does not have the keys refuses, and the next attempt asks again.
final class ShardLayout {
    let cluster: ClusterDescription
    private let routes: [KeyRoutes.Route]
    /// By the index of the route. An attempt keeps its first belief.
    private var holders: [Int: String] = [:]

    init(_ cluster: ClusterDescription, routes: [KeyRoutes.Route]) {
        self.cluster = cluster
        self.routes = routes
    }

    private func holder(at index: Int) -> String {
        if let known = holders[index] { return known }
        let name: String = routes[index].arriving?.holder ?? cluster.history[routes[index].holders[0]]?.name ?? ""
        holders[index] = name
        return name
    }

    private func route(of key: Key) -> Int? {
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

    /// Nil if no shard owns the key.
    func holder(of key: Key) -> String? { route(of: key).map(holder) }

    /// Each shard that serves keys, with their ranges.
    var ranges: [String: [KeyBounds]] {
        Dictionary(routes.indices.map { (holder(at: $0), [KeyBounds(routes[$0].keys)]) }, uniquingKeysWith: +)
    }

    /// Finds the keys that may have moved; nil stands for all keys. `completion` gets nil, or why they can't be found.
    func locate(_ keys: Set<Key>?, completion: @escaping (ServiceReply?) -> Void) {
        let indices: [Int] = keys.map { Set($0.compactMap(route)).sorted() } ?? Array(routes.indices)
        let moving: [ArrivingShard] = indices.compactMap { routes[$0].arriving }.filter { !$0.hasArrived }
        gather(moving.count) { index, done in
            moving[index].locate(completion: done)
        } then: { replies in
            completion(replies.first { if case .failed = $0 { true } else { false } })
        }
    }
}
