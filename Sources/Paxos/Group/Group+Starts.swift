/// Remembers starts, to tell an older copy of a directory from the directory itself (docs/protocol.md, "Rollback evidence").
///
/// A replica stores a peer's start durably before it addresses any message to it, and handles only messages that are addressed to its own
/// present start. So whoever has ever counted a vote of some start, or given it one, remembers that start. A later start takes its place
/// only after the peer has answered messages that were addressed to the old one. An older copy lacks the old one, and stops.
extension Group {
    /// Whether this release draws a random number for each start. Replicas of releases that draw none accept each other's starts unchecked.
    var drawsNumbers: Bool { identity.boot.hasNumber }

    // MARK: This replica's own starts

    /// Returns false where the sender remembers something of this life that this ledger does not hold. This replica then stops voting for good.
    mutating func holdsWhatIsRemembered(in envelope: Envelope, _ now: Instant, _ output: inout Output) -> Bool {
        guard envelope.to.incarnation == identity.incarnation, let evidence = evidence(in: envelope) else { return true }
        loseMembership(.olderCopy(evidence, rememberedBy: envelope.from.node), now, &output)
        // No other message of this peer is ever handled, and the node's clients need to know which commands the group takes.
        if case .introduction(let message) = envelope.message, message.stage == .bootstrapped {
            bootstrap.learnLevel(of: envelope.from.node, from: message)
        }
        return false
    }

    private func evidence(in envelope: Envelope) -> RollbackEvidence? {
        let boot = envelope.to.boot
        if boot != identity.boot, boot != .unknown, !hasStarted(as: boot) { return .start(boot) }
        guard case .introduction(let message) = envelope.message, let recollection = message.recollection else { return nil }
        if recollection.promised > promised { return .ballot(recollection.promised) }
        return holds(recollection.acknowledgement) ? nil : .acknowledgement(recollection.acknowledgement.upTo)
    }

    private func hasStarted(as boot: Boot) -> Bool {
        if boot.hasNumber { return starts.contains(boot) }
        // Release 0.1.0 counted this start, and drew no number.
        return boot <= identity.boot && !drawsNumbers || starts.contains { !$0.hasNumber && boot <= $0 }
    }

    /// Whether the ledger holds what this replica has acknowledged. Only an entry of a higher ballot overwrites an accepted one, and only
    /// slots that are known to be chosen are compacted.
    private func holds(_ message: Acknowledgement) -> Bool {
        message.upTo <= chosenUpTo || log[message.upTo].map { $0.ballot >= message.ballot } ?? false
    }

    // MARK: Waiting for what peers remember

    /// Whether a peer's messages count in this start. The peer must have said what it remembers of this life, and so must all others. Those
    /// that stay silent are not waited for once all leases of an earlier start must be over.
    mutating func isHeardOut(_ envelope: Envelope, _ now: Instant, _ output: inout Output) -> Bool {
        guard drawsNumbers else { return true }
        let sender = envelope.from.node
        if level == .first { peers.settle(sender) }
        guard peers[sender]?.isSettled ?? true else {
            introduce(to: sender, wantsAnswer: true, &output)
            return false
        }
        return now >= hearsOutUntil || peers.areSettled
    }

    /// A bootstrapped replica introduces itself until every peer has answered.
    mutating func tickIntroductions(_ now: Instant, _ output: inout Output) {
        guard now >= introductionDeadline else { return }
        peers.keep(only: otherLives.map(\.node) + (newerConfiguration?.members.map(\.node) ?? []))
        bootstrap.nextIntroduction = now + (now < hearsOutUntil ? settings.introductionInterval : settings.introductionInterval * 10)
        for peer in peers.all where !peer.isSettled { introduce(to: peer.node, wantsAnswer: true, &output) }
    }

    var introductionDeadline: Instant { drawsNumbers && !peers.areSettled ? bootstrap.nextIntroduction : .distantFuture }

    // MARK: Peers' starts

    /// Whether the sender's start is the one that is remembered. Only messages of that start count.
    mutating func knows(_ sender: ReplicaIdentity) -> Bool {
        guard sender.boot.hasNumber || peers[sender.node]?.boot.hasNumber ?? false else { return peers.note(sender) }
        return peers[sender.node].map { $0.incarnation == sender.incarnation && $0.boot == sender.boot } ?? false
    }

    /// Takes in a member's introduction. Returns false where it comes from an earlier start than the remembered one, or from an older copy.
    mutating func meet(_ envelope: Envelope, _ message: Introduction, _ now: Instant, _ output: inout Output) -> Bool {
        let sender = envelope.from
        // Whoever has no place yet does not know who the members are.
        if !isBootstrapped { peers.include([sender.node]) }
        guard let known = peers[sender.node] else { return false }
        if envelope.to.boot == identity.boot {
            if message.recollection != nil || level == .first { peers.settle(sender.node) }
        } else if drawsNumbers, !message.wantsAnswer, known.taking == .unknown {
            introduce(to: sender.node, wantsAnswer: false, &output)
        }
        guard sender.boot.hasNumber || known.boot.hasNumber else { return peers.note(sender) }
        let isFirst = known.incarnation != sender.incarnation || known.boot == .unknown
        if !isFirst, sender.boot == known.boot { return true }
        // Two starts with the same count belong to two copies of a directory. A start without a number belongs to an older program, which
        // can't open newer files.
        guard isFirst || sender.boot > known.boot && sender.boot.count > known.boot.count else {
            if message.wantsAnswer { introduce(to: sender.node, wantsAnswer: false, &output) }
            return false
        }
        // A peer that answers has received what is remembered of it, and its ledger holds that.
        if isFirst || !message.wantsAnswer { take(sender, now, &output) }
        return true
    }

    private mutating func take(_ replica: ReplicaIdentity, _ now: Instant, _ output: inout Output) {
        guard let known = peers[replica.node], known.taking != replica.boot else { return }
        peers.take(replica)
        let promised = known.incarnation == replica.incarnation ? known.promised : .zero
        let number = write(peers: [PeerMemory(replica: replica, promised: promised)], now, &output)
        pendingClaims.hold(.remember(replica), until: number)
    }

    mutating func startIsDurable(_ replica: ReplicaIdentity, _ output: inout Output) {
        guard peers.hasStored(replica) else { return }
        introduce(to: replica.node, wantsAnswer: false, &output)
    }

    /// Remembers a ballot of this life that was promised in this step. One write stores both.
    mutating func remember(_ ballot: Ballot, of life: Life, _ now: Instant, _ output: inout Output) {
        guard let replica = peers.note(promised: ballot, of: life), replica.boot.hasNumber else { return }
        write(peers: [PeerMemory(replica: replica, promised: ballot)], now, &output)
    }

    /// Remembers what a follower has acknowledged. An acknowledgement that ends before the ballot's first slot says nothing of what its sender holds.
    mutating func remember(_ message: Acknowledgement, of life: Life) {
        guard let leadership, message.ballot == leadership.ballot, message.upTo >= leadership.first else { return }
        peers.note(message, of: life)
    }

    func recollection(of node: NodeID) -> Recollection {
        peers[node].map { Recollection(promised: $0.promised, acknowledgement: $0.acknowledgement) } ?? .nothing
    }
}
