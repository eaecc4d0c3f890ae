import DecreePaxos
import DecreeRows
import DecreeShardState

/// The part of the log that a linearizable read has to see if it arrives at a given moment (docs/internals/distance.md). It reaches beyond
/// the chosen index when followers may learn first that a slot is chosen.
struct ReadHorizon: Sendable {
    private(set) var chosenUpTo: Slot
    /// The horizon (`Group.horizon`): no replica takes a later slot for chosen.
    private(set) var upTo: Slot
    /// The newest time in an open entry. Reads must not use an earlier one, since a client may have been told that a key had expired by
    /// then.
    private(set) var time: UInt64 = 0
    private var ballot: Ballot?
    /// The entries between the chosen index and the horizon. Nil while there are none.
    private var open: OpenWrites?

    init(chosenUpTo: Slot = .none) {
        self.chosenUpTo = chosenUpTo
        upTo = chosenUpTo
    }

    /// Catches up with the group's status. The replica does this after each step of the group, so that no read uses an outdated horizon. An
    /// earlier copy of this value stays valid for the reads that arrived when it was made.
    mutating func follow(_ status: GroupStatus, entriesAfter: (Slot) -> [SlottedEntry]) {
        guard status.horizon > status.chosenUpTo, status.readsUnder != nil else { return self = ReadHorizon(chosenUpTo: status.chosenUpTo) }
        if ballot != status.readsUnder {
            self = ReadHorizon(chosenUpTo: status.chosenUpTo)
            ballot = status.readsUnder
            open = OpenWrites()
        }
        guard status.horizon > upTo || status.chosenUpTo > chosenUpTo else { return }
        let entries: [SlottedEntry] = entriesAfter(upTo)
        for case .command(let bytes) in entries.lazy.map(\.entry.content) { time = max(time, SessionCommand.time(in: bytes)) }
        open?.add(entries, forgettingUpTo: status.chosenUpTo)
        chosenUpTo = status.chosenUpTo
        upTo = status.horizon
    }

    /// The slot that the table has to have for a read of these keys.
    func slot(for keys: some Sequence<Key>) -> Slot {
        guard let writes = open else { return upTo }
        return min(writes.lastWriter(of: keys), upTo)
    }

    func slot(for query: Query) -> Slot {
        guard open != nil, case .keys(let keys) = KeyScope(readBy: query) else { return upTo }
        return slot(for: keys)
    }
}
