import DecreeReplica
import DecreeRows
import Glibc

/// A key and its row in one allocation. The key's bytes follow the header, and a short value follows them.
final class CachedRow: ManagedBuffer<CachedRow.Header, UInt8> {
    struct Header {
        /// The value, if it is too long to be stored after the key. Its storage is shared with writes and replies, without a copy.
        fileprivate var separatelyStoredValue: StringValue?
        fileprivate(set) var rowID: UInt64 = 0
        fileprivate var createdSlot: UInt64 = 0
        fileprivate var modifiedSlot: UInt64 = 0
        fileprivate var checksum: UInt64 = 0
        fileprivate(set) var expiresAt: UInt64?
        fileprivate(set) var kind: Collection.Kind?
        /// False if the key is known not to exist.
        fileprivate(set) var keyExists: Bool = false
        /// Whether the row was used since the eviction sweep last passed it (the reference bit of the CLOCK algorithm).
        var isRecentlyUsed: Bool = false
        /// Whether the cache has declined to keep this row (`CacheAdmissionPolicy`). It then stays only briefly, for the command that has
        /// read it.
        var wasRefusedAdmission: Bool = false
        fileprivate let keyLength: UInt32
        fileprivate let embeddedValueLength: UInt32
    }

    /// The estimated overhead of the header, the allocator and the cache's index for each key.
    private static let overheadBytes: Int = 136

    static func make(_ row: InMemoryRow?, at key: HashedKey) -> CachedRow {
        let shortCount = embeddedValueLength(of: row)
        let buffer: ManagedBuffer<Header, UInt8> = create(minimumCapacity: key.bytes.count + shortCount) { _ in
            Header(keyLength: UInt32(key.bytes.count), embeddedValueLength: UInt32(shortCount))
        }
        let cached = unsafeDowncast(buffer, to: CachedRow.self)
        cached.withUnsafeMutablePointerToElements { $0.initialize(from: key.bytes, count: key.bytes.count) }
        cached.store(row)
        return cached
    }

    private static func embeddedValueLength(of row: InMemoryRow?) -> Int {
        if case .flat(let value)? = row?.value, value.count <= InlineReadRequirements.borrowedValueBytesMax { value.count } else { 0 }
    }

    var byteCount: Int {
        Self.overheadBytes + Int(header.keyLength + header.embeddedValueLength) + (header.separatelyStoredValue?.count ?? 0)
    }

    func hasKey(_ key: HashedKey) -> Bool {
        withUnsafeMutablePointerToElements { key.bytes.count == header.keyLength && memcmp(key.bytes, $0, key.bytes.count) == 0 }
    }

    /// Overwrites the row in place. Returns false, and changes nothing, if the new row needs an allocation of another size.
    func overwriteIfSameSize(with row: InMemoryRow?) -> Bool {
        guard Self.embeddedValueLength(of: row) == header.embeddedValueLength else { return false }
        store(row)
        return true
    }

    private func store(_ row: InMemoryRow?) {
        withUnsafeMutablePointers { header, bytes in
            header.pointee.keyExists = row != nil
            header.pointee.kind = row?.kind
            header.pointee.separatelyStoredValue = nil
            header.pointee.wasRefusedAdmission = false
            guard let row else { return }
            header.pointee.rowID = row.id
            header.pointee.createdSlot = row.createdSlot
            header.pointee.modifiedSlot = row.modifiedSlot
            header.pointee.checksum = row.checksum
            header.pointee.expiresAt = row.expiresAt
            guard case .flat(let value) = row.value, value.count == header.pointee.embeddedValueLength else {
                return header.pointee.separatelyStoredValue = row.value
            }
            (bytes + Int(header.pointee.keyLength)).update(from: value, count: value.count)
        }
    }

    var isValueStoredSeparately: Bool { header.separatelyStoredValue != nil }
    var isPagedString: Bool { header.separatelyStoredValue?.isPaged ?? false }

    /// Passes the short value that is embedded after the key to `body`, without a copy. The value must not be stored separately.
    func withEmbeddedValue<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        withUnsafeMutablePointerToElements {
            body(UnsafeRawBufferPointer(start: $0 + Int(header.keyLength), count: Int(header.embeddedValueLength)))
        }
    }

    private var value: StringValue { header.separatelyStoredValue ?? .flat(withEmbeddedValue { [UInt8]($0) }) }

    var row: InMemoryRow? {
        guard header.keyExists else { return nil }
        return InMemoryRow(
            id: header.rowID, value: value, kind: header.kind, createdSlot: header.createdSlot, modifiedSlot: header.modifiedSlot,
            expiresAt: header.expiresAt, checksum: header.checksum)
    }

    /// The key's type, expiry time and last change, if the header alone determines them. It is nil if the key does not exist, or is a hash
    /// with an expiry time: only the hash's value tells whether that time is the key's or a field's.
    var keyStateFromHeader: KeyState? {
        guard header.keyExists, header.kind != .hash || header.expiresAt == nil else { return nil }
        return KeyState(modifiedSlot: header.modifiedSlot, expiresAt: header.expiresAt, kind: header.kind)
    }

    /// The row's header, or nil if the key has no row. Unlike `row`, it does not copy a string's bytes.
    var rowHeader: RowHeader? {
        guard header.keyExists else { return nil }
        return RowHeader(
            id: header.rowID, createdSlot: header.createdSlot, modifiedSlot: header.modifiedSlot, expiresAt: header.expiresAt,
            checksum: header.checksum, kind: header.kind, collectionHeader: header.kind == nil ? [] : value.bytes)
    }
}
