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
    struct InMemoryState: Sendable {
        fileprivate(set) var keyCount: UInt64
        fileprivate(set) var otherDatabaseKeyCounts: OtherDatabaseKeyCounts
        fileprivate(set) var ttlCounts: TTLCounts
        fileprivate(set) var largestRowID: UInt64
        /// The sum of all rows' checksums, except those that are not computed yet (`pendingChecksumRows`).
        fileprivate(set) var rowsHash: UInt64
        /// The rows whose checksums are not computed yet. All of them are in `changesSinceLastBatch`.
        var pendingChecksumRows = PendingChecksumRows()
        var changesSinceLastBatch: RowChanges
        /// The last batch that went to the writer. It may not be written yet, but all earlier changes are in the file.
        fileprivate(set) var lastBatch: RowChanges
        /// Whether look-ups skip the file because memory has all rows: the table was empty until recently, or all earlier rows were
        /// removed. The file may still hold the removed rows.
        fileprivate(set) var hasAllRowsInMemory: Bool
        fileprivate(set) var logTimeMilliseconds: UInt64
        fileprivate(set) var rowsHiddenByFlush: FlushedRows
        var subkeyBounds = SubkeyBoundsCache()
        fileprivate var recentlyCreatedKeys: RecentlyCreatedKeys
        /// The rows that expire next. It is nil until the leader first searches for expired keys.
        var expiryQueue: ExpiryQueue?
        fileprivate(set) var lastBatchNumber = 0

        init(_ state: TableState, _ machine: StateMachine) {
            hasAllRowsInMemory = state.largestRowID == 0 && state.keyCount == 0
            rowsHiddenByFlush = machine.deferred.flushedRows
            keyCount = state.keyCount
            otherDatabaseKeyCounts = state.keyCountsOfNonzeroDatabases
            ttlCounts = state.countsOfKeysWithTTL ?? TTLCounts()
            largestRowID = state.largestRowID
            changesSinceLastBatch = RowChanges(after: state.largestRowID)
            lastBatch = RowChanges(after: state.largestRowID)
            recentlyCreatedKeys = RecentlyCreatedKeys(after: state.largestRowID)
            rowsHash = state.keyRowsChecksum
            logTimeMilliseconds = state.expiryClockMilliseconds
        }
    }

    var memory: InMemoryState
    let fileReader: FileReader
    let rowCache: RowCache
    let elementCache: ElementCache
    /// A quarter of the table's share of cache memory. `resizeCaches` derives each cache's limit from it.
    private var bytesPerCache: Int
    /// Whether these are the rows of a `TableView`, which has no caches.
    let belongsToTableView: Bool
    /// Whether a query or a `TableJob` is running, as opposed to a write. Only then do reads fill `elementCache`, since a write mostly
    /// reads elements that it is about to replace.
    var isRunningQueryOrJob: Bool = false
    var pagesPerInlineReadMax: Int = 0
    /// Whether the last inline read gave up because a page was still being read from the disk.
    var didInlineReadMissPage: Bool = false
    var isTraced: Bool = false
    let costMeter = CPUCostMeter()
    /// How many expired keys and hash fields were removed since `AppliedTable` last collected these counts.
    var expiredKeyAndFieldCounts = ExpiredCounts()
    /// The keys that were written or removed since the last `takeTrackedChanges`. It is nil while change tracking is off.
    private var trackedKeyChanges: [(key: [UInt8], isRemoved: Bool, isNew: Bool)]?
    private var trackedChangesIncludeRemoveAll = false
    private var trackedElementChanges: [ElementChange] = []

    init(_ memory: InMemoryState, over stored: FileReader, cachedBytesMax: Int, belongsToTableView: Bool = false) {
        self.belongsToTableView = belongsToTableView
        bytesPerCache = cachedBytesMax
        rowCache = RowCache(bytesMax: cachedBytesMax)
        elementCache = ElementCache(bytesMax: cachedBytesMax)
        self.memory = memory
        self.fileReader = stored
        if !belongsToTableView { resizeRowIDHints() }
    }

    /// Divides a budget of three times `byteCount` among four caches: row id hints, pages, rows and elements. The hints' memory is taken
    /// from the page cache first, since they replace most reads of the key index. Rows and elements each get half of the rest. If either
    /// uses less, the other gets the surplus, except for a margin for growth.
    mutating func resizeCaches(byteCount: Int) throws(StorageError) {
        bytesPerCache = byteCount
        resizeRowIDHints()
        let pages = max(byteCount - rowCache.rowIDHints.byteCount, byteCount / 4)
        let each = max(3 * byteCount - pages - rowCache.rowIDHints.byteCount, 0) / 2
        let rowsWant = rowCache.byteCount + each / 4
        let elementsWant = elementCache.byteCount + each / 4
        let rows = min(rowsWant, max(each, 2 * each - elementsWant))
        let elements = min(elementsWant, max(each, 2 * each - rowsWant))
        let spare = (2 * each - rows - elements) / 2
        rowCache.resize(bytesMax: rows + spare)
        elementCache.resize(bytesMax: elements + spare)
        try fileReader.resizePageCache(byteCount: pages)
    }

    private func resizeRowIDHints() {
        rowCache.rowIDHints.replaceLayoutIfNeeded(
            to: RowIDHintLayout.Requirements(
                keyCount: count, largestID: largestID, bytesMax: bytesPerCache / 4 * 3, bytesMaxForAllKeys: bytesPerCache / 4 * 9))
    }

    var count: UInt64 { memory.keyCount }
    var otherDatabaseCounts: OtherDatabaseKeyCounts { memory.otherDatabaseKeyCounts }
    var ttlCounts: TTLCounts { memory.ttlCounts }
    var largestID: UInt64 { memory.largestRowID }
    var time: UInt64 { memory.logTimeMilliseconds }

    mutating func advance(to time: UInt64) { memory.logTimeMilliseconds = max(memory.logTimeMilliseconds, time) }

    mutating func clearTime() { memory.logTimeMilliseconds = 0 }

    mutating func recordRemovals(expired: ExpiredCounts) { self.expiredKeyAndFieldCounts.add(expired) }

    mutating func hideFlushedRows(_ flushed: FlushedRows) { memory.rowsHiddenByFlush = flushed }

    mutating func reserveCollectionID() -> UInt64 {
        memory.largestRowID += 1
        return memory.largestRowID
    }

    func mayHaveCreated(_ keys: [Key], after id: UInt64) -> Bool {
        memory.recentlyCreatedKeys.mayContain(keys.map(HashedKey.init), after: id, through: largestID)
    }

    /// Sets whether writes record which keys and elements they change, for `takeTrackedChanges`.
    mutating func setChangeTracking(_ isWanted: Bool) {
        guard isWanted != (trackedKeyChanges != nil) else { return }
        trackedKeyChanges = isWanted ? [] : nil
        trackedChangesIncludeRemoveAll = false
        trackedElementChanges = []
    }

    /// Returns the keys that `mutation` has just changed, with their keyspace events, and resets the tracking. `notified` is a key for
    /// which an earlier step of the same command has already sent events. The only further event for that key is `del`.
    mutating func takeTrackedChanges(of mutation: Mutation, notified: Key? = nil) -> KeyChanges? {
        guard let tracked = trackedKeyChanges, !tracked.isEmpty || trackedChangesIncludeRemoveAll else {
            // No key has changed, so drop any tracked elements. They belong to a collection that a multi-step command is still building,
            // and that clients can't see yet.
            trackedElementChanges = []
            return nil
        }
        defer {
            self.trackedKeyChanges = []
            trackedChangesIncludeRemoveAll = false
            trackedElementChanges = []
        }
        let changes = tracked.map { key, isRemoved, isNew in
            let all = mutation.events(of: key, isRemoved: isRemoved, at: time)
            let events = key == notified ? all.filter { $0 == .del } : all
            return KeyChange(key: key, events: isNew && !events.isEmpty ? [.new] + events : events)
        }
        return KeyChanges(
            changes, isFlushed: trackedChangesIncludeRemoveAll, elements: trackedElementChanges, cause: KeyChanges.Cause(mutation))
    }

    /// Returns what has changed since the last call, for a `ReplayTracer`, and resets the tracking.
    mutating func takeTracedChanges() -> TracedChanges {
        defer {
            trackedKeyChanges?.removeAll(keepingCapacity: true)
            trackedElementChanges = []
        }
        return TracedChanges(
            keys: trackedKeyChanges?.map(\.key) ?? [], elements: trackedElementChanges,
            removesAllKeys: exchange(&trackedChangesIncludeRemoveAll, with: false))
    }

    /// Computes the checksums that were put off (`pendingChecksumRows`), and adds them to `rowsHash`.
    mutating func computePendingChecksums() {
        for unhashed in memory.pendingChecksumRows.removeAll() {
            let key = HashedKey(unhashed.key)
            guard var row = memory.changesSinceLastBatch[key]?.row else { preconditionFailure("no batch takes an unhashed row") }
            invariant(row.checksum == 0, "a row counts once in the hash")
            row.checksum = unhashed.checksum
            memory.rowsHash &+= row.checksum
            memory.changesSinceLastBatch.put(row, at: key, isNew: false)
            rowCache.put(row, at: key)
        }
    }

    /// Turns the changes since the last batch into a new batch. Returns it, and the previous batch for the caller to free. Look-ups no
    /// longer need the previous one: it has been written by now, or the table is closing.
    mutating func takeBatch() -> (batch: RowChanges, obsolete: ChangesToFree) {
        invariant(!fileReader.holdsFileLocks, "the reader sees each batch that memory has dropped")
        let batch = memory.changesSinceLastBatch
        memory.lastBatchNumber += 1
        resizeRowIDHints()
        memory.changesSinceLastBatch = RowChanges(after: memory.largestRowID)
        let obsolete = ChangesToFree(exchange(&memory.lastBatch, with: batch))
        memory.hasAllRowsInMemory = batch.clearsAllRows || (memory.hasAllRowsInMemory && batch.largestRowIDBeforeChanges == 0)
        memory.subkeyBounds.keepOnlyCollections { batch.elementChangesByCollection[$0] != nil }
        return (batch, obsolete)
    }

    /// Returns a copy of `memory` with only the changes of these keys, for a read on another thread. Sharing all changes with that read
    /// would make the table's next write copy them all (copy-on-write).
    func inMemoryState(limitedTo keys: KeySet) throws -> InMemoryState {
        var part = memory
        part.changesSinceLastBatch = RowChanges(
            after: memory.changesSinceLastBatch.largestRowIDBeforeChanges, clearsAllRows: memory.changesSinceLastBatch.clearsAllRows)
        part.lastBatch = RowChanges(after: memory.lastBatch.largestRowIDBeforeChanges, clearsAllRows: memory.lastBatch.clearsAllRows)
        part.pendingChecksumRows = PendingChecksumRows()
        part.recentlyCreatedKeys = RecentlyCreatedKeys(after: largestID)
        part.expiryQueue = nil
        for key in keys.sorted(by: { $0.precedes($1) }).map(HashedKey.init) {
            let id = try header(of: key).flatMap { $0.kind == nil ? nil : try collection(in: $0).id }
            part.changesSinceLastBatch.copyChanges(key, andElementsOf: id, from: memory.changesSinceLastBatch)
            part.lastBatch.copyChanges(key, andElementsOf: id, from: memory.lastBatch)
        }
        return part
    }

    /// Looks the key up without reading the file: in the row cache, and then in the changes that are held in memory.
    func lookUpInMemory(_ key: HashedKey) -> MemoryLookup<InMemoryRow> { rowCache[key].map { .known($0.row) } ?? lookUpInChanges(key) }

    func lookUpInChanges(_ key: HashedKey) -> MemoryLookup<InMemoryRow> {
        if let change = memory.changesSinceLastBatch[key] ?? (memory.changesSinceLastBatch.clearsAllRows ? nil : memory.lastBatch[key]) {
            return .known(change.row)
        }
        return memory.hasAllRowsInMemory ? .known(nil) : .miss
    }

    /// Reads the row of a key that is not in memory from the file, and caches the result. A row whose string exceeds `valueBytesMax` comes
    /// without its value, and is not cached.
    func fetchFromFile(_ key: HashedKey, valueBytesMax: Int) throws -> RowReadFromFile? {
        let hint = rowCache.rowIDHints.probableRowID(of: key.hash)
        let found = try fileReader.statementsForLookUp().row(of: key.bytes, hint: hint, valueBytesMax: valueBytesMax)
        if let found, found.rowID != hint { rowCache.rowIDHints.countLookUpWithoutHint() }
        if case .whole(let row)? = found {
            rowCache.addAfterMiss(row, at: key)
        } else if found == nil {
            rowCache.addAfterMiss(nil, at: key)
        }
        return found
    }

    /// Returns the header of the key's row, even if the key has expired or is being removed by `FLUSHDB`. During a query, a short value is
    /// read and cached as well. During a write it is not, since the write replaces it.
    func header(of key: HashedKey) throws -> RowHeader? {
        if let cached = rowCache[key] { return cached.rowHeader }
        if case .known(let row) = lookUpInChanges(key) { return row?.header }
        try costMeter.addReadCost(Work.lookUp)
        return try fetchFromFile(key, valueBytesMax: isRunningQueryOrJob ? Self.nonOverflowValueBytesMax : 0)?.header
    }

    /// Loads the rows of these keys into the cache ahead of their commands, so that the disk reads their pages in parallel. Errors are
    /// ignored, since the commands themselves meet them again.
    func loadRowsAhead(_ keys: [Key]) {
        var missing: [HashedKey] = keys.lazy.map(HashedKey.init).filter(needsFileRead)
        guard missing.count > 1, (try? fileReader.open()) != nil else { return }
        for _ in 0..<Self.btreeDepthMax {
            missing.removeAll { loadRowOrReturnPendingOffset(of: $0) == nil }
            // Block on one key. The pages of the other keys arrive during that wait.
            if let key = missing.popLast() { loadIntoCache(key) }
        }
    }

    /// Starts disk reads for those rows that are not in memory, without waiting for them. Returns the keys whose pages have not arrived
    /// yet.
    mutating func startDiskReads(_ keys: [Key]) -> [HashedKey] {
        var missing: [HashedKey] = []
        for key in keys { _ = startDiskReads(key, missing: &missing) }
        return missing
    }

    /// Starts the disk read for one row, and appends its key to `missing` if its page has not arrived. Returns whether the row may be a
    /// collection. It is `mutating` only so that the compiler does not copy `self` for the call.
    @inline(never) mutating func startDiskReads(_ key: Key, missing: inout [HashedKey]) -> Bool {
        let hashed = HashedKey(key)
        if let cached = rowCache[hashed] { return cached.header.kind != nil }
        if case .known(let row) = lookUpInChanges(hashed) { return row?.kind != nil }
        guard (try? fileReader.open()) != nil else { return false }
        fileReader.beginSharedTransaction()
        guard loadRowOrReturnPendingOffset(of: hashed) != nil else { return rowCache[hashed]?.header.kind != nil }
        missing.append(hashed)
        return true
    }

    /// Whether the key's row is in memory, and is a collection that probably spans several pages, of which only the first gets loaded.
    func hasLargeCollectionInMemory(of key: Key) -> Bool {
        guard case .known(let row?) = lookUpInMemory(HashedKey(key)), row.kind != nil, let collection = try? collection(in: row.header)
        else { return false }
        return collection.count > Self.smallCollectionCountMax
    }

    private static let smallCollectionCountMax: UInt64 = 128

    /// Tries to load the key's row into the cache without waiting for the disk. Returns the file offset of the page that it still waits
    /// for, or nil if it waits for none.
    func loadRowOrReturnPendingOffset(of key: HashedKey) -> Int64? {
        fileReader.enterNonblockingMode(pagesMax: 2 * Self.btreeDepthMax)
        loadIntoCache(key)
        if case .pending(let offset)? = fileReader.leaveNonblockingMode() { return offset } else { return nil }
    }

    private func needsFileRead(_ key: HashedKey) -> Bool {
        if rowCache[key] == nil, case .miss = lookUpInChanges(key) { true } else { false }
    }

    private func loadIntoCache(_ key: HashedKey) {
        let row: RowHeader? =
            needsFileRead(key) ? try? fetchFromFile(key, valueBytesMax: Self.nonOverflowValueBytesMax)?.header : rowCache[key]?.rowHeader
        guard let row, row.kind != nil, let collection = try? collection(in: row) else { return }
        // Look up the collection's first element only to load its page. For a small collection, that page holds all elements.
        _ = try? fileReader.statementsForLookUp().element(at: [], of: collection.id)
    }

    private static let btreeDepthMax = 4

    /// Whether memory alone shows that the key is absent or holds an ordinary string, as opposed to a collection or a long `PagedString`.
    func hasUnpagedStringInMemory(of key: [UInt8]) -> Bool {
        let key = HashedKey(key)
        if let cached = rowCache[key] { return cached.header.kind == nil && !cached.isPagedString }
        guard case .known(let row) = lookUpInChanges(key) else { return false }
        return row?.kind == nil && row?.value.isPaged != true
    }

    /// Returns `row`, or nil if its key has expired or is being removed by `FLUSHDB`.
    func unlessExpiredOrFlushed(_ row: InMemoryRow?, of key: Key) -> InMemoryRow? {
        row.flatMap {
            hasExpiryPassed($0.keyExpiresAt, at: memory.logTimeMilliseconds) || memory.rowsHiddenByFlush.contains($0.id, of: key) ? nil : $0
        }
    }

    func isExpiredOrFlushed(_ row: RowHeader, of key: Key) -> Bool {
        memory.rowsHiddenByFlush.contains(row.id, of: key) || hasExpiryPassed(row.keyExpiresAt, at: time)
    }

    /// Answers a query from the state after all applied entries. The answer is `expiryPending` if it depends on a key that expires between
    /// the last applied entry and `time`.
    func answer(_ query: Query, at time: ReadTime, _ machine: borrowing StateMachine) throws -> Outcome {
        if case .script(let read) = query {
            // A script itself detects whether its result depends on an expiring key. Other queries are run at both times below to find out.
            let (outcome, stepCount) = try read.run(self, machine, time.groupClockMilliseconds)
            costMeter.addCost(scriptSteps: stepCount)
            return outcome
        }
        if time.groupClockMilliseconds <= self.time || isNothingExpired(at: time.groupClockMilliseconds) {
            return try machine.answer(query, from: self, at: time.groupClockMilliseconds)
        }
        var later = self
        later.advance(to: time.groupClockMilliseconds)
        let answer = try machine.answer(query, from: later, at: time.groupClockMilliseconds)
        return try time.failsOnUnloggedExpiry && machine.answer(query, from: self, at: time.groupClockMilliseconds) != answer
            ? .failed(.expiryPending) : answer
    }

    func value(of key: [UInt8]) throws -> [UInt8]? {
        let key = HashedKey(key)
        guard var row = try stringRow(of: key) else { return nil }
        if case .flat(let bytes) = row.value { return bytes }
        // Flatten the paged string and cache it, so that all readers of the whole value share one array until the next change.
        row.value = .flat(row.value.bytes)
        rowCache.put(row, at: key)
        return row.value.bytes
    }

    func string(of key: Key, reading byteCount: Int) throws -> StringValue? { try stringRow(of: HashedKey(key))?.value }

    /// Returns the key's row, or nil if the key does not exist. Throws `TooMuchWork` if the row has to be read from the file and its string
    /// is longer than `valueBytesMax`.
    func row(of key: HashedKey, valueBytesMax: Int = .max) throws -> InMemoryRow? {
        if case .known(let row) = lookUpInMemory(key) { return unlessExpiredOrFlushed(row, of: key.bytes) }
        try costMeter.addReadCost(Work.lookUp)
        switch try fetchFromFile(key, valueBytesMax: valueBytesMax) {
        case nil: return nil
        case .whole(let row)?: return unlessExpiredOrFlushed(row, of: key.bytes)
        case .headerOnly?: throw TooMuchWork()
        }
    }

    func found(at key: Key, reading byteCount: Int) throws -> FoundRow? {
        guard let row = try row(of: HashedKey(key)) else { return nil }
        guard let found = row.asFoundRow else { throw StorageError.damagedRow(id: row.id, of: "key_values", in: fileReader.path) }
        return found
    }

    private func stringRow(of key: HashedKey) throws -> InMemoryRow? {
        guard let row = try row(of: key) else { return nil }
        guard row.kind == nil else { throw WrongKind() }
        return row
    }

    /// A value up to this size lies on the same page as the rest of its row, so reading it costs no further page.
    private static let nonOverflowValueBytesMax: Int = 1024

    func length(of key: [UInt8]) throws -> Int? {
        let hashed = HashedKey(key)
        guard case .miss = lookUpInMemory(hashed),
            case .headerOnly(let row, let length)? = try fetchFromFile(hashed, valueBytesMax: Self.nonOverflowValueBytesMax)
        else { return try stringRow(of: hashed)?.value.count }
        return isExpiredOrFlushed(row, of: key) ? nil : length
    }

    func state(of key: [UInt8]) throws -> KeyState? {
        let hashed = HashedKey(key)
        guard let cached = rowCache[hashed], let state = cached.keyStateFromHeader else {
            return try header(of: hashed).flatMap { isExpiredOrFlushed($0, of: key) ? nil : $0.keyState }
        }
        return memory.rowsHiddenByFlush.contains(cached.header.rowID, of: key) || hasExpiryPassed(state.expiresAt, at: time) ? nil : state
    }

    mutating func put(_ key: [UInt8], _ value: [UInt8], expiry: Expiry, slot: UInt64) throws {
        try put(key, .string(value), expiry, slot)
    }

    mutating func put(_ key: Key, _ value: StringValue, expiry: Expiry, slot: UInt64) throws { try put(key, .string(value), expiry, slot) }

    /// Writes a key's row. It looks up the old row first, since the old checksum has to be subtracted from the table's hash.
    mutating func put(_ key: [UInt8], _ content: RowContent, _ expiry: Expiry, _ slot: UInt64) throws {
        let kind = content.kind
        let hashed = HashedKey(key)
        var found = try header(of: hashed)
        trackKeyChange(key, isRemoved: false, isNew: found.map { isExpiredOrFlushed($0, of: key) } ?? true)
        if let old = found, old.kind != kind || isExpiredOrFlushed(old, of: key) {
            try removeRowAndElements(old, hashed)
            found = nil
        }
        let id = found?.id ?? memory.largestRowID + 1
        let createdSlot = found?.createdSlot ?? slot
        let oldTTL = found?.ttl
        let keyExpiresAt: UInt64? =
            switch expiry {
            case .never: nil
            case .unchanged: oldTTL?.keyExpiresAt
            case .at(let instant): instant
            }
        let (value, expiresAt) = content.row(expiresAt: keyExpiresAt)
        let seed: UInt64 = RowChecksum.checksumWithoutValue(
            id: id, key: key, kind: kind.kindColumnValue, createdSlot: createdSlot, modifiedSlot: slot, expiresAt: expiresAt)
        let checksum = computeOrPostponeChecksum(of: value, seed: seed, at: hashed, id: id)
        let row = InMemoryRow(
            id: id, value: value, kind: kind, createdSlot: createdSlot, modifiedSlot: slot, expiresAt: expiresAt, checksum: checksum)
        if let expiresAt {
            memory.ttlCounts.replace(oldTTL, with: RowTTL(of: content, keyExpiresAt: keyExpiresAt), of: key)
            addExpiryWorkDebt(KeyRemovalCost.cost(toRemove: key))
            memory.expiryQueue?.insert(
                ExpiringRow(position: ExpiringRow.Position(expiresAt: expiresAt, rowID: id), key: key, isHashCollection: kind == .hash))
        } else if let oldTTL {
            memory.ttlCounts.replace(oldTTL, with: nil, of: key)
            memory.changesSinceLastBatch.removedTTLCount += 1
        }
        memory.changesSinceLastBatch.put(row, at: hashed, isNew: found == nil)
        rowCache.put(row, at: hashed)
        memory.rowsHash = memory.rowsHash &- (found?.checksum ?? 0) &+ checksum
        if found == nil {
            memory.largestRowID = id
            memory.recentlyCreatedKeys.add(hashed, id: id)
            // Wrap on overflow: the count comes from the file, and a damaged one must not crash the process here.
            memory.keyCount &+= 1
            memory.otherDatabaseKeyCounts.add(1, of: key)
        }
    }

    /// Returns the row's checksum, or 0 if its computation is postponed (`PendingChecksumRows`). Postponing saves work only for repeated
    /// changes, so it applies only to a long string that has already changed since the last batch.
    private mutating func computeOrPostponeChecksum(of value: StringValue, seed: UInt64, at key: HashedKey, id: UInt64) -> UInt64 {
        memory.pendingChecksumRows.remove(id: id)
        switch value {
        case .flat(let bytes): return Checksum.of(bytes, seed: seed)
        case .paged(let string):
            guard memory.changesSinceLastBatch[key] != nil else { return string.checksum(seed: seed) }
            memory.pendingChecksumRows.put(PendingChecksumRows.Row(key: key.bytes, checksumSeed: seed, string: string), id: id)
            return 0
        }
    }

    mutating func remove(_ key: [UInt8]) throws -> Bool {
        let key = HashedKey(key)
        guard let found = try header(of: key) else { return false }
        trackKeyChange(key.bytes, isRemoved: true)
        try removeRowAndElements(found, key)
        return !isExpiredOrFlushed(found, of: key.bytes)
    }

    private mutating func removeRowAndElements(_ row: RowHeader, _ key: HashedKey) throws {
        if row.kind != nil { removeElements(of: try collection(in: row)) }
        removeRow(row, key)
    }

    mutating func removeRow(_ row: RowHeader, _ key: HashedKey) {
        memory.changesSinceLastBatch.remove(key, id: row.id)
        rowCache.rowIDHints.forget(row.id, of: key.hash)
        // Don't cache an expired key as absent. Most never come back, and their names would fill the cache of even a small table.
        if hasExpiryPassed(row.expiresAt, at: time) { rowCache.forget(key) } else { rowCache.put(nil, at: key) }
        memory.rowsHash &-= row.checksum
        memory.pendingChecksumRows.remove(id: row.id)
        memory.keyCount &-= 1
        memory.otherDatabaseKeyCounts.add(-1, of: key.bytes)
        guard let ttl = row.ttl else { return }
        memory.ttlCounts.replace(ttl, with: nil, of: key.bytes)
        if hasExpiryPassed(ttl.keyExpiresAt, at: time) { expiredKeyAndFieldCounts.keys += 1 }
    }

    mutating func removeAll() {
        memory.changesSinceLastBatch = RowChanges(after: memory.largestRowID, clearsAllRows: true)
        if trackedKeyChanges != nil {
            trackedKeyChanges = []
            trackedChangesIncludeRemoveAll = true
            trackedElementChanges = []
        }
        rowCache.removeAll()
        elementCache.removeAll()
        memory.hasAllRowsInMemory = true
        memory.rowsHash = 0
        memory.pendingChecksumRows.removeAll()
        memory.keyCount = 0
        memory.otherDatabaseKeyCounts = OtherDatabaseKeyCounts()
        memory.ttlCounts = TTLCounts()
        if memory.expiryQueue != nil { memory.expiryQueue = .ofEmptyTable }
    }

    /// Records a change of `key` if change tracking is on. If the previous change was to the same key, this one replaces it. So a key that
    /// is removed and then written again counts as written.
    mutating func trackKeyChange(_ key: [UInt8], isRemoved: Bool, isNew: Bool = false) {
        guard trackedKeyChanges != nil else { return }
        let earlier = trackedKeyChanges?.last?.key == key ? trackedKeyChanges?.removeLast() : nil
        trackedKeyChanges?.append((key, isRemoved, isNew || earlier?.isNew ?? false))
    }

    mutating func trackElementChange(at place: [UInt8], of collection: UInt64) {
        if trackedKeyChanges != nil { trackedElementChanges.append(ElementChange(collection: collection, subkey: place)) }
    }

    /// The sets of changes in memory that look-ups have to consider, newest first. The last batch is left out if all rows were removed
    /// after it.
    var inMemoryChangeSets: [RowChanges] {
        memory.changesSinceLastBatch.clearsAllRows ? [memory.changesSinceLastBatch] : [memory.changesSinceLastBatch, memory.lastBatch]
    }
}
