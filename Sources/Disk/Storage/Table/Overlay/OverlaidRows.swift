import DecreeCommands
import DecreeHashing
import DecreeInvariants
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState

/// A table's rows with everything applied: changes in memory, over the rows of the file (ADR 11).
///
/// Each look-up asks the cache, the changes, the last batch, and the file, in this order. The batch counts whether it has been written yet or
/// not, so it does not matter whether the file's reader sees it.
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
        var unhashed = UnhashedRows()
        var changes: RowChanges
        /// The changes before `changes`. All earlier ones are in the file.
        fileprivate(set) var batch: RowChanges
        /// All rows are in memory: the table has got its first ones not long ago, or all earlier ones were removed. The file may still have those.
        fileprivate(set) var hidesFile: Bool
        fileprivate(set) var time: UInt64
        fileprivate(set) var flushed: FlushedRows
        var ends = ElementEnds()
        fileprivate var made: RecentlyCreatedKeys
        /// Nil until the leader first asks which rows expire.
        var expiring: ExpiryQueue?
        fileprivate(set) var batchCount = 0

        init(_ state: TableState, _ machine: StateMachine) {
            hidesFile = state.largestID == 0 && state.keyCount == 0
            flushed = machine.deferred.flushedRows
            count = state.keyCount
            others = state.others
            ttlCounts = state.ttlCounts ?? TTLCounts()
            largestID = state.largestID
            changes = RowChanges(after: state.largestID)
            batch = RowChanges(after: state.largestID)
            made = RecentlyCreatedKeys(after: state.largestID)
            hash = state.rowsHash
            time = state.time
        }
    }

    var memory: Memory
    let stored: FileReader
    let cache: RowCache
    let elementCache: ElementCache
    /// Set while queries and jobs read. Only they fill `elementCache`: the elements that a write reads are mostly those that it replaces.
    var isAnswering: Bool = false
    var inlinePagesMax: Int = 0
    let effort = TableEffort()
    /// Since the table has last taken them.
    var expired = ExpiredCounts()
    /// What has been written or removed since the last `takeChanges`, while changes are tracked.
    private var noted: [(key: [UInt8], isRemoved: Bool, isNew: Bool)]?
    private var isFlushNoted = false
    private var notedElements: [ElementChange] = []

    init(_ memory: Memory, over stored: FileReader, cachedBytesMax: Int) {
        cache = RowCache(bytesMax: cachedBytesMax)
        elementCache = ElementCache(bytesMax: cachedBytesMax)
        self.memory = memory
        self.stored = stored
    }

    /// Rows and elements are each entitled to `byteCount`. What one of them leaves unused goes to the other, except for some room to grow.
    mutating func fitCaches(byteCount: Int) throws(StorageError) {
        let rowsWant: Int = cache.byteCount + byteCount / 4
        let elementsWant: Int = elementCache.byteCount + byteCount / 4
        let rows: Int = min(rowsWant, max(byteCount, 2 * byteCount - elementsWant))
        let elements: Int = min(elementsWant, max(byteCount, 2 * byteCount - rowsWant))
        let spare: Int = (2 * byteCount - rows - elements) / 2
        cache.fit(bytesMax: rows + spare)
        elementCache.fit(bytesMax: elements + spare)
        // Hints take the place of the index's pages.
        cache.hints.fit(bytesMax: byteCount / 4 * 3)
        try stored.fitCache(byteCount: cache.hints.byteCount > 0 ? byteCount / 4 : byteCount)
    }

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

    /// Like `takeChanges`, for one key. Nil if its row was not written or removed. Otherwise returns the changed elements of all keys.
    mutating func takeElements(ifChanged key: Key) -> [ElementChange]? {
        defer {
            noted?.removeAll(keepingCapacity: true)
            notedElements.removeAll(keepingCapacity: true)
        }
        let isChanged = exchange(&isFlushNoted, with: false) || noted?.contains { $0.key.isSame(as: key) } == true
        return isChanged ? notedElements : nil
    }

    /// Computes the checksums that were put off.
    mutating func completeHash() {
        for unhashed in memory.unhashed.removeAll() {
            let key = HashedKey(unhashed.key)
            guard var row = memory.changes[key]?.row else { preconditionFailure("no batch takes an unhashed row") }
            invariant(row.checksum == 0, "a row counts once in the hash")
            row.checksum = unhashed.checksum
            memory.hash &+= row.checksum
            memory.changes.put(row, at: key, isNew: false)
            cache.put(row, at: key)
        }
    }

    /// Returns what has changed since the last batch. By now that one has been written, or it is dropped with the table.
    mutating func takeBatch() -> (batch: RowChanges, obsolete: ObsoleteChanges) {
        invariant(!stored.holdsLocks, "the reader sees each batch that memory has dropped")
        let batch = memory.changes
        memory.batchCount += 1
        memory.changes = RowChanges(after: memory.largestID)
        let obsolete = ObsoleteChanges(exchange(&memory.batch, with: batch))
        memory.hidesFile = batch.clearsAllRows || (memory.hidesFile && batch.largestIDBefore == 0)
        memory.ends.keep { batch.elements[$0] != nil }
        return (batch, obsolete)
    }

    /// Returns what a read of these keys needs of `memory`. A whole copy would make the table's next write copy all changes.
    func memory(for keys: KeySet) throws -> Memory {
        var part = memory
        part.changes = RowChanges(after: memory.changes.largestIDBefore, clearsAllRows: memory.changes.clearsAllRows)
        part.batch = RowChanges(after: memory.batch.largestIDBefore, clearsAllRows: memory.batch.clearsAllRows)
        part.unhashed = UnhashedRows()
        part.made = RecentlyCreatedKeys(after: largestID)
        part.expiring = nil
        for key in keys.sorted(by: { $0.precedes($1) }).map(HashedKey.init) {
            let id = try header(of: key).flatMap { $0.kind == nil ? nil : try collection(in: $0).id }
            part.changes.copy(key, andElementsOf: id, from: memory.changes)
            part.batch.copy(key, andElementsOf: id, from: memory.batch)
        }
        return part
    }

    func resident(_ key: HashedKey) -> Lookup<ResidentRow> { cache[key].map { .known($0.row) } ?? changed(key) }

    func changed(_ key: HashedKey) -> Lookup<ResidentRow> {
        if let change = memory.changes[key] ?? (memory.changes.clearsAllRows ? nil : memory.batch[key]) { return .known(change.row) }
        return memory.hidesFile ? .known(nil) : .miss
    }

    /// Reads a key that memory does not know. The cache gets what the file says, unless the value was left out.
    func fetch(_ key: HashedKey, valueBytesMax: Int) throws -> FileRow? {
        let hint: UInt64? = cache.hints.id(of: key.hash, largestID: largestID)
        let found: FileRow? = try stored.opened().row(of: key.bytes, hint: hint, valueBytesMax: valueBytesMax)
        if case .whole(let row)? = found { cache.add(row, at: key) } else if found == nil { cache.add(nil, at: key) }
        return found
    }

    /// Returns the key's row, even if it has expired or was flushed. A write replaces the value, so only a read fetches a short one too.
    func header(of key: HashedKey) throws -> RowHeader? {
        if let cached = cache[key] { return cached.rowHeader }
        if case .known(let row) = changed(key) { return row?.header }
        try effort.read(Work.lookUp)
        return try fetch(key, valueBytesMax: isAnswering ? Self.shortValueBytesMax : 0)?.header
    }

    /// Brings the rows of these keys into the cache. The disk reads their pages side by side, where the commands would wait for one after the
    /// other. The commands themselves meet any error again.
    func fetchAhead(_ keys: [Key]) {
        var missing: [HashedKey] = keys.lazy.map(HashedKey.init).filter(needsFile)
        guard missing.count > 1, (try? stored.open()) != nil else { return }
        for _ in 0..<Self.treeDepthMax {
            missing.removeAll { pendingPage(of: $0) == nil }
            // The pages of the other keys arrive while this one waits.
            if let key = missing.popLast() { load(key) }
        }
    }

    /// Asks the disk for the rows that memory lacks. Returns the keys whose pages are on their way.
    mutating func request(_ keys: [Key]) -> [HashedKey] {
        var missing: [HashedKey] = []
        for key in keys { request(key, missing: &missing) }
        return missing
    }

    /// Requests one row. It is mutating so that the caller does not copy the rows.
    @inline(never) mutating func request(_ key: Key, missing: inout [HashedKey]) {
        let hashed = HashedKey(key)
        guard needsFile(hashed), (try? stored.open()) != nil else { return }
        stored.beginReading()
        if pendingPage(of: hashed) != nil { missing.append(hashed) }
    }

    /// Loads the key without a wait. Returns the offset of a page that is still on its way from the disk.
    func pendingPage(of key: HashedKey) -> Int64? {
        stored.forbidWaits(pagesMax: 2 * Self.treeDepthMax)
        load(key)
        if case .pending(let offset)? = stored.allowWaits() { return offset } else { return nil }
    }

    private func needsFile(_ key: HashedKey) -> Bool { if cache[key] == nil, case .miss = changed(key) { true } else { false } }

    private func load(_ key: HashedKey) {
        let row: RowHeader? = needsFile(key) ? try? fetch(key, valueBytesMax: Self.shortValueBytesMax)?.header : cache[key]?.rowHeader
        guard let row, row.kind != nil, let collection = try? collection(in: row) else { return }
        // All elements of a small collection lie beside its first.
        _ = try? stored.opened().element(at: [], of: collection.id)
    }

    private static let treeDepthMax = 4

    /// Whether memory has the key's string in one piece, or knows that the key does not exist.
    func holdsString(of key: [UInt8]) -> Bool {
        let key = HashedKey(key)
        if let cached = cache[key] { return cached.header.kind == nil && !cached.isPaged }
        guard case .known(let row) = changed(key) else { return false }
        return row?.kind == nil && row?.value.isPaged != true
    }

    /// Nil if the key has expired, has been flushed, or has no row.
    func existing(_ row: ResidentRow?, of key: Key) -> ResidentRow? {
        row.flatMap { isDue($0.keyExpiresAt, at: memory.time) || memory.flushed.contains($0.id, of: key) ? nil : $0 }
    }

    func isGone(_ row: RowHeader, of key: Key) -> Bool { memory.flushed.contains(row.id, of: key) || isDue(row.keyExpiresAt, at: time) }

    /// The answer as of everything applied. It is `expiryPending` if the log's time has to advance first.
    func answer(_ query: Query, at time: ReadTime, _ machine: borrowing StateMachine) throws -> Outcome {
        if case .script(let read) = query {
            // A script finds out by itself whether it depends on expiry.
            let (outcome, stepCount) = try read.run(self, machine, time.time)
            effort.add(scriptSteps: stepCount)
            return outcome
        }
        if time.time <= self.time || isNothingExpired(at: time.time) { return try machine.answer(query, from: self, at: time.time) }
        var later = self
        later.advance(to: time.time)
        let answer = try machine.answer(query, from: later, at: time.time)
        return try time.followsLog && machine.answer(query, from: self, at: time.time) != answer ? .failed(.expiryPending) : answer
    }

    func value(of key: [UInt8]) throws -> [UInt8]? {
        let key = HashedKey(key)
        guard var row = try stringRow(of: key) else { return nil }
        if case .flat(let bytes) = row.value { return bytes }
        // Until the next change, all readers of the whole string share one copy.
        row.value = .flat(row.value.bytes)
        cache.put(row, at: key)
        return row.value.bytes
    }

    func string(of key: Key, reading byteCount: Int) throws -> StringValue? { try stringRow(of: HashedKey(key))?.value }

    /// Returns the row of a key that exists. Throws `TooMuchWork` if only the file has it, and its string is longer than `valueBytesMax`.
    func row(of key: HashedKey, valueBytesMax: Int = .max) throws -> ResidentRow? {
        if case .known(let row) = resident(key) { return existing(row, of: key.bytes) }
        try effort.read(Work.lookUp)
        switch try fetch(key, valueBytesMax: valueBytesMax) {
        case nil: return nil
        case .whole(let row)?: return existing(row, of: key.bytes)
        case .withoutValue?: throw TooMuchWork()
        }
    }

    func found(at key: Key, reading byteCount: Int) throws -> FoundRow? {
        guard let row = try row(of: HashedKey(key)) else { return nil }
        guard let found = row.found else { throw StorageError.damagedRow(id: row.id, of: "key_values", in: stored.path) }
        return found
    }

    private func stringRow(of key: HashedKey) throws -> ResidentRow? {
        guard let row = try row(of: key) else { return nil }
        guard row.kind == nil else { throw WrongKind() }
        return row
    }

    /// Such a value is on the same page as the rest of its row.
    private static let shortValueBytesMax: Int = 1024

    func length(of key: [UInt8]) throws -> Int? {
        let hashed = HashedKey(key)
        guard case .miss = resident(hashed),
            case .withoutValue(let row, let length)? = try fetch(hashed, valueBytesMax: Self.shortValueBytesMax)
        else { return try stringRow(of: hashed)?.value.count }
        return isGone(row, of: key) ? nil : length
    }

    func state(of key: [UInt8]) throws -> KeyState? {
        let hashed = HashedKey(key)
        guard let cached = cache[hashed], let state = cached.plainState else {
            return try header(of: hashed).flatMap { isGone($0, of: key) ? nil : $0.state }
        }
        return memory.flushed.contains(cached.header.id, of: key) || isDue(state.expiresAt, at: time) ? nil : state
    }

    mutating func put(_ key: [UInt8], _ value: [UInt8], expiry: Expiry, slot: UInt64) throws {
        try put(key, .string(value), expiry, slot)
    }

    mutating func put(_ key: Key, _ value: StringValue, expiry: Expiry, slot: UInt64) throws { try put(key, .string(value), expiry, slot) }

    /// Looks for the old row first, since its checksum has to leave the hash.
    mutating func put(_ key: [UInt8], _ content: RowContent, _ expiry: Expiry, _ slot: UInt64) throws {
        let kind = content.kind
        let hashed = HashedKey(key)
        var found: RowHeader? = try header(of: hashed)
        note(key, isRemoved: false, isNew: found.map { isGone($0, of: key) } ?? true)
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
            chargeExpiry(ExpiryWork.of(key))
            memory.expiring?.insert(ExpiringRow(place: ExpiringRow.Place(expiresAt: expiresAt, id: id), key: key, isHash: kind == .hash))
        } else if let oldTTL {
            memory.ttlCounts.replace(oldTTL, with: nil, of: key)
            memory.changes.removedTTLCount += 1
        }
        memory.changes.put(row, at: hashed, isNew: found == nil)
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
        guard let found = try header(of: key) else { return false }
        note(key.bytes, isRemoved: true)
        try remove(found, key)
        return !isGone(found, of: key.bytes)
    }

    private mutating func remove(_ row: RowHeader, _ key: HashedKey) throws {
        if row.kind != nil { removeElements(of: try collection(in: row)) }
        removeRow(row, key)
    }

    mutating func removeRow(_ row: RowHeader, _ key: HashedKey) {
        memory.changes.remove(key, id: row.id)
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

    /// What was written since all rows were last removed, or all that is in memory. Newest first.
    var layers: [RowChanges] { memory.changes.clearsAllRows ? [memory.changes] : [memory.changes, memory.batch] }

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
        guard case .known(let current) = changed(HashedKey(row.key)) else { return true }
        return current?.id == row.id
    }
}
