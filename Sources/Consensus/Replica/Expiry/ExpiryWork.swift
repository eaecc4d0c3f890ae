package import DecreeRows

/// Measures the removal of expired keys and fields. The unit is one short key (docs/internals/expiry.md).
///
/// While expired keys wait, each write of a TTL causes a debt. The leader pays it with removals, which enter the log ahead of later writes.
/// So no load makes keys faster than they are removed, whatever the distance.
package enum ExpiryWork {
    /// The keys of one entry delay other commands by a few milliseconds.
    package static let keysOfEntry: Int = 128
    /// The usual work limit of an entry allows this many fields.
    package static let fieldsOfEntry: Int = 300
    package static let ofField: Int = 4
    /// A write owes more than its own removal, so that a backlog shrinks.
    package static let debtFactor: Int = 2
    private static let keyBytesOfUnit: Int = 256

    package static func of(_ key: Key) -> Int { 1 + key.count / keyBytesOfUnit }

    /// Divides expired keys among entries. A hash with many expired fields stands in several.
    static func entries(of keys: [Key], fieldCounts: [Key: Int]) -> [[Key]] {
        var entries: [[Key]] = []
        var fieldBudget: Int = 0
        for key in keys {
            var fieldsLeft: Int = fieldCounts[key] ?? 0
            repeat {
                let count: Int = min(fieldsLeft, fieldsOfEntry)
                if count > fieldBudget || entries.last?.count ?? keysOfEntry == keysOfEntry {
                    entries.append([])
                    fieldBudget = fieldsOfEntry
                }
                entries[entries.count - 1].append(key)
                fieldBudget -= count
                fieldsLeft -= count
            } while fieldsLeft > 0
        }
        return entries
    }
}
