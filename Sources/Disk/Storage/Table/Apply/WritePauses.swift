/// Detects short pauses in the writes. The table writes a batch to its file at such a pause, so that a person's SQL query sees the
/// preceding write. But a busy shard that is far from its peers pauses in each round trip. So only `pauseTriggeredBatchesMax` pauses
/// trigger a batch, until a whole interval of the batch timer has passed without a write.
struct WritePauses {
    private static let batchesMax = 4

    private(set) var isPaused = false
    private var batchCount = 0
    private var hasWriteSinceCheck = false
    private(set) var hasWriteInInterval = false

    /// Whether the batch timer has to keep running although nothing is written. Only a timer interval without writes resets
    /// `pauseTriggeredBatchCount`.
    var needsIdleInterval: Bool { batchCount > 0 }

    mutating func recordWrite() {
        isPaused = false
        hasWriteSinceCheck = true
        hasWriteInInterval = true
    }

    mutating func recordBatch() { if exchange(&isPaused, with: false) { batchCount += 1 } }

    mutating func checkForPause() { isPaused = !exchange(&hasWriteSinceCheck, with: false) && batchCount < Self.batchesMax }

    mutating func beginInterval() {
        hasWriteSinceCheck = false
        hasWriteInInterval = false
    }

    mutating func endInterval() {
        if !hasWriteInInterval { batchCount = 0 }
        checkForPause()
    }
}
