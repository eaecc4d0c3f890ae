import DecreePaxos
import DecreeRows
import DecreeShardState

/// The part of the log that a linearizable read has to see if it arrives at a given moment (docs/internals/distance.md). That can be more
/// than this replica knows to be chosen, since a follower can learn before the leader that a slot is chosen, and answer its client.
struct ReadHorizon: Sendable {
    private(set) var chosenUpTo: Slot
    /// The last slot that any replica may already regard as chosen (`Group.horizon`).
    private(set) var lastPossiblyChosenSlot: Slot
    /// The latest timestamp in the entries that another replica may already regard as chosen, in Unix milliseconds. Reads must not use an
    /// earlier time, since a client may have been told that a key had expired by then.
    private(set) var latestEntryTimeMilliseconds: UInt64 = 0
    private var leaderBallot: Ballot?
    /// The entries after `chosenUpTo` and up to `lastPossiblyChosenSlot`, indexed by the keys that they write. Nil while there are none.
    private var possiblyChosenWrites: PossiblyChosenWrites?

    init(chosenUpTo: Slot = .none) {
        self.chosenUpTo = chosenUpTo
        lastPossiblyChosenSlot = chosenUpTo
    }

    /// Brings the horizon up to date with `status`. The replica calls this after each Paxos input, so that a new read never misses a slot
    /// that may be chosen. An earlier copy of this value stays valid for the reads that had arrived when it was made.
    mutating func update(_ status: GroupStatus, entriesAfter: (Slot) -> [SlottedEntry]) {
        guard status.horizon > status.chosenUpTo, status.ballotForReads != nil else {
            return self = ReadHorizon(chosenUpTo: status.chosenUpTo)
        }
        if leaderBallot != status.ballotForReads {
            self = ReadHorizon(chosenUpTo: status.chosenUpTo)
            leaderBallot = status.ballotForReads
            possiblyChosenWrites = PossiblyChosenWrites()
        }
        guard status.horizon > lastPossiblyChosenSlot || status.chosenUpTo > chosenUpTo else { return }
        let entries = entriesAfter(lastPossiblyChosenSlot)
        for case .command(let bytes) in entries.lazy.map(\.entry.content) {
            latestEntryTimeMilliseconds = max(latestEntryTimeMilliseconds, SessionCommand.time(in: bytes))
        }
        possiblyChosenWrites?.add(entries, forgettingUpTo: status.chosenUpTo)
        chosenUpTo = status.chosenUpTo
        lastPossiblyChosenSlot = status.horizon
    }

    /// The slot up to which the table has to apply the log before it can answer a read of these keys.
    func slotToAwait(for keys: some Sequence<Key>) -> Slot {
        guard let writes = possiblyChosenWrites else { return lastPossiblyChosenSlot }
        return min(writes.lastWriteSlot(of: keys), lastPossiblyChosenSlot)
    }

    func slotToAwait(for query: Query) -> Slot {
        guard possiblyChosenWrites != nil, case .keys(let keys) = KeyScope(readBy: query) else { return lastPossiblyChosenSlot }
        return slotToAwait(for: keys)
    }
}
