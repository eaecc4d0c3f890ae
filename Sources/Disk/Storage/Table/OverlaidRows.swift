import DecreeCommands
import DecreeHashing
import DecreeInvariants
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState

/// A table's rows with everything applied: changes in memory, over the rows of the file (ADR 11).
///
/// Below the changes since the last batch is that batch itself. Look-ups use it whether it has been written yet or not, so it does not matter whether
/// the file's reader sees it. Afterwards its elements serve as a cache, as long as they and the newer ones stay within a limit of bytes. Rows, and
/// elements that were read, have caches of their own, which are asked first.
struct OverlaidRows: Rows {
    /// What is not in the file.
    struct Memory: Sendable {
        fileprivate(set) var count: UInt64
        fileprivate(set) var others: OtherDatabases
        fileprivate(set) var ttlCounts: TTLCounts
        fileprivate(set) var largestID: UInt64
        /// The sum of all rows' checksums, without those of `unhashed`.
        fileprivate(set) var hash: UInt64
        /// All of them are among `changes`.
        var unhashed: UnhashedRows = UnhashedRows()
        var changes: RowChanges
        /// Newest first. All but the newest are in the file, and have kept only their elements.
        fileprivate(set) var batches: [RowChanges] = []
        /// All rows are in memory: the table has got its first ones not long ago, or all earlier ones were removed. The file may still have those.
        fileprivate(set) var hidesFile: Bool
        fileprivate(set) var time: UInt64
        fileprivate(set) var flushed: FlushedRows
        var ends = ElementEnds()
        fileprivate var made: MadeKeys
        /// Nil until the leader first asks which rows expire.
        var expiring: ExpiryQueue?

        init(_ state: TableState, _ machine: StateMachine) {
            hidesFile = state.largestID == 0 && state.keyCount == 0
            flushed = machine.deferred.flushedRows
            count = state.keyCount
            others = state.others
            ttlCounts = state.ttlCounts ?? TTLCounts()
            largestID = state.largestID
            changes = RowChanges(after: state.largestID)
            made = MadeKeys(after: state.largestID)
            hash = state.rowsHash
            time = state.time
        }
    }

    var memory: Memory
    let stored: StoredRows
    let cache: RowCache
    let elementCache: ElementCache
    /// For `elementCache` and the written batches together.
    private var elementBytesMax: Int
    /// Set while queries and jobs read. Only they fill `elementCache`: the elements that a write reads are mostly those that it replaces.
    var isAnswering: Bool = false
    let effort: TableEffort = TableEffort()
    /// Since the table has last taken them.
    var expired: ExpiredCounts = ExpiredCounts()
    /// What has been written or removed since the last `takeChanges`, while changes are tracked.
    private var noted: [(key: [UInt8], isRemoved: Bool, isNew: Bool)]?
    private var isFlushNoted = false
    private var notedElements: [ElementChange] = []

    init(_ memory: Memory, over stored: StoredRows, cachedBytesMax: Int) {
        cache = RowCache(bytesMax: cachedBytesMax)
        elementCache = ElementCache(bytesMax: cachedBytesMax)
        elementBytesMax = cachedBytesMax
        self.memory = memory
        self.stored = stored
        fitElementCache()
    }

    func unmap() throws(SQLiteError) { try stored.unmap() }

    /// Rows and elements are each entitled to `byteCount`. What one of them leaves unused goes to the other, except for some room to grow.
    mutating func fitCaches(byteCount: Int) throws(SQLiteError) {
        let rowsWant: Int = cache.byteCount + byteCount / 4
        let elementsWant: Int = elementCache.byteCount + writtenBatchBytes + byteCount / 4
        let rows: Int = min(rowsWant, max(byteCount, 2 * byteCount - elementsWant))
        let elements: Int = min(elementsWant, max(byteCount, 2 * byteCount - rowsWant))
        let spare: Int = (2 * byteCount - rows - elements) / 2
        cache.fit(bytesMax: rows + spare)
        elementBytesMax = elements + spare
        fitElementCache()
        try stored.fitCache(byteCount: byteCount)
    }

    private var writtenBatchBytes: Int { memory.batches.dropFirst().reduce(0) { $0 + $1.valueBytes } }

    /// Elements that were read get what the written batches leave of the share for elements.
    private func fitElementCache() { elementCache.fit(bytesMax: max(elementBytesMax - writtenBatchBytes, 0)) }

    var count: UInt64 { memory.count }
    var others: OtherDatabases { memory.others }
    var ttlCounts: TTLCounts { memory.ttlCounts }
    var largestID: UInt64 { memory.largestID }
    var time: UInt64 { memory.time }

    mutating func advance(to time: UInt64) { memory.time = max(memory.time, time) }

    mutating func forgetTime() { memory.time = 0 }

    mutating func note(expired: ExpiredCounts) { self.expired.add(expired) }

    mutating func hide(_ flushed: FlushedRows) { memory.flushed = flushed }

    mutating func reserveCollection() -> UInt64 {
        memory.largestID += 1
        return memory.largestID
    }

    func mayHaveMade(_ keys: [Key], after id: UInt64) -> Bool {
        memory.made.mayContain(keys.map(HashedKey.init), after: id, through: largestID)
    }

    /// Turns change tracking on or off.
    mutating func noteChanges(_ isWanted: Bool) {
        guard isWanted != (noted != nil) else { return }
        noted = isWanted ? [] : nil
        isFlushNoted = false
        notedElements = []
    }

    /// What `mutation`, applied just now, has changed. An earlier step of it has had the events of `notified`.
    mutating func takeChanges(of mutation: Mutation, notified: Key? = nil) -> KeyChanges? {
        guard let noted, !noted.isEmpty || isFlushNoted else {
            // They belong to a draft.
            notedElements = []
            return nil
        }
        defer {
            self.noted = []
            isFlushNoted = false
            notedElements = []
        }
        let changes = noted.map { key, isRemoved, isNew in
            let all = mutation.events(of: key, isRemoved: isRemoved, at: time)
            let events = key == notified ? all.filter { $0 == .del } : all
            return KeyChange(key: key, events: isNew && !events.isEmpty ? [.new] + events : events)
        }
        return KeyChanges(changes, isFlushed: isFlushNoted, elements: notedElements, cause: KeyChanges.Cause(mutation))
    }

    /// Computes the checksums that were put off.
    mutating func completeHash() {
        for unhashed in memory.unhashed.removeAll() {
            let key: HashedKey = HashedKey(unhashed.key)
            guard let change = memory.changes[key], var row = change.row else { preconditionFailure("no batch takes an unhashed row") }
            invariant(row.checksum == 0, "a row counts once in the hash")
            row.checksum = unhashed.checksum
            memory.hash &+= row.checksum
            memory.changes.put(row, at: key, writtenID: change.writtenID, isNew: false)
            cache.put(row, at: key)
        }
    }

    /// Returns what has changed since the last batch. By now that one has been written, or it is dropped with the table.
    mutating func takeBatch() -> (batch: RowChanges, obsolete: ObsoleteChanges) {
        let batch = memory.changes
        memory.changes = RowChanges(after: memory.largestID)
        let isCacheKept: Bool = memory.batches.first?.removedElementCount ?? 0 <= RowChanges.manyElements
        if isCacheKept { forgetRemovedElements() }
        let obsolete: ObsoleteChanges = ObsoleteChanges(memory.batches)
        if !isCacheKept { memory.batches = [] }
        if !memory.batches.isEmpty { memory.batches[0].forgetRows() }
        memory.batches.insert(batch, at: 0)
        var byteCount = 0
        let kept = memory.batches.prefix {
            byteCount += $0.valueBytes
            // At least half of the share is left for `elementCache`.
            return byteCount <= min(elementBytesMax, batch.valueBytes + elementBytesMax / 2)
        }
        memory.batches = Array(memory.batches.prefix(min(max(kept.count, 1), Self.batchesMax)))
        fitElementCache()
        memory.hidesFile = batch.clearsAllRows || (memory.hidesFile && batch.largestIDBefore == 0)
        memory.ends.keep { collection in memory.batches.contains { $0.elements[collection] != nil } }
        return (batch, obsolete)
    }

    /// What the written batch has removed is not in the file any more. So it needs no mention, once older batches don't have it either.
    private mutating func forgetRemovedElements() {
        guard !memory.batches.isEmpty else { return }
        for (collection, places) in memory.batches[0].removedElements {
            for index in memory.batches.indices { memory.batches[index].forgetElements(at: places, of: collection) }
        }
    }

    /// A look-up may go through all of them.
    private static let batchesMax = 4

    /// Nil if memory knows nothing of the key, and `.some(nil)` if it knows that the key does not exist.
    func held(_ key: HashedKey) -> HeldRow?? {
        if let cached = cache[key] { return .some(cached.row) }
        return (memory.changes[key] ?? batched(key)).map(\.row)
    }

    private func batched(_ key: HashedKey) -> RowChange? { memory.changes.clearsAllRows ? nil : memory.batches.first?[key] }

    /// Whether memory has the key's string in one piece, or knows that the key does not exist.
    func holdsString(of key: [UInt8]) -> Bool {
        let key = HashedKey(key)
        return cache[key].map { $0.header.kind == nil && !$0.isPaged } ?? held(key).map { $0?.kind == nil && $0?.value.isPaged != true }
            ?? false
    }

    /// Nil if the key has expired, has been flushed, or has no row.
    func existing(_ row: HeldRow?, of key: Key) -> HeldRow? {
        row.flatMap { isDue($0.keyExpiresAt, at: memory.time) || memory.flushed.contains($0.id, of: key) ? nil : $0 }
    }

    func isGone(_ row: StoredRow, of key: Key) -> Bool { memory.flushed.contains(row.id, of: key) || isDue(row.keyExpiresAt, at: time) }

    /// Between `beginReading` and `endReading` SQLite takes the file's locks only once, and shows the file as it was at the first read.
    func beginReading() { stored.beginReading() }

    func endReading() throws(SQLiteError) { try stored.endReading() }

    /// The answer as of everything applied. It is `expiryPending` if the log's time has to advance first.
    func answer(_ query: Query, at time: ReadTime, _ machine: borrowing StateMachine) throws -> Outcome {
        if time.time <= self.time || isNothingExpired(at: time.time) { return try machine.answer(query, from: self, at: time.time) }
        var later = self
        later.advance(to: time.time)
        let answer = try machine.answer(query, from: later, at: time.time)
        return try time.followsLog && machine.answer(query, from: self, at: time.time) != answer ? .failed(.expiryPending) : answer
    }

    func value(of key: [UInt8]) throws -> [UInt8]? {
        let key: HashedKey = HashedKey(key)
        guard var row = try stringRow(of: key) else { return nil }
        if case .flat(let bytes) = row.value { return bytes }
        // Until the next change, all readers of the whole string share one copy.
        row.value = .flat(row.value.bytes)
        cache.put(row, at: key)
        return row.value.bytes
    }

    func string(of key: Key, reading byteCount: Int) throws -> StringValue? { try stringRow(of: HashedKey(key))?.value }

    private func stringRow(of key: HashedKey) throws -> HeldRow? {
        let known: HeldRow?? = held(key)
        if known == nil { try effort.read(Work.lookUp) }
        guard let row = existing(try known ?? wholeRow(of: key), of: key.bytes) else { return nil }
        guard row.kind == nil else { throw WrongKind() }
        return row
    }

    /// For a key that memory does not know.
    private func wholeRow(of key: HashedKey) throws(SQLiteError) -> HeldRow? {
        let row = memory.hidesFile ? nil : try stored.opened().wholeRow(of: key.bytes)
        cache.put(row, at: key)
        return row
    }

    /// For a key that memory does not know. The cache keeps what the file says, except a string that is long or that no read has asked for.
    func storedRow(of key: HashedKey) throws(SQLiteError) -> StoredRow? {
        guard !memory.hidesFile, let (row, valueBytes) = try stored.opened().rowAndLength(of: key.bytes) else {
            cache.put(nil, at: key)
            return nil
        }
        if row.kind != nil {
            cache.put(HeldRow(collection: row), at: key)
        } else if isAnswering, valueBytes <= Self.shortValueBytesMax {
            _ = try wholeRow(of: key)
        }
        return row
    }

    /// Such a value is on the same page as the rest of its row.
    private static let shortValueBytesMax: Int = 1024

    func length(of key: [UInt8]) throws -> Int? {
        if held(HashedKey(key)) != nil || !memory.flushed.isEmpty { return try string(of: key, reading: 0)?.count }
        guard !memory.hidesFile, let (length, isString) = try stored.opened().length(of: key, at: memory.time) else { return nil }
        let isKept = isAnswering && length <= Self.shortValueBytesMax
        return isString && !isKept ? length : try value(of: key)?.count
    }

    func state(of key: [UInt8]) throws -> KeyState? {
        let key = HashedKey(key)
        var known: StoredRow?? = cache[key].map(\.storedRow) ?? held(key).map { $0.map(StoredRow.init) }
        if known == nil {
            try effort.read(Work.lookUp)
            known = .some(try storedRow(of: key))
        }
        guard case let row?? = known, !isGone(row, of: key.bytes) else { return nil }
        return KeyState(modifiedSlot: row.modifiedSlot, expiresAt: row.keyExpiresAt, kind: row.kind)
    }

    mutating func put(_ key: [UInt8], _ value: [UInt8], expiry: Expiry, slot: UInt64) throws {
        try put(key, .string(value), expiry, slot)
    }

    mutating func put(_ key: Key, _ value: StringValue, expiry: Expiry, slot: UInt64) throws { try put(key, .string(value), expiry, slot) }

    /// Looks for the old row first, since its checksum has to leave the hash.
    mutating func put(_ key: [UInt8], _ content: RowContent, _ expiry: Expiry, _ slot: UInt64) throws {
        let kind = content.kind
        let hashed = HashedKey(key)
        var (found, writtenID) = try currentRow(hashed)
        note(key, isRemoved: false, isNew: found.map { isGone($0, of: key) } ?? true)
        if let old = found, old.kind != kind || isGone(old, of: key) {
            try remove(old, hashed, writtenID: writtenID)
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
        let row = HeldRow(
            id: id, value: value, kind: kind, createdSlot: createdSlot, modifiedSlot: slot, expiresAt: expiresAt, checksum: checksum)
        if let expiresAt {
            memory.ttlCounts.replace(oldTTL, with: RowTTL(of: content, keyExpiresAt: keyExpiresAt), of: key)
            chargeExpiry(ExpiryWork.of(key))
            memory.expiring?.insert(ExpiringRow(place: ExpiringRow.Place(expiresAt: expiresAt, id: id), key: key, isHash: kind == .hash))
        } else if let oldTTL {
            memory.ttlCounts.replace(oldTTL, with: nil, of: key)
        }
        memory.changes.put(row, at: hashed, writtenID: writtenID, isNew: found == nil)
        cache.put(row, at: hashed)
        memory.hash = memory.hash &- (found?.checksum ?? 0) &+ checksum
        if found == nil {
            memory.largestID = id
            memory.made.add(hashed, id: id)
            // The addition wraps, so that a count that a disk has changed does not end the process here.
            memory.count &+= 1
            memory.others.add(1, of: key)
        }
    }

    /// 0 if the checksum is put off. That pays only for a string that changes more than once in a batch.
    private mutating func checksum(of value: StringValue, seed: UInt64, at key: HashedKey, id: UInt64) -> UInt64 {
        memory.unhashed.remove(id: id)
        switch value {
        case .flat(let bytes): return Checksum.of(bytes, seed: seed)
        case .paged(let string):
            guard memory.changes[key] != nil else { return string.checksum(seed: seed) }
            memory.unhashed.put(UnhashedRows.Row(key: key.bytes, seed: seed, string: string), id: id)
            return 0
        }
    }

    mutating func remove(_ key: [UInt8]) throws -> Bool {
        let key = HashedKey(key)
        let (found, writtenID) = try currentRow(key)
        guard let found else { return false }
        note(key.bytes, isRemoved: true)
        try remove(found, key, writtenID: writtenID)
        return !isGone(found, of: key.bytes)
    }

    private mutating func remove(_ row: StoredRow, _ key: HashedKey, writtenID: UInt64?) throws {
        if row.kind != nil { removeElements(of: try row.collection) }
        removeRow(row, key, writtenID: writtenID)
    }

    mutating func removeRow(_ row: StoredRow, _ key: HashedKey, writtenID: UInt64?) {
        memory.changes.remove(key, writtenID: writtenID)
        // Most expired keys never come back. Their names would fill the cache, however few rows the table has.
        if isDue(row.expiresAt, at: time) { cache.forget(key) } else { cache.put(nil, at: key) }
        memory.hash &-= row.checksum
        memory.unhashed.remove(id: row.id)
        memory.count &-= 1
        memory.others.add(-1, of: key.bytes)
        guard let ttl = row.ttl else { return }
        memory.ttlCounts.replace(ttl, with: nil, of: key.bytes)
        if isDue(ttl.keyExpiresAt, at: time) { expired.keys += 1 }
    }

    mutating func removeAll() {
        memory.changes = RowChanges(after: memory.largestID, clearsAllRows: true)
        if noted != nil {
            noted = []
            isFlushNoted = true
            notedElements = []
        }
        cache.removeAll()
        elementCache.removeAll()
        memory.hidesFile = true
        memory.hash = 0
        memory.unhashed.removeAll()
        memory.count = 0
        memory.others = OtherDatabases()
        memory.ttlCounts = TTLCounts()
        if memory.expiring != nil { memory.expiring = .ofNone }
    }

    /// Only the last change of a key counts: one that is written again has not been removed.
    mutating func note(_ key: [UInt8], isRemoved: Bool, isNew: Bool = false) {
        guard noted != nil else { return }
        let earlier = noted?.last?.key == key ? noted?.removeLast() : nil
        noted?.append((key, isRemoved, isNew || earlier?.isNew ?? false))
    }

    mutating func noteElement(at place: [UInt8], of collection: UInt64) {
        if noted != nil { notedElements.append(ElementChange(collection: collection, subkey: place)) }
    }

    /// The key's current row, and the id of its row in the file once everything before the current changes is written there.
    func currentRow(_ key: HashedKey) throws(SQLiteError) -> (row: StoredRow?, writtenID: UInt64?) {
        if let change = memory.changes[key] { return (change.row.map(StoredRow.init), change.writtenID) }
        if let cached = cache[key] {
            let row: StoredRow? = cached.storedRow
            return (row, row?.id)
        }
        if let change = batched(key) { return (change.row.map(StoredRow.init), change.row?.id) }
        if memory.hidesFile { return (nil, nil) }
        let row = try stored.opened().row(of: key.bytes)
        return (row, row?.id)
    }

    /// What was written since all rows were last removed, or all that is in memory. Newest first.
    var layers: [RowChanges] { [memory.changes] + memory.batches.prefix(memory.changes.clearsAllRows ? 0 : 1) }

    /// The keys of the file and those made since, merged by id. A key that is in several places is returned once.
    func keys(after id: UInt64, limit: Int) throws -> [(id: UInt64, key: [UInt8])] {
        var found: [(id: UInt64, key: [UInt8])] = []
        var position = id
        var pageLimit = limit
        while found.count < limit {
            let page = memory.hidesFile ? [] : try stored.opened().keys(after: position, limit: pageLimit)
            // After a full page the file may have more keys. They come before those in memory that have higher ids.
            let end = page.count < pageLimit ? UInt64.max : page[page.count - 1].id
            // Many of the file's rows may have been deleted since. Larger pages keep a call for few keys from going through them one by one.
            pageLimit = max(pageLimit, min(2 * pageLimit, 1024))
            let layers = layers
            var places = [0] + layers.map { $0.firstMade(above: position) }
            while found.count < limit, let next = Self.next(page, layers, &places), next.id <= end {
                if next.id > position, isStanding(next) { found.append(next) }
                position = max(position, next.id)
            }
            try effort.read(page.count)
            if end == .max { break }
            position = end
        }
        return found
    }

    /// Returns the candidate with the lowest id, and takes it from its source.
    private static func next(
        _ page: [(id: UInt64, key: [UInt8])], _ layers: [RowChanges], _ places: inout [Int]
    ) -> (id: UInt64, key: [UInt8])? {
        var lowest: (source: Int, id: UInt64, key: [UInt8])?
        if places[0] < page.count { lowest = (0, page[places[0]].id, page[places[0]].key) }
        for (index, layer) in layers.enumerated() where places[index + 1] < layer.made.count {
            let made = layer.made[places[index + 1]]
            if made.id < lowest?.id ?? .max { lowest = (index + 1, made.id, made.key) }
        }
        guard let lowest else { return nil }
        places[lowest.source] += 1
        return (lowest.id, lowest.key)
    }

    private func isStanding(_ row: (id: UInt64, key: [UInt8])) -> Bool {
        guard let current = held(HashedKey(row.key)) else { return true }
        return current?.id == row.id
    }
}

extension HeldRow {
    fileprivate init(collection row: StoredRow) {
        self.init(
            id: row.id, value: .flat(row.header), kind: row.kind, createdSlot: row.createdSlot, modifiedSlot: row.modifiedSlot,
            expiresAt: row.expiresAt, checksum: row.checksum)
    }
}

extension StoredRow {
    fileprivate init(_ row: HeldRow) {
        self.init(
            id: row.id, createdSlot: row.createdSlot, modifiedSlot: row.modifiedSlot, expiresAt: row.expiresAt, checksum: row.checksum,
            kind: row.kind, header: row.kind == nil ? [] : row.value.bytes)
    }
}
