import DecreeRows
import DecreeShardState

/// Thrown when a procedure can't run on the table's thread: it exceeds its budget of Lua steps, or needs data that can't be computed ahead
/// of the table, such as a list of all keys.
struct NeedsOwnThreadError: Error {}

/// A table's rows, overlaid in memory with the changes that unapplied commands will make to some keys. The rows of that overlay are called
/// staged. Each call is charged to a budget of Lua steps, and throws `NeedsOwnThreadError` once that is used up. Confined to the table's
/// thread.
final class StagedTable: Rows {
    /// The in-memory changes on top of the table's rows. They pass from one `ProcedureJob` to the next.
    struct Overlay: Sendable {
        /// The row that each changed key will have. The value is nil for a key that will not exist.
        fileprivate var rows: [HashedKey: FoundRow?] = [:]
        fileprivate var elementsByCollectionID: [UInt64: SortedMap] = [:]
        fileprivate var nextCollectionID: UInt64 = ExpectedRow.firstProvisionalID
    }

    /// The table's own rows, below the overlay.
    let appliedRows: any ReadableRows
    private(set) var overlay: Overlay
    var time: UInt64 = 0
    var luaStepsLeft: Int = 0

    // The costs of reads and writes, in Lua steps of a script's budget. A step is about one Lua instruction.
    private static let rowCostInLuaSteps: Int = 100
    private static let elementCostInLuaSteps: Int = 30
    private static let bytesPerLuaStep: Int = 32

    init(_ memory: Overlay, over base: any ReadableRows) {
        self.overlay = memory
        self.appliedRows = base
    }

    var nextCollectionID: UInt64 { overlay.nextCollectionID }

    func reserveCollectionID() -> UInt64 { exchange(&overlay.nextCollectionID, with: overlay.nextCollectionID + 1) }

    /// Drops the key's row and elements from the overlay, so that reads see those of the table again.
    func discardStagedRow(_ key: HashedKey) {
        if case .collection(let collection)? = overlay.rows.removeValue(forKey: key)??.content {
            overlay.elementsByCollectionID[collection.id] = nil
        }
    }

    func discardAllStagedRows() {
        overlay.rows = [:]
        overlay.elementsByCollectionID = [:]
    }

    func chargeLuaSteps(_ steps: Int) throws(NeedsOwnThreadError) {
        luaStepsLeft -= min(steps, luaStepsLeft + 1)
        if luaStepsLeft < 0 { throw NeedsOwnThreadError() }
    }

    // MARK: Reading rows and elements

    /// Returns the key's row from the overlay, or else from the table. It does not filter out a row that has expired between
    /// `appliedRows.time` and `time`.
    func row(of key: Key) throws -> FoundRow? {
        try chargeLuaSteps(Self.rowCostInLuaSteps)
        if !overlay.rows.isEmpty, let row = overlay.rows[HashedKey(key)] { return row }
        guard let row = try appliedRows.found(at: key, reading: .max) else { return nil }
        // Charge by length only for a string that is stored in one block. One that is stored in pages costs little: its digest is already
        // known, and a change copies only a few pages.
        if case .string(.flat(let value)) = row.content { try chargeLuaSteps(value.count / Self.bytesPerLuaStep) }
        return row
    }

    private func unexpiredRow(_ key: Key) throws -> FoundRow? {
        try row(of: key).flatMap { hasExpiryPassed($0.expiresAt, at: time) ? nil : $0 }
    }

    func string(of key: Key, reading byteCount: Int) throws -> StringValue? {
        guard let value = try unexpiredRow(key)?.string() else { return nil }
        if value.isPaged { try chargeLuaSteps(min(value.count, byteCount) / Self.bytesPerLuaStep) }
        return value
    }

    func value(of key: Key) throws -> Bytes? { try string(of: key, reading: .max)?.bytes }
    func length(of key: Key) throws -> Int? { try string(of: key, reading: 0)?.count }
    func collection(of key: Key) throws -> Collection? { try unexpiredRow(key)?.collection() }

    /// Returns the key's metadata. A row from the overlay reports 0 as the slot of its last change: it has no slot yet, and no client can
    /// have watched it.
    func state(of key: Key) throws -> KeyState? {
        try chargeLuaSteps(Self.rowCostInLuaSteps)
        let staged = overlay.rows[HashedKey(key)].map { row in
            row.map { KeyState(modifiedSlot: 0, expiresAt: $0.expiresAt, kind: $0.content.kind) }
        }
        return try (staged ?? appliedRows.state(of: key)).flatMap { hasExpiryPassed($0.expiresAt, at: time) ? nil : $0 }
    }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        try chargeLuaSteps(Self.rowCostInLuaSteps)
        if let change = overlay.elementsByCollectionID[collection]?[subkey] { return change }
        guard collection < ExpectedRow.firstProvisionalID, let value = try appliedRows.element(at: subkey, of: collection) else {
            return nil
        }
        try chargeLuaSteps(value.count / Self.bytesPerLuaStep)
        return value
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        try chargeLuaSteps(Self.rowCostInLuaSteps)
        // Read no more than the budget pays for. If that truncates the result, the charge below throws, so no caller sees a partial result.
        let limit = min(limit, luaStepsLeft / Self.elementCostInLuaSteps + 1)
        let layers = overlay.elementsByCollectionID[collection].map { [$0] } ?? []
        let found = try LayeredElements(layers).elements(in: range, limit: limit) { range, limit in
            collection < ExpectedRow.firstProvisionalID ? try appliedRows.elements(in: range, of: collection, limit: limit) : []
        }
        try chargeLuaSteps(found.reduce(0) { $0 + Self.elementCostInLuaSteps + ($1.subkey.count + $1.value.count) / Self.bytesPerLuaStep })
        return found
    }

    // The next four members ignore the overlay. That is safe because no staged write depends on them: a command that lists keys changes
    // none, and a flush is never run in advance.
    func keys(after id: UInt64, limit: Int) -> [(id: UInt64, key: Key)] { [] }
    var count: UInt64 { appliedRows.count }
    var otherDatabaseCounts: OtherDatabaseKeyCounts { appliedRows.otherDatabaseCounts }
    var largestID: UInt64 { appliedRows.largestID }

    // MARK: Writing to the overlay

    func put(_ key: Key, _ value: Bytes, expiry: Expiry, slot: UInt64) throws {
        try put(key, StringValue.flat(value), expiry: expiry, slot: slot)
    }

    func put(_ key: Key, _ value: StringValue, expiry: Expiry, slot: UInt64) throws {
        let keptBytes = try value.isPaged && state(of: key)?.kind == nil ? length(of: key) ?? 0 : 0
        try chargeLuaSteps(max(value.count - keptBytes, 0) / Self.bytesPerLuaStep)
        let expiresAt = try expiryTime(expiry, of: key)
        discardStagedRow(HashedKey(key))
        overlay.rows[HashedKey(key)] = FoundRow(content: .string(value), expiresAt: expiresAt)
    }

    func put(_ key: Key, _ collection: Collection, expiry: Expiry, slot: UInt64) throws {
        if collection.id == nextCollectionID { overlay.nextCollectionID += 1 }
        let expiresAt = try expiryTime(expiry, of: key)
        var stored = collection
        // In the table, the row of a hash with expiring fields also encodes the key's own expiry. Encode the staged row in the same way,
        // since a script's log entry compares the row that the script saw with the stored one.
        if collection.kind == .hash, !collection.details.isEmpty {
            stored = Collection(kind: .hash, bytes: RowContent.collection(collection).row(expiresAt: expiresAt).value.bytes) ?? collection
        }
        overlay.rows[HashedKey(key)] = FoundRow(content: .collection(stored), expiresAt: expiresAt)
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
        discardStagedRow(HashedKey(key))
        removeKeepingElements(key)
        return existed
    }

    func removeKeepingElements(_ key: Key) { overlay.rows[HashedKey(key)] = .some(nil) }

    func putElement(_ value: Bytes, at subkey: Bytes, of collection: UInt64) throws {
        try chargeLuaSteps(Self.elementCostInLuaSteps)
        overlay.elementsByCollectionID[collection, default: SortedMap()].update(value, for: subkey)
    }

    func removeElement(at subkey: Bytes, of collection: UInt64) throws {
        try chargeLuaSteps(Self.elementCostInLuaSteps)
        overlay.elementsByCollectionID[collection, default: SortedMap()].update(nil, for: subkey)
    }

    func removeElements(of collection: Collection) { overlay.elementsByCollectionID[collection.id] = nil }

    // `Rows` requires the next four methods, but they do nothing here. `LogTail` sets `time` directly. Only flushes and key transfers call
    // the other three, and those are never run in advance.
    func advance(to time: UInt64) {}
    func clearTime() {}
    func removeAll() {}
    func hideFlushedRows(_ flushed: FlushedRows) {}
}
