import DecreeInvariants

/// Moves entries from the log to the ledger and the table.
extension Group {
    /// Adds a change to the ledger write of the current `step`. The write normally also stores the chosen index, with the configurations
    /// and settings up to it.
    /// - Parameter isAcceptance: the entries are only accepted, not known to be chosen, so the chosen index may wait for a later write.
    mutating func write(
        promise: Ballot? = nil, entries: [SlottedEntry] = [], membership: Membership? = nil, configurations: [ChosenConfiguration] = [],
        settings: [ChosenSettings] = [], peers: [StoredPeerRecord] = [], mayHaveGranted: Bool? = nil, isAcceptance: Bool = false,
        _ now: Instant, _ output: inout Output
    ) {
        let written = durability.writtenChosenIndex
        let index = written < chosenUpTo && !(isAcceptance && chosenIndexMayLag(now)) ? chosenUpTo : nil
        var configurations = configurations
        if index != nil { configurations.append(contentsOf: chosen.configurations(above: written)) }
        let write = LedgerWrite(
            number: durability.issueWrite(chosenUpTo: index, at: now), promise: promise, entries: entries, chosenUpTo: index,
            membership: membership, configurations: configurations,
            settings: index == nil ? settings : settings + chosen.settings.filter { $0.slot > written },
            peers: peers, mayHaveGranted: mayHaveGranted)
        if output.write == nil { output.write = write } else { output.write?.merge(write) }
    }

    /// Whether accepted entries may be written without the current chosen index, which would cost an extra row and page each time. If the
    /// stored index lags, a restart has more slots to choose again, but loses nothing that was acknowledged: an acknowledgement relies on
    /// the stored index only for slots that were not accepted at its own ballot, and the index never lags behind those.
    private func chosenIndexMayLag(_ now: Instant) -> Bool {
        let written = durability.writtenChosenIndex
        // Keep the stored chosen index far less than α slots behind. After a restart, one ballot can recover at most α slots.
        let lagMax = min(settings.chosenIndexLagSlotsMax, settings.alpha / 8)
        guard written.distance(to: chosenUpTo) < lagMax, let since = durability.chosenIndexUnsavedSince else { return false }
        return now < since + settings.chosenIndexLagTimeMax && log[written.next]?.ballot == acceptor.ballot
            && chosen.configurations(above: written).isEmpty && !chosen.settings.contains { $0.slot > written }
    }

    var chosenIndexWriteDueAt: Instant {
        durability.chosenIndexUnsavedSince.map { $0 + settings.chosenIndexWriteDelay * durability.chosenIndexDelayFactor } ?? .distantFuture
    }

    /// Lengthens the delay before the chosen index is written on its own, since `count` ledgers of this node would each need a sync for
    /// that. The delay stays short during a change of members, which is complete only once the index is stored.
    package mutating func scaleChosenIndexWriteDelay(waitingLedgers count: Int) {
        durability.chosenIndexDelayFactor =
            isConfigurationInForce(after: durability.writtenChosenIndex) ? Int64(min(max(count - 1, 1), 20)) : 1
    }

    /// Writes the chosen index if no other write has included it for a while, so that a restart has less to fetch.
    mutating func tickChosenIndex(_ now: Instant, _ output: inout Output) {
        guard now >= chosenIndexWriteDueAt else { return }
        if durability.unsyncedSince == nil { write(now, &output) } else { durability.postponeChosenIndexWrite(at: now) }
    }

    mutating func handleSyncReceipt(_ receipt: SyncReceipt, _ now: Instant, _ output: inout Output) {
        if let index = receipt.chosenUpTo, hasWitnesses { durability.chosenIndexSynced(upTo: index) }
        if let time = receipt.syncTime { record(syncTime: time, now, &output) }
        var accepted: DurableClaim?
        for durable in durability.takeSyncedClaims(receipt, at: now) {
            durability.extendDurableLog(by: durable, acceptingAt: acceptor.ballot)
            switch durable.claim {
            case .prepare(let ballot): handleDurableBallot(ballot, durable, now, &output)
            case .promise(let ballot, let candidate, let from): sendPromise(ballot, to: candidate, from: from, backedBy: durable, &output)
            case .accept: accepted = durable
            case .enterStage(let stage): handleDurableStage(stage, now, &output)
            case .storePeerBoot(let replica): handleDurablePeerBoot(replica, now, &output)
            case .recordGrants: grantRecord = .durable
            case .storeFetchedEntries, .storeChosenRows: break
            }
        }
        if let accepted { handleDurableAcceptance(accepted, now, &output) }
    }

    /// Renumbers the writes so that the last synced one is 0, and returns the offset that was subtracted. Replicas that differ only in
    /// these numbers behave alike, so a state explorer can treat them as one.
    package mutating func renumberWrites() -> UInt64 { durability.renumberWrites() }

    /// Marks the slots up to `slot` as chosen. Their entries must be in the log.
    mutating func markChosen(upTo slot: Slot, _ now: Instant) {
        guard slot > chosenUpTo else { return }
        while chosenUpTo < slot {
            let entry = log.chosenEntry(at: chosenUpTo.next)
            chosen.append(entry)
            if case .configuration(let configuration) = entry.content { peers.addPeers(configuration) }
        }
        settings.alpha = chosen.alpha
        durability.chosenIndexAdvanced(at: now)
    }

    /// The last slot that may be applied. It is chosen and synced here, so the table never holds an entry that the ledger could lose.
    var appliableUpTo: Slot { max(min(chosenUpTo, durability.syncedUpTo), appliedUpTo) }

    /// Whether more entries could be applied, but the table's queue is full.
    package var hasApplyBacklog: Bool { catchUp.snapshot == nil && queuedForApplyUpTo < appliableUpTo }

    mutating func giveToTable(_ now: Instant, _ output: inout Output) {
        guard catchUp.snapshot == nil else { return }
        applyProgress.giveToTable(
            upTo: min(appliableUpTo, appliedUpTo.advanced(by: settings.applyQueueEntriesMax)), from: log, at: now, &output)
    }

    mutating func recordApplied(upTo slot: Slot, _ now: Instant, _ output: inout Output) {
        invariant(slot <= queuedForApplyUpTo, "what is applied was handed out")
        // Ignore a lower slot: it was reported by a table that a snapshot has since replaced.
        guard slot >= appliedUpTo else { return }
        applyProgress.advance(to: slot, at: now)
        while log.start <= slot, log.count > settings.retainedEntriesMax || log.byteCount > settings.retainedBytesMax { log.dropFirst() }
        tableFreshness.recordApplied(upTo: slot)
        leadership?.recordApplied(upTo: slot)
        if catchUp.waitsForTable, tableHasCapacity { sendFetch(now, &output) }
    }
}
