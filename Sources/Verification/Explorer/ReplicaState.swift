import DecreePaxos

/// One replica: its core, its disk, what is pending, and what must be remembered of it to judge the whole group.
struct ReplicaState: Hashable {
    var group: Group
    /// Nil where no group becomes quiescent.
    var leases: NodeLeases?
    var ledger = DurableLedger()
    /// The writes that are given out and not synced, in order. Their numbers count from the last synced one on.
    var pending: [LedgerWrite] = []
    /// The last slot that was given out to be applied.
    var handed = Slot.none
    var ledgerReads: [LogRequest] = []
    var read: Read?

    // What has happened so far. The sets hold numbers from `Vocabulary`.

    /// The messages of all this replica's processes that may still arrive. Each may do so in any order, repeatedly, or never.
    var sent: [Int32] = []
    /// The highest ballot under which an earlier process was a candidate.
    var stood = Ballot.zero
    /// Votes that were ever durable here.
    var votes: UInt64 = 0
    /// Votes that this replica asked for as a leader.
    var proposed: UInt64 = 0
    /// Values that this replica has applied, has sent or has durably stored as chosen.
    var claimed: UInt64 = 0
    /// The newest ballot that this process has received from a leader, and the first slot proposed under it.
    var heard: Heard?

    // How much of what the scenario allows has happened.

    var timeOuts: UInt8 = 0
    var commands: UInt8 = 0
    var heartbeats: UInt8 = 0
    var reads: UInt8 = 0
    var handovers: UInt8 = 0
    var changes: UInt8 = 0

    struct Heard: Hashable {
        let ballot: Ballot
        let first: Slot
    }

    /// A linearizable read. It asks the core the same questions as `Replica` does, at the same moments.
    struct Read: Hashable {
        let ballot: Ballot
        let arrivedAt: Instant
        /// The core's horizon when the read arrived. The table must have been given as much before it is read.
        let needs: Slot
        /// What some replica had applied when the read arrived, and so may have answered for.
        let required: Slot
        /// What the table held when it was read. Nil until then.
        var seen: Slot?
        /// The table has answered without a valid lease, so a quorum is being asked.
        var isConfirming = false
    }

    init(group: Group, leases: NodeLeases?) {
        self.group = group
        self.leases = leases
    }

    var restarts: Int { Int(group.identity.boot.rawValue) - 1 }
    var table: Slot { group.appliedUpTo }

    /// The end of the lease under which this replica answers reads, with its node's renewals. Zero if it has none.
    var readsUntil: Instant {
        var current: Group = group
        leases?.update(&current)
        return current.status.readsUnder == nil ? .zero : current.readStatus.leaseEnd ?? .zero
    }

    mutating func refill() {
        timeOuts = 0
        commands = 0
        heartbeats = 0
        reads = 0
        handovers = 0
        changes = 0
    }
}
