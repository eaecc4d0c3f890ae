package import DecreeRows

/// Rows that a transfer has expected, and has not found. They may have expired between two of its reads, so only the table can tell whether
/// it has lost them.
package enum MissingRows: Hashable, Sendable {
    /// A scan of `count` rows with ids above `after` has listed these keys.
    case keys(Set<Key>, after: UInt64, count: Int)
    /// The elements of this key's collection do not add up to the hash in its row.
    case elements(of: Key)
}

extension [Element] {
    /// The part of `Collection.hash` that these elements make up.
    package var checksumSum: UInt64 { reduce(0) { $0 &+ Element.checksum($1.subkey, $1.value) } }
}
