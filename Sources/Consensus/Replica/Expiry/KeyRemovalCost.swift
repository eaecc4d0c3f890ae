package import DecreeRows

/// Measures the cost of removing expired keys and hash fields. One unit is the removal of one short key (docs/internals/expiry.md).
///
/// While expired keys await removal, each write that sets a TTL obliges the leader to remove some of them (the write's *debt*). Those
/// removals enter the log ahead of later writes. So clients can't create expiring keys faster than they are removed, even if the round trip
/// to the quorum is long.
package enum KeyRemovalCost {
    /// The most keys that one log entry removes. Applying such an entry delays other commands by a few milliseconds.
    package static let keysPerLogEntryMax: Int = 128
    /// The most hash fields that one log entry removes. This many can be applied in one go, within an entry's usual work limit.
    package static let hashFieldsPerLogEntryMax: Int = 300
    package static let costPerHashField: Int = 4
    /// While expired keys await removal, the leader removes this many keys for each key of the same size that a client gives a TTL. It is
    /// above 1, so that the backlog shrinks.
    package static let removalsPerTTLWrite: Int = 2
    private static let keyBytesPerCostUnit: Int = 256

    package static func cost(toRemove key: Key) -> Int { 1 + key.count / keyBytesPerCostUnit }

    /// Divides expired keys among the log entries that will remove them. A hash with many expired fields appears in several entries.
    static func splitIntoLogEntries(_ keys: [Key], fieldCounts: [Key: Int]) -> [[Key]] {
        var entries: [[Key]] = []
        var fieldBudget = 0
        for key in keys {
            var fieldsLeft = fieldCounts[key] ?? 0
            repeat {
                let count = min(fieldsLeft, hashFieldsPerLogEntryMax)
                if count > fieldBudget || entries.last?.count ?? keysPerLogEntryMax == keysPerLogEntryMax {
                    entries.append([])
                    fieldBudget = hashFieldsPerLogEntryMax
                }
                entries[entries.count - 1].append(key)
                fieldBudget -= count
                fieldsLeft -= count
            } while fieldsLeft > 0
        }
        return entries
    }
}
