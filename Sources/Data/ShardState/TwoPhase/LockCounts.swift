import DecreeInvariants
import DecreeRows

/// The locks of a shard's transactions, counted by key. So the cost of checking a command depends on its own keys, and not on the number of
/// open transactions.
struct LockCounts: Sendable {
    private var readWriteSets: [TransactionID: ReadWriteSet] = [:]
    private var readLockCounts: [Key: Int] = [:]
    private var writeLockCounts: [Key: Int] = [:]
    /// The transactions that lock whole databases, which the counts by key do not cover.
    private var wholeDatabaseLockers: Set<TransactionID> = []

    var isEmpty: Bool { readWriteSets.isEmpty }

    mutating func add(_ readWriteSet: ReadWriteSet, of id: TransactionID) {
        guard readWriteSet != ReadWriteSet() else { return }
        invariant(readWriteSets[id] == nil, "a transaction has one set of locks")
        readWriteSets[id] = readWriteSet
        if !readWriteSet.hasOnlyNamedKeys { wholeDatabaseLockers.insert(id) }
        adjustCounts(readWriteSet, by: 1)
    }

    mutating func remove(of id: TransactionID) {
        guard let readWriteSet = readWriteSets.removeValue(forKey: id) else { return }
        wholeDatabaseLockers.remove(id)
        adjustCounts(readWriteSet, by: -1)
        invariant(
            !isEmpty || readLockCounts.isEmpty && writeLockCounts.isEmpty && wholeDatabaseLockers.isEmpty,
            "no lock outlives its transaction")
    }

    private mutating func adjustCounts(_ readWriteSet: ReadWriteSet, by change: Int) {
        func count(_ keys: KeySet, in counts: inout [Key: Int]) {
            for key in keys {
                let count = (counts[key] ?? 0) + change
                invariant(count >= 0, "a lock is released once")
                counts[key] = count == 0 ? nil : count
            }
        }
        count(readWriteSet.reads, in: &readLockCounts)
        count(readWriteSet.writes, in: &writeLockCounts)
    }

    func overlaps(_ readWriteSet: ReadWriteSet) -> Bool {
        guard !isEmpty else { return false }
        guard readWriteSet.hasOnlyNamedKeys else { return readWriteSets.values.contains(where: readWriteSet.overlaps) }
        return readWriteSet.writes.contains(where: isUsing) || readWriteSet.reads.contains(where: write)
    }

    func isUsing(_ key: Key) -> Bool {
        writeLockCounts[key] != nil || readLockCounts[key] != nil || wholeDatabaseLockers.contains { readWriteSets[$0]?.uses(key) ?? false }
    }

    func write(_ key: Key) -> Bool {
        writeLockCounts[key] != nil || wholeDatabaseLockers.contains { readWriteSets[$0]?.writes(key) ?? false }
    }

    func isUsing(_ range: KeyBounds) -> Bool { readWriteSets.values.contains { $0.uses(range) } }
}
