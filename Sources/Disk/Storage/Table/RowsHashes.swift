import DequeModule
import Invariants
import Paxos

/// The hash of a table's rows after each of the last slots. A snapshot may be made at any slot, and peers compare the hash there.
struct RowsHashes: Sendable {
    /// This takes 256 KB for each busy replica, and covers about two seconds of its writes.
    static let countMax = 32_768

    private var values: Deque<UInt64>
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

    func value(at slot: Slot) -> UInt64? {
        guard slot <= last, slot.distance(to: last) < values.count else { return nil }
        return values[values.count - 1 - slot.distance(to: last)]
    }
}
