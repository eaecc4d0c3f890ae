import DecreeCommands
import DecreeReplica
import DecreeRows

/// Finds the rows that expire next. Only the leader's table does this.
extension OverlaidRows {
    /// The earliest expiry time in the expiry queue, or nil if the queue is empty or not loaded. It can be too early, since that row's TTL
    /// may have changed since it was queued.
    var nextExpiryTime: UInt64? { memory.expiryQueue?.first?.position.expiresAt }

    var isExpiryLagging: Bool { memory.expiryQueue?.expiryWorkDebt ?? 0 > 0 }

    /// Whether the expiry queue proves that no row has expired at `time`. It returns false when in doubt.
    func isNothingExpired(at time: UInt64) -> Bool {
        // Give up if a row was popped from the queue but its deletion is not applied yet, since that expired row is still in the table.
        guard let queue = memory.expiryQueue, queue.latestPoppedExpiryTime <= memory.logTimeMilliseconds else { return false }
        return queue.first.map { $0.position.expiresAt > time } ?? !queue.needsMoreRowsLoaded
    }

    mutating func addExpiryWorkDebt(_ work: Int) {
        let now = time
        memory.expiryQueue?.addExpiryWorkDebt(work, at: now)
    }

    mutating func discardExpiryQueue() { memory.expiryQueue = nil }

    /// Pops keys that have expired at `time` from the expiry queue, for the leader to remove, and counts the expired fields of each hash.
    /// It stops once the cost of removing them reaches the queue's `expiryWorkDebt` plus `extraWork`.
    mutating func takeExpiredKeys(at time: UInt64, extraWork: Int) throws -> (keys: [Key], fieldCounts: [Key: Int]) {
        var queue = memory.expiryQueue ?? ExpiryQueue()
        memory.expiryQueue = nil
        var keys: [Key] = []
        var fieldCounts: [Key: Int] = [:]
        var taken: ExpiringRow.Position?
        var workLeft = max(queue.expiryWorkDebt, 0) + extraWork
        while true {
            if queue.needsMoreRowsLoaded { queue.addLoadedRows(try loadExpiringRows(after: queue.loadedUpTo)) }
            guard let next = queue.first else { break }
            // Skip duplicates and outdated rows, since each write of a key adds it to the queue again.
            if next.position != taken, isUnchangedSinceQueued(next) {
                guard next.position.expiresAt <= time, workLeft > 0 else { break }
                if next.isHashCollection {
                    let count: Int = try expiredFieldCount(
                        of: next.key, at: time,
                        limit: max(workLeft / KeyRemovalCost.costPerHashField, KeyRemovalCost.hashFieldsPerLogEntryMax))
                    if count > 0 { fieldCounts[next.key] = count }
                    workLeft -= count * KeyRemovalCost.costPerHashField
                }
                keys.append(next.key)
                taken = next.position
                workLeft -= KeyRemovalCost.cost(toRemove: next.key)
                queue.latestPoppedExpiryTime = max(queue.latestPoppedExpiryTime, next.position.expiresAt)
            }
            _ = queue.popFirst()
        }
        // A hash's expired fields are removed in large groups, which can exceed the work that was due. While expired keys remain, carry
        // that excess over as a negative debt.
        queue.expiryWorkDebt = workLeft > 0 ? 0 : min(queue.expiryWorkDebt, extraWork == 0 ? workLeft : 0)
        memory.expiryQueue = queue
        return (keys, fieldCounts)
    }

    /// Returns the rows that follow `place` in the order of expiry, merged from the file and from the changes in memory.
    private func loadExpiringRows(after place: ExpiringRow.Position) throws -> [ExpiringRow] {
        let limit = ExpiryQueue.fileRowsPerLoadMax
        let page = memory.hasAllRowsInMemory ? [] : try fileReader.statementsForLookUp().expiringRows(after: place, limit: limit)
        let end = page.count < limit ? ExpiringRow.Position.last : page[page.count - 1].position
        var found = Set(page.map(\.position))
        var rows = page
        for layer in inMemoryChangeSets where layer.hasExpiringRows {
            for (key, row) in layer.writtenRows {
                guard let expiresAt = row.expiresAt else { continue }
                let own = ExpiringRow.Position(expiresAt: expiresAt, rowID: row.id)
                if own > place, own <= end, found.insert(own).inserted {
                    rows.append(ExpiringRow(position: own, key: key, isHashCollection: row.kind == .hash))
                }
            }
        }
        rows.sort()
        return Array(rows.prefix(ExpiryQueue.fileAndMemoryRowsPerLoadMax))
    }

    /// Whether a row from the expiry queue still has the same id and expiry time. If the key is not in memory, it has not changed since it
    /// was read from the file.
    private func isUnchangedSinceQueued(_ row: ExpiringRow) -> Bool {
        guard case .known(let current) = lookUpInMemory(HashedKey(row.key)) else { return true }
        return current?.id == row.position.rowID && current?.expiresAt == row.position.expiresAt
    }
}
