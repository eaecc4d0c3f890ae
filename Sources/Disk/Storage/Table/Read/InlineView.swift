import DecreeCommands
import DecreeRows

/// A table's rows for one read on the event loop. A look-up throws if it would wait for the disk, if the read has used up its budget, or if the
/// row expires between the log's time and the read's. So an answer is the same at both times, and is never `expiryPending`.
///
/// It is valid only within `OverlaidRows.readInline`. It points to the rows, since a copy would retain each of their arrays.
struct InlineView: ReadableRows {
    fileprivate struct NotInline: Error {}

    fileprivate let rows: UnsafeMutablePointer<OverlaidRows>
    /// How many more bytes the read may look at.
    fileprivate let budget: UnsafeMutablePointer<Int>
    let time: UInt64

    fileprivate static let bytesMax: Int = 48 << 10
    /// Each row and element counts this much besides its bytes. So a read sees fewer than 192 of them.
    private static let lookUpBytes: Int = 256

    var count: UInt64 { rows.pointee.count }
    var others: OtherDatabases { rows.pointee.others }
    var largestID: UInt64 { rows.pointee.largestID }
    var nextCollection: UInt64 { rows.pointee.nextCollection }

    func value(of key: Key) throws -> Bytes? { try string(of: key, reading: .max)?.bytes }

    func string(of key: Key, reading byteCount: Int) throws -> StringValue? { try found(at: key, reading: byteCount)?.string() }

    func collection(of key: Key) throws -> Collection? { try found(at: key, reading: 0)?.collection() }

    func found(at key: Key, reading byteCount: Int) throws -> FoundRow? {
        guard let row = try row(of: key) else { return nil }
        if row.kind == nil { try spend(min(row.value.count, byteCount)) }
        // The table's thread reports a damaged row.
        guard let found = row.found else { throw NotInline() }
        return found
    }

    func length(of key: Key) throws -> Int? { try string(of: key, reading: 0)?.count }

    func state(of key: Key) throws -> KeyState? { try row(of: key)?.header.state }

    func keys(after id: UInt64, limit: Int) throws -> [(id: UInt64, key: Key)] { throw NotInline() }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        let value: Bytes? = try rows.pointee.lend { try $0.element(at: subkey, of: collection) }
        try spend(Self.lookUpBytes + subkey.count + (value?.count ?? 0))
        return value
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        // A page that this cuts short exceeds the budget.
        let limit = min(limit, budget.pointee / Self.lookUpBytes + 1)
        guard let found = try rows.pointee.lend({ try $0.inlineElements(in: range, of: collection, limit: limit) }) else {
            throw NotInline()
        }
        try spend(found.reduce(Self.lookUpBytes) { $0 + Self.lookUpBytes + $1.subkey.count + $1.value.count })
        return found
    }

    private func row(of key: Key) throws -> ResidentRow? {
        try spend(Self.lookUpBytes + key.count)
        return try rows.pointee.lend { try $0.settledRow(of: key, until: time) }
    }

    private func spend(_ byteCount: Int) throws {
        guard byteCount <= budget.pointee else { throw NotInline() }
        budget.pointee -= byteCount
    }
}

extension OverlaidRows {
    /// Nil if the read does not fit inline. It changes only caches, and is mutating only to have the address of the rows.
    mutating func readInline<Answer>(at time: UInt64, _ read: (InlineView) throws -> Answer) -> Answer? {
        let time = time <= memory.time || isNothingExpired(at: time) ? memory.time : time
        var budget = InlineView.bytesMax
        let effortBefore: Int = effort.count
        isAnswering = true
        stored.beginReading()
        stored.forbidWaits(pagesMax: inlinePagesMax)
        let answer: Answer? = withUnsafeMutablePointer(to: &self) { rows in
            withUnsafeMutablePointer(to: &budget) { try? read(InlineView(rows: rows, budget: $0, time: time)) }
        }
        let isRefused: Bool = stored.allowWaits() != nil
        isAnswering = false
        effort.count = effortBefore
        // The table's thread meets any error again, and reports it.
        return isRefused ? nil : answer
    }

    /// Answers `GET`. Only a paged value is copied, so the length of a resident one does not count.
    mutating func inlineString(of key: Key, until time: UInt64) -> Outcome? {
        readInline(at: time) { view in
            let row: ResidentRow? = try view.rows.pointee.lend { try $0.settledRow(of: key, until: time) }
            if row?.value.isPaged == true { throw InlineView.NotInline() }
            return row?.kind == nil ? .value(row?.value.bytes) : .failed(.wrongKind)
        }
    }

    /// The compiler copies a pointer's value for a call that does not mutate it.
    @inline(never) fileprivate mutating func lend<Value>(_ body: (inout OverlaidRows) throws -> Value) rethrows -> Value { try body(&self) }

    /// `InlineTable.lendString`, for a string that does not expire by `time`. It is mutating so that the caller does not copy the rows.
    mutating func lendString(of key: Key, until time: UInt64, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        let hashed = HashedKey(key)
        guard let cached = cache[hashed] ?? fetchInline(hashed) else { return false }
        guard cached.header.hasRow else {
            body(nil)
            return true
        }
        guard cached.header.kind == nil, !cached.hasLongValue, !isDue(cached.header.expiresAt, at: max(time, memory.time)),
            !memory.flushed.contains(cached.header.id, of: key)
        else { return false }
        cached.withShortValue(body)
        return true
    }

    @inline(never) private mutating func fetchInline(_ key: HashedKey) -> CachedRow? {
        guard case .miss = changed(key) else { return nil }
        stored.beginReading()
        stored.forbidWaits(pagesMax: inlinePagesMax)
        _ = try? fetch(key, valueBytesMax: InlineView.bytesMax)
        stored.allowWaits()
        return cache[key]
    }

    /// Returns the row of a key that exists. Throws if the key or one of its fields may expire after the log's time and by `time`.
    fileprivate func settledRow(of key: Key, until time: UInt64) throws -> ResidentRow? {
        guard let row = try row(of: HashedKey(key), valueBytesMax: InlineView.bytesMax) else { return nil }
        guard time <= memory.time || !isDue(row.expiresAt, at: time) else { throw InlineView.NotInline() }
        return row
    }
}
