import DecreePaxos
import DecreeShardState

/// Decides to which node a `ShardClient` sends its commands. If this node's replica is a member of the group, it knows the leader.
/// Otherwise the client tries the peers in turn, and follows their redirections.
struct LeaderSearch {
    /// For this long after a node has answered as the leader, retries stay with it. A refusal alone does not show that it has stopped
    /// leading: a leader also refuses all writes behind one that it has not accepted.
    private static let leaderTrustTime: TimeSpan = .milliseconds(100)

    private enum KnowledgeSource {
        /// This node's replica is a member of the group, and reports who leads.
        case replica
        /// The client asks one node after the other. It remembers the last one that has answered as the leader.
        case peers(answered: (node: NodeID, until: Instant)?)
    }

    private let node: NodeID
    /// The other nodes, in the order in which they are tried. Those that should have a replica of the shard come first.
    var peers: [NodeID]
    /// The node that gets the messages; nil while no leader is known.
    private(set) var leader: NodeID?
    /// The leader that this node's own replica last named.
    private var leaderOfReplica: NodeID?
    private var source: KnowledgeSource = .replica

    init(node: NodeID, peers: [NodeID]) {
        self.node = node
        self.peers = peers
    }

    private var asksPeers: Bool { if case .peers = source { true } else { false } }

    /// Records the leader that this node's replica reports, and returns whether the client has to send its commands again. If the replica
    /// is not a member and knows no leader, the search starts with the first peer.
    mutating func recordReplicaReport(_ named: NodeID?, isNotMember: Bool) -> Bool {
        let isSourceNew = isNotMember != asksPeers
        if isSourceNew { source = isNotMember ? .peers(answered: nil) : .replica }
        guard isSourceNew || named != leaderOfReplica || isNotMember && leader == nil else { return false }
        leaderOfReplica = named
        // A new source counts as a change even with the same leader: the replica that has gone may have held reads of this client.
        return switchLeader(named ?? (isNotMember ? peers.first : nil)) || isSourceNew
    }

    /// Makes `next` the leader, and returns whether that is a change.
    mutating func switchLeader(_ next: NodeID?) -> Bool { exchange(&leader, with: next) != next }

    mutating func received(_ message: ServiceMessage, from sender: NodeID, at now: @autoclosure () -> Instant) {
        if asksPeers, sender != node, message.comesFromLeader { source = .peers(answered: (sender, now() + Self.leaderTrustTime)) }
    }

    /// Whether the refusal comes from a node that the search has already left. Such a refusal is ignored: the client has to wait for the
    /// present node's answer, or it might skip the leader.
    func isOutdated(_ refusal: Refusal, of sender: NodeID) -> Bool { asksPeers && sender != leader && refusal == .notLeader(nil) }

    /// Returns the node that a `notLeader` refusal names as the leader. Returns nil if the hint names no other node, or if this node's
    /// replica is a member, and so knows the leader itself.
    func redirection(to hint: UInt16?) -> NodeID? {
        guard asksPeers, let hint = hint.map(NodeID.init(rawValue:)), hint != node else { return nil }
        return hint
    }

    mutating func chooseLeaderForRetry(at now: Instant) {
        guard case .peers(let answered) = source else { return }
        leader = answered.flatMap { now < $0.until ? $0.node : nil } ?? nextPeer
    }

    mutating func skipSilentLeader() { if asksPeers { leader = nextPeer } }

    private var nextPeer: NodeID? {
        guard let leader, let index = peers.firstIndex(of: leader) else { return peers.first }
        return peers[(index + 1) % peers.count]
    }
}
