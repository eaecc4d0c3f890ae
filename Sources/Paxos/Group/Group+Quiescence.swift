/// The part that a replica has in a quiescent group.
enum Quiescence: Hashable, Sendable {
    case leads(since: Instant)
    case follows(NodeID, GroupTicket)
}

/// A group without traffic stops its heartbeats, and `NodeLeases` renews its lease (docs/protocol.md, "Quiescent groups").
extension Group {
    /// Ends quiescence, and withdraws the offer of it. The usual deadlines count again.
    mutating func wake() {
        quiescence = nil
        guard leadership?.offersSince != nil else { return }
        leadership?.offersSince = nil
        for index in leadership?.progress.indices ?? 0..<0 { leadership?.progress[index].isQuiescent = false }
    }

    /// When a quiescent leader sends heartbeats of its own again. The groups of a node do so at different times.
    var quiescenceEndsAt: Instant? {
        guard let quiescence else { return nil }
        guard case .leads(let since) = quiescence else { return .distantFuture }
        return since + settings.quiescenceMax - settings.quiescenceMax / 64 * Int64(identity.incarnation.rawValue % 32)
    }

    // MARK: The leader

    /// The ticket for the next heartbeats, if they are to offer quiescence.
    mutating func offerQuiescence(_ now: Instant) -> GroupTicket? {
        guard let ticket, hasNothingToDo(now) else {
            wake()
            return nil
        }
        if leadership?.offersSince == nil { leadership?.offersSince = now }
        quiesceIfAgreed(now)
        return ticket
    }

    mutating func noteQuiescence(in message: HeartbeatReply, at index: Int, _ now: Instant) {
        guard let since = leadership?.offersSince else { return }
        guard hasNothingToDo(now) else { return wake() }
        // A reply to an earlier offer says nothing of what was chosen since.
        if message.sentAt >= since { leadership?.progress[index].isQuiescent = message.isQuiescent && message.appliedUpTo == chosenUpTo }
        quiesceIfAgreed(now)
    }

    private mutating func quiesceIfAgreed(_ now: Instant) {
        let isAgreed = leadership?.progress.allSatisfy { $0.isQuiescent || isSilent($0, now) } ?? false
        quiescence = isAgreed ? quiescence ?? .leads(since: now) : nil
    }

    /// Whether ticks would do nothing but send heartbeats.
    private func hasNothingToDo(_ now: Instant) -> Bool {
        guard let current = leadership, current.isReady, current.transfer == nil, appliedUpTo == current.last, oldestWriteAt == nil,
            hasRoom,
            current.progress.allSatisfy({ now - $0.sentAt > settings.quiescentAfter }), leaseHolds(at: now), !isConfigurationPending,
            now >= wantedMembers?.until ?? now, supportedByAll(now) ?? level <= level
        else { return false }
        return current.progress.allSatisfy { peer in
            let isCurrent = peer.acknowledged == current.last && peer.appliedUpTo == current.last
            let mayTakeOver = canLead(peer) && (peer.node == preferredLeader || peer.reachesMoreSince != nil)
            return isVoter(peer) && (isSilent(peer, now) || isCurrent && !mayTakeOver)
        }
    }

    /// A silent peer is not waited for. When it is back, it introduces itself or asks for votes, which wakes the group.
    private func isSilent(_ peer: Leadership.Progress, _ now: Instant) -> Bool {
        peer.repliedAt.map { now - $0 > settings.electionTimeout * 2 } ?? true
    }

    // MARK: A follower

    mutating func takeOffer(in message: Heartbeat, from leader: NodeID) {
        guard let offer = message.quiescenceOffer, ticket != nil, appliedUpTo == message.chosenUpTo else { return }
        quiescence = .follows(leader, offer)
    }
}

extension Input {
    /// All inputs wake a quiescent group but those by which it becomes quiescent.
    var wakes: Bool {
        switch self {
        case .ticked: false
        case .received(let envelope): if case .heartbeatReply = envelope.message { false } else { true }
        default: true
        }
    }
}
