import DecreeInvariants

/// What a new leader proposes first: the values that phase 1 reported (Paxos Made Simple, §3), no-operations in the gaps between them, and
/// an entry of its own.
struct PhaseOneRecovery {
    /// The entries to propose, from the first unchosen slot on, without a gap. Never empty.
    private(set) var entries: [SlottedEntry] = []
    /// The slot of the new leader's own no-operation, which follows the recovered values. Nil if those already fill the α slots that one
    /// ballot may have in flight. A later ballot then recovers the rest.
    private(set) var ownEntrySlot: Slot?
    private(set) var stamp: Stamp
    private var nextSlot: Slot
    private let ballot: Ballot

    init(ballot: Ballot, reported: [[SlottedEntry]], log: InMemoryLog, chosen: ChosenPrefix) {
        self.ballot = ballot
        stamp = chosen.stamp
        nextSlot = chosen.upTo.next
        // Recover at most α slots, since the configuration that governs later ones is not known yet.
        let window = chosen.upTo.advanced(by: chosen.alpha)
        let recovered = Self.highestBallotValues(in: reported.flatMap { $0 } + log.rows(from: nextSlot), above: chosen.upTo)
        for row in recovered where row.slot <= window {
            while nextSlot < row.slot { append(.noOperation) }
            // Keep timestamps from decreasing along the log. That never changes a value that may have been chosen: its proposer had also
            // proposed or recovered all entries before it, so their timestamps are not later.
            stamp = max(stamp, row.entry.stamp)
            append(row.entry.content)
        }
        if recovered.last.map({ $0.slot < window }) ?? true { ownEntrySlot = nextSlot }
        while nextSlot <= ownEntrySlot ?? window { append(.noOperation) }
    }

    private mutating func append(_ content: Entry.Content) {
        entries.append(SlottedEntry(slot: nextSlot, entry: Entry(ballot: ballot, stamp: stamp, content: content)))
        nextSlot = nextSlot.next
    }

    /// For each open slot, the value of the highest ballot that any acceptor of the quorum reported. No other value can have been chosen
    /// (Paxos Made Simple, §2.2, P2c). Ascending by slot.
    private static func highestBallotValues(in rows: [SlottedEntry], above chosenUpTo: Slot) -> [SlottedEntry] {
        var all = rows.filter { $0.slot > chosenUpTo }
        all.sort { $0.slot != $1.slot ? $0.slot < $1.slot : $0.entry.ballot > $1.entry.ballot }
        var highest: [SlottedEntry] = []
        for row in all {
            if let last = highest.last, last.slot == row.slot {
                invariant(last.entry.ballot > row.entry.ballot || last.entry == row.entry, "a ballot proposes one value for a slot")
            } else {
                highest.append(row)
            }
        }
        return highest
    }
}
