import DecreePaxos
import DecreeShardState

/// Decides to which node a `ShardClient` sends its commands. If this node's replica is a member of the group, it knows the leader.
/// Otherwise the client tries the peers in turn, and follows their redirections.
struct LeaderSearch {
    /// For this long after a node has answered as the leader, retries keep going to that node. A refusal does not prove that it has stopped
    /// leading: once a leader refuses one write, it also refuses all writes that were sent after it.
    private static let confirmedLeaderTimeToLive: TimeSpan = .milliseconds(100)

    private enum LeaderInfoSource {
        /// This node's replica is a member of the group, and reports who leads.
        case localReplica
        /// This node has no replica that is a member of the group, so the client tries the other nodes in turn. `lastConfirmedLeader` has
        /// the last node that answered as the leader, and the time until which retries keep going to that node.
        case askingPeers(lastConfirmedLeader: (node: NodeID, until: Instant)?)
    }

    private let localNode: NodeID
    /// The other nodes, in the order in which they are tried. Those that should have a replica of the shard come first.
    var peers: [NodeID]
    /// The node that is believed to lead, and to which commands are sent. Nil while no leader is known.
    private(set) var presumedLeader: NodeID?
    /// The leader that this node's own replica last named.
    private var leaderNamedByLocalReplica: NodeID?
    private var leaderInfoSource: LeaderInfoSource = .localReplica

    init(localNode: NodeID, peers: [NodeID]) {
        self.localNode = localNode
        self.peers = peers
    }

    var isAskingPeers: Bool { if case .askingPeers = leaderInfoSource { true } else { false } }

    /// Records the leader that this node's replica reports. Returns true if the client has to resend its commands, as after a change of
    /// leader. If the replica is not a member of the group and knows no leader, the search starts with the first peer.
    mutating func recordLeaderFromLocalReplica(_ named: NodeID?, isNotMember: Bool) -> Bool {
        let isSourceNew = isNotMember != isAskingPeers
        if isSourceNew { leaderInfoSource = isNotMember ? .askingPeers(lastConfirmedLeader: nil) : .localReplica }
        guard isSourceNew || named != leaderNamedByLocalReplica || isNotMember && presumedLeader == nil else { return false }
        leaderNamedByLocalReplica = named
        // If the local replica has just joined or left the group, return true even if the leader is the same. The client has to resend,
        // since reads that it sent to a departed replica will never be answered.
        return switchLeaderIfDifferent(named ?? (isNotMember ? peers.first : nil)) || isSourceNew
    }

    /// Makes `next` the node to which commands are sent. Returns true if this has changed the presumed leader.
    mutating func switchLeaderIfDifferent(_ next: NodeID?) -> Bool { exchange(&presumedLeader, with: next) != next }

    mutating func confirmLeaderFromMessage(_ message: ServiceMessage, from sender: NodeID, at now: @autoclosure () -> Instant) {
        if isAskingPeers, sender != localNode, message.comesFromLeader {
            leaderInfoSource = .askingPeers(lastConfirmedLeader: (sender, now() + Self.confirmedLeaderTimeToLive))
        }
    }

    /// Whether `refusal` is a late `notLeader` answer from a node that was tried earlier. The caller ignores such an answer. Acting on it
    /// would abandon the node that is being tried now, which might be the leader.
    func isStaleRefusal(_ refusal: Refusal, of sender: NodeID) -> Bool {
        isAskingPeers && sender != presumedLeader && refusal == .notLeader(nil)
    }

    /// Returns the node that a `notLeader` refusal names as the leader. Returns nil if the refusal names no node or this node, or if this
    /// node's replica is a member of the group, and so knows the leader itself.
    func leaderToFollow(fromHint hint: UInt16?) -> NodeID? {
        guard isAskingPeers, let hint = hint.map(NodeID.init(rawValue:)), hint != localNode else { return nil }
        return hint
    }

    mutating func chooseLeaderForRetry(at now: Instant) {
        guard case .askingPeers(let answered) = leaderInfoSource else { return }
        presumedLeader = answered.flatMap { now < $0.until ? $0.node : nil } ?? nextPeerToTry
    }

    mutating func skipUnresponsiveLeader() { if isAskingPeers { presumedLeader = nextPeerToTry } }

    private var nextPeerToTry: NodeID? {
        guard let presumedLeader, let index = peers.firstIndex(of: presumedLeader) else { return peers.first }
        return peers[(index + 1) % peers.count]
    }
}
