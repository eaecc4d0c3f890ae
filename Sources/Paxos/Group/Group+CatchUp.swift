/// A fetch of chosen entries, from one peer at a time.
struct Fetching: Hashable, Sendable {
    var peer: NodeID
    var through: Slot
    var sentAt: Instant
    /// When the request was sent, or the last run of its answer arrived.
    var heardAt: Instant
    var timeout: RetryTimeout
    /// When the first run of the answer arrived.
    var answeredAt: Instant?
    /// How many runs one request asks for: enough to fill the link while a request and the beginning of its answer travel.
    var runs = 1
    /// A run arrived before the one that it follows, and was dropped.
    var hasGap = false
    /// A run was dropped, because the table lags too far behind.
    var waitsForTable = false

    var deadline: Instant { heardAt + timeout.span }

    mutating func answered(at now: Instant) {
        timeout.answered(after: now - heardAt)
        heardAt = now
        answeredAt = answeredAt ?? now
    }

    /// Doubles the runs of the next request if most of the time went by before the answer began.
    mutating func widen(runsMax: Int, at now: Instant) {
        guard let answeredAt, now - answeredAt < answeredAt - sentAt else { return }
        runs = min(runs * 2, runsMax)
    }
}

extension Group {
    /// Fetches announced slots that the leader will not send by itself. These are slots below the ballot's first, and slots that an earlier
    /// heartbeat announced and that still have not arrived.
    mutating func fetchWhatIsMissing(_ announced: Slot, from leader: NodeID, _ now: Instant, _ output: inout Output) {
        let before = acceptance.announced
        acceptance.announced = max(acceptance.announced, announced)
        guard chosenUpTo < announced else { return }
        if chosenUpTo.next < acceptance.first || acceptance.upTo < before { fetch(through: announced, from: leader, now, &output) }
    }

    mutating func fetch(through: Slot, from peer: NodeID, _ now: Instant, _ output: inout Output) {
        guard awaited == nil else { return }
        if let current = fetching {
            fetching?.through = max(through, current.through)
            // The peer that was asked may be gone, or lack the slots itself. The one that has announced them has them.
            let waitMax = current.timeout.measured ?? settings.fetchTimeout
            guard current.peer != peer, !current.waitsForTable, now - current.heardAt >= waitMax else { return }
            fetching?.peer = peer
            fetching?.runs = 1
            return sendFetch(now, &output)
        }
        fetching = Fetching(
            peer: peer, through: through, sentAt: now, heardAt: now,
            timeout: RetryTimeout(least: settings.fetchTimeout, most: settings.transferTimeout))
        sendFetch(now, &output)
    }

    private mutating func sendFetch(_ now: Instant, _ output: inout Output) {
        guard let current = fetching else { return }
        fetching?.sentAt = now
        fetching?.heardAt = now
        fetching?.answeredAt = nil
        fetching?.hasGap = false
        fetching?.waitsForTable = false
        send(.fetch(Fetch(from: chosenUpTo.next, through: current.through, runs: UInt16(current.runs))), to: current.peer, &output)
    }

    /// How many runs one fetch may ask for. Each run is one message.
    private var fetchRunsMax: Int { min(max(1, settings.flightBytesMax / settings.messageBytesMax), 64) }

    /// Whether the log may take in more entries. It may not while the table is too far behind.
    var tableHasRoom: Bool {
        let count = unappliedCount
        return count == 0 || count <= settings.applyingEntriesMax * 4 && log.byteCount <= 2 * settings.heldBytesMax
    }

    /// How many chosen slots wait in memory to be applied. Slots that only a snapshot can bring do not count.
    var unappliedCount: Int { max(appliedUpTo, log.start.previous).distance(to: chosenUpTo) }

    mutating func fetchOnceTableHasRoom(_ now: Instant, _ output: inout Output) {
        if fetching?.waitsForTable ?? false, tableHasRoom { sendFetch(now, &output) }
    }

    /// Asks the next peer if the current one does not answer in time.
    mutating func tickFetch(_ now: Instant, _ output: inout Output) {
        guard let current = fetching, now >= current.deadline else { return }
        let others = otherLives.map(\.node)
        guard chosenUpTo < current.through, !others.isEmpty else {
            fetching = nil
            return
        }
        fetching?.peer = others.first { $0 > current.peer } ?? others[0]
        fetching?.runs = 1
        if !current.waitsForTable { fetching?.timeout.expired(settings.fetchTimeout) }
        sendFetch(now, &output)
    }

    /// Serves everything up to the chosen index. It comes from memory, or from the ledger as far as it is durable there.
    mutating func handle(_ message: Fetch, from node: NodeID, _ output: inout Output) {
        guard message.from <= message.through, message.from > .none else { return }
        let runs = min(Int(message.runs), fetchRunsMax)
        if message.from >= log.start {
            answerFromMemory(node, from: message.from, through: min(message.through, chosenUpTo), runs: runs, &output)
        } else {
            // Until the write of a chosen value is synced, the ledger may still hold an older acceptance in that slot.
            let through = min(message.through, appliableUpTo, log.start.previous)
            guard through >= message.from else { return answer(node, first: message.from, [], &output) }
            output.reads.append(LogRequest(peer: node, from: message.from, through: through, runs: runs))
        }
    }

    private func answerFromMemory(_ node: NodeID, from: Slot, through: Slot, runs: Int, _ output: inout Output) {
        var first = from
        for run in 1...max(1, runs) {
            let entries = log.entries(from: first, through: through, byteLimit: settings.messageBytesMax)
            let next = first.advanced(by: entries.count)
            let isFollowed = run < runs && !entries.isEmpty && next <= through
            answer(node, first: first, entries, isFollowed: isFollowed, &output)
            guard isFollowed else { return }
            first = next
        }
    }

    mutating func answerFetch(_ request: LogRequest, with rows: LogRows, _ output: inout Output) {
        var entries: [Entry] = []
        for row in rows.entries where row.slot == request.from.advanced(by: entries.count) && row.slot <= request.through {
            entries.append(row.entry)
        }
        // A replica that has neither the rows nor a table that covers them does not report them as compacted. The peer then asks the next one.
        let compactedUpTo = rows.compactedUpTo <= appliedUpTo && !isWitness ? rows.compactedUpTo : .none
        let next = request.from.advanced(by: entries.count)
        let isFollowed = request.runs > 1 && !entries.isEmpty && next <= request.through
        answer(request.peer, first: request.from, entries, compactedUpTo: compactedUpTo, isFollowed: isFollowed, &output)
        guard isFollowed else { return }
        output.reads.append(LogRequest(peer: request.peer, from: next, through: request.through, runs: request.runs - 1))
    }

    private func answer(
        _ node: NodeID, first: Slot, _ entries: [Entry], compactedUpTo: Slot = .none, isFollowed: Bool = false, _ output: inout Output
    ) {
        let message = ChosenEntries(
            first: first, entries: entries, chosenUpTo: chosenUpTo, compactedUpTo: compactedUpTo, isFollowed: isFollowed)
        send(.chosenEntries(message), to: node, &output)
    }

    mutating func handle(_ message: ChosenEntries, from node: NodeID, _ now: Instant, _ output: inout Output) {
        guard message.first <= chosenUpTo.next, leadership == nil else {
            // A short last run has overtaken longer ones. It is asked for again once they are here.
            if fetching?.peer == node, message.first > chosenUpTo.next { fetching?.hasGap = true }
            return
        }
        if message.entries.isEmpty, message.compactedUpTo >= chosenUpTo.next {
            // A late answer to a fetch that is over must not cause a snapshot.
            guard fetching != nil || candidacy != nil else { return }
            return awaitSnapshot(atLeast: message.compactedUpTo, askingFirst: node, now, &output)
        }
        guard tableHasRoom else {
            fetching?.waitsForTable = true
            fetching?.runs = 1
            return
        }
        var stored: [SlottedEntry] = []
        for (offset, entry) in message.entries.enumerated() {
            let slot = message.first.advanced(by: offset)
            guard slot > chosenUpTo else { continue }
            log.store(entry, at: slot)
            stored.append(SlottedEntry(slot: slot, entry: entry))
        }
        guard let first = stored.first?.slot, let last = stored.last?.slot else { return }
        unsyncedFetch = unsyncedFetch ?? first
        choose(upTo: last, now, &output)
        // One transaction holds the entries and the chosen index, so the ledger stores fetched entries as chosen.
        let number = write(entries: stored, now, &output)
        pendingClaims.hold(.store(from: first, upTo: last), until: number)
        joinAcceptance(now, &output)
        candidacyGoesOn(withProgress: true, now)
        continueFetch(from: node, isFollowed: message.isFollowed, now, &output)
        leadIfPromised(now, &output)
    }

    /// Extends the acceptance over slots that are known to be chosen. They count as acknowledged, and early runs may follow on them.
    mutating func joinAcceptance(_ now: Instant, _ output: inout Output) {
        guard acceptance.upTo < chosenUpTo else { return learn(chosenUpTo: acceptance.announced, now, &output) }
        acceptance.upTo = chosenUpTo
        while let entry = log[acceptance.upTo.next], entry.ballot == acceptance.ballot { acceptance.upTo = acceptance.upTo.next }
        if acceptance.ballot == promised, acceptance.ballot > .zero {
            var accepted: [SlottedEntry] = []
            acceptEarly(&accepted)
            holdAcceptance(of: accepted, now, &output)
        }
        learn(chosenUpTo: acceptance.announced, now, &output)
    }

    private mutating func continueFetch(from node: NodeID, isFollowed: Bool, _ now: Instant, _ output: inout Output) {
        guard let current = fetching else { return }
        guard chosenUpTo < current.through else {
            fetching = nil
            return
        }
        fetching?.peer = node
        fetching?.answered(at: now)
        guard !isFollowed || current.hasGap else { return }
        let runsMax = fetchRunsMax
        fetching?.widen(runsMax: runsMax, at: now)
        sendFetch(now, &output)
    }
}
