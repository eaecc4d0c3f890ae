package import DecreePaxos

/// How many chunks of a snapshot may be requested and not yet stored. The window doubles as long as that makes the transfer faster. So it
/// adapts to the link, with its delay and bandwidth, and to the disk.
package struct SnapshotChunkWindow: Hashable {
    package static let chunkCountMin = 4
    package static let chunkCountMax = 32

    package private(set) var chunkCount = SnapshotChunkWindow.chunkCountMin
    /// This transfer's limit for the window, which falls after a lost chunk.
    private var chunkCountMax = SnapshotChunkWindow.chunkCountMax
    /// The offset at which the current throughput measurement starts. The disk reached it at `measurementStartedAt`, and the measurement
    /// ends at `measurementEndOffset`.
    private var measurementStartOffset: UInt64 = 0
    private var measurementStartedAt: Instant
    private var measurementEndOffset: UInt64 = 0
    private var measuredBytesPerSecond: Double = 0

    package init(at now: Instant) { measurementStartedAt = now }

    /// Records that the disk has stored the bytes below `upTo`, and doubles the window if throughput has risen by a quarter. `asked` is the
    /// offset up to which chunks have been requested.
    package mutating func recordStoredBytes(upTo: UInt64, asked: UInt64, at now: Instant) {
        guard upTo >= measurementEndOffset, upTo > measurementStartOffset else { return }
        let seconds = (now - measurementStartedAt).milliseconds / 1000
        if measurementEndOffset > 0, seconds > 0 {
            let rate = Double(upTo - measurementStartOffset) / seconds
            if rate > measuredBytesPerSecond * 1.25 { chunkCount = min(chunkCount * 2, chunkCountMax) }
            measuredBytesPerSecond = rate
        }
        measurementStartOffset = upTo
        measurementStartedAt = now
        measurementEndOffset = max(asked, upTo + 1)
    }

    /// Halves the window after a lost chunk, and keeps it from growing again. The sender may be of Decree's first release, which drops
    /// requests once more than a few are pending.
    package mutating func shrinkAfterLoss() {
        chunkCountMax = max(Self.chunkCountMin, chunkCount / 2)
        chunkCount = chunkCountMax
    }
}
