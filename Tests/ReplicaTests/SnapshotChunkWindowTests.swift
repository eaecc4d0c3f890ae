import DecreePaxos
import DecreeReplica
import Testing

@Suite("A transfer's window follows the link")
struct SnapshotChunkWindowTests {
    private static let size = 256 << 10

    /// The window after ten full windows were transferred. `time` gives the duration for each window size.
    private func window(_ time: (Int) -> TimeSpan) -> Int {
        var now = Instant.zero
        var window = SnapshotChunkWindow(at: now)
        var stored: UInt64 = 0
        for _ in 0..<10 {
            let asked = stored + UInt64(window.chunkCount * Self.size)
            window.recordStoredBytes(upTo: stored + 1, asked: asked, at: now)
            now = now + time(window.chunkCount)
            stored = asked
            window.recordStoredBytes(upTo: stored, asked: stored + UInt64(window.chunkCount * Self.size), at: now)
        }
        return window.chunkCount
    }

    @Test func windowGrowsOnAHighLatencyLink() {
        #expect(window { _ in .milliseconds(200) } == SnapshotChunkWindow.chunkCountMax)
    }

    @Test func windowStaysSmallOnALowBandwidthLink() {
        #expect(window { chunks in .milliseconds(1 + 50 * Int64(chunks)) } <= 2 * SnapshotChunkWindow.chunkCountMin)
    }

    @Test func windowHalvesAfterALoss() {
        var now = Instant.zero
        var window = SnapshotChunkWindow(at: now)
        for round in 1...9 as ClosedRange<UInt64> {
            now = now + .milliseconds(200)
            window.recordStoredBytes(upTo: round * 100, asked: round * 100 + 50, at: now)
        }
        let before = window.chunkCount
        window.shrinkAfterLoss()
        #expect(window.chunkCount == max(SnapshotChunkWindow.chunkCountMin, before / 2))
    }
}
