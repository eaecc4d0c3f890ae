import DecreeRows

/// The keys that have changed lately, kept for tracking clients that run scripts. Which keys a script reads is known only with its reply,
/// and this tells whether they have changed since the script was sent.
struct RecentChanges {
    private static let keysMax: Int = 10_000

    /// A logical clock that advances with each batch of changes.
    private var clock: UInt64 = 0
    /// The changes up to this value of `clock` are no longer recorded, so any key may have changed before it.
    private var forgottenUpTo: UInt64 = 0
    /// For each key, when it last changed and by which client, and when a different writer last changed it. Nil, and not maintained, until
    /// a script needs it.
    private var changes: [Key: (at: UInt64, writer: UInt64?, otherAt: UInt64)]?

    /// Starts recording if necessary, and returns the current time for `mayHaveChanged`. A script takes its mark before it is sent, so that
    /// all changes during its run come after it.
    mutating func takeMark() -> UInt64 {
        if changes == nil { changes = [:] }
        return clock
    }

    mutating func add(_ keys: [Key], by writer: UInt64?) {
        guard let count = changes?.count else { return }
        guard count + keys.count <= Self.keysMax else { return forgetAll() }
        clock += 1
        for key in keys {
            let otherAt: UInt64 = changes?[key].map { $0.writer == writer ? $0.otherAt : $0.at } ?? 0
            changes?[key] = (clock, writer, otherAt)
        }
    }

    /// Drops the recorded changes. For all earlier marks, every key then counts as changed.
    mutating func forgetAll() {
        clock += 1
        forgottenUpTo = clock
        changes?.removeAll()
    }

    mutating func stopRecording() {
        forgetAll()
        changes = nil
    }

    /// Whether the key may have changed since `mark`. A change that was recorded with `client` as its writer does not count.
    func mayHaveChanged(_ key: Key, since mark: UInt64, for client: UInt64) -> Bool {
        forgottenUpTo > mark || changes?[key].map { ($0.writer == client ? $0.otherAt : $0.at) > mark } ?? false
    }
}
