import DecreeReplica
import DecreeRows
import Glibc

/// A key and its row in one allocation. The key's bytes follow the header, and a short value follows them.
final class CachedRow: ManagedBuffer<CachedRow.Header, UInt8> {
    struct Header {
        /// The value, if it is too long to be stored after the key. Its storage is shared with writes and replies, without a copy.
        fileprivate var longValue: StringValue?
        fileprivate(set) var id: UInt64 = 0
        fileprivate var createdSlot: UInt64 = 0
        fileprivate var modifiedSlot: UInt64 = 0
        fileprivate var checksum: UInt64 = 0
        fileprivate(set) var expiresAt: UInt64?
        fileprivate(set) var kind: Collection.Kind?
        /// False if the key is known not to exist.
        fileprivate(set) var hasRow: Bool = false
        /// The reference bit of the clock algorithm.
        var isRecentlyUsed: Bool = false
        /// Whether the cache has declined to keep this row (`RecentMisses`). It then stays only briefly, for the command that has read it.
        var isTransient: Bool = false
        fileprivate let keyBytes: UInt32
        fileprivate let shortValueBytes: UInt32
    }

    /// The estimated overhead of the header, the allocator and the cache's index for each key.
    private static let overheadBytes: Int = 136

    static func make(_ row: ResidentRow?, at key: HashedKey) -> CachedRow {
        let shortCount: Int = shortValueBytes(of: row)
        let buffer: ManagedBuffer<Header, UInt8> = create(minimumCapacity: key.bytes.count + shortCount) { _ in
            Header(keyBytes: UInt32(key.bytes.count), shortValueBytes: UInt32(shortCount))
        }
        let cached: CachedRow = unsafeDowncast(buffer, to: CachedRow.self)
        cached.withUnsafeMutablePointerToElements { $0.initialize(from: key.bytes, count: key.bytes.count) }
        cached.store(row)
        return cached
    }

    private static func shortValueBytes(of row: ResidentRow?) -> Int {
        if case .flat(let value)? = row?.value, value.count <= ReadPoint.lentBytesMax { value.count } else { 0 }
    }

    var byteCount: Int { Self.overheadBytes + Int(header.keyBytes + header.shortValueBytes) + (header.longValue?.count ?? 0) }

    func hasKey(_ key: HashedKey) -> Bool {
        withUnsafeMutablePointerToElements { key.bytes.count == header.keyBytes && memcmp(key.bytes, $0, key.bytes.count) == 0 }
    }

    /// Overwrites the row in place. Returns false, and changes nothing, if the new row needs an allocation of another size.
    func replace(with row: ResidentRow?) -> Bool {
        guard Self.shortValueBytes(of: row) == header.shortValueBytes else { return false }
        store(row)
        return true
    }

    private func store(_ row: ResidentRow?) {
        withUnsafeMutablePointers { header, bytes in
            header.pointee.hasRow = row != nil
            header.pointee.kind = row?.kind
            header.pointee.longValue = nil
            header.pointee.isTransient = false
            guard let row else { return }
            header.pointee.id = row.id
            header.pointee.createdSlot = row.createdSlot
            header.pointee.modifiedSlot = row.modifiedSlot
            header.pointee.checksum = row.checksum
            header.pointee.expiresAt = row.expiresAt
            guard case .flat(let value) = row.value, value.count == header.pointee.shortValueBytes else {
                return header.pointee.longValue = row.value
            }
            (bytes + Int(header.pointee.keyBytes)).update(from: value, count: value.count)
        }
    }

    var hasLongValue: Bool { header.longValue != nil }
    var isPaged: Bool { header.longValue?.isPaged ?? false }

    /// Passes the short value that is embedded after the key to `body`, without a copy. The value must not be stored separately.
    func withShortValue<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        withUnsafeMutablePointerToElements {
            body(UnsafeRawBufferPointer(start: $0 + Int(header.keyBytes), count: Int(header.shortValueBytes)))
        }
    }

    private var value: StringValue { header.longValue ?? .flat(withShortValue { [UInt8]($0) }) }

    var row: ResidentRow? {
        guard header.hasRow else { return nil }
        return ResidentRow(
            id: header.id, value: value, kind: header.kind, createdSlot: header.createdSlot, modifiedSlot: header.modifiedSlot,
            expiresAt: header.expiresAt, checksum: header.checksum)
    }

    /// The key's type, expiry time and last change, if the header alone determines them. It is nil if the key does not exist, or is a hash
    /// with an expiry time: only the hash's value tells whether that time is the key's or a field's.
    var stateFromHeader: KeyState? {
        guard header.hasRow, header.kind != .hash || header.expiresAt == nil else { return nil }
        return KeyState(modifiedSlot: header.modifiedSlot, expiresAt: header.expiresAt, kind: header.kind)
    }

    /// The row's header, or nil if the key has no row. Unlike `row`, it does not copy a string's bytes.
    var rowHeader: RowHeader? {
        guard header.hasRow else { return nil }
        return RowHeader(
            id: header.id, createdSlot: header.createdSlot, modifiedSlot: header.modifiedSlot, expiresAt: header.expiresAt,
            checksum: header.checksum, kind: header.kind, collectionHeader: header.kind == nil ? [] : value.bytes)
    }
}
