import DecreeCommands
import DecreeRows
import DecreeSQLite

/// A table's rows for one *inline* read, which runs on the event loop and so has to be short. A look-up throws if it would wait for the
/// disk, or if the read has used up its budget of bytes. It also throws if the row expires between the time of the last applied entry and
/// the time of the read. So an answer is the same at both times, and never has to wait for an expiry to be logged.
///
/// The view is valid only within `OverlaidRows.readInline`. It points to the rows, since a copy would retain each of their arrays.
struct InlineReadView: ReadableRows {
    fileprivate struct CannotRunInline: Error {}

    fileprivate let rows: UnsafeMutablePointer<OverlaidRows>
    /// How many more bytes the read is allowed to look at before it has to leave the event loop.
    fileprivate let remainingBudgetBytes: UnsafeMutablePointer<Int>
    let time: UInt64

    fileprivate static let readBudgetBytes: Int = 48 << 10
    /// The bytes charged to the read's budget for each row or element, in addition to its size. This limits a read to under 192 look-ups.
    private static let bytesChargedPerLookUp: Int = 256

    var count: UInt64 { rows.pointee.count }
    var otherDatabaseCounts: OtherDatabaseKeyCounts { rows.pointee.otherDatabaseCounts }
    var largestID: UInt64 { rows.pointee.largestID }
    var nextCollectionID: UInt64 { rows.pointee.nextCollectionID }

    func value(of key: Key) throws -> Bytes? { try string(of: key, reading: .max)?.bytes }

    func string(of key: Key, reading byteCount: Int) throws -> StringValue? { try found(at: key, reading: byteCount)?.string() }

    func collection(of key: Key) throws -> Collection? { try found(at: key, reading: 0)?.collection() }

    func found(at key: Key, reading byteCount: Int) throws -> FoundRow? {
        guard let row = try row(of: key) else { return nil }
        if row.kind == nil { try chargeToBudget(min(row.value.count, byteCount)) }
        // Leave a damaged row to the table's thread, which repeats the read and reports the damage.
        guard let found = row.asFoundRow else { throw CannotRunInline() }
        return found
    }

    func length(of key: Key) throws -> Int? { try string(of: key, reading: 0)?.count }

    func state(of key: Key) throws -> KeyState? { try row(of: key)?.header.keyState }

    func keys(after id: UInt64, limit: Int) throws -> [(id: UInt64, key: Key)] { throw CannotRunInline() }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        let value = try rows.pointee.withoutCopyingSelf { try $0.element(at: subkey, of: collection) }
        try chargeToBudget(Self.bytesChargedPerLookUp + subkey.count + (value?.count ?? 0))
        return value
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        // Read at most one element more than the budget allows. If this lower limit truncates the result, `chargeToBudget` throws, so no
        // caller sees a truncated result.
        let limit = min(limit, remainingBudgetBytes.pointee / Self.bytesChargedPerLookUp + 1)
        guard let found = try rows.pointee.withoutCopyingSelf({ try $0.elementsForInlineRead(in: range, of: collection, limit: limit) })
        else {
            throw CannotRunInline()
        }
        try chargeToBudget(found.reduce(Self.bytesChargedPerLookUp) { $0 + Self.bytesChargedPerLookUp + $1.subkey.count + $1.value.count })
        return found
    }

    private func row(of key: Key) throws -> InMemoryRow? {
        try chargeToBudget(Self.bytesChargedPerLookUp + key.count)
        return try rows.pointee.withoutCopyingSelf { try $0.rowOrThrowIfExpiring(of: key, by: time) }
    }

    private func chargeToBudget(_ byteCount: Int) throws {
        guard byteCount <= remainingBudgetBytes.pointee else { throw CannotRunInline() }
        remainingBudgetBytes.pointee -= byteCount
    }
}

extension OverlaidRows {
    /// Runs `read` on the caller's thread. Returns nil if the read has to be repeated on the table's thread, for example because it takes
    /// too long. It changes only caches, and is `mutating` only to get the address of `self`.
    mutating func readInline<Answer>(at time: UInt64, _ read: (InlineReadView) throws -> Answer) -> Answer? {
        let time = time <= memory.logTimeMilliseconds || isNothingExpired(at: time) ? memory.logTimeMilliseconds : time
        var budget = InlineReadView.readBudgetBytes
        let effortBefore = costMeter.costUnits
        isRunningQueryOrJob = true
        fileReader.beginSharedTransaction()
        fileReader.enterNonblockingMode(pagesMax: pagesPerInlineReadMax)
        let answer: Answer? = withUnsafeMutablePointer(to: &self) { rows in
            withUnsafeMutablePointer(to: &budget) { try? read(InlineReadView(rows: rows, remainingBudgetBytes: $0, time: time)) }
        }
        let refusal = fileReader.leaveNonblockingMode()
        didInlineReadMissPage = if case .pending? = refusal { true } else { false }
        isRunningQueryOrJob = false
        costMeter.costUnits = effortBefore
        // The read's errors can be dropped: after nil, the table's thread repeats the read, meets them again, and reports them.
        return refusal == nil ? answer : nil
    }

    /// Answers a `GET` on the caller's thread, or returns nil if it can't. The value's length is not charged to the read's byte budget,
    /// since the answer shares the value's storage. A `PagedString` is refused, since its chunks would have to be copied.
    mutating func answerGetInline(of key: Key, until time: UInt64) -> Outcome? {
        readInline(at: time) { view in
            let row = try view.rows.pointee.withoutCopyingSelf { try $0.rowOrThrowIfExpiring(of: key, by: time) }
            if row?.value.isPaged == true { throw InlineReadView.CannotRunInline() }
            return row?.kind == nil ? .value(row?.value.bytes) : .failed(.wrongKind)
        }
    }

    /// Calls `body` with `self`, for callers that reach the rows through a pointer. It is `mutating` because the compiler would copy the
    /// pointee for a non-mutating call.
    @inline(never) fileprivate mutating func withoutCopyingSelf<Value>(_ body: (inout OverlaidRows) throws -> Value) rethrows -> Value {
        try body(&self)
    }

    /// Implements `InlineTable.withStringValue`: passes a short cached string to `body` without a copy. Returns false if that is not
    /// possible, or if the string expires by `time`. It is `mutating` only so that the compiler does not copy `self`.
    mutating func withCachedString(of key: Key, until time: UInt64, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        let hashed = HashedKey(key)
        guard let cached = rowCache[hashed] ?? fetchRowWithoutBlocking(hashed) else { return false }
        guard cached.header.keyExists else {
            body(nil)
            return true
        }
        guard cached.header.kind == nil, !cached.isValueStoredSeparately,
            !hasExpiryPassed(cached.header.expiresAt, at: max(time, memory.logTimeMilliseconds)),
            !memory.rowsHiddenByFlush.contains(cached.header.rowID, of: key)
        else { return false }
        cached.withEmbeddedValue(body)
        return true
    }

    @inline(never) private mutating func fetchRowWithoutBlocking(_ key: HashedKey) -> CachedRow? {
        guard case .miss = lookUpInChanges(key) else { return nil }
        fileReader.beginSharedTransaction()
        fileReader.enterNonblockingMode(pagesMax: pagesPerInlineReadMax)
        _ = try? fetchFromFile(key, valueBytesMax: InlineReadView.readBudgetBytes)
        fileReader.leaveNonblockingMode()
        return rowCache[key]
    }

    /// Returns the key's row, or nil if the key does not exist. Throws if the key or one of its fields may expire between the time of the
    /// last applied entry and `time`.
    fileprivate func rowOrThrowIfExpiring(of key: Key, by time: UInt64) throws -> InMemoryRow? {
        guard let row = try row(of: HashedKey(key), valueBytesMax: InlineReadView.readBudgetBytes) else { return nil }
        guard time <= memory.logTimeMilliseconds || !hasExpiryPassed(row.expiresAt, at: time) else {
            throw InlineReadView.CannotRunInline()
        }
        return row
    }
}
