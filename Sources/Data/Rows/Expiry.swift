/// When a row expires, as it is stored.
package enum Expiry: Hashable, Sendable {
    case never
    /// Keeps the key's current expiry. If the key is new, it gets none.
    case unchanged
    /// The row expires at this log time, in milliseconds since 1970.
    case at(UInt64)
}

package func hasExpiryPassed(_ expiresAt: UInt64?, at time: UInt64) -> Bool { expiresAt.map { $0 <= time } ?? false }

/// Converts to and from a row's columns. If a hash has field TTLs, its row holds the earliest expiry of the key and of any field, so that
/// the leader finds the hash in time. Its `details` then hold the earliest field expiry and the key's own expiry (0 for never).
extension RowContent {
    /// Returns the value and the expiry to store in the row, given the key's own expiry.
    package func row(expiresAt: UInt64?) -> (value: StringValue, expiresAt: UInt64?) {
        switch self {
        case .string(let value): return (value, expiresAt)
        case .collection(var collection):
            guard collection.kind == .hash, let first = collection.details.first else { return (.flat(collection.bytes), expiresAt) }
            collection.details = [first, expiresAt ?? 0]
            return (.flat(collection.bytes), min(first, expiresAt ?? .max))
        }
    }

    /// Returns the key's own expiry, given the columns of its row.
    package static func keyExpiry(_ expiresAt: UInt64?, _ kind: Collection.Kind?, _ value: [UInt8]) -> UInt64? {
        kind == .hash ? RowTTL(expiresAt, kind, value)?.keyExpiresAt : expiresAt
    }
}
