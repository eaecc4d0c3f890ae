package import DecreeRows

/// Rows that a split or merge expected to copy, and has not found. They may just have expired between two of its reads, so only a check by
/// the table can tell whether they were lost through damage.
package enum MissingRows: Hashable, Sendable {
    /// These keys had no rows, although a scan had just listed them. That scan covered `count` rows with IDs above `after`.
    case scannedKeysNotFound(Set<Key>, after: UInt64, count: Int)
    /// The checksums of the elements read from this key's collection do not add up to the hash in its row.
    case collectionElements(of: Key)
}

extension [Element] {
    /// The wrapping sum of these elements' checksums. Over all elements of a collection, it equals `Collection.hash`.
    package var sumOfChecksums: UInt64 { reduce(0) { $0 &+ Element.checksum($1.subkey, $1.value) } }
}
