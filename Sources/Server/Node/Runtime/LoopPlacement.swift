package import DecreePaxos
package import DecreeSharding
import Foundation
import NIOCore

/// How many event loops a node has, and which of them owns each shard.
package struct LoopPlacement: Sendable {
    static let allowedLoopCounts = 1...64
    /// This loop also runs the transport, and accepts clients.
    static let firstLoop = 0

    let count: Int
    /// The loop of each shard, in the cluster file's order.
    package let loopIndexes: [Int]

    /// Assigns shards round-robin: first those that the node should lead, then its other replicas, then the rest. Assigning in file order
    /// would put all leaders on one loop if there are as many loops as nodes.
    package init(count: Int, _ cluster: ClusterDescription, node: NodeID) {
        let ranks = cluster.shards.map { $0.preferredLeader == node ? 0 : cluster.nodes(of: $0).contains(node) ? 1 : 2 }
        var loopIndexes = ranks.map { _ in 0 }
        for (position, ordinal) in ranks.indices.sorted(by: { (ranks[$0], $0) < (ranks[$1], $1) }).enumerated() {
            loopIndexes[ordinal] = position % count
        }
        self.count = count
        self.loopIndexes = loopIndexes
    }

    /// Half of the cores, up to 16. Under write load, storage's threads need about as much CPU as the loops.
    package static func defaultCount(cores: Int = usableCores) -> Int { min(max(cores / 2, 1), 16) }

    /// The number of cores that this process may use. NIO accounts for cgroup limits, but not for CPU affinity.
    package static var usableCores: Int {
        let status = (try? String(contentsOfFile: "/proc/self/status", encoding: .utf8)) ?? ""
        let mask = status.split(separator: "\n").first { $0.hasPrefix("Cpus_allowed:") }?.drop { $0 != ":" }
        return min(System.coreCount, mask?.compactMap(\.hexDigitValue).reduce(0) { $0 + $1.nonzeroBitCount } ?? .max)
    }
}
