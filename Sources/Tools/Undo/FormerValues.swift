import DecreeImport
import DecreeRows

/// For each key that the chosen commands changed: its value before the first of them, and whether another command has written it since. A
/// key's changes must be reported in order.
final class FormerValues {
    struct Value {
        /// The value's offset in the spool. Nil if the key did not exist.
        fileprivate let offset: UInt64?
        fileprivate let hasTTL: Bool
        fileprivate var isWrittenSince = false

        var isAbsent: Bool { offset == nil }
    }

    private let spool: ValueSpool
    private var values: [Key: Value] = [:]

    init(_ spool: ValueSpool) { self.spool = spool }

    var isEmpty: Bool { values.isEmpty }
    var keys: [Key] { Array(values.keys) }

    func contains(_ key: Key) -> Bool { values[key] != nil }
    func isWrittenSince(_ key: Key) -> Bool { values[key]?.isWrittenSince ?? false }

    /// The key's former value. Nil if the key did not exist, or would have expired by `now`.
    func value(of key: Key, now: Int64) throws -> SavedValue? {
        try values[key]?.offset.flatMap { try spool.value(of: key, at: $0, now: now) }
    }

    /// Writes the key's current value to the spool, and returns a reference to it. Pass that to `add` to record it as the former value.
    func save(_ key: Key, in rows: any ReadableRows) throws -> Value {
        let saved = try spool.add(key, in: rows)
        return Value(offset: saved?.offset, hasTTL: saved?.hasTTL ?? false)
    }

    func add(_ value: Value, of key: Key) { values[key] = value }

    func markAsWritten(_ key: Key) { values[key]?.isWrittenSince = true }

    /// Marks the affected keys, and returns whether any was newly marked. With `onlyWithTTL`, skips keys whose former value never expires.
    @discardableResult func markAsWritten(onlyWithTTL: Bool = false, where isAffected: (Key) -> Bool) -> Bool {
        let keys = values.compactMap { !$1.isWrittenSince && ($1.hasTTL || !onlyWithTTL) && isAffected($0) ? $0 : nil }
        keys.forEach(markAsWritten)
        return !keys.isEmpty
    }
}
