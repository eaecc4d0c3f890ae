import DecreeRows

/// The keys that have changed recently, kept for `CLIENT TRACKING` clients that run scripts. A script's keys can't be tracked in advance,
/// because only its reply lists what it has read. This record tells which of those keys have changed since the script was sent.
struct RecentKeyChanges {
    private static let keysMax: Int = 10_000

    /// Increases with each batch of key changes. It serves as a logical clock, to tell which changes came after a script was sent.
    private var changeCounter: UInt64 = 0
    /// The value of `changeCounter` when the record was last cleared. A script that was sent before that has to assume that every key has
    /// changed.
    private var counterAtLastClear: UInt64 = 0
    /// The last change of each key: `at` is its `changeCounter`, and `writer` is the client that made it. `otherAt` is the counter of the
    /// last change that did not come from `writer`. Nil until a tracking client runs a script, which starts the recording.
    private var lastChangeByKey: [Key: (at: UInt64, writer: UInt64?, otherAt: UInt64)]?

    /// Starts recording if necessary, and returns the current `changeCounter`, to be passed to `mayHaveChanged` later. It is called before
    /// a script is sent, so that every change during the script's run has a higher counter.
    mutating func startRecordingAndGetCounter() -> UInt64 {
        if lastChangeByKey == nil { lastChangeByKey = [:] }
        return changeCounter
    }

    mutating func add(_ keys: [Key], by writer: UInt64?) {
        guard let count = lastChangeByKey?.count else { return }
        guard count + keys.count <= Self.keysMax else { return clear() }
        changeCounter += 1
        for key in keys {
            let otherAt = lastChangeByKey?[key].map { $0.writer == writer ? $0.otherAt : $0.at } ?? 0
            lastChangeByKey?[key] = (changeCounter, writer, otherAt)
        }
    }

    /// Drops the recorded changes. For scripts that are already in flight, every key then counts as changed.
    mutating func clear() {
        changeCounter += 1
        counterAtLastClear = changeCounter
        lastChangeByKey?.removeAll()
    }

    mutating func stopRecording() {
        clear()
        lastChangeByKey = nil
    }

    /// Whether the key may have changed since `changeCounter` had the value `mark`. Changes that `client` made itself do not count.
    func mayHaveChanged(_ key: Key, since mark: UInt64, for client: UInt64) -> Bool {
        counterAtLastClear > mark || lastChangeByKey?[key].map { ($0.writer == client ? $0.otherAt : $0.at) > mark } ?? false
    }
}
