/// Writes, the claims that rest on them, and what may be applied.
extension Group {
    /// Adds a change to the ledger write of this step, and returns its number. The chosen index rides along, with the configurations and
    /// settings at or below it.
    /// - Parameter isAcceptance: the entries are not said to be chosen, so the chosen index may come with a later write.
    @discardableResult
    mutating func write(
        promise: Ballot? = nil, entries: [SlottedEntry] = [], membership: Membership? = nil,
        configurations: [ChosenConfiguration] = [], peers: [PeerMemory] = [], isAcceptance: Bool = false, _ now: Instant,
        _ output: inout Output
    ) -> UInt64 {
        writeNumber += 1
        var configurations = configurations
        var settings: [ChosenSettings] = []
        var chosen: Slot?
        if chosenWritten < chosenUpTo, !(isAcceptance && chosenMayLag(now)) {
            chosen = chosenUpTo
            configurations.append(contentsOf: self.configurations.learned(above: chosenWritten))
            settings = replicatedSettings.filter { $0.slot > chosenWritten }
            chosenWritten = chosenUpTo
            chosenUnwrittenSince = nil
        }
        let write = LedgerWrite(
            number: writeNumber, promise: promise, entries: entries, chosenUpTo: chosen, membership: membership,
            configurations: configurations, settings: settings, peers: peers)
        if output.write == nil { output.write = write } else { output.write?.merge(write) }
        oldestWriteAt = oldestWriteAt ?? now
        return writeNumber
    }

    /// Whether this write may leave out the chosen index. Writing it with every acceptance would cost a row and a page each time. If the stored index
    /// lags, more slots have to be chosen again after a restart, but nothing that was acknowledged is lost. An acknowledgement rests on the index
    /// only for slots that are known to be chosen and were not accepted at its ballot. The index never lags behind those.
    private func chosenMayLag(_ now: Instant) -> Bool {
        // The lag stays far below α. Otherwise the slots that a restart finds might not fit into one ballot's window.
        let lagMax = min(settings.chosenLagSlotsMax, settings.alpha / 8)
        guard chosenWritten.distance(to: chosenUpTo) < lagMax, let chosenUnwrittenSince else { return false }
        return now < chosenUnwrittenSince + settings.chosenLagMax && log[chosenWritten.next]?.ballot == acceptance.ballot
            && configurations.learned(above: chosenWritten).isEmpty && !replicatedSettings.contains { $0.slot > chosenWritten }
    }

    mutating func persisted(_ receipt: SyncReceipt, _ now: Instant, _ output: inout Output) {
        invariant(receipt.upTo > writesPersisted && receipt.upTo <= writeNumber, "receipts come in the order of their writes, each once")
        writesPersisted = receipt.upTo
        oldestWriteAt = writesPersisted < writeNumber ? now : nil
        if let chosen = receipt.chosenUpTo, hasWitnesses { chosenSynced = chosen }
        var accepted: DurableClaim?
        for durable in pendingClaims.release(receipt) {
            switch durable.claim {
            case .prepare(let ballot): ballotIsDurable(ballot, durable, now, &output)
            case .promise(let ballot, let candidate, let from): sendPromise(ballot, to: candidate, from: from, restingOn: durable, &output)
            case .accept(let message):
                if message.ballot == acceptance.ballot { durableUpTo = max(durableUpTo, message.upTo) }
                accepted = durable
            case .store(_, let upTo):
                durableUpTo = max(durableUpTo, upTo)
                unsyncedFetch = pendingClaims.firstStored
            case .choose(let upTo): durableUpTo = max(durableUpTo, upTo)
            case .enter(let stage): stageIsDurable(stage, now, &output)
            case .remember(let replica): startIsDurable(replica, &output)
            }
        }
        if let accepted { tellAcceptance(restingOn: accepted, now, &output) }
    }

    var acknowledgement: Acknowledgement {
        if case .accept(let message)? = durableAcceptance?.claim { message } else { .none }
    }

    /// The last slot that may be applied. It is chosen, and durable here, so a table never holds what its own ledger may lack.
    var appliableUpTo: Slot {
        var limit = min(chosenUpTo, durableUpTo)
        if let unsyncedFetch { limit = min(limit, unsyncedFetch.previous) }
        return max(limit, appliedUpTo)
    }

    /// Whether more could be applied, but the table already has as much to do as it may.
    package var keepsFromTable: Bool { awaited == nil && handedUpTo < appliableUpTo }

    mutating func handOut(_ now: Instant, _ output: inout Output) {
        guard awaited == nil else { return }
        let limit = min(appliableUpTo, appliedUpTo.advanced(by: settings.applyingEntriesMax))
        while handedUpTo < limit {
            let slot = handedUpTo.next
            guard let entry = log[slot] else {
                invariant(false, "slot \(slot) is chosen and not applied, so it is in memory")
                return
            }
            output.apply.append(SlottedEntry(slot: slot, entry: entry))
            handedUpTo = slot
            applyingSince = applyingSince ?? now
        }
    }

    mutating func applied(upTo slot: Slot, _ now: Instant, _ output: inout Output) {
        invariant(slot <= handedUpTo, "what is applied was handed out")
        // This report is about a table that a snapshot has replaced.
        guard slot >= appliedUpTo else { return }
        appliedUpTo = slot
        applyingSince = appliedUpTo < handedUpTo ? now : nil
        while log.start <= appliedUpTo, log.count > settings.retainedEntriesMax || log.byteCount > settings.retainedBytesMax {
            log.dropFirst()
        }
        leadershipApplied(now, &output)
        fetchOnceTableHasRoom(now, &output)
    }

    /// Moves the chosen index over entries that are in the log, and takes in configurations and settings on the way.
    mutating func choose(upTo slot: Slot, _ now: Instant, _ output: inout Output) {
        guard slot > chosenUpTo else { return }
        var next = chosenUpTo.next
        while next <= slot {
            guard let entry = log[next] else {
                invariant(false, "slot \(next) is chosen, so its value is known")
                return
            }
            chosenStamp = max(chosenStamp, entry.stamp)
            if case .configuration(let configuration) = entry.content {
                configurations.add(configuration, chosenAt: next)
                include(configuration)
            }
            if case .settings(let settings) = entry.content { adopt(ChosenSettings(slot: next, settings: settings)) }
            next = next.next
        }
        chosenUpTo = slot
        chosenUnwrittenSince = chosenUnwrittenSince ?? now
    }

    /// Writes the chosen index if no other write has carried it for a while, so that a restart has less to ask for.
    mutating func tickChosen(_ now: Instant, _ output: inout Output) {
        guard let since = chosenUnwrittenSince, now >= since + settings.chosenPersistDelay else { return }
        guard oldestWriteAt == nil else {
            chosenUnwrittenSince = now
            return
        }
        write(now, &output)
    }
}
