import DecreePaxos

/// The properties that are checked after every turn.
extension Cluster {
    /// At any true time, at most one replica may answer reads, and it has applied everything that was acknowledged.
    func checkLeases() throws {
        var holder: NodeID?
        for index in nodes.indices {
            guard let group = nodes[index].group, group.isReadable, group.leaseHolds(at: nodes[index].local(time)) else { continue }
            if let other = holder { throw Violation(description: "\(other) and \(nodes[index].node) both hold a lease") }
            holder = nodes[index].node
            try check(
                group.appliedUpTo >= checks.acknowledgedUpTo,
                "\(nodes[index].node) reads at slot \(group.appliedUpTo), but slot \(checks.acknowledgedUpTo) has been acknowledged")
        }
    }

    /// A leader or holder with a valid lease has a horizon at or above every slot that any replica considers chosen.
    func checkHorizons() throws {
        guard distance != nil else { return }
        for node in nodes {
            guard let group = node.group, group.answersReads(at: node.local(time)) else { continue }
            if group.leads == nil { holdersChecked += 1 }
            try check(group.horizon >= shownUpTo, "\(node.node) reads with a horizon of \(group.horizon), but \(shownUpTo) is shown")
        }
    }

    /// Within the lease that it has granted, a replica promises no other ballot, and does not become a candidate, unless the lease was
    /// released. This also holds for grants from before a restart. The replica may still follow a leader that others have elected.
    func checkGranted(_ index: Int, promised: Ballot, _ input: Input, _ output: Output) throws {
        var releasedBallot: Ballot?
        var hasPrepare = false
        if case .received(let envelope) = input {
            switch envelope.message {
            case .prepare(let message): (releasedBallot, hasPrepare) = (message.releasedBallot, true)
            case .handover(let message): releasedBallot = message.ballot
            default: break
            }
        }
        guard hasPrepare || output.notices.contains(.isCandidate(promised)) else { return }
        let (ballot, until) = nodes[index].granted
        try check(
            ballot == releasedBallot || time >= until,
            "\(nodes[index].node) promises \(promised) within the lease that it granted to \(ballot)")
        // A released lease stays released.
        nodes[index].granted = (.zero, 0)
    }

    private func noteGrant(_ message: HeartbeatReply, _ index: Int) {
        let holder = nodes[self.index(message.ballot.node)]
        guard settings.reads != .quorum, holder.group?.leads == message.ballot else { return }
        let until = holder.time(message.sentAt + askedLease)
        if nodes[index].granted.ballot != message.ballot || nodes[index].granted.until < until {
            nodes[index].granted = (message.ballot, until)
        }
    }

    /// A quorum read may be answered once a quorum has confirmed a heartbeat that was sent no earlier than the read began.
    func checkReads(_ index: Int) throws {
        guard let group = nodes[index].group, group.isReadable, let quorumConfirmedAt = group.quorumConfirmedAt else { return }
        let node = nodes[index].node
        for read in reads where read.node == node && read.life == nodes[index].lifeCount && read.ballot == group.promised {
            guard quorumConfirmedAt >= read.startedLocally else { continue }
            readsAnswered += 1
            try check(
                group.appliedUpTo >= read.needs,
                "\(node) answers a confirmed read at slot \(group.appliedUpTo), but \(read.needs) had been acknowledged before")
        }
        reads.removeAll { $0.node == node && quorumConfirmedAt >= $0.startedLocally }
    }

    func checkLearned(_ index: Int) throws {
        guard let group = nodes[index].group else { return }
        try check(
            group.chosenUpTo <= checks.chosenUpTo,
            "\(nodes[index].node) holds slot \(group.chosenUpTo) for chosen, but only \(checks.chosenUpTo) is")
        try checkReads(index)
    }

    func checkStaleness(_ index: Int) throws {
        let now = nodes[index].local(time)
        guard let span = nodes[index].group?.staleness(at: now) else { return }
        staleChecked += 1
        try check(span >= .zero, "\(nodes[index].node) knows the future")
        let asOf = span == .zero ? time : nodes[index].time(now - span)
        try check(
            nodes[index].appliedUpTo >= checks.acknowledged(before: asOf),
            "\(nodes[index].node) claims \(span.milliseconds) ms of staleness at slot \(nodes[index].appliedUpTo); \(checks.acknowledged(before: asOf)) was acknowledged by then"
        )
    }

    /// A message that depends on a write may be sent only after that write is durable.
    func checkSent(_ envelope: Envelope, _ index: Int) throws {
        let ledger = nodes[index].ledger
        let node = nodes[index].node
        switch envelope.message {
        case .prepare(let message):
            try check(ledger.promise >= message.ballot, "\(node)'s prepare \(message.ballot) left before its ballot was durable")
            nodes[index].saidBallot = max(nodes[index].saidBallot, message.ballot)
        case .promise(let message):
            try check(ledger.promise >= message.ballot, "\(node)'s promise \(message.ballot) left before it was durable")
            try check(message.ballot >= nodes[index].saidBallot, "\(node) promises \(message.ballot) after \(nodes[index].saidBallot)")
            nodes[index].saidBallot = message.ballot
            for row in message.entries where row.entry.ballot < message.ballot {
                try check(ledger[row.slot] == row.entry, "\(node) reports slot \(row.slot) before it is durable")
            }
        case .accepted(let message): try checkAcknowledged(message.acknowledgement, index)
        case .mark(let message): try checkAcknowledged(Acknowledgement(ballot: message.ballot, upTo: message.upTo), index)
        case .heartbeatReply(let message):
            try check(message.ballot >= nodes[index].saidBallot, "\(node) follows \(message.ballot) after \(nodes[index].saidBallot)")
            try checkAcknowledged(message.acknowledgement, index)
            noteGrant(message, index)
        case .introduction(let message):
            try check(ledger.membership.stage == message.stage, "\(node) says \(message.stage) before that is durable")
        case .accept(let message):
            try check(ledger.promise >= message.ballot, "\(node) proposes under \(message.ballot), which is not durable")
            firstSlots[message.ballot] = message.ballotFirstSlot
        case .chosenEntries(let message):
            for (offset, entry) in message.entries.enumerated() {
                try checks.applied(SlottedEntry(slot: message.first.advanced(by: offset), entry: entry), by: node)
            }
        case .preVote, .preVoteReply, .rejection, .heartbeat, .fetch, .handover, .readGrant: break
        }
    }

    private func checkAcknowledged(_ message: Acknowledgement, _ index: Int) throws {
        guard message.ballot > .zero else { return }
        let node = nodes[index].node
        let ledger = nodes[index].ledger
        try check(ledger.promise >= message.ballot, "\(node) acknowledges \(message.ballot) before it is durable")
        if message.ballot != nodes[index].checkedBallot {
            nodes[index].checkedBallot = message.ballot
            nodes[index].checkedUpTo = ledger.chosenUpTo
        }
        var slot = max(nodes[index].checkedUpTo, ledger.chosenUpTo).next
        while slot <= message.upTo {
            // Below the ballot's first slot, everything is already chosen.
            let isChosen = slot <= checks.chosenUpTo && ledger[slot].map { checks.value(slot) == Checks.Value($0) } ?? false
            let isBelow = firstSlots[message.ballot].map { slot < $0 } ?? false
            try check(
                isBelow || isChosen || ledger[slot]?.ballot == message.ballot,
                "\(node) acknowledges \(message.upTo) of \(message.ballot), but its ledger holds \(String(describing: ledger[slot])) at \(slot)"
            )
            slot = slot.next
        }
        nodes[index].checkedUpTo = max(nodes[index].checkedUpTo, message.upTo)
    }
}
