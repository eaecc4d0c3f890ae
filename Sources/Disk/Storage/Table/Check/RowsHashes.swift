import DecreeInvariants
import DecreePaxos
import DequeModule

/// The hash of a table's rows after each of the last slots. A snapshot may be made at any slot, and peers compare the hash there.
struct RowsHashes: Sendable {
    /// This takes 256 KB for each busy replica, and covers about two seconds of its writes.
    static let countMax = 32_768
    private static let answersMax: Int = 16

    /// Without the checksums that `unhashed` adds.
    private var values: Deque<UInt64>
    private var unhashed: UnhashedHistory
    /// The hashes that were asked for last. A finished snapshot or `decree trust` names one of them later, when its slot may be forgotten.
    private var answers: Deque<(slot: Slot, hash: UInt64)> = []
    /// Slots that were asked for before they were applied. Their hashes join `answers`, since the peer asks again.
    private var awaited: [Slot] = []
    private var last: Slot

    init(_ hash: UInt64, at slot: Slot, stringBytesMax: Int) {
        values = [hash]
        unhashed = UnhashedHistory(bytesMax: stringBytesMax)
        last = slot
    }

    /// `slot` has to follow the last one.
    mutating func append(_ hash: UInt64, at slot: Slot) {
        invariant(slot == last.next, "hashes are kept without a gap")
        if !awaited.isEmpty, let index = awaited.firstIndex(of: last) { _ = value(at: awaited.remove(at: index)) }
        if values.count == Self.countMax { values.removeFirst() }
        values.append(hash)
        last = slot
    }

    /// Says which checksums the hash of the last slot lacks. Call it again when some of them have been added to `hash`.
    mutating func amend(_ hash: UInt64, _ changes: [UnhashedRows.Change]) {
        values[values.count - 1] = hash
        unhashed.record(changes, at: last)
    }

    /// Frees the strings that only forgotten slots need. An idle table frees all.
    mutating func trim(isIdle: Bool) {
        if isIdle { unhashed.forgetPastVersions() }
        unhashed.forget(before: Slot(last.rawValue + 1 - UInt64(values.count)))
    }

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
