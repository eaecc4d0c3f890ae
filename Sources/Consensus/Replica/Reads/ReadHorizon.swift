import DecreePaxos
import DecreeRows
import DecreeShardState

/// What a linearizable read has to see if it arrives at one moment (docs/internals/distance.md).
struct ReadHorizon: Sendable {
    private(set) var chosenUpTo: Slot
    /// `Group.horizon`.
    private(set) var upTo: Slot
    /// The newest time in an open entry. A client may have been told that a key had expired by then.
    private(set) var time: UInt64 = 0
    private var ballot: Ballot?
    /// Nil while the horizon is the chosen index.
    private var open: OpenWrites?

    init(chosenUpTo: Slot = .none) {
        self.chosenUpTo = chosenUpTo
        upTo = chosenUpTo
    }

    /// Call this after each step of the group. Earlier copies stay valid for their moments.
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
        guard let open else { return upTo }
        return min(open.lastWriter(of: keys), upTo)
    }

    func slot(for query: Query) -> Slot {
        guard open != nil, case .keys(let keys) = KeyScope(readBy: query) else { return upTo }
        return slot(for: keys)
    }
}
