import DecreeRows

/// A table's rows for one read on the event loop. A look-up throws `NotBrief` if it needs the file, if the read has used up its budget, or if the
/// row expires between the log's time and the read's. So an answer is the same at both times, and is never `expiryPending`.
///
/// It is valid only within `OverlaidRows.briefly`. It points to the rows, since a copy would retain each of their arrays.
struct BriefRows: ReadableRows {
    private struct NotBrief: Error {}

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

    func string(of key: Key, reading byteCount: Int) throws -> StringValue? {
        guard let row = try row(of: key) else { return nil }
        guard row.kind == nil else { throw WrongKind() }
        try spend(min(row.value.count, byteCount))
        return row.value
    }

    func length(of key: Key) throws -> Int? { try string(of: key, reading: 0)?.count }

    func state(of key: Key) throws -> KeyState? { try row(of: key)?.state }

    func keys(after id: UInt64, limit: Int) throws -> [(id: UInt64, key: Key)] { throw NotBrief() }

    func collection(of key: Key) throws -> Collection? {
        guard let row = try row(of: key) else { return nil }
        guard let kind = row.kind else { throw WrongKind() }
        // The table's thread reports a damaged row.
        guard let collection = Collection(kind: kind, bytes: row.value.bytes) else { throw NotBrief() }
        return collection
    }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        guard let value = rows.pointee.lend({ $0.heldElement(at: subkey, of: collection) }) else { throw NotBrief() }
        try spend(Self.lookUpBytes + subkey.count + (value?.count ?? 0))
        return value
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        // A page that this cuts short exceeds the budget.
        let limit = min(limit, budget.pointee / Self.lookUpBytes + 1)
        guard let found = rows.pointee.lend({ $0.heldElements(in: range, of: collection, limit: limit) }) else { throw NotBrief() }
        try spend(found.reduce(Self.lookUpBytes) { $0 + Self.lookUpBytes + $1.subkey.count + $1.value.count })
        return found
    }

    private func row(of key: Key) throws -> HeldRow? {
        try spend(Self.lookUpBytes + key.count)
        guard let row = rows.pointee.lend({ $0.settledRow(of: key, until: time) }) else { throw NotBrief() }
        return row
    }

    private func spend(_ byteCount: Int) throws {
        guard byteCount <= budget.pointee else { throw NotBrief() }
        budget.pointee -= byteCount
    }
}

extension OverlaidRows {
    /// Nil if the read is not brief. It changes nothing, and is mutating only to have the address of the rows.
    mutating func briefly<Answer>(at time: UInt64, _ read: (BriefRows) throws -> Answer) -> Answer? {
        let time = time <= memory.time || isNothingExpired(at: time) ? memory.time : time
        var budget = BriefRows.bytesMax
        return withUnsafeMutablePointer(to: &self) { rows in
            withUnsafeMutablePointer(to: &budget) { try? read(BriefRows(rows: rows, budget: $0, time: time)) }
        }
    }

    /// The compiler copies a pointer's value for a call that does not mutate it.
    @inline(never) fileprivate mutating func lend<Value>(_ body: (inout OverlaidRows) -> Value) -> Value { body(&self) }

    /// `BriefTable.lendString`, for a string that does not expire by `time`. It is mutating so that the caller does not copy the rows.
    mutating func lendString(of key: Key, until time: UInt64, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        guard let cached = cache[HashedKey(key)] else { return false }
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

    /// Nil if memory knows nothing of the key, or if the key or one of its fields may expire after the log's time and by `time`. `.some(nil)` if
    /// the key does not exist.
    func settledRow(of key: Key, until time: UInt64) -> HeldRow?? {
        guard let known = held(HashedKey(key)) else { return nil }
        guard let row = existing(known, of: key) else { return .some(nil) }
        return time > memory.time && isDue(row.expiresAt, at: time) ? nil : .some(row)
    }
}
