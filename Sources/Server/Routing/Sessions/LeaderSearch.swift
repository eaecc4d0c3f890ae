import DecreePaxos
import DecreeShardState

/// Decides which node a shard's client takes for the leader.
struct LeaderSearch {
    /// Retries go to a node for this long after it has answered as the leader. Even a leader refuses the writes behind one that it has not taken.
    private static let memory: TimeSpan = .milliseconds(100)

    private enum Source {
        /// This node's replica is a member, and hears of leaders.
        case replica
        /// The client asks one node after the other. It remembers the last one that has answered as the leader.
        case peers(answered: (node: NodeID, until: Instant)?)
    }

    private let node: NodeID
    /// The other nodes, those that should have replicas first.
    var peers: [NodeID]
    /// The node that gets the messages; nil while no leader is known.
    private(set) var leader: NodeID?
    /// The leader that this node's own replica last named.
    private var leaderOfReplica: NodeID?
    private var source: Source = .replica

    init(node: NodeID, peers: [NodeID]) {
        self.node = node
        self.peers = peers
    }

    private var asksPeers: Bool { if case .peers = source { true } else { false } }

    /// Returns whether the leader has changed. A replica that is not a member and knows no leader starts with the first peer.
    mutating func replicaNames(_ named: NodeID?, isNotMember: Bool) -> Bool {
        let isSourceNew = isNotMember != asksPeers
        if isSourceNew { source = isNotMember ? .peers(answered: nil) : .replica }
        guard isSourceNew || named != leaderOfReplica || isNotMember && leader == nil else { return false }
        leaderOfReplica = named
        // A replica that has gone may have had reads of this client.
        return use(named ?? (isNotMember ? peers.first : nil)) || isSourceNew
    }

    /// Returns whether the leader has changed.
    mutating func use(_ next: NodeID?) -> Bool { exchange(&leader, with: next) != next }

    mutating func received(_ message: ServiceMessage, from sender: NodeID, at now: @autoclosure () -> Instant) {
        if asksPeers, sender != node, message.comesFromLeader { source = .peers(answered: (sender, now() + Self.memory)) }
    }

    /// The client has already sent everything to the next node. It has to wait for that node's answer, or it might skip the leader.
    func isOutdated(_ refusal: Refusal, of sender: NodeID) -> Bool { asksPeers && sender != leader && refusal == .notLeader(nil) }

    /// The node that a refusal names, unless this node's replica decides.
    func redirection(to hint: UInt16?) -> NodeID? {
        guard asksPeers, let hint = hint.map(NodeID.init(rawValue:)), hint != node else { return nil }
        return hint
    }

    mutating func retry(at now: Instant) {
        guard case .peers(let answered) = source else { return }
        leader = answered.flatMap { now < $0.until ? $0.node : nil } ?? nextPeer
    }

    mutating func leaderIsSilent() { if asksPeers { leader = nextPeer } }

    private var nextPeer: NodeID? {
        guard let leader, let index = peers.firstIndex(of: leader) else { return peers.first }
        return peers[(index + 1) % peers.count]
    }
}
