/// Finds the short pauses at which a table writes its batch, so that a person's query sees the write before it. Far from its peers, a busy
/// shard pauses in each round trip. So only a few pauses count, until a whole interval has passed without a write.
struct WritePauses {
    private static let batchesMax = 4

    private(set) var isPaused = false
    private var batchCount = 0
    private var hasWriteSinceLook = false
    private(set) var hasWriteInInterval = false

    var needsIdleInterval: Bool { batchCount > 0 }

    mutating func recordWrite() {
        isPaused = false
        hasWriteSinceLook = true
        hasWriteInInterval = true
    }

    mutating func recordBatch() { if exchange(&isPaused, with: false) { batchCount += 1 } }

    mutating func look() { isPaused = !exchange(&hasWriteSinceLook, with: false) && batchCount < Self.batchesMax }

    mutating func beginInterval() {
        hasWriteSinceLook = false
        hasWriteInInterval = false
    }

    mutating func endInterval() {
        if !hasWriteInInterval { batchCount = 0 }
        look()
    }
}
