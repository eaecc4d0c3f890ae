import DecreeInvariants
import DecreeRows

/// The locks of a shard's transactions, so that a command's check costs as much as its own keys, however many transactions are open.
struct LockCounts: Sendable {
    private var footprints: [TransactionID: Footprint] = [:]
    private var readers: [Key: Int] = [:]
    private var writers: [Key: Int] = [:]
    /// Those that lock whole databases. The counts do not say everything about them.
    private var wide: Set<TransactionID> = []

    var isEmpty: Bool { footprints.isEmpty }

    mutating func add(_ footprint: Footprint, of id: TransactionID) {
        guard footprint != Footprint() else { return }
        invariant(footprints[id] == nil, "a transaction has one set of locks")
        footprints[id] = footprint
        if !footprint.namesAllKeys { wide.insert(id) }
        count(footprint, by: 1)
    }

    mutating func remove(of id: TransactionID) {
        guard let footprint = footprints.removeValue(forKey: id) else { return }
        wide.remove(id)
        count(footprint, by: -1)
        invariant(!isEmpty || readers.isEmpty && writers.isEmpty && wide.isEmpty, "no lock outlives its transaction")
    }

    private mutating func count(_ footprint: Footprint, by change: Int) {
        func count(_ keys: KeySet, in counts: inout [Key: Int]) {
            for key in keys {
                let count: Int = (counts[key] ?? 0) + change
                invariant(count >= 0, "a lock is released once")
                counts[key] = count == 0 ? nil : count
            }
        }
        count(footprint.reads, in: &readers)
        count(footprint.writes, in: &writers)
    }

    func overlap(_ footprint: Footprint) -> Bool {
        guard !isEmpty else { return false }
        guard footprint.namesAllKeys else { return footprints.values.contains(where: footprint.overlaps) }
        return footprint.writes.contains(where: use) || footprint.reads.contains(where: write)
    }

    func use(_ key: Key) -> Bool { writers[key] != nil || readers[key] != nil || wide.contains { footprints[$0]?.uses(key) ?? false } }

    func write(_ key: Key) -> Bool { writers[key] != nil || wide.contains { footprints[$0]?.writes(key) ?? false } }

    func use(_ range: KeyBounds) -> Bool { footprints.values.contains { $0.uses(range) } }
}
