/// When a row expires, as it is stored.
package enum Expiry: Hashable, Sendable {
    case never
    /// As the row that is replaced; never if there was none.
    case unchanged
    /// In milliseconds since 1970, by the log's time.
    case at(UInt64)
}

/// Whether a row has expired.
package func isDue(_ expiresAt: UInt64?, at time: UInt64) -> Bool { expiresAt.map { $0 <= time } ?? false }

/// The row of a hash whose fields have TTLs expires with its first field, so that the leader finds it. The details of the hash then hold that
/// time, and the time at which the key itself expires (0: never).
extension RowContent {
    /// What the row has of a key that expires at this time.
    package func row(expiresAt: UInt64?) -> (value: StringValue, expiresAt: UInt64?) {
        switch self {
        case .string(let value): return (value, expiresAt)
        case .collection(var collection):
            guard collection.kind == .hash, let first = collection.details.first else { return (.flat(collection.bytes), expiresAt) }
            collection.details = [first, expiresAt ?? 0]
            return (.flat(collection.bytes), min(first, expiresAt ?? .max))
        }
    }

    /// When the key itself expires, from what its row has.
    package static func keyExpiry(_ expiresAt: UInt64?, _ kind: Collection.Kind?, _ value: [UInt8]) -> UInt64? {
        kind == .hash ? RowTTL(expiresAt, kind, value)?.keyExpiresAt : expiresAt
    }
}
