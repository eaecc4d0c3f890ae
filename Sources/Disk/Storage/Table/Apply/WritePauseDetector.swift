/// Detects short pauses in a table's writes. The table writes a batch at such a pause, so that a user's SQL query sees the preceding write.
/// But a busy shard with distant peers pauses in every round trip. So after `pauseTriggeredBatchesMax` such batches, pauses are ignored
/// until a whole interval of the batch timer has passed without a write.
struct WritePauseDetector {
    private static let pauseTriggeredBatchesMax = 4

    private(set) var haveWritesPaused = false
    private var pauseTriggeredBatchCount = 0
    private var sawWriteSincePauseCheck = false
    private(set) var sawWriteInCurrentInterval = false

    /// Whether the batch timer has to keep running although nothing is written. Only a timer interval without writes resets
    /// `pauseTriggeredBatchCount`.
    var needsTimerWhileIdle: Bool { pauseTriggeredBatchCount > 0 }

    mutating func recordWrite() {
        haveWritesPaused = false
        sawWriteSincePauseCheck = true
        sawWriteInCurrentInterval = true
    }

    mutating func recordBatchWrite() { if exchange(&haveWritesPaused, with: false) { pauseTriggeredBatchCount += 1 } }

    mutating func checkForPause() {
        haveWritesPaused = !exchange(&sawWriteSincePauseCheck, with: false) && pauseTriggeredBatchCount < Self.pauseTriggeredBatchesMax
    }

    mutating func beginTimerInterval() {
        sawWriteSincePauseCheck = false
        sawWriteInCurrentInterval = false
    }

    mutating func endTimerInterval() {
        if !sawWriteInCurrentInterval { pauseTriggeredBatchCount = 0 }
        checkForPause()
    }
}
