import DecreeRows
import DecreeShardState

/// Thrown when a procedure can't run on the table's thread: it exceeds its budget, or asks what the staged rows can't answer.
struct NeedsOwnThread: Error {}

/// A table's rows, overlaid in memory with the changes that unapplied commands will make to some keys. Each call costs steps, and throws
/// `NeedsOwnThread` once there are none left. Confined to the table's thread.
final class StagedTable: Rows {
    /// The staged changes, which pass from one `ProcedureJob` to the next.
    struct Memory: Sendable {
        /// The staged row of each key. The value is nil for a key that will not exist.
        fileprivate var rows: [HashedKey: FoundRow?] = [:]
        fileprivate var elements: [UInt64: SortedMap] = [:]
        fileprivate var nextCollection: UInt64 = ExpectedRow.firstProvisionalID
    }

    /// The applied rows.
    let base: any ReadableRows
    private(set) var memory: Memory
    var time: UInt64 = 0
    var stepsLeft: Int = 0

    // A step is about one instruction of Lua.
    private static let stepsPerRow: Int = 100
    private static let stepsPerElement: Int = 30
    private static let bytesPerStep: Int = 32

    init(_ memory: Memory, over base: any ReadableRows) {
        self.memory = memory
        self.base = base
    }

    var nextCollection: UInt64 { memory.nextCollection }

    func reserveCollection() -> UInt64 { exchange(&memory.nextCollection, with: memory.nextCollection + 1) }

    /// Drops the key's staged row and elements, so that reads see the applied ones again.
    func unstage(_ key: HashedKey) {
        if case .collection(let collection)? = memory.rows.removeValue(forKey: key)??.content { memory.elements[collection.id] = nil }
    }

    func unstageAll() {
        memory.rows = [:]
        memory.elements = [:]
    }

    func charge(_ steps: Int) throws(NeedsOwnThread) {
        stepsLeft -= min(steps, stepsLeft + 1)
        if stepsLeft < 0 { throw NeedsOwnThread() }
    }

    // MARK: Reading

    /// Returns the key's staged row, or else its applied one. The row may have expired between `base.time` and `time`.
    func row(of key: Key) throws -> FoundRow? {
        try charge(Self.stepsPerRow)
        if !memory.rows.isEmpty, let row = memory.rows[HashedKey(key)] { return row }
        guard let row = try base.found(at: key, reading: .max) else { return nil }
        // Only a flat string is charged by its length. A paged one has its digest stored, and a change copies few of its pages.
        if case .string(.flat(let value)) = row.content { try charge(value.count / Self.bytesPerStep) }
        return row
    }

    private func unexpiredRow(_ key: Key) throws -> FoundRow? { try row(of: key).flatMap { isDue($0.expiresAt, at: time) ? nil : $0 } }

    func string(of key: Key, reading byteCount: Int) throws -> StringValue? {
        guard let value = try unexpiredRow(key)?.string() else { return nil }
        if value.isPaged { try charge(min(value.count, byteCount) / Self.bytesPerStep) }
        return value
    }

    func value(of key: Key) throws -> Bytes? { try string(of: key, reading: .max)?.bytes }
    func length(of key: Key) throws -> Int? { try string(of: key, reading: 0)?.count }
    func collection(of key: Key) throws -> Collection? { try unexpiredRow(key)?.collection() }

    /// Returns the key's metadata. A staged row reports the slot 0: it has no slot yet, and no client can have watched it.
    func state(of key: Key) throws -> KeyState? {
        try charge(Self.stepsPerRow)
        let staged = memory.rows[HashedKey(key)].map { row in
            row.map { KeyState(modifiedSlot: 0, expiresAt: $0.expiresAt, kind: $0.content.kind) }
        }
        return try (staged ?? base.state(of: key)).flatMap { isDue($0.expiresAt, at: time) ? nil : $0 }
    }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        try charge(Self.stepsPerRow)
        if let change = memory.elements[collection]?[subkey] { return change }
        guard collection < ExpectedRow.firstProvisionalID, let value = try base.element(at: subkey, of: collection) else { return nil }
        try charge(value.count / Self.bytesPerStep)
        return value
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        try charge(Self.stepsPerRow)
        // Read no more than the budget pays for. If that cuts the result short, the charge below throws, so no caller sees a partial
        // result.
        let limit = min(limit, stepsLeft / Self.stepsPerElement + 1)
        let layers = memory.elements[collection].map { [$0] } ?? []
        let found = try LayeredElements(layers).elements(in: range, limit: limit) { range, limit in
            collection < ExpectedRow.firstProvisionalID ? try base.elements(in: range, of: collection, limit: limit) : []
        }
        try charge(found.reduce(0) { $0 + Self.stepsPerElement + ($1.subkey.count + $1.value.count) / Self.bytesPerStep })
        return found
    }

    // These four ignore staged rows. No staged row depends on them: a command that lists keys changes none, and a flush is not staged.
    func keys(after id: UInt64, limit: Int) -> [(id: UInt64, key: Key)] { [] }
    var count: UInt64 { base.count }
    var others: OtherDatabases { base.others }
    var largestID: UInt64 { base.largestID }

    // MARK: Writing

    func put(_ key: Key, _ value: Bytes, expiry: Expiry, slot: UInt64) throws {
        try put(key, StringValue.flat(value), expiry: expiry, slot: slot)
    }

    func put(_ key: Key, _ value: StringValue, expiry: Expiry, slot: UInt64) throws {
        let keptBytes: Int = try value.isPaged && state(of: key)?.kind == nil ? length(of: key) ?? 0 : 0
        try charge(max(value.count - keptBytes, 0) / Self.bytesPerStep)
        let expiresAt = try expiryTime(expiry, of: key)
        unstage(HashedKey(key))
        memory.rows[HashedKey(key)] = FoundRow(content: .string(value), expiresAt: expiresAt)
    }

    func put(_ key: Key, _ collection: Collection, expiry: Expiry, slot: UInt64) throws {
        if collection.id == nextCollection { memory.nextCollection += 1 }
        let expiresAt = try expiryTime(expiry, of: key)
        var stored = collection
        // The row of a hash whose fields expire also holds the key's own expiry, and a script expects the row as it will be stored.
        if collection.kind == .hash, !collection.details.isEmpty {
            stored = Collection(kind: .hash, bytes: RowContent.collection(collection).row(expiresAt: expiresAt).value.bytes) ?? collection
        }
        memory.rows[HashedKey(key)] = FoundRow(content: .collection(stored), expiresAt: expiresAt)
    }

    private func expiryTime(_ expiry: Expiry, of key: Key) throws -> UInt64? {
        switch expiry {
        case .never: nil
        case .unchanged: try state(of: key)?.expiresAt
        case .at(let instant): instant
        }
    }

    func remove(_ key: Key) throws -> Bool {
        let existed = try state(of: key) != nil
        unstage(HashedKey(key))
        release(key)
        return existed
    }

    func release(_ key: Key) { memory.rows[HashedKey(key)] = .some(nil) }

    func putElement(_ value: Bytes, at subkey: Bytes, of collection: UInt64) throws {
        try charge(Self.stepsPerElement)
        memory.elements[collection, default: SortedMap()].update(value, for: subkey)
    }

    func removeElement(at subkey: Bytes, of collection: UInt64) throws {
        try charge(Self.stepsPerElement)
        memory.elements[collection, default: SortedMap()].update(nil, for: subkey)
    }

    func removeElements(of collection: Collection) { memory.elements[collection.id] = nil }

    // These do nothing. `LogTail` sets the time itself, and stages neither flushes nor key transfers, which are what calls the other three.
    func advance(to time: UInt64) {}
    func forgetTime() {}
    func removeAll() {}
    func hide(_ flushed: FlushedRows) {}
}
