import DecreeRows

/// A row that is held in memory.
struct ResidentRow: Sendable {
    let id: UInt64
    /// For a collection, its encoded header.
    var value: StringValue
    /// Nil for a string.
    let kind: Collection.Kind?
    let createdSlot: UInt64
    let modifiedSlot: UInt64
    /// In milliseconds since 1970; nil if the key does not expire.
    let expiresAt: UInt64?
    /// 0 while the row is among the `UnhashedRows`.
    var checksum: UInt64

    var keyExpiresAt: UInt64? { kind == nil ? expiresAt : RowContent.keyExpiry(expiresAt, kind, value.bytes) }
    var header: RowHeader {
        RowHeader(
            id: id, createdSlot: createdSlot, modifiedSlot: modifiedSlot, expiresAt: expiresAt, checksum: checksum, kind: kind,
            header: kind == nil ? [] : value.bytes)
    }
    /// Nil if the header of a collection is damaged.
    var found: FoundRow? {
        guard let kind else { return FoundRow(content: .string(value), expiresAt: expiresAt) }
        return Collection(kind: kind, bytes: value.bytes).map { FoundRow(content: .collection($0), expiresAt: keyExpiresAt) }
    }
    var pagedBytes: Int { if case .paged(let string) = value { string.count } else { 0 } }
}

/// What a write needs to know of the row that it replaces.
struct RowHeader: Hashable, Sendable {
    let id: UInt64
    let createdSlot: UInt64
    let modifiedSlot: UInt64
    let expiresAt: UInt64?
    let checksum: UInt64
    /// Nil for a string.
    let kind: Collection.Kind?
    /// The bytes of a collection; empty for a string.
    let header: [UInt8]

    /// The column may hold the expiry time of a hash's field.
    var keyExpiresAt: UInt64? { RowContent.keyExpiry(expiresAt, kind, header) }
    /// Most rows have no TTL, and are spared the call into another module.
    var ttl: RowTTL? { expiresAt == nil ? nil : RowTTL(expiresAt, kind, header) }
    var state: KeyState { KeyState(modifiedSlot: modifiedSlot, expiresAt: keyExpiresAt, kind: kind) }
}

/// A row as it was read from the file.
enum FileRow {
    case whole(ResidentRow)
    /// A string that is longer than the reader wanted.
    case withoutValue(RowHeader, length: Int)

    var header: RowHeader {
        switch self {
        case .whole(let row): row.header
        case .withoutValue(let header, _): header
        }
    }
}

/// What memory knows of a key or an element.
enum Lookup<Value> {
    /// Only the file knows.
    case miss
    /// Nil if it does not exist.
    case known(Value?)
}

extension Collection.Kind? {
    /// As the file has it.
    var number: Int64 { self.map { Int64($0.rawValue) } ?? 0 }
}
