import DecreeCommands
import DecreeHashing
import DecreeInvariants
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState

/// A table's rows with everything applied: changes in memory, laid over the rows of the file (ADR 11).
///
/// Each look-up tries the cache, the changes since the last batch, the last batch, and the file, in this order. The last batch stays in
/// memory even after it is written, so it does not matter whether the file's reader sees it yet.
struct OverlaidRows: Rows {
    /// The state that exists only in memory: the unwritten changes, and the totals that include them.
    struct Memory: Sendable {
        fileprivate(set) var keyCount: UInt64
        fileprivate(set) var otherDatabases: OtherDatabases
        fileprivate(set) var ttlCounts: TTLCounts
        fileprivate(set) var largestID: UInt64
        /// The sum of all rows' checksums, except those that are not computed yet (`pendingChecksumRows`).
        fileprivate(set) var rowsHash: UInt64
        /// The rows whose checksums are not computed yet. All of them are in `changesSinceLastBatch`.
        var unhashedRows = UnhashedRows()
        var changes: RowChanges
        /// The last batch that went to the writer. It may not be written yet, but all earlier changes are in the file.
        fileprivate(set) var batch: RowChanges
        /// Whether look-ups skip the file because memory has all rows: the table was empty until recently, or all earlier rows were
        /// removed. The file may still hold the removed rows.
        fileprivate(set) var hasAllRows: Bool
        fileprivate(set) var time: UInt64
        fileprivate(set) var flushedRows: FlushedRows
        var elementEnds = ElementEnds()
        fileprivate var recentlyCreatedKeys: RecentlyCreatedKeys
        /// The rows that expire next. It is nil until the leader first searches for expired keys.
        var expiryQueue: ExpiryQueue?
        fileprivate(set) var batchCount = 0

        init(_ state: TableState, _ machine: StateMachine) {
            hasAllRows = state.largestRowID == 0 && state.keyCount == 0
            flushedRows = machine.deferred.flushedRows
            keyCount = state.keyCount
            otherDatabases = state.otherDatabaseKeyCounts
            ttlCounts = state.ttlCounts ?? TTLCounts()
            largestID = state.largestRowID
            changes = RowChanges(after: state.largestRowID)
            batch = RowChanges(after: state.largestRowID)
            recentlyCreatedKeys = RecentlyCreatedKeys(after: state.largestRowID)
            rowsHash = state.rowsHash
            time = state.logTimeMilliseconds
        }
    }

    var memory: Memory
    let fileReader: FileReader
    let cache: RowCache
    let elementCache: ElementCache
    /// Set while a query or a `TableJob` runs, as opposed to a write. Only then is `elementCache` filled, since a write mostly reads the
    /// elements that it replaces.
    var isAnswering: Bool = false
    var inlinePagesMax: Int = 0
    let effort = TableEffort()
    /// How many expired keys and hash fields were removed since `AppliedTable` last collected these counts.
    var expiredCounts = ExpiredCounts()
    /// The keys that were written or removed since the last `takeTrackedChanges`. It is nil while change tracking is off.
    private var trackedKeys: [(key: [UInt8], isRemoved: Bool, isNew: Bool)]?
    private var hasTrackedFlush = false
    private var trackedElements: [ElementChange] = []

    init(_ memory: Memory, over stored: FileReader, cachedBytesMax: Int) {
        cache = RowCache(bytesMax: cachedBytesMax)
        elementCache = ElementCache(bytesMax: cachedBytesMax)
        self.memory = memory
        self.fileReader = stored
    }

    /// Divides memory between the row cache and the element cache. Each is entitled to `byteCount`. What one leaves unused goes to the
    /// other, except for a margin that lets the first one grow again.
    mutating func fitCaches(byteCount: Int) throws(StorageError) {
        let rowsWant: Int = cache.byteCount + byteCount / 4
        let elementsWant: Int = elementCache.byteCount + byteCount / 4
        let rows: Int = min(rowsWant, max(byteCount, 2 * byteCount - elementsWant))
        let elements: Int = min(elementsWant, max(byteCount, 2 * byteCount - rowsWant))
        let spare: Int = (2 * byteCount - rows - elements) / 2
        cache.fit(bytesMax: rows + spare)
        elementCache.fit(bytesMax: elements + spare)
        // Row id hints replace most reads of the index of keys, so they get most of the memory that SQLite's page cache would otherwise use
        // for that index.
        cache.rowIDHints.fit(bytesMax: byteCount / 4 * 3)
        try fileReader.fitCache(byteCount: cache.rowIDHints.byteCount > 0 ? byteCount / 4 : byteCount)
    }

    var count: UInt64 { memory.keyCount }
    var others: OtherDatabases { memory.otherDatabases }
    var ttlCounts: TTLCounts { memory.ttlCounts }
    var largestID: UInt64 { memory.largestID }
    var time: UInt64 { memory.time }

    mutating func advance(to time: UInt64) { memory.time = max(memory.time, time) }

    mutating func forgetTime() { memory.time = 0 }

    mutating func note(expired: ExpiredCounts) { self.expiredCounts.add(expired) }

    mutating func hide(_ flushed: FlushedRows) { memory.flushedRows = flushed }

    mutating func reserveCollection() -> UInt64 {
        memory.largestID += 1
        return memory.largestID
    }

    func mayHaveMade(_ keys: [Key], after id: UInt64) -> Bool {
        memory.recentlyCreatedKeys.mayContain(keys.map(HashedKey.init), after: id, through: largestID)
    }

    /// Sets whether writes record which keys and elements they change, for `takeTrackedChanges`.
    mutating func setChangeTracking(_ isWanted: Bool) {
        guard isWanted != (trackedKeys != nil) else { return }
        trackedKeys = isWanted ? [] : nil
        hasTrackedFlush = false
        trackedElements = []
    }

    /// Returns the keys that `mutation` has just changed, with their keyspace events, and resets the tracking. `notified` is a key for
    /// which an earlier step of the same long command has already sent events. It gets only a `del` event again.
    mutating func takeChanges(of mutation: Mutation, notified: Key? = nil) -> KeyChanges? {
        guard let tracked = trackedKeys, !tracked.isEmpty || hasTrackedFlush else {
            // No key has changed. So any tracked elements belong to a collection that a long command is still building, and that clients
            // can't see yet.
            trackedElements = []
            return nil
        }
        defer {
            self.trackedKeys = []
            hasTrackedFlush = false
            trackedElements = []
        }
        let changes = tracked.map { key, isRemoved, isNew in
            let all = mutation.events(of: key, isRemoved: isRemoved, at: time)
            let events = key == notified ? all.filter { $0 == .del } : all
            return KeyChange(key: key, events: isNew && !events.isEmpty ? [.new] + events : events)
        }
        return KeyChanges(changes, isFlushed: hasTrackedFlush, elements: trackedElements, cause: KeyChanges.Cause(mutation))
    }

    /// Returns all tracked element changes, of any key, if the row of `key` was written or removed, and otherwise nil. It resets the
    /// tracking either way.
    mutating func takeElements(ifChanged key: Key) -> [ElementChange]? {
        defer {
            trackedKeys?.removeAll(keepingCapacity: true)
            trackedElements.removeAll(keepingCapacity: true)
        }
        let isChanged = exchange(&hasTrackedFlush, with: false) || trackedKeys?.contains { $0.key.isSame(as: key) } == true
        return isChanged ? trackedElements : nil
    }

    /// Computes the checksums that were put off (`pendingChecksumRows`), and adds them to `rowsHash`.
    mutating func completeHash() {
        for unhashed in memory.unhashedRows.removeAll() {
            let key = HashedKey(unhashed.key)
            guard var row = memory.changes[key]?.row else { preconditionFailure("no batch takes an unhashed row") }
            invariant(row.checksum == 0, "a row counts once in the hash")
            row.checksum = unhashed.checksum
            memory.rowsHash &+= row.checksum
            memory.changes.put(row, at: key, isNew: false)
            cache.put(row, at: key)
        }
    }

    /// Turns the changes since the last batch into a new batch. Returns it, and the previous batch for the caller to free. Look-ups no
    /// longer need the previous one: it has been written by now, or the table is closing.
    mutating func takeBatch() -> (batch: RowChanges, obsolete: ObsoleteChanges) {
        invariant(!fileReader.holdsLocks, "the reader sees each batch that memory has dropped")
        let batch = memory.changes
        memory.batchCount += 1
        memory.changes = RowChanges(after: memory.largestID)
        let obsolete = ObsoleteChanges(exchange(&memory.batch, with: batch))
        memory.hasAllRows = batch.clearsAllRows || (memory.hasAllRows && batch.largestIDBefore == 0)
        memory.elementEnds.keepCollections { batch.elements[$0] != nil }
        return (batch, obsolete)
    }

    /// Returns a copy of `memory` with only the changes of these keys, for a read on another thread. Sharing all changes with that read
    /// would make the table's next write copy them all (copy-on-write).
    func memory(for keys: KeySet) throws -> Memory {
        var part = memory
        part.changes = RowChanges(after: memory.changes.largestIDBefore, clearsAllRows: memory.changes.clearsAllRows)
        part.batch = RowChanges(after: memory.batch.largestIDBefore, clearsAllRows: memory.batch.clearsAllRows)
        part.unhashedRows = UnhashedRows()
        part.recentlyCreatedKeys = RecentlyCreatedKeys(after: largestID)
        part.expiryQueue = nil
        for key in keys.sorted(by: { $0.precedes($1) }).map(HashedKey.init) {
            let id = try header(of: key).flatMap { $0.kind == nil ? nil : try collection(in: $0).id }
            part.changes.copy(key, andElementsOf: id, from: memory.changes)
            part.batch.copy(key, andElementsOf: id, from: memory.batch)
        }
        return part
    }

    /// Looks the key up without reading the file: in the row cache, and then in the changes that are held in memory.
    func lookUpInMemory(_ key: HashedKey) -> MemoryLookup<ResidentRow> { cache[key].map { .known($0.row) } ?? lookUpInLayers(key) }

    func lookUpInLayers(_ key: HashedKey) -> MemoryLookup<ResidentRow> {
        if let change = memory.changes[key] ?? (memory.changes.clearsAllRows ? nil : memory.batch[key]) { return .known(change.row) }
        return memory.hasAllRows ? .known(nil) : .miss
    }

    /// Reads the row of a key that is not in memory from the file, and caches the result. A row whose string exceeds `valueBytesMax` comes
    /// without its value, and is not cached.
    func fetchFromFile(_ key: HashedKey, valueBytesMax: Int) throws -> FileRow? {
        let hint: UInt64? = cache.rowIDHints.id(of: key.hash, largestID: largestID)
        let found: FileRow? = try fileReader.statementsForLookUp().row(of: key.bytes, hint: hint, valueBytesMax: valueBytesMax)
        if case .whole(let row)? = found { cache.add(row, at: key) } else if found == nil { cache.add(nil, at: key) }
        return found
    }

    /// Returns the header of the key's row, even if the key has expired or is being removed by `FLUSHDB`. For a query it also reads and
    /// caches a short value. For a write it does not, since the write replaces the value.
    func header(of key: HashedKey) throws -> RowHeader? {
        if let cached = cache[key] { return cached.rowHeader }
        if case .known(let row) = lookUpInLayers(key) { return row?.header }
        try effort.addRead(Work.lookUp)
        return try fetchFromFile(key, valueBytesMax: isAnswering ? Self.shortValueBytesMax : 0)?.header
    }

    /// Loads the rows of these keys into the cache ahead of their commands, so that the disk reads their pages in parallel. Errors are
    /// ignored, since the commands themselves meet them again.
    func fetchAhead(_ keys: [Key]) {
        var missing: [HashedKey] = keys.lazy.map(HashedKey.init).filter(needsFile)
        guard missing.count > 1, (try? fileReader.open()) != nil else { return }
        for _ in 0..<Self.treeDepthMax {
            missing.removeAll { tryLoadingRow(of: $0) == nil }
            // Block on one key. The pages of the other keys arrive during that wait.
            if let key = missing.popLast() { loadIntoCache(key) }
        }
    }

    /// Starts disk reads for those rows that are not in memory, without waiting for them. Returns the keys whose pages have not arrived
    /// yet.
    mutating func requestFromDisk(_ keys: [Key]) -> [HashedKey] {
        var missing: [HashedKey] = []
        for key in keys { requestFromDisk(key, missing: &missing) }
        return missing
    }

    /// Starts the disk read for one row, and appends its key to `missing` if its page has not arrived. It is `mutating` only so that the
    /// compiler does not copy `self` for the call.
    @inline(never) mutating func requestFromDisk(_ key: Key, missing: inout [HashedKey]) {
        let hashed = HashedKey(key)
        guard needsFile(hashed), (try? fileReader.open()) != nil else { return }
        fileReader.beginReading()
        if tryLoadingRow(of: hashed) != nil { missing.append(hashed) }
    }

    /// Tries to load the key's row into the cache without waiting for the disk. Returns the file offset of the page that it still waits
    /// for, or nil if it waits for none.
    func tryLoadingRow(of key: HashedKey) -> Int64? {
        fileReader.forbidWaits(pagesMax: 2 * Self.treeDepthMax)
        loadIntoCache(key)
        if case .pending(let offset)? = fileReader.allowWaits() { return offset } else { return nil }
    }

    private func needsFile(_ key: HashedKey) -> Bool { if cache[key] == nil, case .miss = lookUpInLayers(key) { true } else { false } }

    private func loadIntoCache(_ key: HashedKey) {
        let row: RowHeader? =
            needsFile(key) ? try? fetchFromFile(key, valueBytesMax: Self.shortValueBytesMax)?.header : cache[key]?.rowHeader
        guard let row, row.kind != nil, let collection = try? collection(in: row) else { return }
        // Look up the collection's first element only to load its page. For a small collection, that page holds all elements.
        _ = try? fileReader.statementsForLookUp().element(at: [], of: collection.id)
    }

    private static let treeDepthMax = 4

    /// Whether memory alone shows that the key is absent or holds an ordinary string, as opposed to a collection or a long `PagedString`.
    func hasFlatStringInMemory(of key: [UInt8]) -> Bool {
        let key = HashedKey(key)
        if let cached = cache[key] { return cached.header.kind == nil && !cached.isPaged }
        guard case .known(let row) = lookUpInLayers(key) else { return false }
        return row?.kind == nil && row?.value.isPaged != true
    }

    /// Returns `row`, or nil if its key has expired or is being removed by `FLUSHDB`.
    func unlessGone(_ row: ResidentRow?, of key: Key) -> ResidentRow? {
        row.flatMap { isDue($0.keyExpiresAt, at: memory.time) || memory.flushedRows.contains($0.id, of: key) ? nil : $0 }
    }

    func isGone(_ row: RowHeader, of key: Key) -> Bool { memory.flushedRows.contains(row.id, of: key) || isDue(row.keyExpiresAt, at: time) }

    /// Answers a query from the state after all applied entries. The answer is `expiryPending` if it depends on a key that has expired by
    /// `time`, but not yet by the time of the last applied entry.
    func answer(_ query: Query, at time: ReadTime, _ machine: borrowing StateMachine) throws -> Outcome {
        if case .script(let read) = query {
            // A script detects by itself whether it depends on an expiry. Other queries are run twice below to find that out.
            let (outcome, stepCount) = try read.run(self, machine, time.time)
            effort.add(scriptSteps: stepCount)
            return outcome
        }
        if time.time <= self.time || isNothingExpired(at: time.time) { return try machine.answer(query, from: self, at: time.time) }
        var later = self
        later.advance(to: time.time)
        let answer = try machine.answer(query, from: later, at: time.time)
        return try time.requiresLoggedExpiry && machine.answer(query, from: self, at: time.time) != answer
            ? .failed(.expiryPending) : answer
    }

    func value(of key: [UInt8]) throws -> [UInt8]? {
        let key = HashedKey(key)
        guard var row = try stringRow(of: key) else { return nil }
        if case .flat(let bytes) = row.value { return bytes }
        // Cache the long string as one array, so that all readers of the whole value share one copy until the next change.
        row.value = .flat(row.value.bytes)
        cache.put(row, at: key)
        return row.value.bytes
    }

    func string(of key: Key, reading byteCount: Int) throws -> StringValue? { try stringRow(of: HashedKey(key))?.value }

    /// Returns the key's row, or nil if the key does not exist. Throws `TooMuchWork` if the row has to be read from the file and its string
    /// is longer than `valueBytesMax`.
    func row(of key: HashedKey, valueBytesMax: Int = .max) throws -> ResidentRow? {
        if case .known(let row) = lookUpInMemory(key) { return unlessGone(row, of: key.bytes) }
        try effort.addRead(Work.lookUp)
        switch try fetchFromFile(key, valueBytesMax: valueBytesMax) {
        case nil: return nil
        case .whole(let row)?: return unlessGone(row, of: key.bytes)
        case .withoutValue?: throw TooMuchWork()
        }
    }

    func found(at key: Key, reading byteCount: Int) throws -> FoundRow? {
        guard let row = try row(of: HashedKey(key)) else { return nil }
        guard let found = row.foundRow else { throw StorageError.damagedRow(id: row.id, of: "key_values", in: fileReader.path) }
        return found
    }

    private func stringRow(of key: HashedKey) throws -> ResidentRow? {
        guard let row = try row(of: key) else { return nil }
        guard row.kind == nil else { throw WrongKind() }
        return row
    }

    /// A value up to this size lies on the same page as the rest of its row, so reading it costs no further page.
    private static let shortValueBytesMax: Int = 1024

    func length(of key: [UInt8]) throws -> Int? {
        let hashed = HashedKey(key)
        guard case .miss = lookUpInMemory(hashed),
            case .withoutValue(let row, let length)? = try fetchFromFile(hashed, valueBytesMax: Self.shortValueBytesMax)
        else { return try stringRow(of: hashed)?.value.count }
        return isGone(row, of: key) ? nil : length
    }

    func state(of key: [UInt8]) throws -> KeyState? {
        let hashed = HashedKey(key)
        guard let cached = cache[hashed], let state = cached.stateFromHeader else {
            return try header(of: hashed).flatMap { isGone($0, of: key) ? nil : $0.state }
        }
        return memory.flushedRows.contains(cached.header.id, of: key) || isDue(state.expiresAt, at: time) ? nil : state
    }

    mutating func put(_ key: [UInt8], _ value: [UInt8], expiry: Expiry, slot: UInt64) throws {
        try put(key, .string(value), expiry, slot)
    }

    mutating func put(_ key: Key, _ value: StringValue, expiry: Expiry, slot: UInt64) throws { try put(key, .string(value), expiry, slot) }

    /// Writes a key's row. It looks up the old row first, since the old checksum has to be subtracted from the table's hash.
    mutating func put(_ key: [UInt8], _ content: RowContent, _ expiry: Expiry, _ slot: UInt64) throws {
        let kind = content.kind
        let hashed = HashedKey(key)
        var found: RowHeader? = try header(of: hashed)
        trackChange(key, isRemoved: false, isNew: found.map { isGone($0, of: key) } ?? true)
        if let old = found, old.kind != kind || isGone(old, of: key) {
            try remove(old, hashed)
            found = nil
        }
        let id = found?.id ?? memory.largestID + 1
        let createdSlot = found?.createdSlot ?? slot
        let oldTTL: RowTTL? = found?.ttl
        let keyExpiresAt: UInt64? =
            switch expiry {
            case .never: nil
            case .unchanged: oldTTL?.keyExpiresAt
            case .at(let instant): instant
            }
        let (value, expiresAt) = content.row(expiresAt: keyExpiresAt)
        let seed: UInt64 = RowChecksum.seed(
            id: id, key: key, kind: kind.number, createdSlot: createdSlot, modifiedSlot: slot, expiresAt: expiresAt)
        let checksum: UInt64 = checksum(of: value, seed: seed, at: hashed, id: id)
        let row = ResidentRow(
            id: id, value: value, kind: kind, createdSlot: createdSlot, modifiedSlot: slot, expiresAt: expiresAt, checksum: checksum)
        if let expiresAt {
            memory.ttlCounts.replace(oldTTL, with: RowTTL(of: content, keyExpiresAt: keyExpiresAt), of: key)
            addExpiryDebt(ExpiryWork.units(toRemove: key))
            memory.expiryQueue?.insert(
                ExpiringRow(position: ExpiringRow.Position(expiresAt: expiresAt, id: id), key: key, isHash: kind == .hash))
        } else if let oldTTL {
            memory.ttlCounts.replace(oldTTL, with: nil, of: key)
            memory.changes.removedTTLCount += 1
        }
        memory.changes.put(row, at: hashed, isNew: found == nil)
        cache.put(row, at: hashed)
        memory.rowsHash = memory.rowsHash &- (found?.checksum ?? 0) &+ checksum
        if found == nil {
            memory.largestID = id
            memory.recentlyCreatedKeys.add(hashed, id: id)
            // Wrap on overflow: the count comes from the file, and a damaged one must not crash the process here.
            memory.keyCount &+= 1
            memory.otherDatabases.add(1, of: key)
        }
    }

    /// Returns the row's checksum, or 0 if computing it is put off (`PendingChecksumRows`). It is put off for a long string that has
    /// already changed since the last batch, since that saves work only for repeated changes.
    private mutating func checksum(of value: StringValue, seed: UInt64, at key: HashedKey, id: UInt64) -> UInt64 {
        memory.unhashedRows.remove(id: id)
        switch value {
        case .flat(let bytes): return Checksum.of(bytes, seed: seed)
        case .paged(let string):
            guard memory.changes[key] != nil else { return string.checksum(seed: seed) }
            memory.unhashedRows.put(UnhashedRows.Row(key: key.bytes, seed: seed, string: string), id: id)
            return 0
        }
    }

    mutating func remove(_ key: [UInt8]) throws -> Bool {
        let key = HashedKey(key)
        guard let found = try header(of: key) else { return false }
        trackChange(key.bytes, isRemoved: true)
        try remove(found, key)
        return !isGone(found, of: key.bytes)
    }

    private mutating func remove(_ row: RowHeader, _ key: HashedKey) throws {
        if row.kind != nil { removeElements(of: try collection(in: row)) }
        removeRow(row, key)
    }

    mutating func removeRow(_ row: RowHeader, _ key: HashedKey) {
        memory.changes.remove(key, id: row.id)
        // Don't cache an expired key as absent. Most never come back, and their names would fill the cache of even a small table.
        if isDue(row.expiresAt, at: time) { cache.forget(key) } else { cache.put(nil, at: key) }
        memory.rowsHash &-= row.checksum
        memory.unhashedRows.remove(id: row.id)
        memory.keyCount &-= 1
        memory.otherDatabases.add(-1, of: key.bytes)
        guard let ttl = row.ttl else { return }
        memory.ttlCounts.replace(ttl, with: nil, of: key.bytes)
        if isDue(ttl.keyExpiresAt, at: time) { expiredCounts.keys += 1 }
    }

    mutating func removeAll() {
        memory.changes = RowChanges(after: memory.largestID, clearsAllRows: true)
        if trackedKeys != nil {
            trackedKeys = []
            hasTrackedFlush = true
            trackedElements = []
        }
        cache.removeAll()
        elementCache.removeAll()
        memory.hasAllRows = true
        memory.rowsHash = 0
        memory.unhashedRows.removeAll()
        memory.keyCount = 0
        memory.otherDatabases = OtherDatabases()
        memory.ttlCounts = TTLCounts()
        if memory.expiryQueue != nil { memory.expiryQueue = .ofEmptyTable }
    }

    /// Records a change of `key` if change tracking is on. It replaces a directly preceding change of the same key, so a key that is
    /// removed and written again counts as written.
    mutating func trackChange(_ key: [UInt8], isRemoved: Bool, isNew: Bool = false) {
        guard trackedKeys != nil else { return }
        let earlier = trackedKeys?.last?.key == key ? trackedKeys?.removeLast() : nil
        trackedKeys?.append((key, isRemoved, isNew || earlier?.isNew ?? false))
    }

    mutating func trackElement(at place: [UInt8], of collection: UInt64) {
        if trackedKeys != nil { trackedElements.append(ElementChange(collection: collection, subkey: place)) }
    }

    /// The sets of changes in memory that look-ups have to consider, newest first. The last batch is left out if all rows were removed
    /// after it.
    var layers: [RowChanges] { memory.changes.clearsAllRows ? [memory.changes] : [memory.changes, memory.batch] }

    /// Returns up to `limit` keys with ids above `id`, ascending by id. It merges the file's keys with those created in memory, without
    /// duplicates.
    func keys(after id: UInt64, limit: Int) throws -> [(id: UInt64, key: [UInt8])] {
        var found: [(id: UInt64, key: [UInt8])] = []
        var position = id
        var pageLimit = limit
        while found.count < limit {
            let page = memory.hasAllRows ? [] : try fileReader.statementsForLookUp().keys(after: position, limit: pageLimit)
            // If the query has hit its limit, merge only up to its last id. The file may have more keys, which come before the higher ids
            // in memory.
            let end = page.count < pageLimit ? UInt64.max : page[page.count - 1].id
            // Double the limit of the next query. Many of the file's rows may be deleted in memory, and with a small limit it would take
            // many queries to skip them.
            pageLimit = max(pageLimit, min(2 * pageLimit, 1024))
            let layers = layers
            var positions = [0] + layers.map { $0.indexOfFirstCreatedRow(above: position) }
            while found.count < limit, let next = Self.popLowestKey(page, layers, &positions), next.id <= end {
                if next.id > position, stillExists(next) { found.append(next) }
                position = max(position, next.id)
            }
            try effort.addRead(page.count)
            if end == .max { break }
            position = end
        }
        return found
    }

    /// Returns the next key with the lowest id among `page` (keys from the file) and the rows created in `layers`. `positions` holds a
    /// cursor for each of these sources, and the one that supplied the key is advanced.
    private static func popLowestKey(
        _ page: [(id: UInt64, key: [UInt8])], _ layers: [RowChanges], _ positions: inout [Int]
    ) -> (id: UInt64, key: [UInt8])? {
        var lowest: (source: Int, id: UInt64, key: [UInt8])?
        if positions[0] < page.count { lowest = (0, page[positions[0]].id, page[positions[0]].key) }
        for (index, layer) in layers.enumerated() where positions[index + 1] < layer.createdRows.count {
            let made = layer.createdRows[positions[index + 1]]
            if made.id < lowest?.id ?? .max { lowest = (index + 1, made.id, made.key) }
        }
        guard let lowest else { return nil }
        positions[lowest.source] += 1
        return (lowest.id, lowest.key)
    }

    private func stillExists(_ row: (id: UInt64, key: [UInt8])) -> Bool {
        guard case .known(let current) = lookUpInLayers(HashedKey(row.key)) else { return true }
        return current?.id == row.id
    }
}
