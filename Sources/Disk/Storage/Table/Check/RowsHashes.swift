import DecreeInvariants
import DecreePaxos
import DequeModule

/// The hash of a table's rows at each of the most recent slots. A peer may make a snapshot at any slot, and then asks for this replica's
/// hash at that slot to compare it.
struct RowsHashes: Sendable {
    /// How many slots are remembered. That takes 256 KB for each busy replica, and covers about two seconds of its writes.
    static let countMax = 32_768
    private static let answersMax: Int = 16

    /// The hash at each slot up to `lastSlot`, without the postponed checksums, which `unhashedHistory` adds on demand.
    private var values: Deque<UInt64>
    private var unhashed: UnhashedHistory
    /// The hashes that were most recently asked for. They are kept longer, since a finished snapshot or `decree trust` refers to one of
    /// them later, when `hashes` may have dropped its slot.
    private var answers: Deque<(slot: Slot, hash: UInt64)> = []
    /// Slots that were asked for before they were applied. Their hashes are added to `requestedHashes`, since the peer will ask again.
    private var awaited: [Slot] = []
    private var last: Slot

    init(_ hash: UInt64, at slot: Slot, stringBytesMax: Int) {
        values = [hash]
        unhashed = UnhashedHistory(bytesMax: stringBytesMax)
        last = slot
    }

    /// Records the hash at `slot`, which has to be the next slot.
    mutating func append(_ hash: UInt64, at slot: Slot) {
        invariant(slot == last.next, "hashes are kept without a gap")
        if !awaited.isEmpty, let index = awaited.firstIndex(of: last) { _ = value(at: awaited.remove(at: index)) }
        if values.count == Self.countMax { values.removeFirst() }
        values.append(hash)
        last = slot
    }

    /// Replaces the hash of the last slot, and records which rows' checksums it lacks. It may be called again for the same slot, once some
    /// of those checksums have been added to `hash`.
    mutating func amend(_ hash: UInt64, _ changes: [UnhashedRows.Change]) {
        values[values.count - 1] = hash
        unhashed.record(changes, at: last)
    }

    /// Frees the old versions of strings that only forgotten slots need. An idle table frees all old versions.
    mutating func trim(isIdle: Bool) {
        if isIdle { unhashed.forgetPastVersions() }
        unhashed.forget(before: Slot(last.rawValue + 1 - UInt64(values.count)))
    }

    /// Returns the hash at `slot`, or nil if that is not applied yet or is forgotten. It remembers the request, since the peer asks twice.
    mutating func value(at slot: Slot) -> UInt64? {
        if let answer = answers.first(where: { $0.slot == slot }) { return answer.hash }
        if slot > last, !awaited.contains(slot) { awaited = awaited.suffix(Self.answersMax - 1) + [slot] }
        guard slot <= last, slot.distance(to: last) < values.count, let sum = unhashed.sum(at: slot) else { return nil }
        let hash: UInt64 = sum &+ values[values.count - 1 - slot.distance(to: last)]
        if answers.count == Self.answersMax { answers.removeFirst() }
        answers.append((slot, hash))
        return hash
    }
}
