import DecreeInvariants
package import DecreePaxos

/// The table hashes that a leader receives from the replicas, slot by slot. A table that differs from a quorum's is corrupt.
package struct TableHashVotes: Hashable {
    /// The number of slots whose votes are kept. Older ones have been agreed on, or never will be.
    package static let slotsMax = 64
    /// The shortest time between two agreements, since each costs an entry in the log.
    package static let agreementIntervalMin = TimeSpan.milliseconds(1000)
    /// How long to wait for votes that may settle a difference.
    package static let answerTimeout = TimeSpan.milliseconds(2000)

    /// The votes for each slot, ascending by slot.
    private var polls: [Poll] = []
    /// When an agreement was last written to the log.
    private var agreementLoggedAt: Instant?
    /// Set while tables differ and no hash has a quorum of the votes. The next agreement ends the dispute.
    package private(set) var dispute: TableDispute?

    private struct Poll: Hashable {
        let slot: Slot
        var tally = HashTally()
        /// When its votes began to differ.
        var differsSince: Instant?
        /// The hash that a quorum had.
        var agreedHash: UInt64?
        /// Whether the agreed hash is in the log, or soon will be.
        var isLogged = false
    }

    package struct Result: Hashable {
        /// An agreement that all replicas have to learn through the log.
        package var agreement: TableHash?
        /// Nodes whose tables differ from a quorum's at the slot that was voted on. Each is named once.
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
        // Log an agreement only once per `agreementIntervalMin`, unless a table differs: its replica has to learn of that from the log
        // without delay.
        let isDue = agreementLoggedAt.map { now >= $0 + Self.agreementIntervalMin } ?? true
        guard !polls[index].isLogged, isDue && !wasAgreed || !result.differingNodes.isEmpty else { return result }
        polls[index].isLogged = true
        agreementLoggedAt = now
        result.agreement = TableHash(slot: hash.slot, value: agreed)
        return result
    }

    /// When an unsettled difference becomes a dispute.
    package var deadline: Instant { polls.compactMap(\.differsSince).min().map { $0 + Self.answerTimeout } ?? .distantFuture }

    /// Turns a difference that has stayed unsettled for too long into a dispute. Returns the dispute only if none was known before.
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

    /// Returns the index of the slot's poll, and adds the poll if it is new. Nil if `polls` is full, and the slot is older than all in it.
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
    /// Whether the hashes cover only the tables' rows, as when a snapshot is compared.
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
