import DecreeRows

struct InMemoryRow: Sendable {
    let id: UInt64
    /// The string, or for a collection its encoded header.
    var value: StringValue
    /// The kind of collection, or nil for a string.
    let kind: Collection.Kind?
    let createdSlot: UInt64
    let modifiedSlot: UInt64
    /// The `expires_at` column, in milliseconds since 1970, or nil without a TTL. For a hash it may be the expiry time of a field.
    let expiresAt: UInt64?
    /// The row's checksum. It is 0 while computing it is put off, which happens for long strings (`PendingChecksumRows`).
    var checksum: UInt64

    var keyExpiresAt: UInt64? { kind == nil ? expiresAt : RowContent.keyExpiry(expiresAt, kind, value.bytes) }
    var header: RowHeader {
        RowHeader(
            id: id, createdSlot: createdSlot, modifiedSlot: modifiedSlot, expiresAt: expiresAt, checksum: checksum, kind: kind,
            collectionHeader: kind == nil ? [] : value.bytes)
    }
    /// The row as commands see it, or nil if a collection's header is damaged and can't be decoded.
    var asFoundRow: FoundRow? {
        guard let kind else { return FoundRow(content: .string(value), expiresAt: expiresAt) }
        return Collection(kind: kind, bytes: value.bytes).map { FoundRow(content: .collection($0), expiresAt: keyExpiresAt) }
    }
    var pagedStringBytes: Int { if case .paged(let string) = value { string.count } else { 0 } }
}

/// A row without its string value. It is all that a write needs to know of the row that it replaces.
struct RowHeader: Hashable, Sendable {
    let id: UInt64
    let createdSlot: UInt64
    let modifiedSlot: UInt64
    let expiresAt: UInt64?
    let checksum: UInt64
    /// The kind of collection, or nil for a string.
    let kind: Collection.Kind?
    /// The encoded header of a collection. It is empty for a string.
    let collectionHeader: [UInt8]

    /// When the key itself expires. That can differ from `expiresAt`, which for a hash may be the expiry time of a field.
    var keyExpiresAt: UInt64? { RowContent.keyExpiry(expiresAt, kind, collectionHeader) }
    /// The row's TTL in the form that `TTLCounts` needs, or nil if it has none. The nil check avoids a cross-module call for most rows.
    var ttl: RowTTL? { expiresAt == nil ? nil : RowTTL(expiresAt, kind, collectionHeader) }
    var keyState: KeyState { KeyState(modifiedSlot: modifiedSlot, expiresAt: keyExpiresAt, kind: kind) }
}

enum RowReadFromFile {
    case whole(InMemoryRow)
    /// The row's string was longer than the caller's limit, so only its length was read.
    case headerOnly(RowHeader, length: Int)

    var rowID: UInt64 {
        switch self {
        case .whole(let row): row.id
        case .headerOnly(let header, _): header.id
        }
    }

    var header: RowHeader {
        switch self {
        case .whole(let row): row.header
        case .headerOnly(let header, _): header
        }
    }
}

/// The result of looking up a key or an element in memory.
enum MemoryLookup<Value> {
    /// The key or element is not in memory, so the file has to be read.
    case miss
    /// The value was found in memory. Nil means that it is known not to exist.
    case known(Value?)
}

extension Collection.Kind? {
    /// The value of the `kind` column: 0 for a string.
    var kindColumnValue: Int64 { self.map { Int64($0.rawValue) } ?? 0 }
}
