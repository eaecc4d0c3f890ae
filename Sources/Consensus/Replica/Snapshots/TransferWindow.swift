package import DecreePaxos

/// How many chunks of a snapshot may be requested and not yet stored. The window doubles as long as that makes the transfer faster. So it
/// adapts to the link, with its delay and bandwidth, and to the disk.
package struct TransferWindow: Hashable {
    package static let least = 4
    package static let most = 32

    package private(set) var chunks = TransferWindow.least
    /// This transfer's limit for the window, which falls after a lost chunk.
    private var most = TransferWindow.most
    /// The current measurement of throughput runs from `startOffset`, which was stored at `startedAt`, to `endOffset`.
    private var start: UInt64 = 0
    private var startedAt: Instant
    private var end: UInt64 = 0
    /// The result of the last measurement.
    private var bytesPerSecond: Double = 0

    package init(at now: Instant) { startedAt = now }

    /// Records that the disk has stored the bytes below `upTo`, and doubles the window if throughput has risen by a quarter. `asked` is the
    /// offset up to which chunks have been requested.
    package mutating func stored(upTo: UInt64, asked: UInt64, at now: Instant) {
        guard upTo >= end, upTo > start else { return }
        let seconds = (now - startedAt).milliseconds / 1000
        if end > 0, seconds > 0 {
            let rate = Double(upTo - start) / seconds
            if rate > bytesPerSecond * 1.25 { chunks = min(chunks * 2, most) }
            bytesPerSecond = rate
        }
        start = upTo
        startedAt = now
        end = max(asked, upTo + 1)
    }

    /// Halves the window after a lost chunk, and keeps it from growing again: a peer of the first release drops requests beyond a few
    /// chunks.
    package mutating func missed() {
        most = max(Self.least, chunks / 2)
        chunks = most
    }
}
