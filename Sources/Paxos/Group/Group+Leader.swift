/// Phase 2 on the leader's side.
extension Group {
    /// Becomes leader. It proposes again, under its own ballot, what phase 1 reported (Paxos Made Simple, §3), fills gaps with
    /// no-operations, and adds an entry of its own.
    mutating func lead(_ ballot: Ballot, reported: [[SlottedEntry]], _ now: Instant, _ output: inout Output) {
        invariant(ballot == promised, "a leader leads under the ballot that it has promised")
        invariant(!isWitness, "a leader has a table")
        candidacy = nil
        fetching = nil
        let first = chosenUpTo.next
        // A value that may have been chosen keeps its stamp. The entries before it were proposed under its ballot, or recovered by a leader
        // that knew it, so their stamps are not later. Where a stamp would decrease, the value was not chosen, and may be changed.
        var stamp = chosenStamp
        let recovered = recoveredContents(reported)
        // The configuration that governs a slot is known only up to here.
        let window = chosenUpTo.advanced(by: settings.alpha)
        begin(ballot, first: first)
        acceptance.upTo = first.previous
        var entries: [SlottedEntry] = []
        for (slot, entry) in recovered where slot <= window {
            while first.advanced(by: entries.count) < slot {
                entries.append(noOperation(at: first.advanced(by: entries.count), ballot, stamp))
            }
            stamp = max(stamp, entry.stamp)
            let content = wasNeverSent(entry, at: slot) ? .noOperation : entry.content
            entries.append(SlottedEntry(slot: slot, entry: Entry(ballot: ballot, stamp: stamp, content: content)))
        }
        var own: Slot?
        if recovered.last.map({ $0.slot < window }) ?? true {
            own = first.advanced(by: entries.count)
            entries.append(noOperation(at: first.advanced(by: entries.count), ballot, stamp))
        } else {
            while entries.count < settings.alpha { entries.append(noOperation(at: first.advanced(by: entries.count), ballot, stamp)) }
        }
        leadership = Leadership(
            ballot: ballot, since: now, first: first, ownEntry: own, last: first.previous, lastStamp: stamp,
            progress: otherLives.map {
                Leadership.Progress(
                    life: $0, acknowledged: first.previous, next: first, flightBytesMax: settings.flightBytesMax, sentAt: now,
                    oldestAt: now, timeout: RetryTimeout(least: .zero, most: settings.transferTimeout), sentUpTo: first.previous)
            },
            nextHeartbeat: now, heartbeatAt: now, transferNotBefore: now + settings.handoverSteadiness)
        output.notices.append(.leads(ballot))
        take(entries, now, &output)
        tickLeadership(now, &output)
    }

    /// For each open slot, the value of the highest ballot that any acceptor of the quorum reported. No other value can have been chosen
    /// (Paxos Made Simple, §2.2, P2c). Ascending by slot.
    private func recoveredContents(_ reported: [[SlottedEntry]]) -> [(slot: Slot, entry: Entry)] {
        var all: [SlottedEntry] = reported.flatMap { $0 }
        var slot = chosenUpTo.next
        while slot <= log.last {
            if let entry = log[slot] { all.append(SlottedEntry(slot: slot, entry: entry)) }
            slot = slot.next
        }
        all.removeAll { $0.slot <= chosenUpTo }
        all.sort { $0.slot != $1.slot ? $0.slot < $1.slot : $0.entry.ballot > $1.entry.ballot }
        var recovered: [(slot: Slot, entry: Entry)] = []
        for row in all {
            if let last = recovered.last, last.slot == row.slot {
                invariant(
                    last.entry.ballot > row.entry.ballot || last.entry == row.entry, "a ballot proposes one value for a slot")
                continue
            }
            recovered.append((row.slot, row.entry))
        }
        return recovered
    }

    /// True for a command that release 0.2.0 proposed although none of its messages could carry it. Only its proposer has accepted it, so
    /// it was not chosen unless one vote is a quorum. The size is a fact about that release and not a setting.
    private func wasNeverSent(_ entry: Entry, at slot: Slot) -> Bool {
        guard case .command(let command) = entry.content, command.count > 16 << 20 else { return false }
        return configurations.governing(slot).quorum > 1
    }

    private func noOperation(at slot: Slot, _ ballot: Ballot, _ stamp: Stamp) -> SlottedEntry {
        SlottedEntry(slot: slot, entry: Entry(ballot: ballot, stamp: stamp, content: .noOperation))
    }

    /// How many commands this leader can take now. 0 where this replica does not lead, or hands leadership over.
    package var proposalRoom: Int {
        guard let leadership, leadership.transfer == nil, leadership.ownEntry != nil, proposalByteRoom > 0 else { return 0 }
        let open = chosenUpTo.distance(to: leadership.last)
        let unapplied = appliedUpTo.distance(to: leadership.last)
        return max(0, min(settings.alpha - open, settings.alpha + settings.applyingEntriesMax - unapplied))
    }

    /// How many bytes of commands this leader can take now. The last command may go beyond.
    package var proposalByteRoom: Int { max(0, settings.heldBytesMax - log.byteCount) }

    mutating func propose(_ commands: [[UInt8]], stamp: Stamp, _ now: Instant, _ output: inout Output) {
        invariant(commands.count <= proposalRoom, "a leader is given no more than it has room for")
        propose(contents: commands.map { .command($0) }, stamp: stamp, now, &output)
    }

    mutating func propose(contents: [Entry.Content], stamp: Stamp, _ now: Instant, _ output: inout Output) {
        guard let leadership, !contents.isEmpty else { return }
        let stamp = max(leadership.lastStamp, stamp)
        self.leadership?.lastStamp = stamp
        var entries: [SlottedEntry] = []
        entries.reserveCapacity(contents.count)
        var slot = leadership.last
        for content in contents {
            slot = slot.next
            entries.append(SlottedEntry(slot: slot, entry: Entry(ballot: leadership.ballot, stamp: stamp, content: content)))
        }
        take(entries, now, &output)
    }

    /// Sends new entries to the followers while it writes them. The leader's own vote counts once its write is durable.
    private mutating func take(_ entries: [SlottedEntry], _ now: Instant, _ output: inout Output) {
        for row in entries { log.store(row.entry, at: row.slot) }
        guard let last = entries.last?.slot else { return }
        leadership?.last = last
        acceptance.upTo = last
        holdAcceptance(of: entries, now, &output)
        for index in leadership?.progress.indices ?? 0..<0 { pump(index, now, &output) }
    }

    /// Sends a peer what it has not been sent, within the limits on what is in flight.
    mutating func pump(_ index: Int, _ now: Instant, _ output: inout Output) {
        guard let current = leadership else { return }
        var peer = current.progress[index]
        // A silent peer gets only heartbeats. After its first reply the leader resends from the last acknowledged slot.
        if let repliedAt = peer.repliedAt, now - repliedAt > settings.electionTimeout * 2 { return }
        peer.next = max(peer.next, log.start, current.first)
        if peer.next == peer.acknowledged.next { peer.oldestAt = now }
        while peer.next <= current.last, peer.flightBytes < peer.flightBytesMax,
            peer.acknowledged.distance(to: peer.next) <= settings.alpha
        {
            let entries = sendEntries(from: peer.next, to: peer.node, current, &output)
            peer.next = peer.next.advanced(by: entries.count)
            if peer.next.previous > peer.sentUpTo {
                peer.sentUpTo = peer.next.previous
                peer.timed = peer.timed ?? Leadership.TimedSlot(slot: peer.sentUpTo, sentAt: now)
            }
            peer.flightBytes += entries.reduce(0) { $0 + $1.byteCount }
            peer.sentAt = now
        }
        leadership?.progress[index] = peer
    }

    /// Sends one message with as many entries as fit, and returns them.
    private func sendEntries(from slot: Slot, to node: NodeID, _ current: Leadership, _ output: inout Output) -> [Entry] {
        let entries = log.entries(from: slot, through: current.last, byteLimit: settings.messageBytesMax)
        invariant(entries.first?.ballot == current.ballot, "a leader proposes what it has accepted under its own ballot")
        let message = Accept(ballot: current.ballot, ballotFirst: current.first, chosenUpTo: chosenUpTo, first: slot, entries: entries)
        send(.accept(message), to: node, &output)
        return entries
    }

    mutating func handle(_ message: Accepted, from life: Life, _ now: Instant, _ output: inout Output) {
        guard let index = leadership?.index(of: life), message.acknowledgement.ballot == leadership?.ballot else { return }
        note(acknowledged: message.acknowledgement.upTo, at: index, now)
        remember(message.acknowledgement, of: life)
        advanceChosen(now, &output)
        if message.hasGap { fillGap(after: message.acknowledgement.upTo, index, now, &output) }
        pump(index, now, &output)
    }

    /// Resends the first message that the peer lacks, since what follows may have arrived. For a slot at which the peer stops, this happens
    /// once in a while. If each answer caused everything to be resent, each resent message would cause another answer.
    private mutating func fillGap(after slot: Slot, _ index: Int, _ now: Instant, _ output: inout Output) {
        guard let current = leadership else { return }
        let peer = current.progress[index]
        let first = max(slot.next, log.start, current.first)
        guard slot == peer.acknowledged, first <= current.last else { return }
        // A large entry travels by stream. There it may be overtaken, but not lost, so the leader gives it the time that it takes on this link.
        let isPrompt = log[first]?.byteCount ?? 0 <= settings.promptBytesMax
        let wait = max(isPrompt ? .zero : peer.timeout.measured ?? .zero, settings.electionTimeout * 2)
        if peer.gapFilledAfter.map({ $0 >= slot }) ?? false {
            guard now - peer.gapFilledAt >= wait else { return }
        } else if !isPrompt {
            guard now - peer.oldestAt >= min(peer.timeout.span, wait) else { return }
        }
        leadership?.progress[index].gapFilledAfter = slot
        leadership?.progress[index].gapFilledAt = now
        _ = sendEntries(from: first, to: peer.node, current, &output)
    }

    mutating func note(acknowledged slot: Slot, at index: Int, _ now: Instant) {
        guard var peer = leadership?.progress[index], slot > peer.acknowledged else { return }
        var passed = peer.acknowledged.next
        while passed <= slot, passed < peer.next {
            peer.flightBytes -= log[passed]?.byteCount ?? 0
            passed = passed.next
        }
        if let timed = peer.timed, slot >= timed.slot {
            peer.timeout.answered(after: now - timed.sentAt)
            peer.timed = nil
        }
        peer.oldestAt = now
        peer.flightBytesMax = min(peer.flightBytesMax * 2, settings.flightBytesMax)
        peer.acknowledged = slot
        peer.next = max(peer.next, slot.next)
        if peer.next == slot.next { peer.flightBytes = 0 }
        peer.flightBytes = max(0, peer.flightBytes)
        leadership?.progress[index] = peer
    }

    /// Resends from the last acknowledged slot, one message only. The link may just be slow, and the other messages still on their way.
    mutating func resend(_ index: Int, _ now: Instant, _ output: inout Output) {
        guard var peer = leadership?.progress[index] else { return }
        peer.next = peer.acknowledged.next
        peer.timed = nil
        peer.flightBytes = 0
        peer.flightBytesMax = min(settings.messageBytesMax, settings.flightBytesMax)
        peer.timeout.expired(settings.heartbeatInterval)
        leadership?.progress[index] = peer
        pump(index, now, &output)
    }

    /// Moves the chosen index. A slot is chosen once a quorum of the configuration that governs it has acknowledged it. Only the lives that
    /// this configuration names count.
    mutating func advanceChosen(_ now: Instant, _ output: inout Output) {
        guard let leadership else { return }
        let own = acknowledgement.ballot == leadership.ballot ? acknowledgement.upTo : leadership.first.previous
        while true {
            let configuration = configurations.governing(chosenUpTo.next)
            var acknowledged = leadership.progress.filter { configuration.isVoter($0.life) }.map(\.acknowledged)
            if configuration.isVoter(identity.life) { acknowledged.append(own) }
            acknowledged.sort(by: >)
            guard acknowledged.count >= configuration.quorum else { return }
            var chosen = acknowledged[configuration.quorum - 1]
            if let last = configurations.lastSlot(governedWith: chosenUpTo.next) { chosen = min(chosen, last) }
            guard chosen > chosenUpTo else { return }
            invariant(chosen <= chosenUpTo.advanced(by: settings.alpha), "no slot is proposed before its configuration is known")
            choose(upTo: chosen, now, &output)
            if let newest = configurations.chosen.last?.slot, newest >= leadership.first {
                return prepareAgain(.newConfiguration, now, &output)
            }
            if leadership.ownEntry == nil, chosenUpTo == leadership.last {
                return prepareAgain(.windowFull, now, &output)
            }
        }
    }

    /// Gives up the lease, and becomes a candidate under a higher ballot at once. Otherwise a candidate of a lower ballot that has fetched
    /// the new configuration could have a slot chosen by members that never promised this leader's ballot.
    private mutating func prepareAgain(_ reason: StepDownReason, _ now: Instant, _ output: inout Output) {
        guard let ballot = leadership?.ballot else { return }
        stepDown(reason, now, &output)
        startPhaseOne(releasing: ballot, now, &output)
    }

    mutating func leadershipApplied(_ now: Instant, _ output: inout Output) {
        freshness.applied(upTo: appliedUpTo)
        guard let current = leadership, !current.isReady, let own = current.ownEntry, appliedUpTo >= own else { return }
        leadership?.isReady = true
    }
}
