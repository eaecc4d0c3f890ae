import DecreePaxos

/// One replica: its core, its disk, its pending work, and the history that the group's properties need.
struct ReplicaState: Hashable {
    var group: Group
    /// Nil where no group becomes quiescent.
    var leases: NodeLeases?
    var rounds: ReadRounds
    var ledger = DurableLedger()
    /// The writes that the core has issued and that are not synced yet, in order. They are numbered from the last synced write.
    var pending: [LedgerWrite] = []
    /// The last slot that the core has released to the table.
    var handed = Slot.none
    var ledgerReads: [PeerLogRequest] = []
    var read: Read?

    // History variables. The sets hold numbers from `Vocabulary`.

    /// The messages from all boots of this replica that may still arrive. Each may arrive in any order, repeatedly, or never.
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

    // Event counts, which the scenario limits.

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
        /// The core's horizon when the read arrived. The table must have received all slots up to it before it is read.
        let needs: Slot
        /// The highest slot that any replica had applied when the read arrived. A client may have seen it, so the read must see it too.
        let required: Slot
        /// The table's applied index when it was read. Nil until then.
        var seen: Slot?
        /// The quorum at the read's arrival. Nil if a lease held then, or once a quorum has confirmed the read.
        var awaitedQuorum: ReadQuorum?
        /// Whether that quorum has been asked.
        var isConfirming = false
    }

    init(group: Group, leases: NodeLeases?) {
        self.group = group
        self.leases = leases
        rounds = Self.rounds(of: group)
    }

    static func rounds(of group: Group) -> ReadRounds { ReadRounds(process: group.identity.boot.rawValue, settings: group.settings) }

    var restarts: Int { Int(group.identity.boot.rawValue) - 1 }
    var table: Slot { group.appliedUpTo }

    /// The end of the lease under which this replica answers reads, with its node's renewals. Zero if it has none.
    var readsUntil: Instant {
        var current = group
        leases?.update(&current)
        return current.status.ballotForReads == nil ? .zero : current.readStatus.leaseEnd ?? .zero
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
