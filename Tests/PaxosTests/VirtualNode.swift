import DecreePaxos

/// One replica with its disk, its clock and its work in progress. It does what `Replica` does around the core.
struct VirtualNode {
    let node: NodeID
    var ledger: LedgerModel
    /// Nil while the process is down.
    var group: Group?
    /// The number of starts. It tells completions for the current process from those for an earlier one.
    var lifeCount = 0

    // The disk.
    var writing: LedgerWrite?
    var gathered: LedgerWrite?
    var stalledUntil: Int64 = 0

    // The table: `appliedUpTo` is in memory, `tableDurable` remains after a crash.
    var appliedUpTo = Slot.none
    var tableDurable = Slot.none
    /// Whether the table is lost and no snapshot has replaced it yet.
    var lacksTable = false
    /// Whether its directory is new, so that the group does not know its incarnation as a member.
    var isNewcomer = false
    var applying: [SlottedEntry] = []
    var isApplying = false

    // The clock: local = base + (true - since) * (1 + drift).
    var clockBase: Int64 = 0
    var clockSince: Int64 = 0
    var clockDrift: Int64 = 0

    var pausedUntil: Int64 = 0
    /// Inputs that arrived during the pause, in order.
    var waiting: [Input] = []
    var wakesAt: Int64 = .max

    /// The highest ballot that this replica has promised or proposed in a message that was sent, over all restarts.
    var saidBallot = Ballot.zero
    /// The ballot whose acknowledgements are being checked, and the slot up to which they were compared with the ledger.
    var checkedBallot = Ballot.zero
    var checkedUpTo = Slot.none
    var chosenChecked = Slot.none
    /// The newest lease that this replica granted, over all restarts: the holder's ballot, and the true time until which the holder may
    /// rely on it.
    var granted: (ballot: Ballot, until: Int64) = (.zero, 0)

    init(node: NodeID, incarnation: Incarnation) {
        self.node = node
        ledger = LedgerModel(incarnation: incarnation)
    }

    func local(_ time: Int64) -> Instant {
        let elapsed = time - clockSince
        return Instant(nanoseconds: clockBase + elapsed + elapsed / 1_000_000 * clockDrift + elapsed % 1_000_000 * clockDrift / 1_000_000)
    }

    /// A true time at or before the moment at which the clock showed `instant`.
    func time(_ instant: Instant) -> Int64 {
        let elapsed = instant.nanoseconds - clockBase
        return clockSince + Int64(Double(elapsed) / (1 + Double(clockDrift) / 1_000_000)) - 2_000
    }

    /// A true time at or after the moment at which the clock shows `instant`.
    func wake(_ instant: Instant) -> Int64 {
        if instant == .distantFuture { return .max }
        return time(instant) + 4_000
    }
}
