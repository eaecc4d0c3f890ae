import DecreeInvariants
import DecreePaxos
import DequeModule

/// The hash of a table's rows at each of the most recent slots. A peer may make a snapshot at any slot, and then asks for this replica's
/// hash at that slot to compare it.
struct RowsHashHistory: Sendable {
    /// How many slots are remembered. That takes 256 KB for each busy replica, and covers about two seconds of its writes.
    static let rememberedSlotsMax = 32_768
    private static let requestedHashesMax: Int = 16

    /// The hash of the rows at each slot up to `lastSlot`. It omits the long strings whose checksums were not computed yet at that slot;
    /// `pendingChecksumHistory` supplies those on demand.
    private var hashAtEachSlot: Deque<UInt64>
    private var pendingChecksumHistory: PendingChecksumHistory
    /// The hashes that peers have most recently asked for. They are kept longer than those in `hashAtEachSlot`, since a finished snapshot
    /// or `decree trust` refers to one of them later.
    private var recentlyRequestedHashes: Deque<(slot: Slot, hash: UInt64)> = []
    /// Slots whose hashes a peer asked for before they were applied. Once applied, their hashes are kept in `recentlyRequestedHashes`,
    /// since the peer will ask again.
    private var requestedFutureSlots: [Slot] = []
    private var lastSlot: Slot

    init(_ hash: UInt64, at slot: Slot, stringBytesMax: Int) {
        hashAtEachSlot = [hash]
        pendingChecksumHistory = PendingChecksumHistory(bytesMax: stringBytesMax)
        lastSlot = slot
    }

    /// Records the hash at `slot`, which has to be the next slot.
    mutating func append(_ hash: UInt64, at slot: Slot) {
        invariant(slot == lastSlot.next, "hashes are kept without a gap")
        if !requestedFutureSlots.isEmpty, let index = requestedFutureSlots.firstIndex(of: lastSlot) {
            _ = lookUpAndRetainHash(at: requestedFutureSlots.remove(at: index))
        }
        if hashAtEachSlot.count == Self.rememberedSlotsMax { hashAtEachSlot.removeFirst() }
        hashAtEachSlot.append(hash)
        lastSlot = slot
    }

    /// Replaces the hash at the last slot. `changes` updates the set of rows that the hash omits because their checksums are postponed.
    /// Call it again for the same slot when some of those checksums have been added to `hash`.
    mutating func amendLastHash(_ hash: UInt64, _ changes: [PendingChecksumRows.Change]) {
        hashAtEachSlot[hashAtEachSlot.count - 1] = hash
        pendingChecksumHistory.record(changes, at: lastSlot)
    }

    /// Frees the versions of long strings that predate the oldest slot in this history. With `isIdle`, frees all past versions.
    mutating func freeOldStringVersions(isIdle: Bool) {
        if isIdle { pendingChecksumHistory.discardPastVersions() }
        pendingChecksumHistory.discardVersions(before: Slot(lastSlot.rawValue + 1 - UInt64(hashAtEachSlot.count)))
    }

    /// Returns the hash at `slot`, or nil if that slot is not applied yet or is too old. It remembers the request, since a peer asks for
    /// the same slot again later.
    mutating func lookUpAndRetainHash(at slot: Slot) -> UInt64? {
        if let answer = recentlyRequestedHashes.first(where: { $0.slot == slot }) { return answer.hash }
        if slot > lastSlot, !requestedFutureSlots.contains(slot) {
            requestedFutureSlots = requestedFutureSlots.suffix(Self.requestedHashesMax - 1) + [slot]
        }
        guard slot <= lastSlot, slot.distance(to: lastSlot) < hashAtEachSlot.count,
            let sum = pendingChecksumHistory.totalOfPendingChecksums(at: slot)
        else {
            return nil
        }
        let hash = sum &+ hashAtEachSlot[hashAtEachSlot.count - 1 - slot.distance(to: lastSlot)]
        if recentlyRequestedHashes.count == Self.requestedHashesMax { recentlyRequestedHashes.removeFirst() }
        recentlyRequestedHashes.append((slot, hash))
        return hash
    }
}
