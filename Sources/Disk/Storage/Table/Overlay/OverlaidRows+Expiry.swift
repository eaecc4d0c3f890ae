import DecreeCommands
import DecreeReplica
import DecreeRows

/// Finds the rows that expire next. Only the leader's table does this.
extension OverlaidRows {
    /// The earliest expiry time in the queue, or nil if the queue is empty or not loaded. The row may have changed since, and expire later.
    var nextExpiry: UInt64? { memory.expiring?.first?.place.expiresAt }

    var hasExpiryDebt: Bool { memory.expiring?.debt ?? 0 > 0 }

    /// Whether the queue proves that no row has expired at `time`. It returns false when in doubt.
    func isNothingExpired(at time: UInt64) -> Bool {
        // Rows that have left the queue stay in the table until the entry that deletes them is applied. Until then the queue proves
        // nothing.
        guard let queue = memory.expiring, queue.takenUpTo <= memory.time else { return false }
        return queue.first.map { $0.place.expiresAt > time } ?? !queue.needsLoad
    }

    mutating func chargeExpiry(_ work: Int) {
        let now: UInt64 = time
        memory.expiring?.charge(work, at: now)
    }

    mutating func forgetExpiring() { memory.expiring = nil }

    /// Pops keys that have expired at `time`, as many as the queue's debt plus `extraWork` pay for. It also returns how many fields of each
    /// hash are due.
    mutating func takeExpired(at time: UInt64, extraWork: Int) throws -> (keys: [Key], fieldCounts: [Key: Int]) {
        var queue = memory.expiring ?? ExpiryQueue()
        memory.expiring = nil
        var keys: [Key] = []
        var fieldCounts: [Key: Int] = [:]
        var taken: ExpiringRow.Place?
        var workLeft: Int = max(queue.debt, 0) + extraWork
        while true {
            if queue.needsLoad { queue.loads(try expiring(after: queue.loadedUpTo)) }
            guard let next = queue.first else { break }
            // Skip duplicates and outdated rows, since each write of a key adds it to the queue again.
            if next.place != taken, isCurrent(next) {
                guard next.place.expiresAt <= time, workLeft > 0 else { break }
                if next.isHash {
                    let count: Int = try dueFieldCount(
                        of: next.key, at: time, limit: max(workLeft / ExpiryWork.ofField, ExpiryWork.fieldsOfEntry))
                    if count > 0 { fieldCounts[next.key] = count }
                    workLeft -= count * ExpiryWork.ofField
                }
                keys.append(next.key)
                taken = next.place
                workLeft -= ExpiryWork.of(next.key)
                queue.takenUpTo = max(queue.takenUpTo, next.place.expiresAt)
            }
            _ = queue.popFirst()
        }
        // A hash hands out a whole entry's worth of fields, which may exceed a small debt. Keep the excess as a credit while expired keys
        // remain.
        queue.debt = workLeft > 0 ? 0 : min(queue.debt, extraWork == 0 ? workLeft : 0)
        memory.expiring = queue
        return (keys, fieldCounts)
    }

    /// Returns the rows that expire next after `place`, merged from the file and from the changes in memory.
    private func expiring(after place: ExpiringRow.Place) throws -> [ExpiringRow] {
        let limit = ExpiryQueue.loadMax
        let page = memory.hidesFile ? [] : try stored.opened().expiring(after: place, limit: limit)
        let end = page.count < limit ? ExpiringRow.Place.last : page[page.count - 1].place
        var found = Set(page.map(\.place))
        var rows = page
        for layer in layers where layer.hasExpiring {
            for (key, row) in layer.rows {
                guard let expiresAt = row.expiresAt else { continue }
                let own = ExpiringRow.Place(expiresAt: expiresAt, id: row.id)
                if own > place, own <= end, found.insert(own).inserted {
                    rows.append(ExpiringRow(place: own, key: key, isHash: row.kind == .hash))
                }
            }
        }
        rows.sort()
        return Array(rows.prefix(ExpiryQueue.heldLoadMax))
    }

    /// Whether a queued row still has its id and its expiry time. A row that memory does not know is unchanged since it was read from the
    /// file.
    private func isCurrent(_ row: ExpiringRow) -> Bool {
        guard case .known(let current) = resident(HashedKey(row.key)) else { return true }
        return current?.id == row.place.id && current?.expiresAt == row.place.expiresAt
    }
}
