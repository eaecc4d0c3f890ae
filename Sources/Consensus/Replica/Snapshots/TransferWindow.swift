package import DecreePaxos

/// How many pieces of a transfer may be requested and not yet stored. The window doubles as long as that makes the transfer faster. So it
/// adapts to the link, with its delay and bandwidth, and to the disk.
package struct TransferWindow: Hashable {
    package static let least = 4
    package static let most = 32

    package private(set) var chunks = TransferWindow.least
    private var most = TransferWindow.most
    /// The current measurement runs from byte `start`, which was stored at `startedAt`, to byte `end`.
    private var start: UInt64 = 0
    private var startedAt: Instant
    private var end: UInt64 = 0
    /// The result of the last measurement.
    private var bytesPerSecond: Double = 0

    package init(at now: Instant) { startedAt = now }

    /// `asked`: the end of what has been requested so far.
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

    /// Something was lost, so the window shrinks. A peer of the first release drops requests beyond a few pieces.
    package mutating func missed() {
        most = max(Self.least, chunks / 2)
        chunks = most
    }
}
