package import DecreePaxos

/// Decides how a peer that lacks a part of the log catches up more cheaply: by the log, or by a snapshot of the table.
package struct CatchUpCostModel: Hashable {
    /// A peer that lacks fewer bytes of the log than this always gets the log, since making a snapshot is costly for the sender too.
    package static let lagBytesThatJustifySnapshot: UInt64 = 64 << 20

    /// The number of recently read log entries. With `sampledEntryBytes`, it gives their average size. Both are halved now and then, so
    /// that old entries weigh less.
    private var sampledEntryCount: UInt64 = 0
    private var sampledEntryBytes: UInt64 = 0
    /// The newest snapshot that has been made. Nil if there is none yet, or if the last attempt to make one failed.
    private var newestSnapshot: SnapshotDescriptor?

    package init() {}

    package mutating func recordEntrySizes(_ rows: [SlottedEntry]) {
        sampledEntryCount += UInt64(rows.count)
        sampledEntryBytes += rows.reduce(0) { $0 + UInt64($1.entry.byteCount) }
        if sampledEntryCount > 1 << 16 {
            sampledEntryCount /= 2
            sampledEntryBytes /= 2
        }
    }

    /// Records the newest snapshot. `offer` is nil if none could be made, and peers then get the log.
    package mutating func recordSnapshot(_ offer: SnapshotDescriptor?) { newestSnapshot = offer }

    package enum Method: Hashable {
        case sendLog
        case sendSnapshot
        case sendLogUntilSnapshotSizeIsKnown
    }

    /// Returns the cheaper way to catch up for a peer that lacks all slots from `from` to `through`.
    package func cheaperMethod(from: Slot, through: Slot, tableBytes: Int = 0) -> Method {
        guard sampledEntryCount > 0 else { return .sendLog }
        let (product, overflows) = UInt64(max(0, from.distance(to: through) + 1)).multipliedReportingOverflow(
            by: sampledEntryBytes / sampledEntryCount)
        let logBytes = overflows ? .max : product
        guard logBytes >= Self.lagBytesThatJustifySnapshot, logBytes / 2 > tableBytes else { return .sendLog }
        // Compare only with a snapshot at `from` or later. An older one would not help the peer, and the table may have grown since.
        guard let offer = newestSnapshot, offer.slot >= from else { return .sendLogUntilSnapshotSizeIsKnown }
        return logBytes / 2 > offer.byteCount ? .sendSnapshot : .sendLog
    }
}
