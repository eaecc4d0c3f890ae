import DecreePaxos
import DecreeRows
import DecreeShardState

/// The part of the log that a linearizable read has to see if it arrives at a given moment (docs/internals/distance.md). It reaches beyond
/// the chosen index when followers may learn first that a slot is chosen.
struct ReadHorizon: Sendable {
    private(set) var chosenUpTo: Slot
    /// The horizon (`Group.horizon`): no replica takes a later slot for chosen.
    private(set) var horizonSlot: Slot
    /// The newest time in an open entry. Reads must not use an earlier one, since a client may have been told that a key had expired by
    /// then.
    private(set) var time: UInt64 = 0
    private var ballot: Ballot?
    /// The entries between the chosen index and the horizon. Nil while there are none.
    private var openWrites: OpenWrites?

    init(chosenUpTo: Slot = .none) {
        self.chosenUpTo = chosenUpTo
        horizonSlot = chosenUpTo
    }

    /// Catches up with the group's status. The replica does this after each step of the group, so that no read uses an outdated horizon. An
    /// earlier copy of this value stays valid for the reads that arrived when it was made.
    mutating func update(_ status: GroupStatus, entriesAfter: (Slot) -> [SlottedEntry]) {
        guard status.horizon > status.chosenUpTo, status.readsUnder != nil else { return self = ReadHorizon(chosenUpTo: status.chosenUpTo) }
        if ballot != status.readsUnder {
            self = ReadHorizon(chosenUpTo: status.chosenUpTo)
            ballot = status.readsUnder
            openWrites = OpenWrites()
        }
        guard status.horizon > horizonSlot || status.chosenUpTo > chosenUpTo else { return }
        let entries: [SlottedEntry] = entriesAfter(horizonSlot)
        for case .command(let bytes) in entries.lazy.map(\.entry.content) { time = max(time, SessionCommand.time(in: bytes)) }
        openWrites?.add(entries, forgettingUpTo: status.chosenUpTo)
        chosenUpTo = status.chosenUpTo
        horizonSlot = status.horizon
    }

    /// The slot that the table has to have for a read of these keys.
    func requiredSlot(for keys: some Sequence<Key>) -> Slot {
        guard let writes = openWrites else { return horizonSlot }
        return min(writes.lastWriter(of: keys), horizonSlot)
    }

    func requiredSlot(for query: Query) -> Slot {
        guard openWrites != nil, case .keys(let keys) = KeyScope(readBy: query) else { return horizonSlot }
        return requiredSlot(for: keys)
    }
}
