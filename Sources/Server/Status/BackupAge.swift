/// A backup's age: the time since the last write that it surely has. One node's clock dates the backup, and another may compute the age.
package struct BackupAge: Hashable, Sendable {
    /// The largest difference between correct clocks.
    private static let skewMillisecondsMax: UInt64 = 60_000

    package let milliseconds: UInt64

    /// Returns nil if the backup's time is in the future. One of the clocks is then wrong, and an age of zero would silence the alert until
    /// that time.
    package init?(until time: UInt64, now: UInt64) {
        guard time <= now + Self.skewMillisecondsMax else { return nil }
        milliseconds = now - min(time, now)
    }
}

extension ClusterStatus {
    /// The median of the nodes' backup ages, so that one wrong clock does not count. Of two middle values it is the older one.
    package var backupAgeSeconds: Int64? {
        let ages = nodes.compactMap { $0.status?.backupAgeSeconds }.sorted()
        return ages.isEmpty ? nil : ages[ages.count / 2]
    }

    /// The reachable nodes that may timestamp a backup, best first: the one with the median clock, and then those with slower clocks. A
    /// slow clock is harmless, since it only makes the backup look older.
    package var backupClockCandidates: [Answer] {
        let byClock = nodes.filter { $0.status?.clockMilliseconds != nil }.sorted {
            $0.status?.clockMilliseconds ?? 0 > $1.status?.clockMilliseconds ?? 0
        }
        return Array(byClock.dropFirst(byClock.count / 2))
    }
}
