import SQLite

/// Which rows expire next. Only a leader asks.
extension OverlaidRows {
    /// When the next row expires; nil if none does, or if the queue is not loaded. The row may have changed since, and expire later.
    var nextExpiry: UInt64? { memory.expiring?.first?.place.expiresAt }

    /// Also false if that is unknown.
    func isNothingExpired(at time: UInt64) -> Bool {
        // Rows that have left the queue are there until the entry that deletes them is applied.
        guard let queue = memory.expiring, queue.takenUpTo <= memory.time else { return false }
        return queue.first.map { $0.place.expiresAt > time } ?? !queue.needsLoad
    }

    mutating func forgetExpiring() { memory.expiring = nil }

    /// Takes keys that have expired at `time` out of the queue, at most `limit`.
    mutating func takeExpired(at time: UInt64, limit: Int) throws -> [[UInt8]] {
        var queue = memory.expiring ?? ExpiryQueue()
        memory.expiring = nil
        var keys: [[UInt8]] = []
        while true {
            if queue.needsLoad { queue.loads(try expiring(after: queue.loadedUpTo)) }
            guard let next = queue.first else { break }
            if isCurrent(next) {
                guard next.place.expiresAt <= time, keys.count < limit else { break }
                keys.append(next.key)
                queue.takenUpTo = max(queue.takenUpTo, next.place.expiresAt)
            }
            _ = queue.popFirst()
        }
        memory.expiring = queue
        return keys
    }

    /// Merges the rows of the file with those in memory.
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
                if own > place, own <= end, found.insert(own).inserted { rows.append(ExpiringRow(place: own, key: key)) }
            }
        }
        rows.sort()
        return page.count < limit ? rows : Array(rows.prefix(limit))
    }

    /// What no layer changes is as it was read from the file.
    private func isCurrent(_ row: ExpiringRow) -> Bool {
        guard let current = held(HashedKey(row.key)) else { return !memory.hidesFile }
        return current?.id == row.place.id && current?.expiresAt == row.place.expiresAt
    }
}
