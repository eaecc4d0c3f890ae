/// Phases 1b and 2b: how this replica answers candidates and leaders.
extension Group {
    mutating func handle(_ message: Prepare, from candidate: NodeID, _ now: Instant, _ output: inout Output) {
        guard isVoter else { return exchangeChosenSlots(with: candidate, at: message.from.previous, now, &output) }
        guard message.ballot.node == candidate else { return }
        if message.ballot == promised {
            // The candidate has repeated its `prepare`. Resend the promise if it is durable; otherwise it is sent after the sync. Start
            // from the same slot as before, so the promise is split into the same parts: the candidate may mix the parts of two answers.
            if let durable = durability.lastPromise, case .promise(message.ballot, candidate, let from) = durable.claim {
                sendPromise(message.ballot, to: candidate, from: from, backedBy: durable, received: message.received, &output)
            }
            return
        }
        guard message.ballot > promised, mayPromise(message, now) else {
            return send(.rejection(Rejection(ballot: message.ballot, promised: promised)), to: candidate, &output)
        }
        stepDown(.higherBallot(message.ballot, at: candidate), now, &output)
        electionTimer.reset(at: now)
        promise(message.ballot, now, &output)
        durability.holdUntilSynced(.promise(message.ballot, to: candidate, from: message.from))
    }

    mutating func promise(_ ballot: Ballot, _ now: Instant, _ output: inout Output) {
        acceptor.promise(ballot)
        write(promise: ballot, now, &output)
    }

    /// A non-voter's answer to a candidate: whichever of the two is behind gets the other's chosen slots, since the election may need them.
    /// A learner may lack the slot that made it a voter, and a former member may have the only copy of its configuration's last slots.
    mutating func exchangeChosenSlots(with candidate: NodeID, at slot: Slot, _ now: Instant, _ output: inout Output) {
        guard isBootstrapped else { return }
        if chosenUpTo < slot { fetch(through: slot, from: candidate, now, &output) }
        if chosenUpTo > slot { handle(Fetch(from: slot.next, through: chosenUpTo), from: candidate, &output) }
    }

    /// Whether this replica may promise a new ballot. False while it holds the leader's lease, and while a lease that it has granted, even
    /// before a restart, may still be in force.
    private func mayPromise(_ message: Prepare, _ now: Instant) -> Bool { !leaseHolds(at: now) && grantedLease.allows(message, at: now) }

    /// Sends a promise to the candidate, split into several messages (parts). On a retry, `received` says which parts to resend (see
    /// `Prepare.received`).
    mutating func sendPromise(
        _ ballot: Ballot, to candidate: NodeID, from: Slot, backedBy durable: DurableClaim, received: UInt16? = nil, _ output: inout Output
    ) {
        guard promised == ballot else { return }
        durability.lastPromise = durable
        let parts = promiseParts(from: max(from, chosenUpTo.next))
        // If no part of the promise has arrived, resend only the first. All may still be in flight, and more copies would fill a slow link.
        let wanted = received == 0 ? 0..<1 : Int(received ?? 0)..<max(Int(received ?? 0), parts.count)
        for (index, entries) in parts.enumerated() where wanted.contains(index) {
            let part = Promise(ballot: ballot, chosenUpTo: chosenUpTo, part: UInt16(index), parts: UInt16(parts.count), entries: entries)
            send(.promise(part), backedBy: durable, to: candidate, &output)
        }
    }

    /// Splits the accepted entries from slot `from` on into parts that each fit into a promise message. Without entries, returns one empty
    /// part. If the entries are too large for a datagram, an empty part goes first: it arrives sooner, and tells the candidate to wait.
    private func promiseParts(from: Slot) -> [[SlottedEntry]] {
        var parts: [[SlottedEntry]] = [[]]
        var partBytes = 0
        var allBytes = 0
        for row in log.rows(from: from) {
            if partBytes > 0, partBytes + row.entry.byteCount > settings.messageBytesMax {
                parts.append([])
                partBytes = 0
            }
            partBytes += row.entry.byteCount
            allBytes += row.entry.byteCount
            parts[parts.count - 1].append(row)
        }
        return allBytes > settings.datagramBytesMax ? [[]] + parts : parts
    }

    mutating func handle(_ message: Accept, from leader: NodeID, _ now: Instant, _ output: inout Output) {
        guard !message.entries.isEmpty, message.first >= message.ballotFirstSlot,
            message.entries.allSatisfy({ $0.ballot == message.ballot })
        else { return }
        guard tryFollowLeader(message.ballot, first: message.ballotFirstSlot, leader: leader, now, &output) else { return }
        let last = message.first.advanced(by: message.entries.count - 1)
        // If too many chosen entries still wait to be applied here, drop the new ones. The leader continues with the other followers.
        guard tableHasCapacity else { return acceptor.recordDropped(upTo: last) }
        learnChosenIndex(upTo: message.chosenUpTo, now)
        guard mayAccept(last) else { return acceptor.recordDropped(upTo: last) }
        if message.first > acceptor.acceptedUpTo.next {
            acceptor.bufferOutOfOrder(message, settings)
            resendAcknowledgement(hasGap: true, to: leader, &output)
        } else if last > acceptor.acceptedUpTo {
            var accepted: [SlottedEntry] = []
            acceptor.accept(message, into: &log, &accepted)
            acceptor.acceptBufferedMessages(into: &log, &accepted)
            writeAcceptance(of: accepted, now, &output)
        } else {
            // All these entries were accepted before, so the leader may have missed the acknowledgement.
            resendAcknowledgement(hasGap: false, to: leader, &output)
            ensureAcknowledgement(now, &output)
        }
        learnChosenIndex(upTo: message.chosenUpTo, now)
    }

    /// Whether this replica has capacity to accept up to `slot`. A leader proposes at most α slots beyond its chosen index, and this
    /// replica may be another α behind that. Leaders also stay well below the byte limit. A replica that reaches either limit lacks chosen
    /// slots, and fetches them before it accepts more.
    private func mayAccept(_ slot: Slot) -> Bool {
        tableHasCapacity && chosenUpTo.distance(to: slot) <= 2 * settings.alpha
            && (slot <= log.last || log.byteCount <= 4 * settings.leaderLogBytesMax)
    }

    /// Asks the leader to resend the entries that this replica dropped while it was too far behind, once it can accept them. By then the
    /// leader has backed off, and would rarely resend them by itself.
    mutating func requestDroppedEntries(from leader: NodeID, _ now: Instant, _ output: inout Output) {
        guard acceptor.acceptedUpTo < acceptor.droppedUpTo, mayAccept(acceptor.droppedUpTo) else { return }
        resendAcknowledgement(hasGap: true, to: leader, &output)
        ensureAcknowledgement(now, &output)
    }

    /// Writes the accepted entries. Once they are durable, this replica acknowledges everything up to `acceptor.acceptedUpTo`.
    mutating func writeAcceptance(of entries: [SlottedEntry] = [], _ now: Instant, _ output: inout Output) {
        write(entries: entries, isAcceptance: true, now, &output)
        durability.holdUntilSynced(.accept(acceptor.pendingAcknowledgement))
    }

    /// Makes sure that an acknowledgement is sent under the current ballot, by issuing the ledger write that must precede it. This covers
    /// entries that no `accept` has triggered one for: those that were fetched, came in a snapshot, or predate a restart.
    mutating func ensureAcknowledgement(_ now: Instant, _ output: inout Output) {
        guard durability.acknowledgement.ballot != acceptor.ballot, !durability.isAcceptancePending(at: acceptor.ballot) else { return }
        writeAcceptance(now, &output)
    }

    /// Resends the last acknowledgement. Does nothing until a write of this ballot is synced: that sync sends the first acknowledgement.
    private func resendAcknowledgement(hasGap: Bool, to leader: NodeID, _ output: inout Output) {
        guard let durable = durability.lastAcceptance, case .accept(let message) = durable.claim, message.ballot == acceptor.ballot
        else { return }
        send(.accepted(Accepted(acknowledgement: message, hasGap: hasGap)), backedBy: durable, to: leader, &output)
    }

    /// Runs once accepted entries are synced. A follower sends its acknowledgement to the leader, and a leader counts its own vote.
    mutating func handleDurableAcceptance(_ durable: DurableClaim, _ now: Instant, _ output: inout Output) {
        guard case .accept(let message) = durable.claim else { return }
        durability.lastAcceptance = durable
        if leadership?.ballot == message.ballot {
            sendMarks(backedBy: durable, &output)
            advanceChosenIndex(now, &output)
        } else if message.ballot == promised, let leader = electionTimer.leader {
            let hasGap = !acceptor.outOfOrderAccepts.isEmpty || message.upTo < acceptor.droppedUpTo
            send(.accepted(Accepted(acknowledgement: message, hasGap: hasGap)), backedBy: durable, to: leader, &output)
            shareAcknowledgement(Accepted(acknowledgement: message, hasGap: false), backedBy: durable, &output)
            learnFromOwnVoteCount(now)
        }
    }

    /// Follows the leader of `ballot`. Returns false if a higher ballot is promised, or the message is malformed.
    mutating func tryFollowLeader(_ ballot: Ballot, first: Slot, leader: NodeID, _ now: Instant, _ output: inout Output) -> Bool {
        guard ballot >= promised else {
            send(.rejection(Rejection(ballot: ballot, promised: promised)), to: leader, &output)
            return false
        }
        guard ballot.node == leader, first > .none else { return false }
        if ballot > promised {
            // A quorum has already promised this ballot, so this replica need not check its leases.
            stepDown(.higherBallot(ballot, at: leader), now, &output)
            promise(ballot, now, &output)
        }
        if candidacy != nil { candidacy = nil }
        if electionTimer.leader != leader || electionTimer.leaderBallot != ballot { output.notices.append(.follows(leader, ballot)) }
        electionTimer.reset(at: now, leader: leader, ballot: ballot)
        if acceptor.ballot != ballot { beginAccepting(at: ballot, first: first) }
        return true
    }

    mutating func beginAccepting(at ballot: Ballot, first: Slot) {
        acceptor.beginBallot(ballot, first: first, chosenUpTo: chosen.upTo, in: log)
        durability.beginBallot(accepted: acceptor.pendingAcknowledgement, chosenUpTo: chosen.upTo)
    }

    /// Advances the chosen index to the one that the leader announced, but only over entries accepted under that leader's ballot.
    mutating func learnChosenIndex(upTo announced: Slot, _ now: Instant) {
        guard chosenUpTo.next >= acceptor.ballotFirstSlot else { return }
        markChosen(upTo: min(announced, acceptor.acceptedUpTo), now)
    }
}
