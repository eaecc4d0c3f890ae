/// Uncommitted changes on top of other rows, the *base*. Reads through this value see the changes.
///
/// It is not generic: other modules call it for each row, and would call a generic one unspecialized.
package struct StagedRows: Rows {
    private let base: any ReadableRows
    private let limit: WorkLimit?
    package private(set) var changes = StagedChanges()
    private var createdCollectionCount: UInt64 = 0
    /// The net number of keys that the changes add. After `removeAll`, it counts from zero.
    private var addedKeyCount: Int64 = 0
    /// Like `addedKeyCount`, for each database except database 0.
    private var addedOtherDatabaseCounts = OtherDatabaseKeyCounts()
    /// The ranges known to be empty. Copies of this value share the cache until one of them changes an element.
    private var emptyRanges: EmptyRangeCache?
    private var removalCount: Int = 0

    /// `time` is the time that commands see. It may be earlier than the base's time, provided that no key they read expired in between.
    package init(over base: any ReadableRows, at time: UInt64? = nil, limit: WorkLimit? = nil) {
        self.base = base
        self.limit = limit
        self.time = time ?? base.time
    }

    /// The time that commands see. It is mutable, since a cross-shard command uses the time of each key's shard.
    package var time: UInt64
    package var isCleared: Bool { changes.isCleared }
    package var count: UInt64 { UInt64(clamping: (isCleared ? 0 : Int64(clamping: base.count)) + addedKeyCount) }
    package var otherDatabaseCounts: OtherDatabaseKeyCounts {
        isCleared ? addedOtherDatabaseCounts : base.otherDatabaseCounts + addedOtherDatabaseCounts
    }
    package var ttlCounts: TTLCounts { isCleared ? TTLCounts() : base.ttlCounts }
    package var largestID: UInt64 { base.largestID }
    package var isWorkCounted: Bool { limit != nil || base.isWorkCounted }

    /// Does nothing: all commands of a transaction see the same time.
    package mutating func advance(to time: UInt64) {}
    package mutating func clearTime() {}
    /// Does nothing, since a flush that runs in steps never runs on staged rows.
    package mutating func hideFlushedRows(_ flushed: FlushedRows) {}

    package mutating func recordRemovals(expired: ExpiredCounts) { changes.expired.add(expired) }

    package func value(of key: [UInt8]) throws -> [UInt8]? {
        guard let index = changes.index(of: key) else {
            let value = isCleared ? nil : try base.value(of: key)
            try limit?.spend(Work.lookUp + Work.ofBytes(value?.count ?? 0))
            return value
        }
        return try stagedString(at: index)?.bytes
    }

    package func string(of key: Key, reading byteCount: Int) throws -> StringValue? {
        if let index = changes.index(of: key) { return try stagedString(at: index) }
        let value = isCleared ? nil : try base.string(of: key, reading: byteCount)
        if let limit { try limit.spend(Work.lookUp + Work.ofBytes(min(value?.count ?? 0, limit.chargesWholeStrings ? .max : byteCount))) }
        return value
    }

    private func stagedString(at index: Int) throws(WrongKind) -> StringValue? {
        switch changes.rows[index].row?.content {
        case nil: return nil
        case .string(let value): return value
        case .collection: throw WrongKind()
        }
    }

    package func length(of key: [UInt8]) throws -> Int? {
        if let index = changes.index(of: key) { return try stagedString(at: index)?.count }
        return isCleared ? nil : try base.length(of: key)
    }

    package func state(of key: [UInt8]) throws -> KeyState? {
        try limit?.spend(Work.lookUp)
        if let index = changes.index(of: key) { return changes.rows[index].row?.state }
        return isCleared ? nil : try base.state(of: key)
    }

    package mutating func put(_ key: [UInt8], _ value: [UInt8], expiry: Expiry, slot: UInt64) throws {
        try limit?.spend(Work.write + Work.ofBytes(value.count))
        try putString(key, .flat(value), expiry, slot)
    }

    package mutating func put(_ key: Key, _ value: StringValue, expiry: Expiry, slot: UInt64) throws {
        if let limit {
            // Charge for the string's growth too: setting one bit may add megabytes.
            let keptBytes = try limit.chargesWholeStrings || state(of: key)?.kind != nil ? 0 : length(of: key) ?? 0
            try limit.spend(Work.write + Work.ofBytes(max(value.count - keptBytes, 0)))
            if limit.chargesLoadedBytes, !isChanged(key) { try limit.spend(Work.ofLoadedBytes(keptBytes)) }
        }
        try putString(key, value, expiry, slot)
    }

    private mutating func putString(_ key: Key, _ value: StringValue, _ expiry: Expiry, _ slot: UInt64) throws {
        let existing = try state(of: key)
        if existing?.kind != nil { _ = try remove(key) }
        put(key, .string(value), over: existing?.kind == nil ? existing : nil, expiry, slot)
    }

    private mutating func put(_ key: [UInt8], _ content: RowContent, over existing: KeyState?, _ expiry: Expiry, _ slot: UInt64) {
        let expiresAt: UInt64? =
            switch expiry {
            case .never: nil
            case .unchanged: existing?.expiresAt
            case .at(let instant): instant
            }
        if existing == nil { addToKeyCount(1, key) }
        let state = KeyState(modifiedSlot: slot, expiresAt: expiresAt, kind: content.kind)
        changes.record(key, (content, state), removesOldRow: false)
    }

    package mutating func remove(_ key: [UInt8]) throws -> Bool {
        guard let state = try state(of: key) else { return false }
        if state.kind != nil, let collection = try collection(of: key) { removeElements(of: collection) }
        addToKeyCount(-1, key)
        changes.record(key, nil, removesOldRow: true)
        return true
    }

    package mutating func removeAll() {
        self = StagedRows(over: base, at: time, limit: limit)
        changes.isCleared = true
    }

    /// Removes the database's rows, including those that are only staged.
    package mutating func removeAll(in database: Database, usesIndex: Bool) throws {
        if size(of: database) == count { return removeAll() }
        try removeRowsOneByOne(in: database, usesIndex: usesIndex)
        for change in changes.rows where Database(of: change.key) == database { _ = try remove(change.key) }
    }

    package func keyCountChange(in database: Database) -> Int64 {
        database == .first ? addedKeyCount - addedOtherDatabaseCounts.total : addedOtherDatabaseCounts[database]
    }

    private mutating func addToKeyCount(_ change: Int64, _ key: [UInt8]) {
        addedKeyCount += change
        addedOtherDatabaseCounts.add(change, of: key)
    }

    /// Lists the base's keys. Rows that are only staged have no id yet, and are left out.
    package func keys(after id: UInt64, limit: Int) throws -> [(id: UInt64, key: [UInt8])] {
        let page = isCleared ? [] : try base.keys(after: id, limit: limit)
        try self.limit?.spend(page.count)
        return page
    }

    package func keys(in database: Database, after id: UInt64, limit: Int) throws -> [(id: UInt64, key: Key)] {
        let page = isCleared ? [] : try base.keys(in: database, after: id, limit: limit)
        try self.limit?.spend(page.count)
        return page
    }

    package func keys(withPrefix prefix: Bytes, limit: Int) throws -> [Key]? {
        let found = isCleared ? [] : try base.keys(withPrefix: prefix, limit: limit)
        try self.limit?.spend(found?.count ?? limit)
        return found
    }

    /// The collection's changed elements, ordered by subkey. A nil value means that the element was removed.
    package func changedElements(of collection: UInt64) -> [(key: Bytes, value: Bytes?)] {
        changes.elements[collection]?.entries.map { ($0.key, $0.value) } ?? []
    }

    package func isChanged(_ key: [UInt8]) -> Bool { changes.index(of: key) != nil }

    /// The new state of each changed key, ordered by first change. A nil row means that the key was removed.
    package var changedRows: [(key: [UInt8], row: FoundRow?)] {
        changes.rows.map { change in (change.key, change.row.map { FoundRow(content: $0.content, expiresAt: $0.state.expiresAt) }) }
    }
}

extension StagedRows {
    package var nextCollectionID: UInt64 { StagedChanges.firstTemporaryID + createdCollectionCount }

    package mutating func reserveCollectionID() -> UInt64 {
        StagedChanges.firstTemporaryID + exchange(&createdCollectionCount, with: createdCollectionCount + 1)
    }

    package func collection(of key: [UInt8]) throws -> Collection? {
        guard let index = changes.index(of: key) else { return isCleared ? nil : try base.collection(of: key) }
        switch changes.rows[index].row?.content {
        case nil: return nil
        case .string: throw WrongKind()
        case .collection(let collection): return collection
        }
    }

    package func element(at subkey: [UInt8], of collection: UInt64) throws -> [UInt8]? {
        if let change = changes.elements[collection]?[subkey] { return change }
        let value = collection >= StagedChanges.firstTemporaryID ? nil : try base.element(at: subkey, of: collection)
        try limit?.spend(Work.lookUp + Work.ofBytes(value?.count ?? 0))
        return value
    }

    package func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        let rest = emptyRanges?.withoutGaps(range, of: collection) ?? range
        let found = try LayeredElements(changes.elements[collection].map { [$0] } ?? []).elements(in: rest, limit: limit) { range, limit in
            collection >= StagedChanges.firstTemporaryID ? [] : try base.elements(in: range, of: collection, limit: limit)
        }
        if let emptyRanges, let first = found.first { emptyRanges.recordGap(before: first.subkey, in: range, of: collection) }
        try self.limit?.spend(found.reduce(Work.lookUp) { $0 + Work.ofReading($1) })
        return found
    }

    package mutating func put(_ key: [UInt8], _ collection: Collection, expiry: Expiry, slot: UInt64) throws {
        if collection.id == nextCollectionID { createdCollectionCount += 1 }
        put(key, .collection(collection), over: try state(of: key), expiry, slot)
    }

    package mutating func putElement(_ value: [UInt8], at subkey: [UInt8], of collection: UInt64) throws {
        try limit?.spend(Work.write + Work.ofBytes(value.count))
        if changes.elements.isEmpty { changes.elements.reserveCapacity(3) }
        changes.elements[collection, default: SortedMap()].update(value, for: subkey)
        copyGapsIfShared()
        emptyRanges?.recordInsertion(subkey, of: collection)
    }

    package mutating func removeElement(at subkey: [UInt8], of collection: UInt64) throws {
        try limit?.spend(Work.write)
        changes.elements[collection, default: SortedMap()].update(nil, for: subkey)
        copyGapsIfShared()
        removalCount += 1
        // Don't cache empty ranges if the base is staged too. The base may count each read as work, and that count must be the same in
        // every release.
        if removalCount == EmptyRangeCache.removalsMin, type(of: base) != StagedRows.self { emptyRanges = EmptyRangeCache() }
    }

    private mutating func copyGapsIfShared() {
        if emptyRanges != nil, !isKnownUniquelyReferenced(&emptyRanges) { emptyRanges = emptyRanges?.copy() }
    }

    package mutating func removeKeepingElements(_ key: [UInt8]) throws {
        guard try state(of: key) != nil else { return }
        addToKeyCount(-1, key)
        changes.record(key, nil, removesOldRow: true)
    }

    package mutating func removeElements(of collection: Collection) {
        changes.elements[collection.id] = nil
        copyGapsIfShared()
        emptyRanges?.removeGaps(collection.id)
        if collection.id < StagedChanges.firstTemporaryID { changes.removedCollections.append(collection) }
    }
}
