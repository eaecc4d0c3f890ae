/// Moves leadership to where the streams are. Commands of other nodes, answers and large messages travel by stream. Heartbeats travel by datagram,
/// and may pass where streams do not. So a leader gives way to a replica that has streams with more voters (docs/protocol.md, "Reach").
extension Group {
    /// How many voters this replica has streams with in both directions, itself included. 0 before the group's bootstrap.
    var reach: Int {
        guard let configuration = configurations.newest else { return 0 }
        return configuration.members.count { $0.isVoter && ($0.node == identity.node || streams.contains($0.node)) }
    }

    /// Whether entries that need a stream can be chosen under this replica.
    private var reachesQuorum: Bool {
        isQuorum(otherLives.filter { streams.contains($0.node) } + [identity.life])
    }

    mutating func note(reach: Int, at index: Int, _ now: Instant) {
        guard var peer = leadership?.progress[index] else { return }
        // Version 3 of the wire protocol does not carry the reach. The last known one stays valid.
        if reach > 0 { peer.reach = reach }
        peer.reachesMoreSince = peer.reach > self.reach ? peer.reachesMoreSince ?? now : nil
        leadership?.progress[index] = peer
    }

    /// Whether a peer reaches as many voters as this leader, as far as is known. Otherwise leadership would move to and fro.
    func reachesEnough(_ peer: Leadership.Progress) -> Bool { peer.reach == 0 || peer.reach >= reach }

    /// The peer that reaches more voters than this leader, and has for a while. It takes a while to be sure, because one end of a restored
    /// stream notices it before the other.
    private func peerThatReachesMore(_ now: Instant) -> Leadership.Progress? {
        leadership?.progress
            .filter { peer in
                canLead(peer) && peer.hasRoom && peer.repliedAt.map { now - $0 <= settings.electionTimeout } ?? false
                    && peer.reachesMoreSince.map { now - $0 >= settings.reachSteadiness } ?? false
            }
            .max { ($0.reach, $0.acknowledged) < ($1.reach, $1.acknowledged) }
    }

    /// Hands over to a peer that reaches more voters. Returns true where a handover has begun.
    mutating func giveWay(_ now: Instant, _ output: inout Output) -> Bool {
        guard let current = leadership, now >= current.transferNotBefore, let peer = peerThatReachesMore(now) else { return false }
        // The open slots may need a stream to a quorum. If there is none, the leader does not wait for them, and its successor recovers them.
        let isCutOff = !reachesQuorum
        guard isCutOff || current.isReady && keepsUp(peer, now) else { return false }
        output.notices.append(.reachesMore(peer.node, peer.reach, than: reach))
        if isCutOff { release(to: peer.node, now, &output) } else { begin(transferTo: peer.node, now, &output) }
        return true
    }
}
