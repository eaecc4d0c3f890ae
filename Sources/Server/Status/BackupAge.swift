/// How old the writes may be that a backup lacks. One node's clock has dated the backup, and another one's may read that date.
package struct BackupAge: Hashable, Sendable {
    /// Clocks that are right differ by less.
    private static let skewMillisecondsMax: UInt64 = 60_000

    package let milliseconds: UInt64

    /// Nil if the backup lies in the future. One of the clocks is wrong then, and an age of zero would silence the alert until it is past.
    package init?(until time: UInt64, now: UInt64) {
        guard time <= now + Self.skewMillisecondsMax else { return nil }
        milliseconds = now - min(time, now)
    }
}

extension ClusterStatus {
    /// The median, so that one wrong clock does not count. Of two, it is the older age.
    package var backupAgeSeconds: Int64? {
        let ages = nodes.compactMap { $0.status?.backupAgeSeconds }.sorted()
        return ages.isEmpty ? nil : ages[ages.count / 2]
    }

    /// The nodes that answer, in the order in which they should date a backup: the one with the median clock, and then those behind it. A
    /// clock that is behind only makes the backup look older.
    package var nodesThatDateBackups: [Answer] {
        let byClock = nodes.filter { $0.status?.clockMilliseconds != nil }.sorted {
            $0.status?.clockMilliseconds ?? 0 > $1.status?.clockMilliseconds ?? 0
        }
        return Array(byClock.dropFirst(byClock.count / 2))
    }
}
