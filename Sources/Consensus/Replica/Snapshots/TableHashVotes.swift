import DecreeInvariants
package import DecreePaxos

/// The table hashes that a leader receives from the replicas, slot by slot. A table that differs from a quorum's is corrupt.
package struct TableHashVotes: Hashable {
    /// The number of slots for which reported hashes are kept. For older slots a quorum has agreed already, or never will.
    package static let slotsMax = 64
    /// The shortest time between writing two agreed hashes to the log, since each costs an entry.
    package static let agreementIntervalMin = TimeSpan.milliseconds(1000)
    /// Once the hashes for a slot differ, how long to wait for further ones that may give one of them a quorum.
    package static let answerTimeout = TimeSpan.milliseconds(2000)

    /// The hashes that the replicas have reported for each slot, ascending by slot.
    private var polls: [Poll] = []
    /// When a hash that a quorum had agreed on was last written to the log.
    private var agreementLoggedAt: Instant?
    /// Set while the replicas report different hashes, and none has a quorum. Cleared as soon as a quorum agrees on a hash, at any slot.
    package private(set) var dispute: TableDispute?

    private struct Poll: Hashable {
        let slot: Slot
        var tally = HashTally()
        /// When the replicas first reported different hashes for this slot. Nil once a quorum agrees, or the difference has been reported.
        var differsSince: Instant?
        /// The hash that a quorum of replicas has reported for this slot.
        var agreedHash: UInt64?
        /// Whether the agreed hash is in the log, or soon will be.
        var isLogged = false
    }

    package struct Result: Hashable {
        /// A hash that a quorum has agreed on. The caller has to write it to the log, so that each replica can check its table against it.
        package var agreement: TableHash?
        /// The nodes whose hash differs from the quorum's at this slot. Each appears in only one result for the slot, so that it is
        /// reported once.
        package var differingNodes: [NodeID] = []

        package init(agreement: TableHash? = nil, differingNodes: [NodeID] = []) {
            self.agreement = agreement
            self.differingNodes = differingNodes
        }
    }

    package init() {}

    package mutating func add(_ hash: TableHash, from node: NodeID, _ electorate: Electorate, at now: Instant) -> Result {
        var result = Result()
        guard electorate.voters.contains(node), let index = pollIndex(of: hash.slot), polls[index].tally.add(hash, from: node) else {
            return result
        }
        let wasAgreed = polls[index].agreedHash != nil
        guard let agreed = polls[index].agreedHash ?? polls[index].tally.agreedHash(electorate) else {
            if polls[index].tally.hasDifference { polls[index].differsSince = polls[index].differsSince ?? now }
            return result
        }
        polls[index].agreedHash = agreed
        polls[index].differsSince = nil
        dispute = nil
        let differing = polls[index].tally.votes.filter { $0.hash != agreed }.map(\.node)
        result.differingNodes = wasAgreed ? differing.filter { $0 == node } : differing
        // Log an agreed hash only once per `hashLoggingIntervalMin`, unless a table differs: its replica has to learn of that from the log
        // without delay.
        let isDue = agreementLoggedAt.map { now >= $0 + Self.agreementIntervalMin } ?? true
        guard !polls[index].isLogged, isDue && !wasAgreed || !result.differingNodes.isEmpty else { return result }
        polls[index].isLogged = true
        agreementLoggedAt = now
        result.agreement = TableHash(slot: hash.slot, value: agreed)
        return result
    }

    /// When the oldest mismatch of hashes has waited too long for a quorum, and `tick` has to report it.
    package var deadline: Instant { polls.compactMap(\.differsSince).min().map { $0 + Self.answerTimeout } ?? .distantFuture }

    /// Records a `TableDispute` if hashes have differed for `mismatchTimeout` without any of them reaching a quorum. Returns it only if
    /// none was recorded before, so that it is reported once.
    package mutating func tick(at now: Instant) -> TableDispute? {
        guard now >= deadline else { return nil }
        let isKnown = dispute != nil
        // Report the newest slot that differs, because replicas keep their hashes of the last slots only.
        for index in polls.indices {
            guard let since = polls[index].differsSince, now >= since + Self.answerTimeout else { continue }
            polls[index].differsSince = nil
            dispute = TableDispute(slot: polls[index].slot, polls[index].tally, isOfRows: false)
        }
        return isKnown ? nil : dispute
    }

    /// Returns the index of the slot in `votesBySlot`, and adds the slot if it is new. Nil if the array is full, and the slot is older than
    /// all in it.
    private mutating func pollIndex(of slot: Slot) -> Int? {
        if let index = polls.firstIndex(where: { $0.slot == slot }) { return index }
        var index = polls.firstIndex { $0.slot > slot } ?? polls.count
        if polls.count == Self.slotsMax {
            guard index > 0 else { return nil }
            polls.removeFirst()
            index -= 1
        }
        polls.insert(Poll(slot: slot), at: index)
        invariant(polls.count <= Self.slotsMax, "votes are kept for a bounded number of slots")
        return index
    }
}

/// Tables that differ at one slot while no hash has a quorum. An operator has to say which of them is right.
package struct TableDispute: Hashable, Sendable {
    package let slot: Slot
    /// Whether the hashes cover only the tables' rows, and not the rest of the replicated state. That is so when a snapshot is compared.
    package let coversRowsOnly: Bool
    /// The hash of each node's table, ascending by node.
    package let tables: [Table]

    package struct Table: Hashable, Sendable {
        package let node: NodeID
        package let hash: UInt64

        package init(node: NodeID, hash: UInt64) {
            self.node = node
            self.hash = hash
        }
    }

    package init(slot: Slot, coversRowsOnly: Bool = false, tables: [Table]) {
        self.slot = slot
        self.coversRowsOnly = coversRowsOnly
        self.tables = tables
    }

    init(slot: Slot, _ count: HashTally, isOfRows: Bool) {
        let tables = count.votes.map { Table(node: $0.node, hash: $0.hash) }
        self.init(slot: slot, coversRowsOnly: isOfRows, tables: tables.sorted { $0.node < $1.node })
    }
}
