import DequeModule
import Invariants
import Paxos

/// The hash of a table's rows after each of the last slots. A snapshot may be made at any slot, and peers compare the hash there.
struct RowsHashes: Sendable {
    /// This takes 256 KB for each busy replica, and covers about two seconds of its writes.
    static let countMax = 32_768

    /// Without the checksums that `unhashed` adds.
    private var values: Deque<UInt64>
    private var unhashed: UnhashedHistory = UnhashedHistory()
    private var last: Slot

    init(_ hash: UInt64, at slot: Slot) {
        values = [hash]
        last = slot
    }

    /// `slot` has to follow the last one.
    mutating func append(_ hash: UInt64, at slot: Slot) {
        invariant(slot == last.next, "hashes are kept without a gap")
        if values.count == Self.countMax { values.removeFirst() }
        values.append(hash)
        last = slot
    }

    /// Says which checksums the hash of the last slot lacks. Call it again when some of them have been added to `hash`.
    mutating func amend(_ hash: UInt64, _ changes: [UnhashedRows.Change]) {
        values[values.count - 1] = hash
        unhashed.record(changes, at: last)
    }

    /// Frees the strings that only forgotten slots need. An idle table frees all: it is asked only for its last slot.
    mutating func trim(isIdle: Bool) { unhashed.forget(before: isIdle ? last : Slot(last.rawValue + 1 - UInt64(values.count))) }

    func value(at slot: Slot) -> UInt64? {
        guard slot <= last, slot.distance(to: last) < values.count else { return nil }
        return unhashed.sum(at: slot).map { $0 &+ values[values.count - 1 - slot.distance(to: last)] }
    }
}
