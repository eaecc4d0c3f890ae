import DecreeRESP
package import DecreeCommands
import DecreeHashing
package import DecreeRows

/// A read of one shard by the coordinator of a cross-shard transaction. It never waits: if a key is locked, the answer is `conflict`.
///
/// The answer has a version stamp for each key. If a second read finds the same stamps, the keys did not change in between.
package struct ParticipantRead: Hashable, Sendable {
    /// When a shard was read.
    package struct ReadPoint: Hashable, Sendable {
        /// The shard's time.
        package let time: UInt64
        package let largestID: UInt64
    }

    /// The transaction on whose behalf this read runs. Its own locks do not block the read.
    package var lockOwner: TransactionID?
    package var keys: [Key] = []
    /// Whether the answer has the rows of `keys`, and the elements of small collections.
    package var wantsRows: Bool = false
    /// The key ranges that the coordinator expects this shard to serve. Set only if the read involves all keys.
    package var ranges: [KeyBounds] = []
    /// Set if this read validates an earlier one: when that earlier read happened.
    package var since: ReadPoint?
    /// Additional read-only commands, which are answered from the same state of the shard.
    package var transaction = Transaction(conditions: [], commands: [])
    /// Elements to prefetch from the collections at `keys`.
    package var pages: [ElementPage] = []
    /// Whether the leader must answer, because a write may compute TTLs from the answer's time. This is not encoded, since a read that is
    /// sent to another node always goes to the leader.
    package var isForWrite: Bool = false
    /// Whether a stale answer does no harm, so that the leader need not wait for a round: the coordinator does not need the shard's
    /// time from it, and validates the versions in the end. This is not encoded either.
    package var mayBeStale: Bool = false

    package init() {}

    var readWriteSet: ReadWriteSet {
        var readWriteSet = ranges.isEmpty ? ReadWriteSet(.query(.transaction(transaction))) : .allKeys(isExclusive: false)
        for key in keys { readWriteSet.read(key) }
        return readWriteSet
    }

    /// A collection within these limits is returned with its elements, since each further read would cost a round trip.
    private static let smallCollectionLimits: (elements: Int, bytes: Int) = (128, 32 << 10)

    func answer(from rows: some ReadableRows, at time: UInt64, _ interpreter: Interpreter) throws -> Outcome {
        let transfers = interpreter.transfers
        guard transfers.serves(ranges), transfers.servesAllKeys || keys.allSatisfy(transfers.serves) else { return .failed(.keysElsewhere) }
        if transaction.commands.contains(where: \.countsKeys), !transfers.hasReliableCounts { return .failed(.keysElsewhere) }
        let own = try interpreter.answer(.transaction(transaction), from: rows, at: time)
        guard case .transaction(let outcomes?) = own else { return own }
        let now = max(time, rows.time)
        if interpreter.wasClockReset, let since, since.time > now { return .failed(.conflict) }
        let readPoint: Outcome = .integers([Int64(bitPattern: now), Int64(bitPattern: rows.largestID)])
        var found: [Outcome] = []
        var byteCount = 0
        for key in keys where wantsRows {
            // Fail if the answer grows too large. The coordinator then retries with fewer keys.
            guard byteCount <= Outcome.transactionBytesMax else { return .failed(.answersTooLarge) }
            found.append(.items([try Interpreter.row(of: key, in: rows, withOrder: false), try elements(of: key, in: rows)]))
            byteCount += found[found.count - 1].byteCount
        }
        // Skip the prefetched pages if the answer is already long, so that it still fits into a message.
        let ahead = try pages.map { own.byteCount > ElementPage.bytesMax ? .done : try $0.answer(from: rows) }
        return .transaction([readPoint, .integers(try stamps(in: rows, at: now)), .items(found)] + outcomes + ahead)
    }

    /// Returns each key's version stamp, or nil for a key that may have changed in a way that its row does not show.
    private func stamps(in rows: some ReadableRows, at time: UInt64) throws -> [Int64?] {
        let states = try keys.map(rows.state)
        let absent = zip(keys, states).filter { $0.1 == nil }.map(\.0)
        let wasAnyMade = !absent.isEmpty && since.map { rows.mayHaveCreated(absent, after: $0.largestID) } ?? false
        return try zip(keys, states).map { key, state in
            guard let state else { return wasAnyMade ? nil : 0 }
            let version = Checksum.combine(state.modifiedSlot, state.expiresAt ?? 0)
            guard state.kind != nil, let collection = try rows.collection(of: key) else { return Int64(bitPattern: version | 1) }
            // Return no stamp if a hash field expires between `start` and `time`. A first read then waits for the log's time to pass that.
            if collection.kind == .hash, !collection.details.isEmpty, case let start = min(since?.time ?? .max, rows.time), start < time,
                try rows.hasFields(of: collection, expiringAfter: start, through: time)
            {
                return nil
            }
            return Int64(bitPattern: Checksum.of(collection.bytes, seed: version) | 1)
        }
    }

    /// Returns a collection's elements if it is small, followed by its `order`. For a large one it returns only the `order`. A coordinator
    /// of release 0.3.0 ignores the `order` in both forms.
    private func elements(of key: Key, in rows: some ReadableRows) throws -> Outcome {
        guard try rows.state(of: key)?.kind != nil, let collection = try rows.collection(of: key) else { return .done }
        let withoutElements: Outcome = collection.order.map { .value($0) } ?? .done
        guard collection.count <= Self.smallCollectionLimits.elements else { return withoutElements }
        var found: [Bytes] = []
        var range: ElementRange = .all
        var byteCount = 0
        while byteCount <= Self.smallCollectionLimits.bytes, found.count <= 6 * Self.smallCollectionLimits.elements {
            let page = try rows.elements(in: range, of: collection.id, limit: 1 + found.count)
            guard let last = page.last else { return .values(collection.order.map { found + [$0] } ?? found) }
            found += page.flatMap { [$0.subkey, $0.value] }
            (range, byteCount) = (range.following(last.subkey), page.reduce(byteCount) { $0 + $1.subkey.count + $1.value.count })
        }
        return withoutElements
    }
}

package struct ParticipantAnswer: Sendable {
    package let readPoint: ParticipantRead.ReadPoint
    package let stamps: [Int64?]
    /// For each key, its row as in `Query.rows`. For a small collection, also all its elements as in `Query.elements`.
    package let rows: [(row: Outcome, elements: Outcome)]
    package let outcomes: [Outcome]
    package let pages: [Outcome]

    /// Decodes the answer. Returns nil if the shard refused the read.
    package init?(_ outcome: Outcome, to read: ParticipantRead) {
        let end = 3 + read.transaction.commands.count
        guard case .transaction(let all?) = outcome, all.count == end + read.pages.count, case .integers(let numbers) = all[0],
            numbers.count == 2, case .integers(let stamps) = all[1], stamps.count == read.keys.count, case .items(let items) = all[2]
        else { return nil }
        readPoint = ParticipantRead.ReadPoint(time: UInt64(bitPattern: numbers[0] ?? 0), largestID: UInt64(bitPattern: numbers[1] ?? 0))
        rows = items.compactMap { if case .items(let pair) = $0, pair.count == 2 { (pair[0], pair[1]) } else { nil } }
        self.stamps = stamps
        outcomes = Array(all[3..<end])
        pages = Array(all[end...])
        guard rows.count == (read.wantsRows ? stamps.count : 0) else { return nil }
    }

    /// Returns the `order` of the collection in `rows[index]`. It is sent with the elements, since the row holds only a `summary`.
    package func order(at index: Int) -> Bytes? {
        switch rows[index].elements {
        case .value(let order): order
        case .values(let strings) where !strings.count.isMultiple(of: 2): strings[strings.count - 1]
        default: nil
        }
    }
}

/// The byte form: flags u8 (1 with a holder, 2 if it wants rows, 4 with a first read, 8 with pages); the holder; the first read's time u64
/// and largest row id u64; the lists of keys and of ranges; the list of pages; the transaction.
extension ParticipantRead {
    var byteCount: Int {
        keys.reduce(transaction.byteCount + ranges.byteCount + 40) { $0 + $1.count + 3 } + pages.reduce(0) { $0 + $1.byteCount }
    }

    func write(to writer: inout ByteWriter) {
        let flags: UInt8 = (lockOwner == nil ? 0 : 1) | (wantsRows ? 2 : 0) | (since == nil ? 0 : 4)
        writer.write(pages.isEmpty ? flags : flags | 8)
        lockOwner?.write(to: &writer)
        if let since { for number in [since.time, since.largestID] { writer.write(number) } }
        writer.write(list: keys)
        ranges.write(to: &writer)
        if !pages.isEmpty { writer.write(list: pages) { $1.write(to: &$0) } }
        transaction.write(to: &writer)
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        let flags: UInt8 = try reader.read()
        guard flags < 16 else { throw .malformed("the flags of a coordinator's read") }
        if flags & 1 != 0 { lockOwner = try TransactionID(from: &reader) }
        if flags & 4 != 0 { since = ReadPoint(time: try reader.read(), largestID: try reader.read()) }
        wantsRows = flags & 2 != 0
        keys = try reader.readList()
        ranges = try reader.readList(KeyBounds.init(from:))
        if flags & 8 != 0 {
            pages = try reader.readList(ElementPage.init(from:))
            guard (1...2).contains(pages.count) else { throw .malformed("the number of pages") }
        }
        transaction = try Transaction(from: &reader)
        guard transaction.isReadOnly else { throw .malformed("a query that writes") }
    }
}
