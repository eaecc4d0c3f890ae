import DecreeRows

/// The keys that have changed lately. Which keys a script reads is known only with its reply, and by then they may have changed.
struct RecentChanges {
    private static let keysMax: Int = 10_000

    /// Counts the changes.
    private var clock: UInt64 = 0
    /// The changes up to this one are forgotten.
    private var forgotten: UInt64 = 0
    /// Each key's last change, and the last one by another writer than that. Nil until a script needs them.
    private var changes: [Key: (at: UInt64, writer: UInt64?, otherAt: UInt64)]?

    /// Call it before the script is sent.
    mutating func mark() -> UInt64 {
        if changes == nil { changes = [:] }
        return clock
    }

    mutating func add(_ keys: [Key], by writer: UInt64?) {
        guard let count = changes?.count else { return }
        guard count + keys.count <= Self.keysMax else { return forget() }
        clock += 1
        for key in keys {
            let otherAt: UInt64 = changes?[key].map { $0.writer == writer ? $0.otherAt : $0.at } ?? 0
            changes?[key] = (clock, writer, otherAt)
        }
    }

    /// Any key may have changed.
    mutating func forget() {
        clock += 1
        forgotten = clock
        changes?.removeAll()
    }

    mutating func stop() {
        forget()
        changes = nil
    }

    /// The client's own change does not count if it has been noted as such.
    func mayHaveChanged(_ key: Key, since mark: UInt64, for client: UInt64) -> Bool {
        forgotten > mark || changes?[key].map { ($0.writer == client ? $0.otherAt : $0.at) > mark } ?? false
    }
}
