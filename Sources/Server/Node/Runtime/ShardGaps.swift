import DecreeLoops
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeSharding
import NIOCore

/// Counts the shards that do not answer this node. As for `Readiness`, a read decides, and only where there is a doubt: reads would keep idle shards awake.
/// Confined to the transport's event loop.
final class ShardGaps {
    private static let interval: TimeAmount = .seconds(1)

    private(set) var count: Int = 0
    private let node: NodeID
    private let shards: NodeShards
    private var doubted: Set<String> = []
    private var nextCheck: NIODeadline = .distantPast

    init(node: NodeID, shards: NodeShards) {
        self.node = node
        self.shards = shards
    }

    func checkIfDue(reaching peers: Set<NodeID>, hasPeerWithGaps: Bool) {
        guard shards.loop.eventLoop.now >= nextCheck else { return }
        nextCheck = .distantFuture
        let reached: Set<NodeID> = peers.union([node])
        shards.gather {
            Self.doubts(of: $0, reached: reached, hasPeerWithGaps: hasPeerWithGaps)
        } completion: { [self] (loops: [[String]]) in
            // An election is over by the next check. A peer with gaps has waited for that already.
            let lasting: Set<String> = hasPeerWithGaps ? Set(loops.joined()) : doubted.intersection(loops.joined())
            doubted = Set(loops.joined())
            guard !lasting.isEmpty, let router = shards.router else { return found(0) }
            router.probe(shards: lasting, within: Readiness.readTimeout) { self.found($0.count) }
        }
    }

    private func found(_ count: Int) {
        self.count = count
        nextCheck = shards.loop.eventLoop.now + Self.interval
    }

    private static func doubts(of shards: NodeShards, reached: Set<NodeID>, hasPeerWithGaps: Bool) -> [String] {
        shards.owners.indices.filter(shards.owns).compactMap { ordinal -> String? in
            let shard: ShardDescription = shards.groups.all[ordinal]
            guard let report = shards.server(ordinal)?.report else {
                // Only its replicas see that a shard has no leader. Without a read, this node would seem better than they, and get all clients.
                return !hasPeerWithGaps && reached.isSuperset(of: shards.groups.cluster.nodes(of: shard)) ? nil : shard.name
            }
            guard let leader = report.leader, reached.contains(leader), report.ledgerStall == nil, report.fetching == nil else {
                return shard.name
            }
            return report.tableStall == nil ? nil : shard.name
        }
    }
}
