package import NIOCore
package import Paxos
package import Sharding

/// What a node says as a Sentinel. Every node is a primary for all keys, so it names itself as long as it can serve.
package struct SentinelView: Hashable, Sendable {
    struct Peer: Hashable, Sendable {
        let node: NodeDescription
        let isReached: Bool
    }

    let cluster: String
    let own: NodeDescription
    /// Those of this datacenter come first.
    let peers: [Peer]
    package let serves: Bool
    /// The node that clients should use.
    let named: NodeDescription

    /// The view for a client that has connected to `localAddress`. An address such as 0.0.0.0 would send it to its own machine.
    func seen(at localAddress: String) -> SentinelView {
        guard named == own, ["0.0.0.0", "::"].contains(own.client.host), let local = try? Address(text: localAddress) else { return self }
        let client: Address = Address(host: String(local.host.trimmingPrefix("::ffff:")), port: own.client.port)
        let node: NodeDescription = NodeDescription(
            id: own.id, name: own.name, datacenter: own.datacenter, peer: own.peer, client: client, http: own.http)
        return SentinelView(cluster: cluster, own: own, peers: peers, serves: serves, named: node)
    }

    /// What clients that listen for `+switch-master` have to learn after `earlier`: the nodes to leave for the named one.
    func abandoned(since earlier: SentinelView) -> [NodeDescription] {
        guard named.client == earlier.named.client else { return [earlier.named] }
        guard serves, earlier.serves else { return [] }
        return peers.filter { !$0.isReached && earlier.peers.contains(Peer(node: $0.node, isReached: true)) }.map(\.node)
    }
}

/// Decides which node a Sentinel names, from the peers that it reaches over time.
package struct SentinelChoice {
    /// A peer sends something twice a second.
    package static let silenceMax: TimeAmount = .milliseconds(1100)
    package static let interval: TimeAmount = .milliseconds(100)
    /// Peers that fall silent within this time of each other were lost by the same cut.
    private static let cutTime: TimeAmount = .seconds(2)
    private static let rotationInterval: TimeAmount = .seconds(2)

    private var reachedAt: [NodeID: NIODeadline] = [:]
    /// The node has served, and has found no majority in so many calls since.
    private var missCount: Int?
    private var lostAt: NIODeadline?

    package init() {}

    /// Call it once in each `interval`. A node that was paused has heard nothing yet at the first call, so one miss does not count.
    package mutating func view(
        of cluster: ClusterDescription, at own: NodeDescription, reached: Set<NodeID>, hasMajority: Bool, isStopping: Bool = false,
        now: NIODeadline
    ) -> SentinelView {
        for node in reached { reachedAt[node] = now }
        missCount = hasMajority ? 0 : missCount.map { $0 + 1 }
        let serves: Bool = !isStopping && missCount ?? .max < 2
        lostAt = serves ? nil : lostAt ?? now
        let others: [NodeDescription] = cluster.nodes.filter { $0.id != own.id }
        let peers: [SentinelView.Peer] =
            (others.filter { $0.datacenter == own.datacenter } + others.filter { $0.datacenter != own.datacenter })
            .map { SentinelView.Peer(node: $0, isReached: reached.contains($0.id)) }
        let other: NodeDescription? =
            isStopping ? peers.first(where: \.isReached)?.node : lostAt.flatMap { beyondCut(peers, lostAt: $0, now: now) }
        return SentinelView(cluster: cluster.name, own: own, peers: peers, serves: serves, named: other ?? own)
    }

    /// The majority is among the peers that this node does not reach. If there are more of them than it needs, some may be dead, so it names them round-robin.
    private func beyondCut(_ peers: [SentinelView.Peer], lostAt: NIODeadline, now: NIODeadline) -> NodeDescription? {
        let majority: Int = (peers.count + 1) / 2 + 1
        let silent: [NodeDescription] = peers.filter { !$0.isReached }.map(\.node)
        let recent: [NodeDescription] = silent.filter { reachedAt[$0.id].map { lostAt - $0 <= Self.cutTime } ?? false }
        let candidates: [NodeDescription] = recent.count >= majority ? recent : recent + silent.filter { !recent.contains($0) }
        guard !candidates.isEmpty else { return nil }
        let round: Int = Int((now - lostAt).nanoseconds / Self.rotationInterval.nanoseconds)
        return candidates[round % (max(candidates.count - majority, 0) + 1)]
    }
}
