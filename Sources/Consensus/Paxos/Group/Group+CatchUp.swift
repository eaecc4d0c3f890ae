/// Fetches chosen entries from peers, and serves their fetches. A *run* is a sequence of consecutive entries in one message.
extension Group {
    /// Whether the log may take more fetched entries. False while too many chosen entries wait for the table to apply them.
    var tableHasCapacity: Bool {
        let count = unappliedEntryCount
        return count == 0
            || count <= settings.applyQueueEntriesMax * 4
                && log.byteCount <= min(2 * settings.leaderLogBytesMax, settings.followerLogBytesMax)
    }

    /// The number of chosen entries in memory that are not applied yet. Slots that need a snapshot are not counted.
    var unappliedEntryCount: Int { max(appliedUpTo, log.start.previous).distance(to: chosenUpTo) }

    // MARK: Fetching

    /// Fetches chosen slots that the leader will not send by itself. These are the slots below its ballot's first slot, and the slots that
    /// an earlier heartbeat announced as chosen but that have not arrived, or are beyond its window.
    mutating func fetchMissingSlots(announcedChosenUpTo: Slot, from leader: NodeID, _ now: Instant, _ output: inout Output) {
        let isMissing =
            chosenUpTo.next < acceptor.ballotFirstSlot || acceptor.acceptedUpTo < acceptor.announcedChosenUpTo
            || acceptor.acceptedUpTo.distance(to: announcedChosenUpTo) > settings.alpha
        acceptor.record(announcedChosenUpTo: announcedChosenUpTo)
        if isMissing, chosenUpTo < announcedChosenUpTo { fetch(through: announcedChosenUpTo, from: leader, now, &output) }
    }

    mutating func fetchIfBehind(_ announcedChosenUpTo: Slot, from peer: NodeID, _ now: Instant, _ output: inout Output) {
        if leadership == nil, chosenUpTo < announcedChosenUpTo { fetch(through: announcedChosenUpTo, from: peer, now, &output) }
    }

    mutating func fetch(through: Slot, from peer: NodeID, _ now: Instant, _ output: inout Output) {
        if catchUp.beginOrExtendFetch(through: through, from: peer, settings, at: now) { sendFetch(now, &output) }
    }

    mutating func tickFetch(_ now: Instant, _ output: inout Output) {
        guard now >= catchUp.fetchDeadline else { return }
        if catchUp.handleFetchTimeout(chosenUpTo: chosenUpTo, peers: otherMemberIDs.map(\.node), settings) { sendFetch(now, &output) }
    }

    mutating func sendFetch(throughAtLeast least: Slot = .none, _ now: Instant, _ output: inout Output) {
        guard let request = catchUp.nextRequest(from: chosenUpTo.next, throughAtLeast: least, at: now) else { return }
        send(.fetch(request.message), to: request.peer, &output)
    }

    mutating func handle(_ message: ChosenEntries, from node: NodeID, _ now: Instant, _ output: inout Output) {
        // Drop entries that follow a gap; they are requested again later. The short last message of an answer may overtake the longer ones.
        guard message.first <= chosenUpTo.next else { return catchUp.recordOutOfOrderDrop(from: node) }
        guard leadership == nil else { return }
        if message.entries.isEmpty, message.compactedUpTo >= chosenUpTo.next {
            // The peer has compacted the missing slots, so a snapshot is needed. But ignore a late answer to a fetch that has finished.
            if catchUp.isFetching || candidacy != nil { switchToSnapshot(atLeast: message.compactedUpTo, from: node, now) }
            return
        }
        guard tableHasCapacity else { return catchUp.recordDropForFullTable() }
        let rows = message.entries.enumerated().map { SlottedEntry(slot: message.first.advanced(by: $0), entry: $1) }
        let stored = rows.filter { $0.slot > chosenUpTo }
        guard let first = stored.first?.slot, let last = stored.last?.slot else { return }
        for row in stored { log.store(row.entry, at: row.slot) }
        markChosen(upTo: last, now)
        // The same ledger transaction stores the entries and the new chosen index, so they are known to be chosen after a restart.
        write(entries: stored, now, &output)
        durability.holdUntilSynced(.storeFetchedEntries(from: first, upTo: last))
        acceptChosenSlots(now, &output)
        extendCandidacy(withProgress: true, now)
        // Under steady writes, a distant follower that fetched only the slots announced as chosen would always lag too far to use the
        // leader's `accept` messages. So after a large answer it also asks for later slots, until the next `accept` leaves no gap.
        let isChasing = node == electionTimer.leader && stored.count >= CatchUp.bulkFetchEntriesMin
        let ahead = last.advanced(by: 2 * settings.alpha)
        if catchUp.recordFetchedEntries(from: node, hasMoreMessages: message.hasMoreMessages, chosenUpTo: chosenUpTo, settings, at: now) {
            sendFetch(throughAtLeast: isChasing ? ahead : .none, now, &output)
        } else if isChasing, !catchUp.isFetching, acceptor.acceptedUpTo == last {
            send(.fetch(Fetch(from: last.next, through: ahead)), to: node, &output)
        }
        leadIfQuorumPromised(now, &output)
    }

    /// Counts all chosen slots as accepted, so that they are acknowledged, and accepts the buffered messages that follow them.
    mutating func acceptChosenSlots(_ now: Instant, _ output: inout Output) {
        if acceptor.acceptedUpTo < chosenUpTo {
            acceptor.skipChosenSlots(to: chosenUpTo, in: log)
            if acceptor.ballot == promised, acceptor.ballot > .zero {
                var accepted: [SlottedEntry] = []
                acceptor.acceptBufferedMessages(into: &log, &accepted)
                writeAcceptance(of: accepted, now, &output)
            }
        }
        learnChosenIndex(upTo: acceptor.announcedChosenUpTo, now)
    }

    /// Handles a message from a member of `KnownPeers.newerConfiguration`. This replica was away while members were replaced, so it lacks the
    /// slots that made the sender a member. It ignores the sender's votes until it has fetched those slots
    /// (docs/internals/membership.md, "Members that were away").
    mutating func receive(fromNewMember envelope: Envelope, _ now: Instant, _ output: inout Output) {
        let sender = envelope.from.node
        switch envelope.message {
        case .introduction(let message): handle(message, in: envelope, now, &output)
        case .chosenEntries(let message): handle(message, from: sender, now, &output)
        case .heartbeat(let message): fetchIfBehind(message.chosenUpTo, from: sender, now, &output)
        case .accept(let message): fetchIfBehind(message.chosenUpTo, from: sender, now, &output)
        case .preVote(let message): fetchIfBehind(message.chosenUpTo, from: sender, now, &output)
        case .preVoteReply, .prepare, .promise, .rejection, .accepted, .mark, .heartbeatReply, .readGrant, .fetch, .handover: break
        }
    }

    // MARK: Serving

    /// Answers a peer's request for chosen entries: from memory, or else by reading the ledger.
    func handle(_ message: Fetch, from node: NodeID, _ output: inout Output) {
        guard message.from <= message.through, message.from > .none else { return }
        let messageCount = min(Int(message.messageCount), settings.messagesPerFetchMax)
        if message.from >= log.start {
            answerFromMemory(node, from: message.from, through: min(message.through, chosenUpTo), messageCount: messageCount, &output)
        } else {
            // Read only slots that are synced as chosen. In later slots, the ledger may still hold an older value that was not chosen.
            let through = min(message.through, appliableUpTo, log.start.previous)
            guard through >= message.from else { return answer(node, first: message.from, [], &output) }
            output.reads.append(PeerLogRequest(peer: node, from: message.from, through: through, messageCount: messageCount))
        }
    }

    private func answerFromMemory(_ node: NodeID, from: Slot, through: Slot, messageCount: Int, _ output: inout Output) {
        var first = from
        for run in 1...max(1, messageCount) {
            let entries = log.entries(from: first, through: through, byteLimit: settings.messageBytesMax)
            let next = first.advanced(by: entries.count)
            let hasMoreMessages = run < messageCount && !entries.isEmpty && next <= through
            answer(node, first: first, entries, hasMoreMessages: hasMoreMessages, &output)
            guard hasMoreMessages else { return }
            first = next
        }
    }

    mutating func answerFetch(_ request: PeerLogRequest, with rows: LedgerReadResult, _ now: Instant, _ output: inout Output) {
        var entries: [Entry] = []
        for row in rows.entries where row.slot == request.from.advanced(by: entries.count) && row.slot <= request.through {
            entries.append(row.entry)
        }
        // Report rows as compacted only if this replica can send a snapshot that covers them. Otherwise the peer asks the next replica.
        let compactedUpTo = rows.compactedUpTo <= appliedUpTo && !isWitness ? rows.compactedUpTo : .none
        if entries.isEmpty, compactedUpTo >= request.from, let index = leadership?.followers.firstIndex(where: { $0.node == request.peer })
        {
            leadership?.followers[index].catchUpThrottle.recordSnapshotNeeded(at: request.from, now)
        }
        let next = request.from.advanced(by: entries.count)
        let hasMoreMessages = request.messageCount > 1 && !entries.isEmpty && next <= request.through
        answer(request.peer, first: request.from, entries, compactedUpTo: compactedUpTo, hasMoreMessages: hasMoreMessages, &output)
        guard hasMoreMessages else { return }
        output.reads.append(
            PeerLogRequest(peer: request.peer, from: next, through: request.through, messageCount: request.messageCount - 1))
    }

    private func answer(
        _ node: NodeID, first: Slot, _ entries: [Entry], compactedUpTo: Slot = .none, hasMoreMessages: Bool = false, _ output: inout Output
    ) {
        let message = ChosenEntries(
            first: first, entries: entries, chosenUpTo: chosenUpTo, compactedUpTo: compactedUpTo, hasMoreMessages: hasMoreMessages)
        send(.chosenEntries(message), to: node, &output)
    }
}
