import DecreePaxos
import DecreeRows
import DecreeShardState

/// The part of the log that a linearizable read has to see if it arrives at a given moment (docs/internals/distance.md). That can be more
/// than this replica knows to be chosen, since a follower can learn before the leader that a slot is chosen, and answer its client.
struct ReadHorizon: Sendable {
    private(set) var chosenUpTo: Slot
    /// The last slot that any replica may already regard as chosen (`Group.horizon`).
    private(set) var horizonSlot: Slot
    /// The latest timestamp in the entries that another replica may already regard as chosen, in Unix milliseconds. Reads must not use an
    /// earlier time, since a client may have been told that a key had expired by then.
    private(set) var time: UInt64 = 0
    private var ballot: Ballot?
    /// The entries after `chosenUpTo`, up to `lastPossiblyChosenSlot`. Nil while there are none.
    private var openWrites: OpenWrites?

    init(chosenUpTo: Slot = .none) {
        self.chosenUpTo = chosenUpTo
        horizonSlot = chosenUpTo
    }

    /// Brings this value up to date with `status`. The replica calls this after each input to its Paxos state, so that no new read waits
    /// for too early a slot. A copy made before the update stays valid for the reads that had arrived by then.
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

    /// The slot up to which the table has to apply the log before it can answer a read of these keys.
    func requiredSlot(for keys: some Sequence<Key>) -> Slot {
        guard let writes = openWrites else { return horizonSlot }
        return min(writes.lastWriter(of: keys), horizonSlot)
    }

    func requiredSlot(for query: Query) -> Slot {
        guard openWrites != nil, case .keys(let keys) = KeyScope(readBy: query) else { return horizonSlot }
        return requiredSlot(for: keys)
    }
}
